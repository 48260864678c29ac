/*
 * Leases: runs of the data simulator in which most clients read at level ONE, so that replicas answer. The monotonic clocks of the
 * nodes run at different rates. Such a read must be as new as one of the primary:
 *
 *   it misses no confirmed write, unless a primary that was replaced does not know it yet, and gives that answer too
 *   it misses no write that an earlier reply has shown, unless the primary has changed: its unconfirmed writes may be lost
 */
import { SERVING } from '../../src/replication/ownership/slot-roles.ts'
import { slotOf } from '../../src/store/index/hash-slot.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'
import { BOUNDS } from './bounds.ts'
import { checkHistory } from './check-history.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import type { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import { byKey, lineOf, type Operation } from './history.ts'
import { readOf } from './models.ts'
import { CHANGES, type Pacing, type TroubleKind } from './troubles.ts'
import type { Request, Workload } from './workload.ts'

const SETUP_SALT = -13
const CHAOS_MS = 8000
/** Short troubles, because a lease is short: they begin and end while it is valid. */
const BRIEF: Pacing = { gapMsMax: 1200, lastMsMin: 20, lastMsMax: 4000, pauseMsMax: 3000 }
const KINDS: readonly TroubleKind[] = [...CHANGES, 'busy', 'frames', 'switch']
/** What held-leases.ts allows for. */
const CLOCK_RATE_SPREAD = 0.02
const KEYS = ['r1', 'd1', 'm1', 'c1', 'c2']
/** For so long after a change, the former primary may still show a write that will be lost. */
const FAILOVER_MS = 3000

export function runLeases(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = KINDS.filter(() => rng.chance(0.5))
  const shape = { chaosMs: CHAOS_MS, clockRateSpread: CLOCK_RATE_SPREAD }
  const troubles = { pace: BRIEF, kinds: kinds.length === 0 ? KINDS : kinds }
  return runData({ ...troubles, ...options, ...shape }, new MostlyReads(rng.chance(0.8)))
}

class MostlyReads implements Workload {
  readonly directives = { 'replica-leases': 'yes' }
  readonly clients: Workload['clients']
  readonly firstRequests = []
  readonly lastRequests = KEYS.map(readOf)
  /** The milliseconds in which a primary has served a key although it was replaced. */
  readonly #replacedMs = new Set<number>()
  /** When the primary or the term of a key has changed. */
  readonly #changesMs: number[] = []
  readonly #isEager: boolean
  #values = 0

  /** `isEager`: leases are granted also where they do not pay. */
  constructor(isEager: boolean) {
    this.#isEager = isEager
    this.clients = [0, 0, 0, 0.1, 0.1, 0.5].map((writeShare) => ({
      readLevel: 'one',
      thinkMsMax: 40,
      next: (draw) => this.#request(draw, writeShare),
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
          else if (!mesh.isPaused(number)) this.#replacedMs.add(Math.floor(nowMs))
        }
      }
      if (seen !== 0 && state !== seen) this.#changesMs.push(nowMs)
      seen = state
    }
  }

  judge(history: readonly Operation[]): ReturnType<Workload['judge']> {
    const { undecided, violations } = checkHistory(history)
    const found: (string | undefined)[] = []
    const replacedMs = [...this.#replacedMs]
    const mayBeOld = ({ invokedMs, isWrite, returnedMs }: Operation): boolean =>
      !isWrite && replacedMs.some((ms) => ms + 1 >= invokedMs && ms <= returnedMs)
    const current = history.filter((operation) => !mayBeOld(operation))
    for (const [key, operations] of byKey(current.map((operation) => ({ ...operation, isOrdered: true })))) {
      // The first bound of each type is about confirmed writes only.
      const missed = BOUNDS[key[0]!]![0]!(operations)
      found.push(missed && `${key}: at level ONE, ${missed}`)
      if (key[0] === 'c') found.push(this.#goesBack(operations))
    }
    return { undecided, violations: [...violations, ...found.filter((text) => text !== undefined)] }
  }

  /** The value of a counter says which of two replies is the newer one. */
  #goesBack(operations: readonly Operation[]): string | undefined {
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
          return `${after.key}: a read goes back: ${lineOf(after)} after ${lineOf(before)}`
      }
    }
    return undefined
  }

  #request(draw: () => number, writeShare: number): Request {
    const key = KEYS[Math.floor(draw() * KEYS.length)]!
    if (draw() >= writeShare) return readOf(key)
    if (key[0] === 'c') return ['INCR', key]
    if (key[0] !== 'r' && draw() < 0.3) return ['DEL', key]
    const write = ['SET', key, `v${++this.#values}`]
    return key[0] === 'm' ? [...write, 'PX', String(20 + Math.floor(draw() * 1000))] : write
  }
}

export function grantEagerly({ mesh }: DataNode): void {
  Object.assign(mesh.replication.leases.limits, { readsPerWriteMin: 0, roundTripMsMax: 80, lagMsMax: 80 })
}
