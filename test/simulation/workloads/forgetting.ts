/*
 * Data simulator runs in which nodes stay away for longer than tombstones are retained. Retention is short, and half of
 * the runs also cap the tombstone count. With many keys, a deleted one stays untouched for minutes.
 */
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { checkHistory } from '../checkers/check-history.ts'
import { readOf } from '../checkers/models.ts'
import type { Pacing } from '../faults/random-faults.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import { type Request, SingleKeys, type Workload } from './workload.ts'

export const SHORT_RETENTION = { 'tombstones-min-age': '60', 'hints-max-age': '30', 'repair-interval': '10' }
export const LONG_EVICT_TIMEOUT = { 'evict-timeout': '600000' }

const SETUP_SALT = -12
const CHAOS_MS = 240_000
const ABSENCES: Pacing = {
  gapMsMax: 60_000,
  durationMsMin: 5000,
  durationMsMax: 200_000,
  pauseMsMax: 200_000,
}
const FEW_TOMBSTONES = 16

export function runForgetting(options: RunOptions): RunReport {
  return runData({ pace: ABSENCES, ...options, chaosMs: CHAOS_MS }, new DeletedKeys(options.seed, 200, 3))
}

/** Workload for operator runs: the default hot keys, plus keys that stay untouched after deletion. */
export function hotAndDeletedKeys(seed: number): Workload {
  const [hot, deleted] = [new SingleKeys(), new DeletedKeys(seed, 40, 1)]
  return {
    ...deleted,
    directives: SHORT_RETENTION,
    clients: [{ ...hot.clients[0]!, reconnects: true }, ...hot.clients.slice(1), ...deleted.clients],
    lastRequests: [...hot.lastRequests, ...deleted.lastRequests],
  }
}

class DeletedKeys implements Workload {
  readonly directives: Workload['directives']
  readonly clients: Workload['clients']
  readonly firstRequests: readonly Request[]
  readonly lastRequests: readonly Request[]
  readonly check = checkHistory
  readonly #keys: readonly string[]
  readonly #capsTombstones: boolean
  #values = 0

  constructor(seed: number, keyCount: number, clientCount: number) {
    const rng = new SimulatedRandom(seed, SETUP_SALT)
    this.#capsTombstones = rng.chance(0.5)
    this.directives = rng.chance(0.3) ? { ...SHORT_RETENTION, ...LONG_EVICT_TIMEOUT } : SHORT_RETENTION
    this.#keys = Array.from({ length: keyCount }, (_, at) => `${at % 2 === 0 ? 'd' : 'm'}-${at}`)
    this.firstRequests = this.#keys.map((key) => ['SET', key, 'first'])
    this.lastRequests = this.#keys.map(readOf)
    this.clients = Array.from({ length: clientCount }, () => ({
      readLevel: 'quorum',
      thinkMsMax: 1500,
      next: (random) => this.#request(random),
    }))
  }

  readonly watch = (mesh: DataMesh): void => {
    if (!this.#capsTombstones) return
    mesh.onStart = capTombstones
    mesh.up.forEach(capTombstones)
  }

  #request(random: () => number): Request {
    const key = this.#keys[Math.floor(random() * this.#keys.length)]!
    const kind = random()
    if (kind < 0.5) return readOf(key)
    const write = ['SET', key, `v${++this.#values}`]
    if (kind < 0.75) return write
    return key[0] === 'd' ? ['DEL', key] : [...write, 'PX', '1000']
  }
}

function capTombstones({ mesh }: DataNode): void {
  mesh.tombstones.limits.countMax = FEW_TOMBSTONES
}
