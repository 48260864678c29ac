/*
 * Power: runs of the data simulator with a disk at each node, and the faults of power-losses.ts. The seed chooses the workload.
 */
import type { Reply } from '../support/reply.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'
import { Bank } from './bank.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import type { DataMesh } from './data-mesh.ts'
import { switchOff } from './disk-rules.ts'
import { hotAndEndingKeys } from './forgetting.ts'
import { lineOf, type Operation } from './history.ts'
import { PowerLosses } from './power-losses.ts'
import { CHANGES, TROUBLES, type TroubleKind, withSwitches } from './troubles.ts'
import type { Request, Workload } from './workload.ts'

const SETUP_SALT = -13
const CHAOS_MS = 20_000
const AT_RISK_MS = 1000
/** A log of a few dozen writes is due for a snapshot. */
export const WITH_DISK = { appendonly: 'yes', 'auto-aof-rewrite-min-size': '4000' }
const MIXES: readonly (readonly TroubleKind[])[] = [['slow'], ['join', 'leave'], CHANGES, TROUBLES]

export function runPower(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const { chaosMs = CHAOS_MS } = options
  const mix = options.kinds ?? MIXES[rng.below(MIXES.length)]!
  const isTogether = rng.chance(0.6) || options.isTogether === true
  const bank = (switches: boolean) =>
    new Bank({ isTogether: isTogether || switches, switches, hasSmallFrames: rng.chance(0.5) })
  const workloads = [
    () => bank(false),
    () => bank(false),
    () => bank(true),
    () => hotAndEndingKeys(options.seed),
    () => hotAndEndingKeys(options.seed),
    () => new WrittenOnce(),
  ]
  const at = rng.below(workloads.length)
  const workload: Workload = workloads[at]!()
  const kinds = at === 2 ? withSwitches([...mix, ...mix]) : mix
  return runData(
    {
      ...options,
      isTogether,
      chaosMs,
      directives: WITH_DISK,
      onNode: options.without === undefined ? undefined : switchOff(options.without),
      // With everysec, a sync that takes longer than the rest of the second moves the second that is at risk.
      troublesOf: (mesh) =>
        new PowerLosses(mesh, kinds, chaosMs, workload instanceof WrittenOnce ? 200 : 1500),
    },
    workload,
  )
}

/** For `appendfsync everysec`: each key is set once, and some are deleted later. Only the second before a power loss may be lost. */
class WrittenOnce implements Workload {
  readonly directives = { appendfsync: 'everysec' }
  readonly clients = Array.from({ length: 3 }, () => ({
    readLevel: 'quorum' as const,
    next: (draw: () => number) => this.#request(draw),
  }))
  readonly firstRequests = []
  #count = 0
  #deletedCount = 0
  #mesh: DataMesh | undefined

  get lastRequests(): Request[] {
    return Array.from({ length: Math.ceil(this.#count / 50) }, (_, page) => [
      'MGET',
      ...Array.from({ length: 50 }, (_, at) => `k${50 * page + at}`),
    ])
  }

  watch(mesh: DataMesh): void {
    this.#mesh = mesh
  }

  #request(draw: () => number): Request {
    const mayDelete = 3 * this.#deletedCount < this.#count - 30
    return mayDelete && draw() < 0.3
      ? ['DEL', `k${3 * this.#deletedCount++}`]
      : ['SET', `k${this.#count++}`, 'v']
  }

  judge(history: readonly Operation[]): ReturnType<Workload['judge']> {
    const writes = new Map(
      history.filter(({ isWrite }) => isWrite).map((one) => [one.words.slice(0, 2).join(), one]),
    )
    const isSafe = (write: Operation | undefined): write is Operation =>
      write?.outcome === 'done' &&
      !this.#mesh!.powerLossesMs.some(
        (lossMs) => lossMs >= write.invokedMs && lossMs - write.returnedMs <= AT_RISK_MS,
      )
    const violations: string[] = []
    const audits = history.filter(({ isWrite, outcome }) => !isWrite && outcome === 'done')
    for (const { reply, words } of audits) {
      for (const [at, { type }] of (reply!.value as readonly Reply[]).entries()) {
        const [set, removal] = [writes.get(`SET,${words[at + 1]}`), writes.get(`DEL,${words[at + 1]}`)]
        if (type === 'nil' && isSafe(set) && (removal?.outcome ?? 'failed') === 'failed')
          violations.push(`${set.key}: lost: ${lineOf(set)}`)
        if (type !== 'nil' && isSafe(removal) && removal.reply!.value === '1')
          violations.push(`${removal.key}: back: ${lineOf(removal)}`)
      }
    }
    return {
      violations: audits.length === 0 ? ['no audit has a reply'] : violations.slice(0, 3),
      undecided: [],
    }
  }
}
