/**
 * Cold-start recovery: restores a mesh from its disks after all of its nodes have stopped.
 *
 * PROBLEM. A node's disk may be arbitrarily stale: the node may have been removed while the others ran on for a week. A
 * majority of the members listed on it proves nothing. Suppose A and B were removed one after the other, C continued
 * with D and E, and now A and B start first. A node with persisted state therefore never bootstraps a mesh by the usual
 * rules. It joins a running mesh or, if there is none, runs this protocol.
 *
 * RULES.
 *   1. Each node stores a list (`Roster`) of HOLDERS, the nodes whose disks may have data: all members, plus former
 *      members until the node has recovered its slots without them. A new member is persisted before the node
 *      acknowledges any further write. A former member is dropped once the recovery is synced to disk.
 *   2. The mesh is bootstrapped again, with its previous id, settings and member age order, as soon as every holder is
 *      present: those in this node's list, those in their lists, and so on. From any stale disk, this chain leads to
 *      the latest members.
 *   3. No disk is trusted to be complete, since it may be truncated or an old backup. Each slot is therefore recovered
 *      from all holders, unless an owner known to have all of the slot's data replies. The holders count as past owners
 *      of every slot (past-owners.ts).
 *   4. A holder with an empty or corrupt disk counts as present. If there are enough of them to form a quorum for some
 *      slot, the mesh waits for the operator, who may have a better disk.
 *   5. If holders are missing, but the intact disks provably hold every committed write (majority-rule.ts), the mesh is
 *      bootstrapped without them after a grace period. This also applies if the nodes have learned of a mesh in which
 *      no reachable member is left to admit them. Slot recovery repeats the proof (disk-majority.ts).
 *
 * `hypercache forget` removes a holder from the lists. Stale values need no special rule: tombstones and their garbage
 * collection watermarks are persisted too, and recovery drops the values they cover, as it does after a long partition.
 *
 * EXAMPLE. The lists are A: A B C; B: B C; C, D and E: C D E.
 *   1. A and B start. Both report that they are waiting for C.
 *   2. C starts. Its list includes D and E, so all three wait for them.
 *   3. D and E start. A has the lowest id and bootstraps the mesh with all five. C, D and E rank as the oldest members,
 *      so they become the owners.
 *   4. C requests the copies of D and E, and also of A and B. It starts serving once it has the newest version of each
 *      key.
 */
import { formatList } from '../log/operator-log.ts'
import type { LegacyServices } from '../membership/services.ts'
import { hasMajority, majorityOf } from '../placement/majority.ts'
import { waitingForData } from '../routing/forwarding/refusals.ts'
import { type ColdStartStage, verbs } from '../transport/verbs.ts'
import { hasFields, parseJson } from './json-validation.ts'
import { findWitnesses } from './majority-rule.ts'
import { type History, isHistoryOrNull, type OwnerHistory } from './owner-history.ts'
import { type Holder, isRoster, type RemovedMember, type Roster, toGossipState } from './roster.ts'

export interface ColdStartDeps
  extends Pick<
    LegacyServices,
    | 'clock'
    | 'handlers'
    | 'members'
    | 'membership'
    | 'meshTime'
    | 'node'
    | 'past'
    | 'peerStatuses'
    | 'pool'
    | 'settings'
  > {
  readonly history: OwnerHistory
  /** Returns the membership state stored in the manifest. */
  storedRoster(): Roster | null
}

/** The body of a reply. */
interface StoredState {
  /** Null if the node has no persistence or its disk is empty. */
  readonly roster: Roster | null
  readonly history: History | null
}

const isStoredState = hasFields({
  roster: (value) => value === null || isRoster(value),
  history: isHistoryOrNull,
})

interface Reply extends StoredState {
  /**
   * - `member`: the node is a member of a running mesh.
   * - `joining`: it has the state of a mesh, and is waiting to be admitted.
   * - `discovering`: it is in normal discovery, and may bootstrap a mesh or wait for one.
   * - `recovering`: it is in cold-start recovery.
   */
  readonly stage: ColdStartStage
  readonly atMs: number
}

export interface HolderPresence {
  readonly holders: readonly Holder[]
  readonly absent: readonly Holder[]
  /** Holders that are present but have lost their data. Empty unless there are enough to block recovery (rule 4). */
  readonly emptied: readonly Holder[]
  /** The latest removal record of each node. */
  readonly ended: ReadonlyMap<string, RemovedMember>
}

/** True if the holder has handed off its data, or an operator has abandoned it. */
export function isReleased({ generation }: Holder, ended: Omit<RemovedMember, 'id'> | undefined): boolean {
  return ended !== undefined && ended.generation >= generation && (ended.hasLeft || ended.address === '')
}

/**
 * Determines which holders are required and which are missing, from the persisted lists of all present nodes, including
 * this one.
 */
function holderPresenceOf(selfId: string, rosters: ReadonlyMap<string, Roster | null>): HolderPresence {
  const all = [...rosters.values()].filter((roster) => roster !== null)
  const rank = ({ address, generation }: RemovedMember): number => 2 * generation + Number(address === '')
  const records = all.flatMap((roster) => roster.ended).sort((a, b) => rank(a) - rank(b))
  const ended = new Map(records.map((record) => [record.id, record]))
  const holders = new Map<string, Holder>()
  const visited = new Set([selfId])
  for (const id of visited) {
    const roster = rosters.get(id)
    if (!roster) continue
    // If other nodes list a later generation of this node, its disk is an old backup and may list nodes that are long
    // gone. Use their lists instead.
    const later = [...rosters].filter(([, other]) =>
      other?.holders.some((candidate) => candidate.id === id && candidate.generation > roster.generation),
    )
    for (const [other] of later) visited.add(other)
    for (const holder of later.length > 0 ? [] : roster.holders) {
      if (isReleased(holder, ended.get(holder.id))) continue
      if (holder.generation >= (holders.get(holder.id)?.generation ?? 0)) holders.set(holder.id, holder)
      visited.add(holder.id)
    }
  }
  const list = [...holders.values()]
  const emptied = list.filter(({ id }) => rosters.get(id) === null || rosters.get(id)?.isDamaged)
  const factor = Math.max(...[...visited].map((id) => rosters.get(id)?.replicationFactor ?? 0))
  const copies = Math.min(factor, list.length)
  const areTooManyEmpty = emptied.length >= majorityOf(copies) && all.some(({ isWritten }) => isWritten)
  return {
    holders: list,
    absent: list.filter(({ id }) => !rosters.has(id)),
    emptied: areTooManyEmpty ? emptied : [],
    ended,
  }
}

const POLL_INTERVAL_MS = 200
const REPLY_TIMEOUT_MS = 2000
/**
 * Delay before bootstrapping: time to discover a mesh that is still running, plus a stagger for each node that takes
 * precedence.
 */
const [DISCOVERY_DELAY_MS, STAGGER_MS] = [300, 1000]
/** Requests are parked for this long before being refused, because the other nodes may be about to start. */
const REFUSE_AFTER_MS = 5000
/** How long a majority waits for the other nodes. Resuming without a node moves its slots and leaves fewer copies. */
const GRACE_MS = 10_000

export class ColdStartRecovery {
  /** True from startup with persisted membership until this node is a member again. */
  isActive = false
  /** True while the disks that are present allow the mesh to resume without the others (rule 5). */
  hasMajority = false
  readonly #deps: ColdStartDeps
  readonly #replies = new Map<string, Reply>()
  readonly #pending = new Set<string>()
  #presence: HolderPresence | undefined
  /** The missing nodes as reported by a peer. A node with an empty disk cannot determine them itself. */
  #reported: { readonly names: string; readonly atMs: number } | undefined
  #startedMs = 0
  #hasLoggedMajority = false
  #completeSinceMs = Number.POSITIVE_INFINITY
  /** Since when a majority of intact disks has been present without interruption. */
  #majoritySinceMs = Number.POSITIVE_INFINITY

  /** Registers the handler on every data node, even one without persistence. */
  constructor(deps: ColdStartDeps) {
    this.#deps = deps
    deps.handlers.bind('cold-start', (from, { bytes, correlation, end, start }) => {
      if (end > start)
        this.#reported = { names: bytes.toString('utf8', start, end), atMs: deps.clock.monotonicMs() }
      const stored: StoredState = { roster: deps.storedRoster(), history: deps.history.current }
      from.reply(correlation, [this.#stage], Buffer.from(JSON.stringify(stored)))
    })
  }

  get #stage(): ColdStartStage {
    const { state, status } = this.#deps.membership.generation.agreement
    if (status === 'up' || status === 'leaving') return 'member'
    if (state.members.size > 0) return 'joining'
    return this.isActive ? 'recovering' : 'discovering'
  }

  get holders(): readonly Holder[] {
    return this.#presence?.holders ?? []
  }

  /** The holders that are blocking recovery. */
  get awaited(): readonly Holder[] {
    const { absent = [], emptied = [] } = this.#presence ?? {}
    return absent.length > 0 ? absent : emptied
  }

  hasReplied(id: string): boolean {
    return this.#replies.has(id) || id === this.#deps.settings.id
  }

  /** The error to return for requests with keys, or undefined if they should wait. */
  get refusal(): string | undefined {
    const names = this.#missingNames
    return names === '' ? undefined : waitingForData(names)
  }

  /** Empty while requests should wait instead of being refused. */
  get #missingNames(): string {
    const { clock } = this.#deps
    if (this.#reported !== undefined && this.#stage === 'discovering')
      return clock.monotonicMs() - this.#reported.atMs < REPLY_TIMEOUT_MS ? this.#reported.names : ''
    const { awaited } = this
    if (awaited.length === 0 || clock.monotonicMs() - this.#startedMs < REFUSE_AFTER_MS) return ''
    return formatList(awaited.map(({ name }) => name).sort())
  }

  begin(): void {
    this.isActive = true
    this.#startedMs = this.#deps.clock.monotonicMs()
    this.#poll()
  }

  /** Called when this node is a member again or has abandoned its mesh. */
  end(): void {
    this.isActive = false
    this.hasMajority = false
    this.#presence = undefined
    this.#replies.clear()
  }

  readonly #poll = (): void => {
    if (!this.isActive) return
    const { clock, membership, peerStatuses } = this.#deps
    clock.after(POLL_INTERVAL_MS, this.#poll)
    for (const { id, isAlive } of peerStatuses.all()) if (isAlive) this.#request(id)
    this.#evaluate()
    this.#logMajority()
    for (const { address } of this.#presence?.absent ?? []) membership.meet(address)
  }

  /** Once errors name the missing nodes, tells the operator that no action is needed. */
  #logMajority(): void {
    const names = this.#missingNames
    if (!this.hasMajority || this.#hasLoggedMajority || names === '') return
    this.#hasLoggedMajority = true
    this.#deps.node.log.notice(
      `a majority of the disks is intact: the mesh will resume without ${names} in a few seconds`,
    )
  }

  #request(peerId: string): void {
    const { clock, pool } = this.#deps
    if (this.#pending.has(peerId)) return
    this.#pending.add(peerId)
    const body = Buffer.from(this.#missingNames).subarray(0, verbs.coldStart.bodyBytesMax)
    pool.request(peerId, verbs.coldStart, [], body, REPLY_TIMEOUT_MS, (outcome) => {
      this.#pending.delete(peerId)
      this.#replies.delete(peerId)
      if (outcome.kind !== 'reply' || !this.isActive) return
      const stored = parseJson(outcome.body.toString())
      if (!isStoredState(stored)) return
      const { history, roster } = stored as StoredState
      this.#replies.set(peerId, { stage: outcome.fields[0], roster, history, atMs: clock.monotonicMs() })
    })
  }

  #evaluate(): void {
    const { clock, peerStatuses, settings } = this.#deps
    const nowMs = clock.monotonicMs()
    for (const [id, { atMs }] of this.#replies)
      if (nowMs - atMs > REPLY_TIMEOUT_MS || !peerStatuses.mayHold(id)) this.#replies.delete(id)
    const replies = [...this.#replies]
    const rosters = new Map([
      ...replies.map(([id, { roster }]) => [id, roster] as const),
      [settings.id, this.#deps.storedRoster()],
    ])
    this.#presence = this.#stage === 'recovering' ? holderPresenceOf(settings.id, rosters) : undefined
    const stages = new Set([this.#stage, ...replies.map(([, { stage }]) => stage)])
    const areAllPresent = !stages.has('joining') && this.awaited.length === 0
    this.hasMajority = this.#hasIntactMajority()
    this.#majoritySinceMs = this.hasMajority
      ? Math.min(this.#majoritySinceMs, nowMs)
      : Number.POSITIVE_INFINITY
    const isGraceOver = nowMs - this.#majoritySinceMs >= GRACE_MS
    const isComplete = !stages.has('member') && (areAllPresent || isGraceOver)
    this.#completeSinceMs = isComplete ? Math.min(this.#completeSinceMs, nowMs) : Number.POSITIVE_INFINITY
    // A node that was removed while running also takes precedence: it may bootstrap the mesh by the rules in
    // discovery.ts.
    const precedingNodes = replies.filter(([id, { roster, stage }]) =>
      stage === 'discovering' ? roster !== null : id < settings.id,
    )
    if (nowMs - this.#completeSinceMs >= DISCOVERY_DELAY_MS + STAGGER_MS * precedingNodes.length)
      this.#bootstrap(rosters)
  }

  /** Rule 5. A majority of the members is required too, because the others could be running behind a partition. */
  #hasIntactMajority(): boolean {
    const { history, settings, storedRoster } = this.#deps
    const { ended, holders } = storedRoster()!
    const removedGenerations = new Map(ended.map(({ generation, id }) => [id, generation]))
    const members = holders.filter(({ generation, id }) => generation > (removedGenerations.get(id) ?? -1))
    if (!hasMajority(members, ({ id }) => this.hasReplied(id))) return false
    const histories = new Map(Array.from(this.#replies, ([id, reply]) => [id, reply.history]))
    return findWitnesses(histories.set(settings.id, history.current)) !== undefined
  }

  /**
   * Bootstraps the mesh again. Adds removal records for all previous generations, which fence off a suspended process
   * that still considers itself a member. The records are timestamped with the cluster-wide clock (`meshTime`), if it
   * is known.
   */
  #bootstrap(rosters: ReadonlyMap<string, Roster | null>): void {
    const { clock, membership, meshTime, past, settings } = this.#deps
    const removedWallMs = meshTime.nowMs() ?? clock.wallMs()
    const { ended, holders } = holderPresenceOf(settings.id, rosters)
    const removals = new Map(ended)
    for (const { address, generation, id } of holders) {
      const hasRestarted = generation < (membership.generation.swim.get(id)?.record.generation ?? 0)
      if ((hasRestarted || !rosters.has(id)) && generation > (removals.get(id)?.generation ?? -1))
        removals.set(id, { id, address, generation, hasLeft: false, removedWallMs })
    }
    const localHolders = this.#deps.storedRoster()!.holders
    for (const holder of localHolders)
      if (isReleased(holder, ended.get(holder.id))) past.markDataLost(holder.id)
    const stored = [...rosters.values()].flatMap((roster) => roster?.settings ?? [])
    stored.sort((a, b) => a.version - b.version || (a.value < b.value ? -1 : 1))
    const byAge = holders.toSorted((a, b) => a.upNumber - b.upNumber)
    // Nodes that were still members at shutdown come first, so that they become the owners again.
    const wasRemoved = ({ generation, id }: Holder): boolean =>
      generation <= (ended.get(id)?.generation ?? -1)
    const oldestFirst = [...byAge.filter((candidate) => !wasRemoved(candidate)), ...byAge.filter(wasRemoved)]
    membership.rebootstrap(
      toGossipState(stored, removals.values()),
      oldestFirst.map(({ id }) => id),
    )
  }
}
