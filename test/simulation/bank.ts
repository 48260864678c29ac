/*
 * Bank workload for the data simulator. Clients transfer money between keys with MULTI and scripts, under all fault
 * types.
 *
 * No reader or owner may ever see a wrong total. A QUORUM audit must list every transfer that was acknowledged, or
 * listed by another QUORUM audit, before it began. It must not list any refused transfer.
 */
import type { Reply } from '../support/reply.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'
import { Accounts, type Draw, defectIn, LOAD_SCRIPTS, ledgerIn, ledgerLineOf, pick } from './bank-accounts.ts'
import { BankWatch } from './bank-watch.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import { transactionOf } from './data-client.ts'
import type { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import { lineOf, type Operation } from './history.ts'
import { drawPlacement } from './run-configuration.ts'
import { CHANGES, HELD_UP, LOST_FRAMES, TROUBLES, withSwitches } from './troubles.ts'
import type { Request, Workload } from './workload.ts'

const SETUP_SALT = -11
const SMALL_FRAMES_SHARE = 0.5
/** `undefined` selects a random subset of the default faults. */
const MIXES = [undefined, undefined, CHANGES, HELD_UP, LOST_FRAMES]

export interface BankOptions {
  readonly isTogether: boolean
  /** Switch placement during the run. One branch spans several slots, so it is unavailable in sharded mode. */
  readonly switches?: boolean
  /** Makes repair send one key per frame, as it does for large values. */
  readonly hasSmallFrames: boolean
}

export function runBank(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = pick(MIXES, () => rng.random())
  const placement = options.placement ?? drawPlacement(options.seed)
  const bank = new Bank({
    isTogether: placement !== 'spread',
    hasSmallFrames: rng.chance(SMALL_FRAMES_SHARE),
  })
  return runData({ ...(kinds && { kinds }), ...options, placement }, bank)
}

export function runSwitchingBank(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = withSwitches(pick(MIXES, () => rng.random()) ?? TROUBLES)
  const bank = new Bank({ isTogether: true, switches: true, hasSmallFrames: rng.chance(SMALL_FRAMES_SHARE) })
  // The first requests open accounts in several slots.
  if (options.placement === 'spread')
    throw new Error('The switches simulation cannot begin with --placement spread')
  return runData({ kinds, ...options, placement: options.placement ?? drawPlacement(options.seed, 1) }, bank)
}

export class Bank implements Workload {
  readonly directives: Workload['directives']
  readonly clients: Workload['clients']
  readonly firstRequests: readonly Request[]
  readonly lastRequests: readonly Request[]
  readonly branches: readonly Accounts[]
  watches: readonly BankWatch[] = []
  readonly #options: BankOptions

  constructor(options: BankOptions) {
    const { isTogether, switches } = options
    this.#options = options
    this.directives = switches || !isTogether ? { 'key-groups': 'bank:*' } : {}
    this.branches = ['bank:north:', isTogether ? 'south:' : '{south}:'].map((prefix) => new Accounts(prefix))
    this.firstRequests = [...LOAD_SCRIPTS, ...this.branches.map(({ opening }) => opening)]
    this.lastRequests = this.branches.map(({ audit }) => audit)
    // In sharded mode a cross-slot command would run non-atomically. Wrap it in a transaction, which is refused
    // instead.
    const whole = (request: Request): Request =>
      !switches || !request[1]!.startsWith('south:')
        ? request
        : transactionOf(
            request[0] === 'MGET' ? request.slice(1).map((key) => `GET ${key}`) : [request.join(' ')],
          )
    const read = (draw: Draw): Request => whole(pick(this.branches, draw).read(draw))
    const next = (draw: Draw): Request =>
      draw() < 0.8 ? whole(pick(this.branches, draw).write(draw)) : read(draw)
    this.clients = [
      ...(['quorum', 'one', 'one'] as const).map((readLevel) => ({ readLevel, next })),
      // READONLY must not weaken or break reads at a higher level.
      ...(['quorum', 'all'] as const).map((readLevel) => ({ readLevel, isReadonly: true, next })),
      { readLevel: 'one', isReadonly: true, next: read },
    ]
  }

  watch(mesh: DataMesh): void {
    this.watches = this.branches.map((accounts) => new BankWatch(mesh, accounts))
    mesh.world.afterStep = () => {
      for (const watch of this.watches) watch.check()
    }
    if (!this.#options.hasSmallFrames) return
    mesh.onStart = shrinkFrames
    mesh.up.forEach(shrinkFrames)
  }

  /**
   * The final audit needs single-primary mode. A switch requested on a partitioned node may take effect late, so keep
   * retrying.
   */
  onTroublesOver(mesh: DataMesh): void {
    if (!this.#options.switches) return
    for (const { placing } of mesh.up.map((node) => node.mesh))
      if (placing.status.mode !== 'together') placing.order('together')
    mesh.world.at(mesh.world.nowMs + 200, () => this.onTroublesOver(mesh))
  }

  judge(history: readonly Operation[]): ReturnType<Workload['judge']> {
    const ofClients = this.branches.map(({ prefix }) =>
      violationIn(history.filter(({ words }) => words.some((word) => word.includes(prefix)))),
    )
    const all = [...this.watches.map(({ violation }) => violation), ...ofClients]
    return { violations: all.filter((violation) => violation !== undefined), undecided: [] }
  }
}

function shrinkFrames({ mesh: { replication } }: DataNode): void {
  replication.transfers.limits.frameBytes = 1
  replication.answers.limits.entriesBytes = 1
  replication.contents.limits.frameBytes = 1
}

/** Returns the first violation in the history of one set of accounts. The history must end with an audit. */
export function violationIn(history: readonly Operation[]): string | undefined {
  /** Maps a ledger line to the earliest time at which a client knew that the transfer had been applied. */
  const knownMs = new Map<string, number>()
  const refused = new Set<string>()
  for (const operation of history) {
    const { isOrdered, isWrite, invokedMs, outcome, reply, returnedMs, words } = operation
    const made = ledgerLineOf(words)
    if (made !== undefined && outcome === 'failed') refused.add(made)
    else if (made !== undefined) knownMs.set(made, Math.min(returnedMs, knownMs.get(made) ?? returnedMs))
    if (isWrite || outcome !== 'done') continue
    if (reply!.type !== 'array') return `a reader gets no balances: ${lineOf(operation)}`
    const defect = defectIn(reply!.value as Reply[])
    if (defect !== undefined) return `a reader sees that ${defect}: ${lineOf(operation)}`
    const ledger = ledgerIn(reply!.value as Reply[])
    if (ledger === undefined || !isOrdered) continue
    const listed = new Set(ledger)
    for (const [line, sinceMs] of knownMs)
      if (sinceMs < invokedMs && !listed.has(line))
        return `transfer ${line} of ${sinceMs} is lost: ${lineOf(operation)}`
    for (const line of ledger) {
      if (refused.has(line)) return `transfer ${line} was refused, and made: ${lineOf(operation)}`
      knownMs.set(line, Math.min(returnedMs, knownMs.get(line) ?? returnedMs))
    }
  }
  return history.at(-1)?.outcome === 'done' ? undefined : 'the last audit has no reply'
}
