/**
 * Wires together the components that keep a slot's copies consistent: write replication, primary elections (`claims`),
 * slot recovery for new primaries, hinted handoff, quorum reads, read repair, rebalancing, anti-entropy, and the
 * handlers for other owners' requests.
 *
 * Writes are replicated as batches of effects. Batches carry marks that describe the tail.
 */

import type { Config, DirectiveName } from '../config/index.ts'
import { AtomicWrites } from '../replication/atomic/atomic-writes.ts'
import { PlacementSwitch, type SwitchDeps } from '../replication/atomic/placement-switch.ts'
import { GrantedLeases, type GrantedLeasesDeps } from '../replication/leases/granted-leases.ts'
import { HeldLeases } from '../replication/leases/held-leases.ts'
import type { ExchangeDeps, OwnerDeps } from '../replication/owner-queries/key-pull.ts'
import { OwnerReplies } from '../replication/owner-queries/owner-replies.ts'
import { Claims } from '../replication/ownership/claims.ts'
import { CompleteSlots } from '../replication/ownership/complete-slots.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { PastOwners } from '../replication/ownership/past-owners.ts'
import { SERVING } from '../replication/ownership/slot-roles.ts'
import { OrphanedWrites, type OrphanedWritesDeps } from '../replication/reads/orphaned-writes.ts'
import { ReadIndex, type ReadIndexDeps } from '../replication/reads/read-index.ts'
import { ReadRepair } from '../replication/reads/read-repair.ts'
import { ImportCapacity } from '../replication/rebalance/import-capacity.ts'
import { ImportingSlots } from '../replication/rebalance/importing-slots.ts'
import { MigratingSlots } from '../replication/rebalance/migrating-slots.ts'
import { PushQueue } from '../replication/rebalance/push-queue.ts'
import { Rebalance } from '../replication/rebalance/rebalance-progress.ts'
import { SlotStreamSource } from '../replication/rebalance/slot-stream.ts'
import { LeadershipTransfer } from '../replication/recovery/leadership-transfer.ts'
import type { RecoveryDeps } from '../replication/recovery/recovery-deps.ts'
import { SlotRecovery } from '../replication/recovery/slot-recovery.ts'
import { StalePrimaryNotices } from '../replication/recovery/stale-primary-notice.ts'
import { Scrubber } from '../replication/scrub/scrubber.ts'
import type { WriteListeners } from '../replication/writes/effect-frames.ts'
import { EffectFrames, type EffectFramesDeps } from '../replication/writes/effect-frames.ts'
import { Hints } from '../replication/writes/hinted-handoff.ts'
import { ReplicationOffsets } from '../replication/writes/replication-offsets.ts'
import { Transfers } from '../replication/writes/transfers.ts'
import { UncommittedWrites } from '../replication/writes/uncommitted-writes.ts'
import type { PeerStatus } from '../routing/peer-status.ts'
import { verbs } from '../transport/verbs.ts'
import { MeshAntiEntropy } from './anti-entropy.ts'
import { FanoutSpans } from './tracing/fanout-spans.ts'
import { FrameContexts } from './tracing/frame-contexts.ts'

export interface ReplicationDeps
  extends MeshContext,
    Pick<EffectFramesDeps, 'pool' | 'replay' | 'eviction'>,
    Pick<SwitchDeps, 'onEpoch'>,
    Pick<OrphanedWritesDeps, 'isAnyMissing' | 'isWritten'>,
    Pick<GrantedLeasesDeps, 'mayBeReplaced'>,
    Pick<RecoveryDeps, 'isMember' | 'waitingSlots' | 'onRecovered' | 'onAllComplete'> {
  /** True if any peer is unreachable or has not caught up. */
  isAnyUnreachable(): boolean
  /** The peer reported that it has caught up. */
  onReady(peerId: string): void
  /** A flush or swap is changing this node's databases. */
  onDatabasesChanged(): void
}

/**
 * The deadline of a query to another owner. It is three times the round trip at which a node counts as slow
 * (failover/slow-owner.ts). It does not grow beyond that, because elections would then wait for the slowest owner.
 */
const DEADLINE_MS = 1500

const WATCHED_DIRECTIVES = [
  ...(['rebalance', 'rebalance-rate', 'rebalance-concurrency', 'rebalance-yield'] as const),
  ...(['read-repair', 'hinted-handoff', 'hints-max-age'] as const),
  ...(['hints-max-count', 'hints-max-count-per-node', 'hints-max-bytes-per-node'] as const),
] satisfies readonly DirectiveName[]

export class MeshReplication {
  readonly claims = new Claims((slot, term) => this.writes.replica.onInformed(slot, term))
  readonly writes: EffectFrames
  readonly tracer: FanoutSpans | null
  readonly atomic: AtomicWrites
  readonly stalePrimaries: StalePrimaryNotices
  readonly transfers: Transfers
  readonly repairs: PushQueue
  readonly past = new PastOwners()
  readonly importing: ImportingSlots
  readonly contents: SlotStreamSource
  readonly migrating: MigratingSlots
  readonly rebalance: Rebalance
  readonly recovery: SlotRecovery
  readonly placementSwitch: PlacementSwitch
  readonly hints: Hints
  readonly offsets: ReplicationOffsets
  readonly readIndex: ReadIndex
  readonly orphans: OrphanedWrites
  readonly leases: GrantedLeases
  readonly held: HeldLeases
  readonly readRepair: ReadRepair
  readonly transfer: LeadershipTransfer
  readonly uncommitted: UncommittedWrites
  readonly ownerReplies: OwnerReplies
  readonly repair: MeshAntiEntropy
  readonly scrub: Scrubber
  readonly exchange: ExchangeDeps
  readonly exchangeCounters = { pages: 0, keysPulled: 0, keysPushed: 0, bytesPulled: 0 }
  readonly #deps: ReplicationDeps
  /** The peers that have withdrawn from replication because of their disks. */
  readonly #withdrawnIds = new Set<string>()

  constructor(baseDeps: ReplicationDeps) {
    const { clock, handlers, node, peers, pool, space } = baseDeps
    this.#deps = baseDeps
    const context = {
      ...baseDeps,
      claims: this.claims,
      past: this.past,
      completeSlots: new CompleteSlots(),
      admitEffects: (slot: number, senderId: string, term: number) => this.admitEffects(slot, senderId, term),
      noteTerm: (slot: number, term: number) => this.noteTerm(slot, term),
      onPreempted: (slots: readonly number[]) => this.recovery.onPreempted(slots),
    }
    this.writes = new EffectFrames(context, this.#writeListeners())
    const { batches, replica } = this.writes
    this.tracer =
      node.spans &&
      new FanoutSpans(node.spans, new FrameContexts(pool, handlers, verbs.effectContexts), batches)
    this.transfers = new Transfers(context, replica)
    const counters = this.exchangeCounters
    this.exchange = { space, replica, peers, wallMs: clock.wallMs, deadlineMs: () => DEADLINE_MS, counters }
    const leases = (this.leases = new GrantedLeases({ ...context, batches }))
    const deps = { ...context, batches, replica, leases, transfers: this.transfers, exchange: this.exchange }
    this.stalePrimaries = new StalePrimaryNotices(deps)
    this.repairs = new PushQueue(deps, baseDeps.waitingSlots)
    this.contents = new SlotStreamSource(deps)
    const capacity = new ImportCapacity({ ...context, log: node.log })
    this.importing = new ImportingSlots(this.exchange, {
      ...clock,
      capacity,
      distanceMs: (peerId) => pool.distanceMs(peerId),
      waitingSlots: baseDeps.waitingSlots,
    })
    this.migrating = new MigratingSlots(deps)
    this.rebalance = new Rebalance({
      ...deps,
      received: () => ({ keys: counters.keysPulled, bytes: counters.bytesPulled }),
    })
    this.uncommitted = new UncommittedWrites(deps)
    this.readRepair = new ReadRepair(deps)
    this.hints = new Hints(this.transfers, {
      ...deps,
      repair: (peerId, done) => this.#repairPeer(peerId, done),
    })
    this.ownerReplies = new OwnerReplies({ ...deps, migrating: this.migrating })
    this.atomic = this.#makeAtomicWrites(deps, this.writes, this.uncommitted, this.migrating)
    this.held = new HeldLeases({ ...deps, copies: this.atomic.copies })
    space.onUnreplicated = (slot) => this.#onUnreplicated(slot)
    this.recovery = this.#makeRecovery(deps, this.repairs, this.importing, this.atomic)
    this.placementSwitch = new PlacementSwitch({ ...deps, atomic: this.atomic, recovery: this.recovery })
    this.repair = this.#makeRepair(deps, this.recovery)
    this.scrub = new Scrubber(deps)
    this.orphans = this.#makeOrphans(baseDeps)
    this.readIndex = this.#makeReadIndex({ ...deps, orphans: this.orphans, readRepair: this.readRepair })
    this.transfer = new LeadershipTransfer({
      ...deps,
      readIndex: this.readIndex,
      onTakenOver: (slots) => this.recovery.onTakenOver(slots),
    })
    this.offsets = this.#makeOffsets(baseDeps)
    this.#watchConfig(node.config)
  }

  // The next methods run during construction, so they use `this` only inside callbacks.

  #writeListeners(): WriteListeners {
    return {
      atomic: {
        marker: {
          update: () => this.atomic.marker.update(),
          mark: (batch) => this.atomic.marker.mark(batch),
        },
        isClaimingAllSlots: () => this.atomic.isClaimingAllSlots(),
        attach: (frame, omitSuperseded) => this.atomic.attach(frame, omitSuperseded),
        admit: (frame) => this.atomic.admit(frame),
        onEntry: (slot, term) => this.atomic.onEntry(slot, term),
        onApplied: () => this.atomic.onApplied(),
        stateOf: (slot) => this.atomic.stateOf(slot),
        hasLate: (slot) => this.atomic.hasLate(slot),
        isWaiting: (sender) => this.atomic.isWaiting(sender),
        onBatch: (batch, marksEnd) => this.atomic.onBatch(batch, marksEnd),
        onEffect: (slot, term) => this.atomic.onEffect(slot, term),
        hasServed: (term) => this.atomic.hasServed(term),
        onGap: () => this.atomic.onGap(),
      },
      onMissed: (peerId, bytes, length) => this.hints.remember(peerId, bytes, length),
      onKeyMissed: (peerId, database, key) => this.hints.rememberKey(peerId, database, key),
      onUncommitted: (...args) => this.uncommitted.open(...args),
      onLost: (bytes, length) => this.readIndex.onLost(bytes, length),
      onBatchProgress: (primaryId, stable) => this.held.onBatchProgress(primaryId, stable),
      beforeSend: (peerId, batch) => this.tracer?.beforeSend(peerId, batch),
      beforeApply: (peerId, batch) => this.tracer?.beforeApply(peerId, batch),
    }
  }

  #makeAtomicWrites(
    deps: ReplicationDeps & OwnerDeps,
    writes: EffectFrames,
    uncommitted: UncommittedWrites,
    migrating: MigratingSlots,
  ): AtomicWrites {
    return new AtomicWrites({
      ...deps,
      writes,
      batches: writes.batches,
      uncommitted,
      migrating,
      isImporting: (slot, term) => this.recovery.isImporting(slot, term),
      onRolledBack: (scope) => this.recovery.onRolledBack(scope),
    })
  }

  #makeRecovery(
    deps: ReplicationDeps & OwnerDeps,
    repairs: PushQueue,
    importing: ImportingSlots,
    atomic: AtomicWrites,
  ): SlotRecovery {
    return new SlotRecovery({
      ...deps,
      repairs,
      importing,
      tails: atomic.recovery,
      hasOnlyCommitted: (slot) => {
        const { tails } = this.atomic
        const scope = tails.scopeOf(slot)
        const isQuiet = this.uncommitted.size + this.writes.batches.waitingCount === 0 && !tails.has(scope)
        return isQuiet && deps.space.terms[slot]! >= Math.max(1, tails.servedTerms[scope]!)
      },
      roundTripMs: () => deps.pool.context.slowestRoundTripMs,
      takeOver: (start, end, servers) => this.transfer.takeOver(start, end, servers),
      isYielding: (primaryId) => this.transfer.isYielding(primaryId),
    })
  }

  #makeReadIndex(deps: Omit<ReadIndexDeps, 'resolvePossiblyDeleted'>): ReadIndex {
    return new ReadIndex({
      ...deps,
      resolvePossiblyDeleted: (key, done) => this.repair.zombieCheck.resolve([key], done),
    })
  }

  #makeOffsets(deps: ReplicationDeps): ReplicationOffsets {
    return new ReplicationOffsets({
      ...deps,
      streamedBytes: () => this.writes.batches.counters.bytes + this.writes.receivedBytes,
      isBehind: (peerId) => this.hints.isBehind(peerId),
      hasRecovered: () => this.hasRecovered,
    })
  }

  #makeOrphans(deps: ReplicationDeps): OrphanedWrites {
    return new OrphanedWrites({
      ...deps,
      timeMs: () => deps.space.hlc.timeMs(deps.clock.wallMs()),
      isRepairedSince: (slot, ms) => this.repair.repaired.isRepairedSince(slot, ms, deps.roles),
    })
  }

  #makeRepair(deps: ReplicationDeps & OwnerDeps, recovery: SlotRecovery): MeshAntiEntropy {
    const { claims, isAnyUnreachable, node, roles } = deps
    return new MeshAntiEntropy({
      ...deps,
      recovery,
      intervalMs: () => (node.config.is('repair') ? node.config.number('repair-interval') * 1000 : 0),
      isAnyBehind: () => isAnyUnreachable() || this.hints.statuses().length > 0,
      followsPrimary: (slot) =>
        !roles.isWithdrawn(deps.selfId) &&
        claims.holderOf(slot) === roles.primaryId(slot) &&
        this.atomic.copies.admitRead(slot),
    })
  }

  /**
   * Called when local data changes outside the primary's replication stream. `slot` is undefined if whole databases
   * changed.
   */
  #onUnreplicated(slot: number | undefined): void {
    this.atomic.copies.forget(slot)
    if (slot === undefined) {
      this.held.end()
      this.#deps.onDatabasesChanged()
    }
    if (slot === undefined || this.#deps.roles.roles[slot] === SERVING) this.leases.revokeAll()
  }

  #repairPeer(peerId: string, done: (isDone: boolean) => void): void {
    if (this.#deps.node.config.is('repair')) this.repair.antiEntropy.repairPeer(peerId, done)
    else done(false)
  }

  /** Applies the directives now and after each change. */
  #watchConfig(config: Config): void {
    const { hints, importing, readRepair } = this
    const apply = (): void => {
      importing.throttle.tokensPerSecond = config.number('rebalance-rate')
      importing.limits.streamsMax = config.number('rebalance-concurrency')
      importing.limits.isYielding = config.is('rebalance-yield')
      importing.limits.isOn = config.is('rebalance')
      readRepair.limits.isOn = config.is('read-repair')
      hints.limits.isOn = config.is('hinted-handoff')
      hints.limits.ttlMs = config.number('hints-max-age') * 1000
      hints.limits.countMax = config.number('hints-max-count')
      hints.limits.countPerPeerMax = config.number('hints-max-count-per-node')
      hints.limits.bytesPerPeerMax = config.number('hints-max-bytes-per-node')
    }
    apply()
    for (const name of WATCHED_DIRECTIVES) config.onChange(name, apply)
  }

  /** True if no slot of this node is recovering or being copied, and no placement mode switch is blocking requests. */
  get hasRecovered(): boolean {
    return this.recovery.pendingCount === 0 && !this.placementSwitch.isSealed
  }

  /** Called at the end of each event loop iteration, after the batches were sent. */
  flush(): void {
    this.transfer.flush()
    this.placementSwitch.flush()
    this.readIndex.flush()
    this.readRepair.flush()
  }

  /** Called after the slot owners and the slot roles have changed. */
  onOwners(): void {
    this.atomic.copies.forget()
    this.leases.onOwners()
    this.held.end()
    this.past.follow(this.#deps.roles.table)
    this.migrating.onOwners()
    this.recovery.onOwners()
  }

  /** The mesh removed this node, so it missed writes: its copies count as incomplete until they have been compared. */
  onSelfRemoved(): void {
    this.recovery.forgetAll()
    this.migrating.onOut()
  }

  /** Resets replication state before this node, which no longer owns any slots, joins another mesh. */
  forgetMesh(): void {
    this.claims.forgetMesh()
    this.past.forgetMesh()
    this.migrating.forgetMesh()
    this.atomic.tails.forgetMesh()
    this.placementSwitch.forgetMesh()
    this.#deps.space.terms.fill(0)
  }

  /** Treats a peer that has withdrawn like one whose link is down: it gets hints instead of writes. */
  onPeerStatus({ id, isLinkUp, nodeMeta }: PeerStatus): void {
    const isWithdrawn = nodeMeta.disk?.isWithdrawn === true
    if (isWithdrawn) this.writes.batches.onPeerWithdrawn(id)
    if (isWithdrawn === this.#withdrawnIds.has(id)) return
    // Its next lease must not rely on comparisons from before the gap.
    this.leases.revokeAll()
    if (isWithdrawn) {
      this.#withdrawnIds.add(id)
      this.hints.onPeerDown(id)
    } else {
      this.#withdrawnIds.delete(id)
      if (isLinkUp) this.hints.onPeerUp(id)
    }
  }

  /** Called when a peer is permanently evicted. */
  onGone(id: string): void {
    this.#withdrawnIds.delete(id)
    this.hints.forget(id)

    this.past.forgetMember(id)
    this.repair.repaired.forget(id)
  }

  /**
   * Stops waiting for a member that left gracefully or whose data was abandoned. Returns false if no slot was waiting
   * for it.
   */
  markDataLost(id: string): boolean {
    return this.past.markDataLost(id)
  }

  /** `share` is the fraction of its budget that background work may currently use. */
  onTick(nowMs: number, share: number): void {
    this.writes.batches.onTick(this.#deps.clock.pausableMs())
    this.importing.onTick()
    this.stalePrimaries.onTick(nowMs)
    this.recovery.onTick(nowMs)
    this.migrating.onTick(nowMs)
    this.rebalance.onTick(nowMs)
    this.hints.onTick(nowMs, share)
    this.readIndex.onTick(nowMs)
    this.uncommitted.onTick(this.#deps.clock.pausableMs())
    this.repair.onTick(nowMs)
    this.scrub.onTick(nowMs, share)
    this.orphans.onTick(nowMs)
    this.atomic.onTick()
    this.held.onTick()
    this.offsets.onTick(nowMs)
  }

  /**
   * Returns whether the sender's term is current. If so, this node promises to reject older terms, as in Paxos, and
   * recovers the slot again if it was the primary.
   */
  admitEffects(slot: number, senderId: string, term: number): boolean {
    const isLocalPrimary = this.#deps.roles.roles[slot] === SERVING
    if (!this.claims.promiseIfCurrent(slot, senderId, term)) return false
    if (isLocalPrimary) this.recovery.onPreempted([slot])
    return true
  }

  /**
   * Records the term of a received entry, deposing this node if it is a primary with a lower term. Returns false if the
   * term is implausibly high.
   */
  noteTerm(slot: number, term: number): boolean {
    if (!this.claims.isPossible(slot, term)) return false
    const isNewTerm = this.claims.learn(slot, term)
    if (isNewTerm && this.#deps.roles.roles[slot] === SERVING) this.recovery.onPreempted([slot])
    return true
  }
}
