/**
 * Applies the majority rule (majority-rule.ts) in a running mesh, and maintains the owner history that it is based on.
 *
 * A restarted node has no complete copies, so slot recovery would wait for every past owner. While one of them is
 * unreachable, this node collects the histories of its peers. If they yield witnesses, the replies of those nodes
 * replace the replies of the past owners (past-owners.ts). Only peers in the same configuration take part: they can no
 * longer help an earlier one to commit, so the result holds until the owners change or a witness restarts.
 */
import type { StateMember } from '../../gossip/index.ts'
import { formatList } from '../log/operator-log.ts'
import type { MeshEventLog } from '../membership/event-log.ts'
import type { LegacyServices } from '../membership/services.ts'
import type { Placement } from '../placement/placement.ts'
import type { Claims } from '../replication/ownership/claims.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { EMPTY_BODY } from '../transport/link-ports.ts'
import { verbs } from '../transport/verbs.ts'
import { HistoryCheckpoints } from './history-checkpoints.ts'
import { parseJson } from './json-validation.ts'
import { findWitnesses } from './majority-rule.ts'
import { type Configuration, configurationOf } from './owner-configuration.ts'
import { type History, isHistoryOrNull, OwnerHistory } from './owner-history.ts'
import type { WriteAheadLog } from './write-ahead-log.ts'

export interface DiskMajorityDeps
  extends Pick<
    LegacyServices,
    | 'atomic'
    | 'clock'
    | 'handlers'
    | 'isPeerAlive'
    | 'members'
    | 'membership'
    | 'node'
    | 'past'
    | 'pool'
    | 'recovery'
    | 'roles'
    | 'selfId'
    | 'wake'
  > {
  readonly claims: Claims
  readonly eventLog: MeshEventLog
  readonly replication: { readonly hasRecovered: boolean; noteTerm(slot: number, term: number): boolean }
}

interface Report {
  readonly history: History | null
  /** The highest term that the node had promised when it entered the configuration. */
  readonly priorTerm: number
  /** Identifies the process that sent the report. Undefined for this node. */
  readonly generation?: number | undefined
}

/** The inputs of the current configuration, which is computed on first use. */
interface View {
  readonly placement: Placement
  readonly members: ReadonlyMap<string, StateMember>
  readonly priorTerm: number
  configuration?: Configuration
  hasLogged?: boolean
}

/** Also the delay before the first round, because most recoveries finish without witnesses. */
const ROUND_INTERVAL_MS = 500
const REPLY_TIMEOUT_MS = 2000
/** A withdrawn node returns if its disk works at all, and comparing all copies also covers undetectably outdated disks. */
const WITHDRAWN_GRACE_MS = 10_000

export class DiskMajority {
  readonly history: OwnerHistory
  readonly #deps: DiskMajorityDeps
  /** Undefined without persistence. Such a node only replies to requests. */
  readonly #log: WriteAheadLog | undefined
  readonly #checkpoints: HistoryCheckpoints
  #view: View | undefined
  #isCollecting = false
  #nextRoundMs = 0
  #recoveredCount = 0
  #lastProgressMs = 0

  constructor(deps: DiskMajorityDeps, log: WriteAheadLog | undefined) {
    const { handlers, membership, node } = deps
    const configuration = () => this.#configuration
    this.#deps = deps
    this.#log = log
    const history = (this.history = new OwnerHistory({
      configuration,
      generation: () => membership.self.generation,
      syncsAlways: () => log !== undefined && node.config.text('appendfsync') === 'always',
    }))
    const syncHistory = () => this.#syncHistory()
    this.#checkpoints = new HistoryCheckpoints({ ...deps, configuration, history, syncHistory })
    handlers.bind('owner-history', (from, { correlation, fields }) => {
      const [hash] = fields
      if (hash !== this.#configuration?.hash) return from.fail(correlation, 'placement differs')
      from.reply(correlation, [this.#view!.priorTerm], Buffer.from(JSON.stringify(history.current)))
    })
  }

  get #configuration(): Configuration | undefined {
    const view = this.#view
    if (view === undefined || view.placement.isEmpty) return undefined
    view.configuration ??= configurationOf(view.placement, (id) => view.members.get(id)?.generation ?? 0)
    return view.configuration
  }

  /** Must be called whenever the members may have changed, before slot recovery is notified. */
  onMembers(): void {
    const { claims, members, membership, past } = this.#deps
    const { agreed, placement } = members
    const view = this.#view
    const hasRestarted = (id: string): boolean =>
      agreed.get(id)?.status === 'up' && agreed.get(id)!.generation !== view?.members.get(id)?.generation
    if (view?.placement !== placement || placement.members.some(hasRestarted)) {
      this.#view = { placement, members: agreed, priorTerm: claims.highestTerm }
      past.clearWitnesses()
    }
    if (this.#log === undefined) return
    const { status } = membership.generation.agreement
    if (status === 'leaving' || status === 'exiting') this.history.onMembersWhileLeaving()
    this.#syncHistory()
  }

  onTick(nowMs: number): void {
    if (this.#log === undefined) return
    const { isPeerAlive, members, past, recovery, roles } = this.#deps
    this.#syncHistory()
    this.#checkpoints.advance()
    const recoveredCount = recovery.counters.recovered + recovery.counters.madeComplete
    const isStalled = members.isUp && recovery.pendingCount > 0 && recoveredCount === this.#recoveredCount
    this.#recoveredCount = recoveredCount
    if (!isStalled) this.#lastProgressMs = nowMs
    if (isStalled && nowMs < this.#nextRoundMs) return
    this.#nextRoundMs = nowMs + ROUND_INTERVAL_MS
    if (!isStalled || this.#isCollecting || past.witnesses?.every(isPeerAlive)) return
    const isInGrace = nowMs - this.#lastProgressMs < WITHDRAWN_GRACE_MS
    const mayReply = (id: string): boolean => isPeerAlive(id) || (isInGrace && roles.isWithdrawn(id))
    if (!past.awaitedIds.every(mayReply)) this.#collectReports()
  }

  #syncHistory(): void {
    this.history.noteGeneration()
    if (this.history.hasChanged) this.#log!.requestSync()
  }

  #collectReports(): void {
    const { members, pool } = this.#deps
    const view = this.#view!
    const configuration = this.#configuration
    const peerIds = members.reachableIds
    if (configuration === undefined || peerIds.length === 0) return
    const reports = new Map<string, Report>()
    let pendingCount = peerIds.length
    this.#isCollecting = true
    for (const id of peerIds)
      pool.request(id, verbs.ownerHistory, [configuration.hash], EMPTY_BODY, REPLY_TIMEOUT_MS, (outcome) => {
        if (outcome.kind === 'reply') {
          const history = parseJson(outcome.body.toString())
          const [priorTerm] = outcome.fields
          if (isHistoryOrNull(history))
            reports.set(id, { history, priorTerm, generation: this.#generationOf(id) })
        }
        if (--pendingCount > 0) return
        this.#isCollecting = false
        if (view === this.#view) this.#evaluate(view, reports)
      })
  }

  #generationOf(peerId: string): number | undefined {
    return this.#deps.pool.to(peerId)?.peer.generation
  }

  #evaluate(view: View, reports: Map<string, Report>): void {
    const { eventLog, isPeerAlive, node, past, replication, roles, selfId } = this.#deps
    for (const [id, { generation }] of reports) if (generation !== this.#generationOf(id)) reports.delete(id)
    reports.set(selfId, { history: this.history.current, priorTerm: view.priorTerm })
    const witnesses = findWitnesses(new Map(Array.from(reports, ([id, { history }]) => [id, history])))
    if (witnesses === undefined) return
    // A missing node may hold uncommitted writes from a term that only a former owner remembers. They must lose against
    // everything that is written from now on.
    const term = 1 + Math.max(...witnesses.map((id) => reports.get(id)!.priorTerm))
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (roles.owns(slot) && past.areNeeded(slot)) replication.noteTerm(slot, term)
    past.setWitnesses(witnesses)
    const missing = past.awaitedIds.filter((id) => !isPeerAlive(id)).map((id) => eventLog.names.of(id))
    if (view.hasLogged || missing.length === 0) return
    view.hasLogged = true
    node.log.notice(`recovering without ${formatList(missing.sort())}: a majority of the disks is intact`)
  }
}
