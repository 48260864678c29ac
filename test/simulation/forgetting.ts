/*
 * Forgetting: runs of the data simulator in which nodes are away for longer than removals are remembered. Tombstones have a
 * short life, and in every second run little room. There are many keys, so that a removed one is left alone for minutes.
 */
import { SimulatedRandom } from '../support/simulated-random.ts'
import { checkHistory } from './check-history.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import type { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import { readOf } from './models.ts'
import type { Pacing } from './troubles.ts'
import type { Request, Workload } from './workload.ts'

export const SHORT_AGES = { 'tombstones-min-age': '60', 'hints-max-age': '30', 'repair-interval': '10' }
export const STAYS_MEMBER = { 'evict-timeout': '600000' }

const SETUP_SALT = -12
const CHAOS_MS = 240_000
const ABSENCES: Pacing = { gapMsMax: 60_000, lastMsMin: 5000, lastMsMax: 200_000, pauseMsMax: 200_000 }
const FEW_TOMBSTONES = 16
const KEYS = Array.from({ length: 200 }, (_, at) => `${at % 2 === 0 ? 'd' : 'm'}${at}`)

export function runForgetting(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const workload = new EndingKeys(rng.chance(0.5), rng.chance(0.3))
  return runData({ pace: ABSENCES, ...options, chaosMs: CHAOS_MS }, workload)
}

class EndingKeys implements Workload {
  readonly directives: Workload['directives']
  readonly clients = Array.from({ length: 3 }, () => ({
    readLevel: 'quorum' as const,
    thinkMsMax: 1500,
    next: (draw: () => number) => this.#request(draw),
  }))
  readonly firstRequests = KEYS.map((key) => ['SET', key, 'first'])
  readonly lastRequests = KEYS.map(readOf)
  readonly purgesTombstones = true
  readonly judge = checkHistory
  readonly #hasLittleRoom: boolean
  #values = 0

  constructor(hasLittleRoom: boolean, isEvictionLate: boolean) {
    this.#hasLittleRoom = hasLittleRoom
    this.directives = isEvictionLate ? { ...SHORT_AGES, ...STAYS_MEMBER } : SHORT_AGES
  }

  watch(mesh: DataMesh): void {
    if (!this.#hasLittleRoom) return
    mesh.onStart = shrinkRoom
    mesh.up.forEach(shrinkRoom)
  }

  #request(draw: () => number): Request {
    const key = KEYS[Math.floor(draw() * KEYS.length)]!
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
