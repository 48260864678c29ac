/**
 * Wires together the Raft core of a node: the shard and its host, replica leases, WATCH history, anti-entropy and scrubbing.
 * docs/internals/consensus.md explains the protocol. So far it runs a single-primary mesh. disk/raft-disk.ts adds persistence.
 *
 * An edge node has the same parts, but never becomes a member. It only follows the primary's notices.
 */

import type { ReplicationCore } from '../membership/replication-core.ts'
import { GrantedLeases } from '../replication/leases/granted-leases.ts'
import { HeldLeases } from '../replication/leases/held-leases.ts'
import { ELSEWHERE, RECOVERING, SERVING } from '../replication/ownership/slot-roles.ts'
import type { LeasePorts } from '../replication/ports.ts'
import { INSUFFICIENT_CAPACITY_MESSAGE } from '../replication/rebalance/import-capacity.ts'
import { Rebalance } from '../replication/rebalance/rebalance-progress.ts'
import { Scrubber } from '../replication/scrub/scrubber.ts'
import { ReplicationOffsets } from '../replication/writes/replication-offsets.ts'
import { DOWN } from '../routing/forwarding/refusals.ts'
import type { Rollback } from '../session/scripting.ts'
import { membersOf } from '../shard/descriptor.ts'
import { comparePositions } from '../shard/log/position.ts'
import { nodeOf } from '../shard/member.ts'
import type { Message } from '../shard/messages.ts'
import type { Primary } from '../shard/primary/primary.ts'
import type { Progress } from '../shard/primary/progress.ts'
import type { Shard } from '../shard/shard.ts'
import type { LogWriter } from '../shard-host/log-writer.ts'
import { LoggedReceipts } from '../shard-host/logged-receipts.ts'
import type { Envelope } from '../shard-host/member-links.ts'
import { PrimaryExpiry } from '../shard-host/primary-expiry.ts'
import { PrimaryLease } from '../shard-host/primary-lease.ts'
import { PrimaryNotices } from '../shard-host/primary-notices.ts'
import { ReadRounds } from '../shard-host/read-rounds.ts'
import { RepairSchedule } from '../shard-host/repair-schedule.ts'
import { ReplicaView } from '../shard-host/replica-view.ts'
import { type RoleListeners, RoleTracker } from '../shard-host/role-tracker.ts'
import { ShardRollback } from '../shard-host/script-rollback.ts'
import { type HostListeners, ShardHost, type ShardHostDeps } from '../shard-host/shard-host.ts'
import { WatchHistory, type WatchHistoryDeps } from '../shard-host/watch-history.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import type { Link } from '../transport/link.ts'
import { verbs } from '../transport/verbs.ts'
import { FrameContexts } from './tracing/frame-contexts.ts'
import { LogSpans } from './tracing/log-spans.ts'
import { SyncSpans } from './tracing/sync-spans.ts'

export interface RaftCoreDeps extends ShardHostDeps, WatchHistoryDeps {}

/** Calls to the components that are built on the core. None is made during construction. */
export interface RaftListeners
  extends Pick<HostListeners, 'needsLog'>,
    Pick<RoleListeners, 'beforeServing' | 'onSuspended'> {
  /** The roles have changed, or whether this node is alone. Parked requests may run now. */
  onRolesChanged(hasPrimaryChanged: boolean): void
  /** A flush or swap is changing this node's databases. */
  onDatabasesChanged(): void
  /** That node has become the only voter, because most of the others have lost their data. */
  onForcedElection(winnerId: string): void
  /** This node has become a voter with a complete copy, or needs no copy. */
  onCaughtUp(): void
}

/** How long a primary keeps trying to hand over to a newly preferred node, before that is left to the shard's own backoff. */
const HANDOVER_TIMEOUT_MS = 5000

export class RaftCore implements ReplicationCore {
  readonly host: ShardHost
  readonly batches: LogWriter
  readonly replica: ReplicaView
  readonly claims: ReplicaView
  readonly copies: ReplicaView
  readonly readIndex: ReadRounds
  readonly receipts: LoggedReceipts
  readonly watchHistory: WatchHistory
  readonly leases: GrantedLeases
  readonly held: HeldLeases
  readonly offsets: ReplicationOffsets
  readonly rebalance: Rebalance
  readonly scrub: Scrubber
  readonly repair: RepairSchedule
  readonly placementSwitch = undefined
  readonly moveIntervalMs = 0
  readonly #deps: RaftCoreDeps
  readonly #listeners: RaftListeners
  readonly #notices: PrimaryNotices
  readonly #roleTracker: RoleTracker
  readonly #tracer: LogSpans | null
  readonly #syncSpans: SyncSpans | null
  #lease: PrimaryLease | undefined
  #wasUnlogged = false
  /** The last shard that this node had. Undefined until it has one in its current mesh. */
  #shardId: string | undefined
  readonly #outOfMemory = { count: 0, excessBytes: 0 }
  #handover: { readonly nodeId: string; readonly untilMs: number } | undefined

  constructor(deps: RaftCoreDeps, listeners: RaftListeners) {
    const { handlers, members, node, pool, selfId } = deps
    this.#deps = deps
    this.#listeners = listeners
    const host = (this.host = new ShardHost(deps, this.#hostListeners()))
    const batches = (this.batches = host.writer)
    const { shard } = this
    const isMember = (nodeId: string): boolean => members.agreed.has(nodeId)
    const isBehind = (peerId: string): boolean => this.isBehind(peerId)
    this.#notices = new PrimaryNotices({
      ...deps,
      shard,
      isMember,
      isOutdated: (commit) => this.receipts.isOutdated(commit),
      onNotice: () => this.#roleTracker.update(),
    })
    this.#roleTracker = new RoleTracker(
      {
        ...deps,
        shard,
        notice: () => this.#notices.latest,
        desiredTable: () => members.placement,
        preferredId: () => members.preferredId,
        rankedIds: () => host.directory.desiredOwners(),
        isLinked: (id) => this.#reachesVoterAt(id),
      },
      this.#roleListeners(),
    )
    const view = (this.replica = this.claims = this.copies = new ReplicaView(selfId, host, this.#roleTracker))
    const linkedMember = host.links.memberAt
    this.readIndex = new ReadRounds({ ...deps, shard, linkedMember, replies: host.replies, writer: batches })
    this.receipts = new LoggedReceipts(host, this.#notices)
    this.watchHistory = new WatchHistory(deps)
    this.leases = new GrantedLeases({
      ...deps,
      batches,
      isBehind,
      mayBeReplaced: () => !this.#lease!.outlastsReplicaLease(),
    })
    // The log tells whether a copy is complete, so a lease needs no comparison of digests.
    const hasSlot = (slot: number): boolean => view.isReadable && !this.held.lacksBatch(slot)
    const copies = { hasSlot, compareEach: () => {}, forget: () => {} }
    this.held = new HeldLeases({ ...deps, claims: view, replica: view, copies })
    this.offsets = new ReplicationOffsets({
      ...deps,
      isMember,
      // A report is exact only if it follows all entries on the link.
      isBehind: (peerId) => this.#progressOf(peerId)?.isFullySent !== true,
      streamedBytes: () => batches.counters.bytes + host.store.counters.bytes,
      hasRecovered: () => this.hasRecovered,
    })
    this.rebalance = new Rebalance({
      ...deps,
      completeSlots: { isComplete: () => view.isReadable, areComplete: () => view.isReadable },
      received: () => ({ keys: host.counters.keysReceived, bytes: host.counters.bytesReceived }),
    })
    this.scrub = new Scrubber({ ...deps, batches })
    this.repair = new RepairSchedule(deps, host)
    this.#syncSpans = node.spans && new SyncSpans(node.spans)
    this.#tracer =
      node.spans && new LogSpans(node.spans, new FrameContexts(pool, handlers, verbs.effectContexts), host)
  }

  readonly shard = (): Shard | undefined => this.host.shard

  /** Installs the core's hooks in the store. */
  attach(): void {
    const { effects, isEdge, roles, space } = this.#deps
    effects.route = this.#tracer ?? this.batches
    effects.isOn = !isEdge
    space.expiryClock = new PrimaryExpiry(roles)
    space.databaseObserver = this.watchHistory
    space.onExpired = (ref) => this.batches.recordExpiry(ref)
    space.onUnreplicated = (slot) => {
      if (slot !== undefined) return
      // Leases track changes by slot, and a flush or swap names none.
      this.#endLeases()
      this.#listeners.onDatabasesChanged()
    }
  }

  createLease(ports: LeasePorts): PrimaryLease {
    this.#lease = new PrimaryLease({ ...this.#deps, ...ports, shard: this.shard })
    return this.#lease
  }

  createRollback(): Rollback {
    const onDamaged = (): void => {
      this.#roleTracker.update()
      this.host.requestTick()
    }
    return new ShardRollback({ ...this.#deps, writer: this.batches, shard: this.shard, onDamaged })
  }

  // State

  get hasRecovered(): boolean {
    return this.missingCount === 0 && this.#deps.roles.roles[0] !== RECOVERING
  }

  get hasCopies(): boolean {
    return this.hasRecovered
  }

  /** While a voter is missing, this node may be about to replace it. */
  get isStandby(): boolean {
    const { members, selfId } = this.#deps
    const voterIds = this.#notices.latest?.voterIds ?? []
    const isOwner = voterIds.includes(selfId) || members.placement.numberOf(selfId) >= 0
    return voterIds.length >= members.replicationFactor && !isOwner
  }

  get missingCount(): number {
    const { members, selfId } = this.#deps
    return members.placement.numberOf(selfId) >= 0 && !this.#isCompleteVoter ? SLOT_COUNT : 0
  }

  /** Nobody knows how large the copy would become, so this is the amount by which the last attempt exceeded `maxmemory`. */
  get missingBytes(): number {
    return this.missingCount === 0 ? 0 : this.#outOfMemory.excessBytes
  }

  /** A voter is needed until its removal is committed. The last nodes of a mesh have nobody to hand over to. */
  get migratingCount(): number {
    const { members, selfId } = this.#deps
    const configuration = this.host.shard?.state.configuration
    const { agreed, isDowned, placement } = members
    const isUndesired =
      agreed.has(selfId) && !isDowned && placement.copies > 0 && placement.numberOf(selfId) < 0
    const isNeeded = this.#isVoter || (this.copies.isReadable && configuration?.isCommitted === false)
    return isUndesired && isNeeded ? SLOT_COUNT : 0
  }

  get droppingCount(): number {
    const { links, shard } = this.host
    const isRemoved = shard !== undefined && !membersOf(shard.state.configuration).includes(links.self)
    return isRemoved && this.copies.isReadable && this.migratingCount === 0 ? SLOT_COUNT : 0
  }

  get awaitedIds(): string[] {
    return this.#deps.isEdge ? [] : this.host.awaitedIds
  }

  get memberIds(): string[] {
    const configuration = this.host.shard?.state.configuration
    return configuration === undefined ? [] : [...new Set(membersOf(configuration).map(nodeOf))]
  }

  get lostDiskIds(): readonly string[] {
    return this.host.shard?.lostDisks ?? []
  }

  /** Whether this node is a voter that lacks entries which it knows to be committed. */
  get lacksCommitted(): boolean {
    const state = this.host.shard?.state
    return state?.isVoter === true && comparePositions(state.log.last, state.commit) < 0
  }

  get laggingIds(): string[] {
    const followers = [...(this.host.shard?.primary?.followers ?? [])]
    return followers
      .filter(({ isCaughtUp, throttle }) => throttle.isSuspended && !isCaughtUp)
      .map(({ nodeId }) => nodeId)
  }

  get hasUnsettledWrites(): boolean {
    return this.batches.hasOpen || this.batches.waitingCount > 0
  }

  /** With the default strategy, only the voters decide who serves. An operator who chose another one wants it enforced. */
  get refusal(): string | undefined {
    const { members, node } = this.#deps
    return members.isDowned && node.config.text('split-brain-strategy') !== 'keep-majority' ? DOWN : undefined
  }

  get leadsMajority(): boolean {
    return this.host.shard?.primary?.readObstacle === null && this.refusal === undefined
  }

  get announcedPrimaryId(): string | undefined {
    return this.#notices.latest?.primaryId
  }

  get electionCount(): number {
    return this.claims.termOf()
  }

  get keysSent(): number {
    return this.host.counters.keysSent
  }

  get keysReceived(): number {
    return this.host.counters.keysReceived
  }

  get transferProgress(): number {
    return this.keysSent + this.keysReceived
  }

  /** Whether this node evicts, or gets the primary's evictions. Otherwise its memory must not cause eviction or -OOM. */
  get sharesEvictions(): boolean {
    const [role] = this.#deps.roles.roles
    return role === SERVING || (role === ELSEWHERE && this.#isCompleteVoter && this.#hasEntryOfTerm)
  }

  isComplete(): boolean {
    return this.#isCompleteVoter
  }

  isMigrating(): boolean {
    return this.migratingCount > 0
  }

  isBehind(peerId: string): boolean {
    return this.#progressOf(peerId)?.isReplicating === false
  }

  hasReplicated(peerId: string, index: number): boolean {
    const progress = this.#progressOf(peerId)
    return progress?.isReplicating === true && progress.matchIndex >= index
  }

  /** Entries that are kept for an absent member count as hints too, one each. */
  hints(): ReturnType<ReplicationCore['hints']> {
    const { shard } = this.host
    const nowMs = this.#deps.clock.monotonicMs()
    return [...(shard?.primary?.followers ?? [])].flatMap(
      ({ behindSinceMs, isReplicating, matchIndex, nodeId }) => {
        const { log } = shard!.state
        const hasNames = matchIndex < log.baseIndex && matchIndex >= log.hints.coveredAfter
        const count = log.lastIndex - Math.max(matchIndex, log.baseIndex) + (hasNames ? log.hints.count : 0)
        const bytes = log.bytesAfter(matchIndex) + (hasNames ? log.hints.bytes : 0)
        return isReplicating || matchIndex === log.lastIndex
          ? []
          : { nodeId, count, bytes, oldestMs: Math.round(nowMs - behindSinceMs) }
      },
    )
  }

  get #isVoter(): boolean {
    return this.host.shard?.state.isVoter === true
  }

  get #isCompleteVoter(): boolean {
    return this.#isVoter && this.copies.isReadable
  }

  get #hasEntryOfTerm(): boolean {
    const { log, term } = this.host.shard!.state
    return log.last.term === term
  }

  /** A node that has just restarted has a link, but is not the voter that its predecessor was. */
  #reachesVoterAt(nodeId: string): boolean {
    const { links, shard } = this.host
    if (shard === undefined) return this.#deps.pool.isUp(nodeId)
    return shard.state.configuration.voters.some((voter) => voter === links.memberAt(nodeId))
  }

  #progressOf(nodeId: string): Progress | undefined {
    let found: Progress | undefined
    for (const progress of this.host.shard?.primary?.followers ?? []) {
      // The predecessor of a restarted node may still be in the configuration.
      if (progress.nodeId === nodeId && (found === undefined || progress.isReplicating)) found = progress
    }
    return found
  }

  // Events

  acknowledge(primaryId: string): void {
    this.host.releaseAcks()
    this.host.outbox.sendAck(primaryId)
  }

  onPreferred(nodeId: string): void {
    const { clock, selfId } = this.#deps
    this.#handover =
      nodeId === selfId ? undefined : { nodeId, untilMs: clock.monotonicMs() + HANDOVER_TIMEOUT_MS }
    this.#deps.wake()
  }

  markDataLost(nodeId: string): boolean {
    this.#requestTick()
    return this.host.directory.onDeparture(nodeId)
  }

  /** Called when the members, the placement or the status of a peer have changed. */
  onMembers(): void {
    this.#requestTick()
  }

  /** Also called for a link that replaces one whose end the peer may have seen. */
  onLinkUp(link: Link): void {
    this.#notices.ended = undefined
    if (this.#deps.isEdge) return
    this.#notices.onLinkUp(link)
    if (link.peer.isEdge) return
    this.held.end(link.peer.id)
    this.host.links.onLinkUp(link.peer.id)
  }

  onLinkRenewed(link: Link): void {
    if (!this.#deps.isEdge) this.#notices.onLinkUp(link)
  }

  onLinkDown(nodeId: string): void {
    this.#notices.onLinkDown(nodeId)
    this.host.links.onLinkDown(nodeId)
    this.#deps.wake()
  }

  /** This node has left its mesh, or was told that the mesh has forgotten it. */
  forgetMesh(): void {
    this.#shardId = undefined
    this.#roleTracker.forgetMesh()
    this.host.directory.forgetMesh()
    if (!this.#deps.isEdge) this.host.renew()
  }

  /** `share` is the fraction of its budget that background work may currently use. */
  onTick(nowMs: number, share: number): void {
    this.held.onTick()
    if (this.#isCompleteVoter) this.#outOfMemory.excessBytes = 0
    this.offsets.onTick(nowMs)
    if (this.#deps.isEdge) return
    this.host.onTick(nowMs)
    this.#notices.onTick(nowMs)
    this.watchHistory.onTick()
    this.repair.onTick(nowMs)
    this.scrub.onTick(nowMs, share)
    this.rebalance.onTick(nowMs)
  }

  /** Called at the end of each event loop iteration, before the replies to forwarded requests are sent. */
  flush(): void {
    const primary = this.host.shard?.primary
    if (primary) primary.hasLeaseHolders = this.leases.count > 0
    if (this.#handover !== undefined) this.#handOver(this.#handover)
    if (primary) this.#resignIfUnfit(primary)
    this.host.flush()
  }

  #requestTick(): void {
    if (!this.#deps.isEdge) this.host.requestTick()
    this.#deps.wake()
  }

  /** An operator is waiting, so this skips the tenure and the backoff of the shard's own transfers. */
  #handOver({ nodeId, untilMs }: { nodeId: string; untilMs: number }): void {
    const { clock, members } = this.#deps
    const { links, shard } = this.host
    const target = links.memberAt(nodeId)
    this.batches.propose()
    const isOver = members.preferredId !== nodeId || !shard?.primary || clock.monotonicMs() >= untilMs
    if (isOver || (target !== undefined && shard.primary!.transferTo(target))) this.#handover = undefined
  }

  /** A node with a disk stays a voter when it shuts down, or when its disk is bad. Neither can wait for the end of a backoff. */
  #resignIfUnfit(primary: Primary): void {
    const { members, selfId } = this.#deps
    if (!members.hasResigned && !members.hasSteppedDown) return
    const { directory, links } = this.host
    this.batches.propose()
    for (const nodeId of directory.desiredOwners()) {
      const target = links.memberAt(nodeId)
      if (nodeId === selfId || (target !== undefined && primary.transferTo(target))) return
    }
  }

  #endLeases(): void {
    this.held.end()
    this.leases.revokeAll()
  }

  #beforeReceive(nodeId: string, message: Message, { stableIndex }: Envelope): void {
    if (message.type !== 'shard' || message.header.term < this.claims.termOf()) return
    const { body } = message
    // This very message may depose this node, and a replica must keep no tombstones.
    this.watchHistory.stop()
    // A sync changes keys without telling the lease which ones.
    if (body.type !== 'append') return this.held.end()
    this.held.onBatchProgress(nodeId, stableIndex)
    this.#tracer?.beforeApply(nodeId, body)
  }

  #afterStep(): void {
    const { counters, isUnlogged, shard } = this.host
    this.#roleTracker.update()
    this.#tracer?.afterStep()
    this.#syncSpans?.afterStep(shard?.primary ?? null)
    if (shard !== undefined && shard.descriptor.id !== this.#shardId) this.#onNewShard(shard)
    if (counters.syncsOutOfMemory !== this.#outOfMemory.count) this.#onOutOfMemory()
    if (isUnlogged !== this.#wasUnlogged) {
      this.#wasUnlogged = isUnlogged
      this.#updateWatchHistory()
      this.#listeners.onRolesChanged(false)
    }
    const { isEdge, members } = this.#deps
    if (!members.isReady && !isEdge && (this.#hasCaughtUp || this.isStandby)) this.#listeners.onCaughtUp()
  }

  /** The forced election that created a node's first shard was before its time. */
  #onNewShard({ descriptor: { id, origin } }: Shard): void {
    const isFirst = this.#shardId === undefined
    this.#shardId = id
    if (origin.kind === 'forced' && !isFirst) this.#listeners.onForcedElection(nodeOf(origin.winner))
  }

  #onOutOfMemory(): void {
    const { node, space } = this.#deps
    const [maxmemory, used] = [node.config.number('maxmemory'), Math.ceil(space.usedBytes())]
    if (this.#outOfMemory.excessBytes === 0)
      node.log.warning(INSUFFICIENT_CAPACITY_MESSAGE, { maxmemory, used })
    this.#outOfMemory.count = this.host.counters.syncsOutOfMemory
    this.#outOfMemory.excessBytes = Math.max(1, used - maxmemory)
  }

  /** Rolling restarts rely on this: once it holds, any other node may be stopped. */
  get #hasCaughtUp(): boolean {
    if (!this.#isCompleteVoter || !this.#hasEntryOfTerm || this.#deps.roles.roles[0] === RECOVERING)
      return false
    if (this.lacksCommitted) return false
    const { hasWorkingPrimary, state } = this.host.shard!
    return hasWorkingPrimary && state.configuration.isCommitted && !state.configuration.awaitsSecondCopy
  }

  #updateWatchHistory(): void {
    if (this.#deps.roles.roles[0] === SERVING && !this.host.isUnlogged) this.watchHistory.start()
    else this.watchHistory.stop()
  }

  // The methods below run during construction, so they use `this` only inside callbacks.

  #hostListeners(): HostListeners {
    return {
      afterStep: () => this.#afterStep(),
      beforeReceive: (nodeId, message, envelope) => this.#beforeReceive(nodeId, message, envelope),
      afterReceive: ({ nodeId }) => {
        if (this.leases.count > 0)
          this.leases.onAcknowledged(nodeId, this.#progressOf(nodeId)?.matchIndex ?? 0)
      },
      beforeAppend: (nodeId, append) => this.#tracer?.beforeAppend(nodeId, append),
      onLinkChanged: () => this.#lease!.update(),
      needsLog: () => this.#listeners.needsLog(),
    }
  }

  #roleListeners(): RoleListeners {
    return {
      onElected: () => {
        // The indexes of an earlier term may be higher than those of this log.
        this.leases.batchOf.fill(0)
        this.#notices.onElected()
        this.batches.messages.onElected()
      },
      beforeServing: () => {
        this.#deps.space.terms.fill(this.claims.termOf())
        this.batches.messages.beforeServing()
        this.#listeners.beforeServing()
      },
      onSuspended: () => {
        this.watchHistory.stop()
        this.leases.revokeAll()
        this.#listeners.onSuspended()
      },
      onChanged: (hasPrimaryChanged, haveVotersChanged) => {
        if (hasPrimaryChanged || haveVotersChanged) this.#endLeases()
        if (!this.host.isUnlogged) this.#updateWatchHistory()
        this.#lease!.update()
        this.#notices.announce()
        this.#listeners.onRolesChanged(hasPrimaryChanged)
      },
    }
  }
}
