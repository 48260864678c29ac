/**
 * Wires together the components that keep a slot's copies consistent: write replication, claims and slot recovery for
 * new primaries, hinted handoff, quorum reads, read repair, rebalancing, anti-entropy, and the handlers for other
 * owners' requests.
 */

import type { Config, DirectiveName } from '../config/index.ts'
import { AtomicWrites } from '../replication/atomic/atomic-writes.ts'
import { PlacementSwitch, type SwitchParts } from '../replication/atomic/placement-switch.ts'
import { GrantedLeases, type GrantedLeasesParts } from '../replication/leases/granted-leases.ts'
import { HeldLeases } from '../replication/leases/held-leases.ts'
import type { ExchangeParts, OwnerParts } from '../replication/owner-queries/key-pull.ts'
import { OwnerReplies } from '../replication/owner-queries/owner-replies.ts'
import { Claims } from '../replication/ownership/claims.ts'
import { CompleteSlots } from '../replication/ownership/complete-slots.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { PastOwners } from '../replication/ownership/past-owners.ts'
import { SERVING } from '../replication/ownership/slot-roles.ts'
import { OrphanedWrites, type OrphanedWritesParts } from '../replication/reads/orphaned-writes.ts'
import { ReadIndex, type ReadIndexParts } from '../replication/reads/read-index.ts'
import { ReadRepair } from '../replication/reads/read-repair.ts'
import { ImportRoom } from '../replication/rebalance/import-room.ts'
import { ImportingSlots } from '../replication/rebalance/importing-slots.ts'
import { MigratingSlots } from '../replication/rebalance/migrating-slots.ts'
import { Rebalance } from '../replication/rebalance/rebalance-progress.ts'
import { PushQueue } from '../replication/rebalance/slot-push.ts'
import { SlotStreamSource } from '../replication/rebalance/slot-stream.ts'
import { LeadershipTransfer } from '../replication/recovery/leadership-transfer.ts'
import { type RecoveryParts, SlotRecovery } from '../replication/recovery/slot-recovery.ts'
import { StalePrimaryNotices } from '../replication/recovery/stale-primary-notice.ts'
import { Scrubber } from '../replication/scrub/scrubber.ts'
import { EffectFrames, type EffectFramesParts } from '../replication/writes/effect-frames.ts'
import { Hints } from '../replication/writes/hinted-handoff.ts'
import { Transfers } from '../replication/writes/transfers.ts'
import { UnconfirmedWrites } from '../replication/writes/unconfirmed-writes.ts'
import { verbs } from '../transport/verbs.ts'
import { MeshAntiEntropy } from './anti-entropy.ts'
import { FanoutSpans } from './tracing/fanout-spans.ts'
import { FrameContexts } from './tracing/frame-contexts.ts'

export interface ReplicationParts
  extends MeshContext,
    Pick<EffectFramesParts, 'pool' | 'replay' | 'eviction'>,
    Pick<SwitchParts, 'onEpoch'>,
    Pick<OrphanedWritesParts, 'isAnyMissing' | 'isWritten'>,
    Pick<GrantedLeasesParts, 'mayBeReplaced'>,
    Pick<RecoveryParts, 'isMember' | 'waitingSlots' | 'onRecovered' | 'onAllComplete'> {
  /** True if any peer is unreachable or has not caught up. */
  isAnyAway(): boolean
  /** The peer reported that it has caught up. */
  onReady(peerId: string): void
}

const DEADLINE_MS = 1500

const FOLLOWED = [
  ...(['rebalance', 'rebalance-rate', 'rebalance-concurrency', 'rebalance-yield'] as const),
  ...(['read-repair', 'hinted-handoff', 'hints-max-age'] as const),
  ...(['hints-max-count', 'hints-max-bytes'] as const),
  ...(['hints-max-count-per-node', 'hints-max-bytes-per-node'] as const),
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
  readonly readIndex: ReadIndex
  readonly orphans: OrphanedWrites
  readonly leases: GrantedLeases
  readonly held: HeldLeases
  readonly readRepair: ReadRepair
  readonly transfer: LeadershipTransfer
  readonly unconfirmed: UnconfirmedWrites
  readonly answers: OwnerReplies
  readonly repair: MeshAntiEntropy
  readonly scrub: Scrubber
  readonly exchange: ExchangeParts
  readonly exchangeCounters = { pages: 0, keysPulled: 0, keysPushed: 0, bytesPulled: 0 }
  readonly #parts: ReplicationParts

  constructor(given: ReplicationParts) {
    const { clock, handlers, node, peers, pool, space } = given
    this.#parts = given
    const context = {
      ...given,
      claims: this.claims,
      past: this.past,
      completeSlots: new CompleteSlots(),
      admitEffects: (slot: number, senderId: string, term: number) => this.admitEffects(slot, senderId, term),
      noteTerm: (slot: number, term: number) => this.noteTerm(slot, term),
      onOutclaimed: (slots: readonly number[]) => this.recovery.onOutclaimed(slots),
    }
    this.writes = new EffectFrames(context, this)
    const { batches, replica } = this.writes
    this.tracer =
      node.spans &&
      new FanoutSpans(node.spans, new FrameContexts(pool, handlers, verbs.effectContexts), batches)
    this.transfers = new Transfers(context, replica)
    const counters = this.exchangeCounters
    this.exchange = { space, replica, peers, wallMs: clock.wallMs, deadlineMs: () => DEADLINE_MS, counters }
    const leases = (this.leases = new GrantedLeases({ ...context, batches }))
    const parts = { ...context, batches, replica, leases, transfers: this.transfers, exchange: this.exchange }
    this.stalePrimaries = new StalePrimaryNotices(parts)
    this.repairs = new PushQueue(parts, given.waitingSlots)
    this.contents = new SlotStreamSource(parts)
    const room = new ImportRoom({ ...context, log: node.log })
    this.importing = new ImportingSlots(this.exchange, { ...clock, room, waitingSlots: given.waitingSlots })
    this.migrating = new MigratingSlots(parts)
    this.rebalance = new Rebalance(parts)
    this.unconfirmed = new UnconfirmedWrites(parts)
    this.readRepair = new ReadRepair(parts)
    this.hints = new Hints(this.transfers, {
      ...parts,
      repair: (peerId, done) => this.#repairPeer(peerId, done),
    })
    this.answers = new OwnerReplies({
      ...parts,
      migrating: this.migrating,
      // Coarse but safe: while any effect waits for a pulled entry, all slots count as waiting.
      hasPulls: () => replica.pulls.size > 0,
    })
    this.atomic = this.#makeAtomicWrites(parts)
    this.held = new HeldLeases({ ...parts, copies: this.atomic.copies })
    space.onUnreplicated = (slot) => this.#onUnreplicated(slot)
    this.recovery = this.#makeRecovery(parts)
    this.placementSwitch = new PlacementSwitch({ ...parts, atomic: this.atomic, recovery: this.recovery })
    this.repair = this.#makeRepair(parts)
    this.scrub = new Scrubber(parts)
    this.orphans = this.#makeOrphans(given)
    this.readIndex = this.#makeReadIndex(parts)
    this.transfer = new LeadershipTransfer({
      ...parts,
      readIndex: this.readIndex,
      onTakenOver: (slots) => this.recovery.onTakenOver(slots),
    })
    this.#follow(node.config)
  }

  #makeAtomicWrites(parts: ReplicationParts & OwnerParts): AtomicWrites {
    return new AtomicWrites({
      ...parts,
      writes: this.writes,
      batches: this.writes.batches,
      unconfirmed: this.unconfirmed,
      migrating: this.migrating,
      isImporting: (slot, term) => this.recovery.isImporting(slot, term),
      onRolledBack: (scope) => this.recovery.onRolledBack(scope),
    })
  }

  #makeRecovery(parts: ReplicationParts & OwnerParts): SlotRecovery {
    return new SlotRecovery({
      ...parts,
      repairs: this.repairs,
      importing: this.importing,
      tails: this.atomic.recovery,
      hasOnlyConfirmed: (slot) => {
        const { tails } = this.atomic
        const scope = tails.scopeOf(slot)
        const isQuiet = this.unconfirmed.size + this.writes.batches.waitingCount === 0 && !tails.has(scope)
        return isQuiet && parts.space.terms[slot]! >= Math.max(1, tails.servedTerms[scope]!)
      },
      takeOver: (start, end, servers) => this.transfer.takeOver(start, end, servers),
      isYielding: (holder) => this.transfer.isYielding(holder),
    })
  }

  #makeReadIndex(
    parts: Omit<ReadIndexParts, 'orphans' | 'readRepair' | 'resolvePossiblyDeleted'>,
  ): ReadIndex {
    return new ReadIndex({
      ...parts,
      orphans: this.orphans,
      readRepair: this.readRepair,
      resolvePossiblyDeleted: (key, done) => this.repair.zombieCheck.resolve([key], done),
    })
  }

  #makeOrphans(parts: ReplicationParts): OrphanedWrites {
    return new OrphanedWrites({
      ...parts,
      timeMs: () => parts.space.hlc.timeMs(parts.clock.wallMs()),
      isRepairedSince: (slot, ms) => this.repair.repaired.isSince(slot, ms, parts.roles),
    })
  }

  #makeRepair(parts: ReplicationParts & OwnerParts): MeshAntiEntropy {
    const { claims, isAnyAway, node, roles } = parts
    return new MeshAntiEntropy({
      ...parts,
      recovery: this.recovery,
      intervalMs: () => (node.config.is('repair') ? node.config.number('repair-interval') * 1000 : 0),
      isAnyBehind: () => isAnyAway() || this.hints.rows().length > 0,
      followsPrimary: (slot) =>
        claims.holderOf(slot) === roles.primaryId(slot) && this.atomic.copies.admitRead(slot),
    })
  }

  /**
   * Called when local data changes outside the primary's replication stream. `slot` is undefined if whole databases
   * changed.
   */
  #onUnreplicated(slot: number | undefined): void {
    this.atomic.copies.forget(slot)
    if (slot === undefined) this.held.end()
    if (slot === undefined || this.#parts.roles.roles[slot] === SERVING) this.leases.revokeAll()
  }

  #repairPeer(peerId: string, done: (isDone: boolean) => void): void {
    if (this.#parts.node.config.is('repair')) this.repair.antiEntropy.repairPeer(peerId, done)
    else done(false)
  }

  /** Applies the directives now and after each change. */
  #follow(config: Config): void {
    const { hints, importing, readRepair } = this
    const apply = (): void => {
      importing.throttle.bytesPerSecond = config.number('rebalance-rate')
      importing.limits.streamsMax = config.number('rebalance-concurrency')
      importing.limits.isYielding = config.is('rebalance-yield')
      importing.limits.isOn = config.is('rebalance')
      readRepair.limits.isOn = config.is('read-repair')
      hints.limits.isOn = config.is('hinted-handoff')
      hints.limits.ttlMs = config.number('hints-max-age') * 1000
      hints.limits.countMax = config.number('hints-max-count')
      hints.limits.bytesMax = config.number('hints-max-bytes')
      hints.limits.countPerPeerMax = config.number('hints-max-count-per-node')
      hints.limits.bytesPerPeerMax = config.number('hints-max-bytes-per-node')
    }
    apply()
    for (const name of FOLLOWED) config.onChange(name, apply)
  }

  /** True if no slot of this node is recovering or being copied. */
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
    this.past.follow(this.#parts.roles.table)
    this.migrating.onOwners()
    this.recovery.onOwners()
  }

  /** The mesh removed this node, so it missed writes: its copies count as incomplete until they have been compared. */
  onOut(): void {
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
    this.#parts.space.terms.fill(0)
  }

  /** Called when a peer is permanently evicted. */
  onGone(id: string): void {
    this.hints.forget(id)
    this.leases.forget(id)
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
    this.writes.batches.onTick(this.#parts.clock.pausableMs())
    this.importing.onTick()
    this.stalePrimaries.onTick(nowMs)
    this.recovery.onTick(nowMs)
    this.migrating.onTick(nowMs)
    this.rebalance.onTick(nowMs)
    this.hints.onTick(nowMs, share)
    this.readIndex.onTick(nowMs)
    this.unconfirmed.onTick(this.#parts.clock.pausableMs())
    this.repair.onTick(nowMs)
    this.scrub.onTick(nowMs, share)
    this.orphans.onTick(nowMs)
    this.atomic.onTick()
    this.held.onTick()
  }

  /**
   * Returns whether the sender's term is current. If it is and this node was the slot's primary, the slot is recovered
   * again.
   */
  admitEffects(slot: number, senderId: string, term: number): boolean {
    const isOurs = this.#parts.roles.roles[slot] === SERVING
    if (!this.claims.promiseIfCurrent(slot, senderId, term)) return false
    if (isOurs) this.recovery.onOutclaimed([slot])
    return true
  }

  /**
   * Records the term of a received entry, deposing this node if it is a primary with a lower term. Returns false if the
   * term is implausibly high.
   */
  noteTerm(slot: number, term: number): boolean {
    if (!this.claims.isPossible(slot, term)) return false
    const isNews = this.claims.learn(slot, term)
    if (isNews && this.#parts.roles.roles[slot] === SERVING) this.recovery.onOutclaimed([slot])
    return true
  }
}
