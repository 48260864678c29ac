/*
 * Data simulator runs in which clients mostly read at level ONE, so that replicas serve them under leases. The nodes'
 * monotonic clocks run at different rates. A lease read must be as fresh as a read on the primary:
 *
 * - It sees every acknowledged write, unless a deposed primary is still serving and would return the same stale value.
 * - It sees every write that an earlier reply exposed, unless the primary has changed, which may lose uncommitted
 *   writes.
 */

import { SERVING } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { BOUNDS } from '../checkers/bounds.ts'
import { checkHistory } from '../checkers/check-history.ts'
import { byKey, formatOperation, type Operation, wasRolledBack } from '../checkers/history.ts'
import { readOf } from '../checkers/models.ts'
import { type FaultKind, MEMBERSHIP_FAULTS, type Pacing } from '../faults/random-faults.ts'
import { CLOCK_RATE_SPREAD, type DataMesh } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import type { Request, Workload } from './workload.ts'

const SETUP_SALT = -13
const CHAOS_MS = 8000
/** Leases are short, so faults must be short too in order to begin and end within one. */
const BRIEF: Pacing = { gapMsMax: 1200, durationMsMin: 20, durationMsMax: 4000, pauseMsMax: 3000 }
const KINDS: readonly FaultKind[] = [...MEMBERSHIP_FAULTS, 'busy', 'frames', 'switch']
const KEYS = ['r1', 'd1', 'm1', 'c1', 'c2']
/** How long after a failover the old primary may still expose a write that will be lost. */
const FAILOVER_MS = 3000

export function runLeases(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = KINDS.filter(() => rng.chance(0.5))
  const overrides = { chaosMs: CHAOS_MS, clockRateSpread: CLOCK_RATE_SPREAD }
  const faults = { pace: BRIEF, kinds: kinds.length === 0 ? KINDS : kinds }
  return runData({ ...faults, ...options, ...overrides }, new MostlyReads(rng.chance(0.8)))
}

class MostlyReads implements Workload {
  readonly directives = { 'replica-leases': 'yes' }
  readonly clients: Workload['clients']
  readonly firstRequests = []
  readonly lastRequests = KEYS.map(readOf)
  /** Timestamps (whole milliseconds) at which a deposed primary was still serving a key. */
  readonly #stalePrimaryMs = new Set<number>()
  /** Times at which the primary or term of a key changed. */
  readonly #changesMs: number[] = []
  readonly #isEager: boolean
  #values = 0

  /** With `isEager`, leases are granted even when they are not worth their cost. */
  constructor(isEager: boolean) {
    this.#isEager = isEager
    this.clients = [0, 0, 0, 0.1, 0.1, 0.5].map((writeShare) => ({
      readLevel: 'one',
      thinkMsMax: 40,
      next: (random) => this.#request(random, writeShare),
    }))
  }

  watch(mesh: DataMesh): void {
    if (this.#isEager) {
      mesh.onStart = grantEagerly
      mesh.up.forEach(grantEagerly)
    }
    const slots = KEYS.map((key) => slotOf(Buffer.from(key), 0, key.length))
    const lastTerms = slots.map(() => 0)
    let seen = 0
    mesh.world.afterStep = () => {
      const { nowMs } = mesh.world
      let state = 0
      for (const [number, node] of mesh.nodes.entries()) {
        for (const [at, slot] of slots.entries()) {
          if (node?.mesh.roles.roles[slot] !== SERVING) continue
          const term = node.node.space.terms[slot]!
          state += term * (number + 1)
          if (term >= lastTerms[at]!) lastTerms[at] = term
          else if (!mesh.isPaused(number)) this.#stalePrimaryMs.add(Math.floor(nowMs))
        }
      }
      if (seen !== 0 && state !== seen) this.#changesMs.push(nowMs)
      seen = state
    }
  }

  check(history: readonly Operation[]): ReturnType<Workload['check']> {
    const { undecided, violations } = checkHistory(history)
    const found: (string | undefined)[] = []
    const stalePrimaryMs = [...this.#stalePrimaryMs]
    const mayBeStale = ({ invokedMs, isWrite, returnedMs }: Operation): boolean =>
      !isWrite && stalePrimaryMs.some((ms) => ms + 1 >= invokedMs && ms <= returnedMs)
    const current = history.filter((operation) => !mayBeStale(operation))
    for (const [key, operations] of byKey(current.map((operation) => ({ ...operation, isOrdered: true })))) {
      // The first check of each key type considers acknowledged writes only.
      const missed = BOUNDS[key[0]!]![0]!(
        operations.map((operation) =>
          wasRolledBack(operation) ? { ...operation, outcome: 'open' } : operation,
        ),
      )
      found.push(missed && `${key}: at level ONE, ${missed}`)
      if (key[0] === 'c') found.push(this.#checkMonotonicReads(operations))
    }
    return { undecided, violations: [...violations, ...found.filter((text) => text !== undefined)] }
  }

  /** Checks that reads are monotonic. A counter's value shows which of two replies is newer. */
  #checkMonotonicReads(operations: readonly Operation[]): string | undefined {
    const done = operations.filter(({ outcome }) => outcome === 'done')
    const values = done.map(({ reply }) => (reply!.type === 'nil' ? 0 : Number(reply!.value)))
    for (const [second, after] of done.entries()) {
      for (let first = 0; first < second; first++) {
        const before = done[first]!
        if (values[first]! <= values[second]!) continue
        const isSamePipeline = before.client === after.client && before.invokedMs === after.invokedMs
        if (!isSamePipeline && before.returnedMs >= after.invokedMs) continue
        const isNear = (ms: number): boolean => ms > before.invokedMs - FAILOVER_MS && ms < after.returnedMs
        if (!this.#changesMs.some(isNear))
          return `${after.key}: a read goes back: ${formatOperation(after)} after ${formatOperation(before)}`
      }
    }
    return undefined
  }

  #request(random: () => number, writeShare: number): Request {
    const key = KEYS[Math.floor(random() * KEYS.length)]!
    if (random() >= writeShare) return readOf(key)
    if (key[0] === 'c') return ['INCR', key]
    if (key[0] !== 'r' && random() < 0.3) return ['DEL', key]
    const write = ['SET', key, `v${++this.#values}`]
    return key[0] === 'm' ? [...write, 'PX', String(20 + Math.floor(random() * 1000))] : write
  }
}

export function grantEagerly({ mesh }: DataNode): void {
  Object.assign(mesh.replication.grantedLeases.limits, {
    readsPerWriteMin: 0,
    roundTripMsMax: 80,
    lagMsMax: 80,
  })
}
