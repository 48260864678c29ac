/*
 * Bank workload for the data simulator. Clients transfer money between keys with MULTI and scripts, under all fault
 * types.
 *
 * No reader or owner may ever see a wrong total. A QUORUM audit must list every transfer that was acknowledged, or
 * listed by another QUORUM audit, before it began. It must not list any refused transfer.
 */
import type { Reply } from '../../support/reply.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { BankMonitor } from '../checkers/bank-monitor.ts'
import { formatOperation, type Operation } from '../checkers/history.ts'
import {
  BUSY_FAULTS,
  DEFAULT_FAULTS,
  LINK_STALL_FAULTS,
  MEMBERSHIP_FAULTS,
  withSwitches,
} from '../faults/random-faults.ts'
import { transactionOf } from '../harness/data-client.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import { drawPlacement } from '../harness/run-configuration.ts'
import {
  Accounts,
  checkBalances,
  LOAD_SCRIPTS,
  ledgerIn,
  ledgerLineOf,
  pick,
  type RandomFn,
} from './bank-accounts.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import type { Request, Workload } from './workload.ts'

const SETUP_SALT = -11
const SMALL_FRAMES_SHARE = 0.5
/** `undefined` selects a random subset of the default faults. */
const FAULT_MIXES = [undefined, undefined, MEMBERSHIP_FAULTS, BUSY_FAULTS, LINK_STALL_FAULTS]

export interface BankOptions {
  readonly isSinglePrimary: boolean
  /** Switch placement during the run. One branch spans several slots, so it is unavailable in sharded mode. */
  readonly switches?: boolean
  /** Makes repair send one key per frame, as it does for large values. */
  readonly hasSmallFrames: boolean
}

export function runBank(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = pick(FAULT_MIXES, () => rng.random())
  const placement = options.placement ?? drawPlacement(options.seed)
  const bank = new Bank({
    isSinglePrimary: placement !== 'sharded',
    hasSmallFrames: rng.chance(SMALL_FRAMES_SHARE),
  })
  return runData({ ...(kinds && { kinds }), ...options, placement }, bank)
}

export function runSwitchingBank(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = withSwitches(pick(FAULT_MIXES, () => rng.random()) ?? DEFAULT_FAULTS)
  const bank = new Bank({
    isSinglePrimary: true,
    switches: true,
    hasSmallFrames: rng.chance(SMALL_FRAMES_SHARE),
  })
  // The first requests open accounts in several slots.
  if (options.placement === 'sharded')
    throw new Error('The switches simulation cannot begin with --placement sharded')
  return runData({ kinds, ...options, placement: options.placement ?? drawPlacement(options.seed, 1) }, bank)
}

export class Bank implements Workload {
  readonly directives: Workload['directives']
  readonly clients: Workload['clients']
  readonly firstRequests: readonly Request[]
  readonly lastRequests: readonly Request[]
  readonly branches: readonly Accounts[]
  monitors: readonly BankMonitor[] = []
  readonly #options: BankOptions

  constructor(options: BankOptions) {
    const { isSinglePrimary, switches } = options
    this.#options = options
    this.directives = switches || !isSinglePrimary ? { 'key-groups': 'bank:*' } : {}
    this.branches = ['bank:north:', isSinglePrimary ? 'south:' : '{south}:'].map(
      (prefix) => new Accounts(prefix),
    )
    this.firstRequests = [...LOAD_SCRIPTS, ...this.branches.map(({ opening }) => opening)]
    this.lastRequests = this.branches.map(({ audit }) => audit)
    // In sharded mode an MGET across slots is not atomic. A transaction is refused instead.
    const asAtomic = (request: Request): Request =>
      switches && request[0] === 'MGET' && request[1]!.startsWith('south:')
        ? transactionOf(request.slice(1).map((key) => `GET ${key}`))
        : request
    const read = (random: RandomFn): Request => asAtomic(pick(this.branches, random).read(random))
    const next = (random: RandomFn): Request =>
      random() < 0.8 ? pick(this.branches, random).write(random) : read(random)
    this.clients = [
      ...(['quorum', 'one', 'one'] as const).map((readLevel) => ({ readLevel, next })),
      // READONLY must not weaken or break reads at a higher level.
      ...(['quorum', 'all'] as const).map((readLevel) => ({ readLevel, isReadonly: true, next })),
      { readLevel: 'one', isReadonly: true, next: read },
    ]
  }

  watch(mesh: DataMesh): void {
    this.monitors = this.branches.map((accounts) => new BankMonitor(mesh, accounts))
    mesh.world.afterStep = () => {
      for (const monitor of this.monitors) monitor.check()
    }
    if (!this.#options.hasSmallFrames) return
    mesh.onStart = shrinkFrames
    mesh.up.forEach(shrinkFrames)
  }

  /**
   * The final audit needs single-primary mode. A switch requested on a partitioned node may take effect late, so keep
   * retrying.
   */
  onFaultsHealed(mesh: DataMesh): void {
    if (!this.#options.switches) return
    for (const { placementController: placing } of mesh.up.map((node) => node.mesh))
      if (placing.status.mode !== 'single-primary') placing.setMode('single-primary')
    mesh.world.at(mesh.world.nowMs + 200, () => this.onFaultsHealed(mesh))
  }

  check(history: readonly Operation[]): ReturnType<Workload['check']> {
    const clientViolations = this.branches.map(({ prefix }) =>
      violationIn(history.filter(({ args }) => args.some((arg) => arg.includes(prefix)))),
    )
    const all = [...this.monitors.map(({ violation }) => violation), ...clientViolations]
    return { violations: all.filter((violation) => violation !== undefined), undecided: [] }
  }
}

function shrinkFrames({ mesh }: DataNode): void {
  Object.assign(mesh.replication.host.limits, { messageBytes: 1, keysPerMessage: 2 })
}

/** Returns the first violation in the history of one set of accounts. The history must end with an audit. */
export function violationIn(history: readonly Operation[]): string | undefined {
  /** Maps a ledger line to the earliest time at which a client knew that the transfer had been applied. */
  const knownMs = new Map<string, number>()
  const refused = new Set<string>()
  for (const operation of history) {
    const { isOrdered, isWrite, invokedMs, outcome, reply, returnedMs, args } = operation
    const transfer = ledgerLineOf(args)
    if (transfer !== undefined && outcome === 'failed') refused.add(transfer)
    else if (transfer !== undefined)
      knownMs.set(transfer, Math.min(returnedMs, knownMs.get(transfer) ?? returnedMs))
    if (isWrite || outcome !== 'done') continue
    if (reply!.type !== 'array') return `a reader gets no balances: ${formatOperation(operation)}`
    const problem = checkBalances(reply!.value as Reply[])
    if (problem !== undefined) return `a reader sees that ${problem}: ${formatOperation(operation)}`
    const ledger = ledgerIn(reply!.value as Reply[])
    if (ledger === undefined || !isOrdered) continue
    const listed = new Set(ledger)
    for (const [line, sinceMs] of knownMs)
      if (sinceMs < invokedMs && !listed.has(line))
        return `transfer ${line} of ${sinceMs} is lost: ${formatOperation(operation)}`
    for (const line of ledger) {
      if (refused.has(line)) return `transfer ${line} was refused, and made: ${formatOperation(operation)}`
      knownMs.set(line, Math.min(returnedMs, knownMs.get(line) ?? returnedMs))
    }
  }
  return history.at(-1)?.outcome === 'done' ? undefined : 'the last audit has no reply'
}
