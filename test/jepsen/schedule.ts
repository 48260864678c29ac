/*
 * Draws the faults of a run from its seed.
 *
 * Faults are divided into tracks. Those of one track follow each other, and the tracks run at the same time, so a crash
 * can happen during a partition while a third node is paused. Each track has its own random stream: if one has to wait
 * for a node, the others still draw the same faults.
 */
import { Prng, seedOf } from '../support/prng.ts'
import type { Options } from './options.ts'

export const TRACKS = ['crash', 'pause', 'partition', 'latency', 'failover'] as const
export type Track = (typeof TRACKS)[number]

export type FaultKind =
  'kill' | 'restart' | 'kill-all' | 'pause' | 'isolate' | 'halves' | 'cut-link' | 'latency' | 'failover'

export interface PlannedFault {
  readonly kind: FaultKind
  /** The time since the end of the previous fault of the track. */
  readonly gapMs: number
  readonly durationMs: number
  /** The indexes of all nodes, in the order in which they become victims. */
  readonly order: readonly number[]
  /** The node that is the primary when the fault begins comes first instead. */
  readonly targetsPrimary: boolean
  /** The longest delay of a message. Only `latency` uses it. */
  readonly delayMs: number
}

type Range = readonly [min: number, max: number]
type Shape = Pick<Options, 'isPersistent' | 'nodeCount' | 'placement' | 'seed'>

/** The gaps leave a majority connected for most of the time. A mesh that commits nothing has no anomalies either. */
const PACING: Readonly<Record<Track, { gapMs: Range; durationMs: Range; canBeLong?: true }>> = {
  crash: { gapMs: [1000, 12_000], durationMs: [0, 4000], canBeLong: true },
  pause: { gapMs: [4000, 20_000], durationMs: [200, 4000], canBeLong: true },
  partition: { gapMs: [2000, 12_000], durationMs: [500, 6000], canBeLong: true },
  latency: { gapMs: [5000, 20_000], durationMs: [2000, 6000] },
  failover: { gapMs: [2000, 12_000], durationMs: [0, 0] },
}
/** Even a run of a few seconds has a fault of every track. */
const FIRST_GAP_MS: Range = [0, 4000]
/** Longer than the default `evict-timeout`, so that the victim is removed from the mesh and has to rejoin. */
const LONG_DURATION_MS: Range = [13_000, 17_000]
const LONG_SHARE = 0.08
/** A rolling restart stops the next node as soon as the previous one is ready, which finds out whether it really is. */
const IMMEDIATE_SHARE = 0.3
const PRIMARY_SHARE = 0.5
const DELAY_MS: Range = [40, 200]

export function kindsOf(track: Track, { isPersistent, placement }: Shape): FaultKind[] {
  switch (track) {
    case 'crash':
      return isPersistent ? ['kill', 'kill', 'restart', 'kill-all'] : ['kill', 'kill', 'restart']
    case 'partition':
      return ['isolate', 'halves', 'cut-link']
    // A sharded mesh refuses manual failovers.
    case 'failover':
      return placement === 'sharded' ? [] : ['failover']
    default:
      return [track]
  }
}

/** The faults of a track. The sequence is endless, unless the track does not apply to this mesh. */
export function* faultsOf(track: Track, shape: Shape): Generator<PlannedFault> {
  const prng = new Prng(seedOf(shape.seed, TRACKS.indexOf(track)))
  const { canBeLong, durationMs, gapMs } = PACING[track]
  const kinds = kindsOf(track, shape)
  const nodes = Array.from({ length: shape.nodeCount }, (_, index) => index)
  let isFirst = true
  while (kinds.length > 0) {
    // Unlike independent draws, a shuffle cannot leave out a kind for long.
    for (const kind of prng.shuffled(kinds)) {
      const isLong = canBeLong && kind !== 'kill-all' && prng.chance(LONG_SHARE)
      const isImmediate = track === 'crash' && !isFirst && prng.chance(IMMEDIATE_SHARE)
      yield {
        kind,
        gapMs: isImmediate ? 0 : prng.between(...(isFirst ? FIRST_GAP_MS : gapMs)),
        durationMs: prng.between(...(isLong ? LONG_DURATION_MS : durationMs)),
        order: prng.shuffled(nodes),
        targetsPrimary: shape.placement === 'single-primary' && prng.chance(PRIMARY_SHARE),
        delayMs: prng.between(...DELAY_MS),
      }
      isFirst = false
    }
  }
}
