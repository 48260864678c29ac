/**
 * Runs the consensus core (src/shard) inside a node: gives it a store, links and a clock, and calls it at the right moments.
 * docs/internals/consensus.md has an overview of this directory.
 *
 * Every call into the core is a *step*, with the same three parts:
 *   1. The open batch is proposed, so that the log has everything that the store has.
 *   2. The core runs. It calls only the store and the outbox, never a client.
 *   3. The routing table is updated, and settled replies are released. Clients may continue from here.
 */
import type { Replay } from '../commands/replay.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { createCounters } from '../shard/counters.ts'
import { membersOf } from '../shard/descriptor.ts'
import type { Disk, Host } from '../shard/host.ts'
import type { Limits } from '../shard/limits.ts'
import { type Member, type NodeId, nodeOf } from '../shard/member.ts'
import type { Append, Message } from '../shard/messages.ts'
import type { Shard } from '../shard/shard.ts'
import { ShardTable } from '../shard/shard-table.ts'
import { type StoredShard, storedShardOf } from '../shard/stored-shard.ts'
import type { Eviction } from '../store/eviction/eviction.ts'
import { TIMEOUT_MS_MAX } from '../transport/failure-detector.ts'
import type { Pool } from '../transport/pool.ts'
import { LogWriter } from './log-writer.ts'
import { ALL_SLOTS, MemberDirectory } from './member-directory.ts'
import { type KnownIdentities, MemberIdentities } from './member-identities.ts'
import { type Envelope, type LinkedMember, MemberLinks } from './member-links.ts'
import { Outbox } from './outbox.ts'
import { PendingReplies } from './pending-replies.ts'
import { EMPTY_BATCH } from './store/batch-layout.ts'
import { KeyspaceStore } from './store/keyspace-store.ts'

export interface ShardHostDeps extends MeshContext {
  readonly busAddress: string
  readonly eviction: Eviction
  readonly members: MeshMembers
  readonly pool: Pool
  readonly replay: Replay
}

export interface HostListeners {
  /** Part 3 of a step. */
  afterStep(): void
  /** Called before the core sees an append or a sync from this node. */
  beforeReceive(nodeId: NodeId, message: Message, envelope: Envelope): void
  afterReceive(peer: LinkedMember, message: Message): void
  beforeAppend(nodeId: NodeId, append: Append): void
  onLinkChanged(): void
  /** Whether this node must not leave writes out of the log even if it is the only member. */
  needsLog(): boolean
}

export interface StoredHost {
  readonly disk: Disk
  /** Undefined if the node must be a new member. */
  readonly storageId: number | undefined
  readonly identities: KnownIdentities | undefined
  readonly shards: readonly StoredShard[]
}

/** A node that has been in a mesh for this long without descriptors asks for them again, and then suspects that they are lost. */
const [ASK_AGAIN_MS, SUSPECT_LOSS_MS] = [1000, 3000]

/** How long a restored sole voter listens for peers, which have newer descriptors if its disk is an old backup. */
const LISTEN_MS = 300

function defaultShardLimits(): { -readonly [Name in keyof Limits]: Limits[Name] } {
  return {
    logBytes: 64 * 2 ** 20,
    hintBytes: 8 * 2 ** 20,
    messageBytes: 256 * 1024,
    inFlightMessages: 16,
    syncBufferBytes: 2 ** 20,
    syncBufferBytesMax: 256 * 2 ** 20,
    keysPerMessage: 1024,
    merkleFanOut: 32,
    throttleMsMax: 2000,
  }
}

export class ShardHost {
  readonly counters = createCounters()
  readonly limits = defaultShardLimits()
  readonly store: KeyspaceStore
  readonly directory: MemberDirectory
  readonly links: MemberLinks
  readonly outbox: Outbox
  readonly replies: PendingReplies
  readonly writer: LogWriter
  readonly identities = new MemberIdentities()
  /** Replaced when this node becomes a new member. */
  table: ShardTable
  /** The only shard, once this node has its descriptor. */
  shard: Shard | undefined
  /** This node is the only one, so it records no effects (`Primary.breakLog`). */
  isUnlogged = false
  readonly #deps: ShardHostDeps
  readonly #listeners: HostListeners
  #disk: Disk | null = null
  #isTickDue = false
  /** No election begins before this time. Undefined until the first tick after a sole voter was restored. */
  #listensUntilMs: number | undefined = Number.NEGATIVE_INFINITY
  /** This node has drawn the mesh ID, and has yet to create the shard. */
  #isFounder = false
  #lacksDescriptorsSinceMs: number | undefined
  #hasAskedAgain = false

  constructor(deps: ShardHostDeps, listeners: HostListeners) {
    const { busAddress, clock, pool, selfId } = deps
    const shard = (): Shard | undefined => this.shard
    this.#deps = deps
    this.#listeners = listeners
    this.store = new KeyspaceStore({
      ...deps,
      wallMs: clock.wallMs,
      nextIndex: () => this.shard!.state.log.lastIndex + 1,
    })
    this.directory = new MemberDirectory({
      ...deps,
      identities: this.identities,
      linkedMember: (nodeId) => this.links.memberAt(nodeId),
      configuration: () => this.shard?.state.configuration,
      idAt: (address) => (address === busAddress ? selfId : pool.idAt(address)),
    })
    this.links = new MemberLinks(
      {
        ...deps,
        directory: this.directory,
        identities: this.identities,
        configurationOf: (id) => this.table.shardWithId(id)?.state.configuration,
      },
      {
        onLinkUp: (member) => this.#onLinkUp(member),
        onLinkDown: ({ member }) => this.#onLinkChanged(() => this.table.onLinkDown(member)),
        onMessage: (peer, message, envelope) => this.#receive(peer, message, envelope),
        onSelfGone: () => this.renew(this.#disk !== null && !this.#isSoleVoter),
      },
    )
    this.replies = new PendingReplies(clock)
    this.writer = new LogWriter({
      ...deps,
      replies: this.replies,
      shard,
      isUnlogged: () => this.isUnlogged,
      linkedMember: this.links.memberAt,
      send: (isUrgent) => this.#send(isUrgent),
    })
    this.outbox = new Outbox({
      ...deps,
      links: this.links,
      shard,
      holders: () => this.writer.holders,
      beforeAppend: listeners.beforeAppend,
    })
    this.table = this.#createTable([])
    deps.members.membership.events.subscribe((event) => {
      if (event.type === 'mesh_changed')
        this.#isFounder = deps.members.membership.identity.stage !== 'joining'
    })
  }

  /** Called once the node's disk is loaded, and before it has any link. */
  restore({ disk, identities, shards, storageId }: StoredHost): void {
    this.#disk = disk
    this.links.storageId = storageId ?? this.links.storageId
    this.identities.restore(identities, this.#deps.pool.ports.random())
    this.table = this.#createTable(shards)
    this.#findShard()
    if (this.#isSoleVoter) this.#listensUntilMs = undefined
  }

  /** Called when the disk has synced a record. */
  onDurable(): void {
    // A change of the voters may have been waiting for it.
    if (this.shard?.state.configuration.isCommitted === false) this.#isTickDue = true
    this.#deps.wake()
  }

  /** Releases the acks that were waiting for records which are durable by now. */
  releaseAcks(): void {
    // The sync has already gathered the acks, so they need no further delay.
    this.outbox.isAckAwaited = true
    this.table.heldMessages?.release()
  }

  /** Has the core look at its timers and at gossip at the end of this event loop iteration. */
  requestTick(): void {
    this.#isTickDue = true
    this.#deps.wake()
  }

  onTick(nowMs: number): void {
    this.#isTickDue = true
    this.links.onTick()
    this.outbox.onTick(nowMs)
    this.#awaitDescriptors(nowMs)
    this.replies.onTick()
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    this.links.reportChanges()
    this.writer.propose()
    if (this.#disk !== null) this.releaseAcks()
    if (this.#isTickDue) this.#tick()
    this.#send(false)
    this.#afterStep()
  }

  /**
   * Makes this node a new member, which has cast no votes. Without its logs, its keys are not a whole copy of anything. They
   * still shorten its sync, and count in a forced election if nobody has a better copy.
   */
  renew(keepsLogs = false): void {
    this.writer.propose()
    const kept = keepsLogs ? Array.from(this.table.shards, ({ state }) => storedShardOf(state)) : []
    this.shard?.retire()
    this.directory.markGone(this.links.self)
    this.links.renew()
    this.table = this.#createTable(kept)
    this.#setUnlogged(false)
    this.#afterStep()
  }

  #createTable(shards: readonly StoredShard[]): ShardTable {
    const { clock, pool } = this.#deps
    const { counters, limits, links, outbox, directory, store } = this
    const host: Host = {
      self: links.self,
      counters,
      limits,
      store,
      disk: this.#disk,
      membership: directory,
      monotonicMs: clock.monotonicMs,
      random: () => pool.ports.random(),
      linkedMember: links.memberAt,
      isLinked: (member) => links.get(member) !== undefined,
      send: (to, message) => outbox.send(to, message),
    }
    const table = new ShardTable(host)
    table.restore(shards, TIMEOUT_MS_MAX)
    return table
  }

  /** Such a node needs nobody's vote, so an old copy of its disk can raise its term above that of the real primary. */
  get #isSoleVoter(): boolean {
    const voters = this.shard?.state.configuration.voters
    return voters?.length === 1 && voters[0] === this.links.self
  }

  #onLinkUp(member: Member): void {
    this.directory.onLinkUp(member)
    this.#onLinkChanged(() => this.table.onLinkUp(member))
  }

  #onLinkChanged(tell: () => void): void {
    this.writer.propose()
    tell()
    this.outbox.fastest = null
    this.requestTick()
    this.#listeners.onLinkChanged()
    this.#afterStep()
  }

  #receive(peer: LinkedMember, message: Message, envelope: Envelope): void {
    const { outbox, shard } = this
    const type = message.type === 'shard' ? message.body.type : message.type
    this.writer.propose()
    if (type === 'append' || type === 'sync') {
      if (!this.#sharesSecretWith(peer, message)) return
      this.#listeners.beforeReceive(peer.nodeId, message, envelope)
    }
    const commitIndex = shard?.state.log.commitIndex
    const configuration = shard?.state.configuration
    outbox.isAckAwaited = envelope.isAwaited
    this.table.receive(peer.member, message)
    if (type === 'ack' && shard?.state.log.commitIndex !== commitIndex) outbox.fastest = peer.member
    // Elections and reconfigurations advance in ticks, and should not wait for the next regular one.
    const isRoutine = (type === 'ack' || type === 'append') && configuration?.isCommitted === true
    if (!isRoutine || shard?.state.configuration !== configuration) this.requestTick()
    // An ack may have opened the window, completed a transfer, or made room in the log.
    else if (type === 'ack' && (shard!.primary?.hasUnsent || this.#deps.roles.isWritePaused))
      this.#deps.wake()
    this.#listeners.afterReceive(peer, message)
    this.#afterStep()
  }

  /** A member adopts the primary's secret while it is still empty, so all copies of one history have the same. */
  #sharesSecretWith({ secret }: LinkedMember, message: Message): boolean {
    const { shard } = this
    const isCurrent =
      message.type === 'shard' &&
      message.header.shardId === shard?.descriptor.id &&
      message.header.term >= shard.state.term
    if (!isCurrent || this.store.adoptSecret(secret)) return true
    this.renew()
    this.store.clear(ALL_SLOTS)
    return false
  }

  #tick(): void {
    this.#isTickDue = false
    this.directory.markPredecessorsGone(this.links.self)
    this.directory.refresh()
    if (this.#isFounder) this.#bootstrap()
    this.#updateLogging()
    const nowMs = this.#deps.clock.monotonicMs()
    this.#listensUntilMs ??= nowMs + LISTEN_MS
    if (nowMs >= this.#listensUntilMs) this.table.tick()
    this.#findShard()
  }

  #bootstrap(): void {
    const { members, selfId } = this.#deps
    if (!members.isUp || this.shard !== undefined) return
    this.#isFounder = false
    const others = this.directory
      .desiredOwners()
      .filter((id) => id !== selfId)
      .slice(0, members.replicationFactor - 1)
    this.table.bootstrap(ALL_SLOTS, [
      this.links.self,
      ...others.flatMap((id) => this.links.memberAt(id) ?? []),
    ])
    this.#findShard()
    // The founder has no primary to wait for.
    this.requestTick()
  }

  #awaitDescriptors(nowMs: number): void {
    if (this.shard !== undefined || !this.#deps.members.isUp) {
      this.#lacksDescriptorsSinceMs = undefined
      this.#hasAskedAgain = false
      return
    }
    this.#lacksDescriptorsSinceMs ??= nowMs
    const waitedMs = nowMs - this.#lacksDescriptorsSinceMs
    if (waitedMs >= SUSPECT_LOSS_MS) this.table.suspectLostDescriptors(ALL_SLOTS)
    else if (waitedMs >= ASK_AGAIN_MS && !this.#hasAskedAgain) {
      this.#hasAskedAgain = true
      this.links.reset()
    }
  }

  /** Must run before the tick that adds a learner. */
  #updateLogging(): void {
    const { members, selfId } = this.#deps
    const { directory, shard } = this
    const isSoleMember =
      shard?.primary?.mayPropose === true && membersOf(shard.state.configuration).length === 1
    const isAlone =
      isSoleMember &&
      this.#disk === null &&
      shard.primary!.writeObstacle === null &&
      !members.hasOthers &&
      directory.desiredOwners().every((id) => id === selfId) &&
      !this.#listeners.needsLog()
    if (isAlone === this.isUnlogged) return
    if (isSoleMember) shard.primary!.breakLog(EMPTY_BATCH)
    this.#setUnlogged(isAlone)
  }

  #setUnlogged(isUnlogged: boolean): void {
    this.isUnlogged = isUnlogged
    this.#deps.effects.isOn = !isUnlogged
  }

  /** May be called between two requests of a turn, so it releases no reply. */
  #send(isUrgent: boolean): void {
    const { outbox, shard } = this
    this.writer.propose()
    const demand = this.replies.takeDemand()
    // The entries have left with nobody waiting for them, so the members are holding back their acks.
    if (demand !== 'nobody' && shard?.primary?.hasUnsent === false) shard.primary.readIndex()
    outbox.demand = isUrgent ? 'all' : demand
    this.table.flush()
    if (isUrgent) outbox.expedite()
  }

  #findShard(): void {
    const { shard } = this
    if (shard !== undefined && this.table.shardWithId(shard.descriptor.id) === shard) return
    const [found] = this.table.shards
    this.shard = found
  }

  #afterStep(): void {
    this.#findShard()
    if (this.isUnlogged && !this.shard?.primary?.mayPropose) this.#setUnlogged(false)
    this.#listeners.afterStep()
    this.writer.messages.release()
    this.replies.settle()
  }

  /** Whether this node or one that it has a link to may have a copy of the shard. */
  get reachesMember(): boolean {
    const state = this.shard?.state
    return state !== undefined && membersOf(state.configuration).some((member) => state.isReachable(member))
  }

  /** The nodes whose absence keeps the shard from serving. */
  get awaitedIds(): NodeId[] {
    const { links, directory, shard } = this
    const needsEverybody =
      shard === undefined || !shard.state.hasSurvivingMajority || shard.state.configuration.awaitsSecondCopy
    if (!needsEverybody && shard.hasWorkingPrimary) return []
    const needed = needsEverybody ? directory.expectedNodes : shard.state.configuration.voters.map(nodeOf)
    return needed.filter(
      (id) => id !== this.#deps.selfId && links.memberAt(id) === undefined && !directory.hasDeparted(id),
    )
  }
}
