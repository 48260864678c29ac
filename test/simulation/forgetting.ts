/*
 * Data simulator runs in which nodes stay away for longer than tombstones are retained. Retention is short, and half of
 * the runs also cap the tombstone count. With many keys, a deleted one stays untouched for minutes.
 */
import { SimulatedRandom } from '../support/simulated-random.ts'
import { checkHistory } from './check-history.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import type { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import { readOf } from './models.ts'
import type { Pacing } from './troubles.ts'
import { type Request, SingleKeys, type Workload } from './workload.ts'

export const SHORT_AGES = { 'tombstones-min-age': '60', 'hints-max-age': '30', 'repair-interval': '10' }
export const STAYS_MEMBER = { 'evict-timeout': '600000' }

const SETUP_SALT = -12
const CHAOS_MS = 240_000
const ABSENCES: Pacing = { gapMsMax: 60_000, lastMsMin: 5000, lastMsMax: 200_000, pauseMsMax: 200_000 }
const FEW_TOMBSTONES = 16

export function runForgetting(options: RunOptions): RunReport {
  return runData({ pace: ABSENCES, ...options, chaosMs: CHAOS_MS }, new EndingKeys(options.seed, 200, 3))
}

/** Workload for operator runs: the default hot keys, plus keys that stay untouched after deletion. */
export function hotAndEndingKeys(seed: number): Workload {
  const [hot, ending] = [new SingleKeys(), new EndingKeys(seed, 40, 1)]
  return {
    ...ending,
    directives: SHORT_AGES,
    clients: [{ ...hot.clients[0]!, reconnects: true }, ...hot.clients.slice(1), ...ending.clients],
    lastRequests: [...hot.lastRequests, ...ending.lastRequests],
  }
}

class EndingKeys implements Workload {
  readonly directives: Workload['directives']
  readonly clients: Workload['clients']
  readonly firstRequests: readonly Request[]
  readonly lastRequests: readonly Request[]
  readonly purgesTombstones = true
  readonly judge = checkHistory
  readonly #keys: readonly string[]
  readonly #hasLittleRoom: boolean
  #values = 0

  constructor(seed: number, keyCount: number, clientCount: number) {
    const rng = new SimulatedRandom(seed, SETUP_SALT)
    this.#hasLittleRoom = rng.chance(0.5)
    this.directives = rng.chance(0.3) ? { ...SHORT_AGES, ...STAYS_MEMBER } : SHORT_AGES
    this.#keys = Array.from({ length: keyCount }, (_, at) => `${at % 2 === 0 ? 'd' : 'm'}-${at}`)
    this.firstRequests = this.#keys.map((key) => ['SET', key, 'first'])
    this.lastRequests = this.#keys.map(readOf)
    this.clients = Array.from({ length: clientCount }, () => ({
      readLevel: 'quorum',
      thinkMsMax: 1500,
      next: (draw) => this.#request(draw),
    }))
  }

  readonly watch = (mesh: DataMesh): void => {
    if (!this.#hasLittleRoom) return
    mesh.onStart = shrinkRoom
    mesh.up.forEach(shrinkRoom)
  }

  #request(draw: () => number): Request {
    const key = this.#keys[Math.floor(draw() * this.#keys.length)]!
    const kind = draw()
    if (kind < 0.5) return readOf(key)
    const write = ['SET', key, `v${++this.#values}`]
    if (kind < 0.75) return write
    return key[0] === 'd' ? ['DEL', key] : [...write, 'PX', '1000']
  }
}

function shrinkRoom({ mesh }: DataNode): void {
  mesh.tombstones.limits.countMax = FEW_TOMBSTONES
}
