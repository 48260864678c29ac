/**
 * The primary's side of replica read leases: tracks the lease holders and the replies waiting on their acknowledgments.
 *
 * Problem: a write is acknowledged once a quorum has it, so the third copy may lack it. If that replica served reads, a
 * client could write a value and then read the old one. A replica therefore serves reads only under a lease, during
 * which the primary waits for it.
 *
 * Rules (Paxos Quorum Leases; CRAQ). A log entry is "visible" once every lease holder has acknowledged it.
 * 1. No reply or message exposes a write before it is visible. This includes reads, which could otherwise go back in
 *    time. A reply need not wait for its own coordinator's ack: it carries the last log index, which the coordinator
 *    checks locally.
 * 2. A holder serves a slot only if the slot's last entry is visible, and its copy is whole and has every entry that
 *    the primary has reported (held-leases.ts).
 * 3. The holder measures the lease from before sending its request, the primary from its arrival. Closing a link does
 *    not end a lease.
 * 4. If the primary changes keys without replicating the change or loses a slot, it revokes all leases. Nothing is
 *    visible until each holder has replied or its lease has expired. The next grant has a new generation, which makes
 *    the holder forget its log indexes.
 * 5. A new primary must not write while the old primary's leases are valid. So a primary grants a lease only if its own
 *    outlasts it (primary-lease.ts), and transfers its role only once there are no holders.
 *
 * Example: P is the primary. A and C hold leases.
 *   client -> A -> P   SET k new, in entry 8.
 *   P -> A, C          entry 8; visible up to 7. A and C now forward reads of k's slot, and P delays the replies.
 *   C -> P             ack 8. P replies to A, citing entry 8. A has it, so the client gets OK.
 *   P -> A, C          next frame: visible up to 8. Both serve the slot again.
 * If C stalls, the SET waits for C's lease to expire. C is then denied leases for one second, doubling on each repeat.
 *
 * A lease makes writes from other nodes' clients wait for one more node, so it is granted only if the forwarded reads
 * it saves outnumber those writes several times over.
 */

import type { NodeState } from '../../../redis/session/node-state.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import { LEASE_MS } from '../../../runtime/scheduling/timings.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { EMPTY_BODY, type FrameOf, type PeerChannel } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { PeerPort } from '../peer-port.ts'
import type { SlotRoles } from '../roles/slot-roles.ts'
import { SERVING } from '../roles/slot-roles.ts'
import type { LogWriter } from '../writes/log-writer.ts'
import type { LeaseHolders } from '../writes/outbox.ts'
import { Barrier } from '../writes/reply-barrier.ts'
import { databaseOrderOf, type LeaseReply, REFUSED, usesLeases } from './lease-protocol.ts'

export interface GrantedLeasesDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly node: NodeState
  readonly peers: PeerPort
  readonly roles: SlotRoles
  readonly space: Keyspace
  readonly logWriter: LogWriter
  wake(): void
  /** Whether the replica cannot acknowledge new writes yet. */
  isBehind(peerId: string): boolean
  /** Whether this primary could be replaced before a lease granted now expires (primary-lease.ts). */
  mayBeReplaced(): boolean
}

/** State of a replica that has requested a lease. */
class Grant {
  readonly id: string
  untilMs = 0
  isRevoked = false
  /** The last entry that the replica has acknowledged, and the last one for which an immediate ack was requested. */
  acknowledged = 0
  awaited = 0
  /** The entry whose ack is being timed (0 if none), and when a reply started waiting for it. */
  timedIndex = 0
  timedSinceMs = 0
  /** Moving average of the ack wait time. */
  lagMs = 0
  /** End and duration of the latest penalty, during which leases are refused. */
  refusedUntilMs = Number.NEGATIVE_INFINITY
  penaltyMs = 0
  /** Number of writes forwarded by this replica. */
  writeCount = 0
  /** As of the last lease request: its time, the write counts, and decaying sums of the reads saved and writes delayed. */
  requestedMs = Number.NEGATIVE_INFINITY
  othersSeen = 0
  ownSeen = 0
  reads = 0
  writes = 0

  constructor(id: string) {
    this.id = id
  }
}

const PENALTY_MS_MIN = 1000
const PENALTY_MS_MAX = 64_000
/** A larger divergence between the wall clock and the monotonic clock is treated as a clock step. */
const CLOCK_STEP_MS = 50
/** The first entry of a log, which precedes every grant. A visible index of 0 would mean that there are no holders. */
const NOTHING_VISIBLE = 1

export class GrantedLeases implements LeaseHolders {
  readonly limits = { readsPerWriteMin: 6, roundTripMsMax: 5, lagMsMax: 20 }
  readonly counters = { granted: 0, refused: 0, revoked: 0, late: 0 }
  /** For each slot, the last entry that changed it. Updated only while there are holders, since a new holder has all earlier entries. */
  readonly lastChangeIndexes = new Float64Array(SLOT_COUNT)
  /** Number of lease holders. While it is 0, every entry is visible. */
  count = 0
  /** When a lease last ended. Until then, its holder may have served values that were older than the log. */
  lastEndMs = Number.NEGATIVE_INFINITY
  /** Number of writes from this node's own clients. */
  ownWriteCount = 0
  #forwardedWriteCount = 0
  readonly #deps: GrantedLeasesDeps
  readonly #grants = new Map<string, Grant>()
  readonly #holders: Grant[] = []
  /** Parallel arrays: each waiting barrier, the entry that its replies expose, and the holder whose ack is not required. */
  readonly #barriers: Barrier[] = []
  readonly #indexes: number[] = []
  readonly #exceptIds: string[] = []
  readonly #released: Barrier[] = []
  readonly #deferred: (() => void)[] = []
  #generation = 1
  #clockOffsetMs = 0
  #isReleasing = false

  constructor(deps: GrantedLeasesDeps) {
    this.#deps = deps
    deps.handlers.bind('lease', (from, frame) => this.#onRequest(from, frame))
  }

  /** The index of the latest entry, which may still be open. */
  get lastIndex(): number {
    return this.#deps.logWriter.lastIndex
  }

  /** If false, `whenVisible` runs its callback immediately. */
  get isHolding(): boolean {
    return this.#holders.length + this.#deferred.length + this.#barriers.length > 0
  }

  /**
   * Whether a reply exposing entries up to `index` can be sent. `exceptId` is its coordinator, if that node checks the
   * index itself.
   */
  isVisible(index: number, exceptId = ''): boolean {
    for (const holder of this.#holders) if (!this.#hasEntry(holder, index, exceptId)) return false
    return true
  }

  /** Whether a reply to this coordinator will have to wait for an ack. */
  hasOtherHolders(coordinatorId: string): boolean {
    for (const { id, isRevoked } of this.#holders) if (id !== coordinatorId || isRevoked) return true
    return false
  }

  /** Makes the barrier wait until `isVisible` holds. This wait never fails. */
  join(barrier: Barrier, index: number, exceptId = ''): void {
    const last = this.#barriers.length - 1
    if (last >= 0 && this.#barriers[last] === barrier) {
      if (index > this.#indexes[last]!) this.#indexes[last] = index
      return
    }
    barrier.expectOneMore()
    this.#barriers.push(barrier)
    this.#indexes.push(index)
    this.#exceptIds.push(exceptId)
    this.#deps.wake()
  }

  /**
   * Calls `run`, possibly synchronously, once all writes up to the end of this event loop iteration are stable.
   * Callbacks run in order.
   */
  whenVisible(run: () => void): void {
    if (!this.isHolding) return run()
    this.#deferred.push(run)
    this.#deps.wake()
  }

  onForwardedWrites(coordinatorId: string, count: number): void {
    this.#forwardedWriteCount += count
    const grant = this.#grants.get(coordinatorId)
    if (grant !== undefined) grant.writeCount += count
  }

  /**
   * Called before serving a connection's requests while there are holders. A forward clock step expires keys here that
   * holders still serve.
   */
  checkClockStep(monotonicMs: number, wallMs: number): void {
    if (wallMs - monotonicMs - this.#clockOffsetMs > CLOCK_STEP_MS) this.revokeAll()
  }

  /** See rule 4 in the file header. */
  revokeAll(): void {
    this.#generation++
    for (const holder of this.#holders) this.revoke(holder.id)
  }

  /** Revokes the lease of a peer that may have missed an entry without noticing. */
  revoke(peerId: string): void {
    const holder = this.#holderOf(peerId)
    if (holder === undefined || holder.isRevoked) return
    holder.isRevoked = true
    this.counters.revoked++
    const { untilMs } = holder
    this.#deps.peers.request(peerId, verbs.revoke, [], EMPTY_BODY, LEASE_MS, ({ kind }) => {
      if (kind === 'reply' && holder.untilMs === untilMs) this.#end(holder)
    })
  }

  onLinkDown(peerId: string): void {
    this.revoke(peerId)
  }

  /** Called when the member is permanently removed. */
  forget(peerId: string): void {
    this.#grants.delete(peerId)
  }

  /** Called after this event loop iteration's entries have been sent. */
  flush(): void {
    if (this.#barriers.length === 0) return
    this.#release()
    const { logWriter, clock } = this.#deps
    for (const holder of this.#holders) {
      const index = Math.min(this.#awaitedOf(holder.id), logWriter.lastSentIndex)
      if (index <= holder.acknowledged || holder.isRevoked) continue
      // No reply was waiting on this holder when the entry was sent, so the holder would delay its ack.
      if (holder.awaited < index) logWriter.remindNow(holder.id)
      if (holder.timedIndex !== 0) continue
      holder.timedIndex = index
      holder.timedSinceMs = clock.monotonicMs()
    }
  }

  /** Called after this event loop iteration's messages have been passed to `whenVisible`. */
  flushDeferred(): void {
    if (this.#deferred.length === 0) return
    const runs = this.#deferred.splice(0)
    const onConfirmed = (): void => {
      for (const run of runs) run()
    }
    const barrier = new Barrier(false, { onConfirmed, onUnconfirmed: onConfirmed })
    this.join(barrier, this.lastIndex)
    barrier.seal()
    this.flush()
  }

  awaits(peerId: string, index: number): boolean {
    const holder = this.#holderOf(peerId)
    if (holder === undefined || this.#awaitedOf(peerId) === 0) return false
    holder.awaited = index
    return true
  }

  visibleIndexFor(peerId: string): number {
    let visibleIndex = this.#deps.logWriter.lastSentIndex
    for (const { acknowledged, id, isRevoked } of this.#holders) {
      if (id === peerId) continue
      if (isRevoked) return NOTHING_VISIBLE
      visibleIndex = Math.min(visibleIndex, acknowledged)
    }
    return visibleIndex
  }

  /** Returns the entry that this peer must have before it passes on a forwarded reply, or 0 if it holds no lease. */
  requiredIndexFor(peerId: string): number {
    return this.#holderOf(peerId) === undefined ? 0 : this.#deps.logWriter.lastSentIndex
  }

  onAcknowledged(peerId: string, upTo: number): void {
    const holder = this.#holderOf(peerId)
    if (holder === undefined || upTo <= holder.acknowledged) return
    holder.acknowledged = upTo
    if (holder.timedIndex !== 0 && upTo >= holder.timedIndex) {
      holder.timedIndex = 0
      holder.lagMs += (this.#deps.clock.monotonicMs() - holder.timedSinceMs - holder.lagMs) / 4
    }
    this.#release()
  }

  #holderOf(peerId: string): Grant | undefined {
    for (const holder of this.#holders) if (holder.id === peerId) return holder
    return undefined
  }

  #hasEntry(holder: Grant, index: number, exceptId: string): boolean {
    if (holder.isRevoked || index > this.#deps.logWriter.lastSentIndex) return false
    return holder.id === exceptId || index <= holder.acknowledged
  }

  /** Returns the latest entry for which a reply needs this peer's ack, or 0 if none. */
  #awaitedOf(peerId: string): number {
    let index = 0
    for (let at = 0; at < this.#indexes.length; at++)
      if (this.#exceptIds[at] !== peerId && this.#indexes[at]! > index) index = this.#indexes[at]!
    return index
  }

  /** Releasing a barrier may add new ones. Those wake the node and are checked by the next flush. */
  #release(): void {
    if (this.#isReleasing) return
    this.#isReleasing = true
    const barriers = this.#barriers
    const indexes = this.#indexes
    const exceptIds = this.#exceptIds
    const released = this.#released
    let kept = 0
    for (let at = 0; at < barriers.length; at++) {
      if (this.isVisible(indexes[at]!, exceptIds[at]!)) released.push(barriers[at]!)
      else {
        barriers[kept] = barriers[at]!
        indexes[kept] = indexes[at]!
        exceptIds[kept++] = exceptIds[at]!
      }
    }
    while (barriers.length > kept) {
      barriers.pop()
      indexes.pop()
      exceptIds.pop()
    }
    for (const barrier of released) barrier.completeOne()
    empty(released)
    this.#isReleasing = false
  }

  #onRequest(from: PeerChannel, { correlation, fields }: FrameOf<'lease'>): void {
    const { logWriter, clock, space } = this.#deps
    const [reads, roundTripMs, databaseOrder] = fields
    const { id } = from.peer
    // Must run first, because it may revoke leases.
    const mayGrant = this.#mayGrant(id) && databaseOrder === databaseOrderOf(space)
    const nowMs = clock.monotonicMs()
    const grant = mayGrant ? this.#grantOf(id) : undefined
    const isWorthIt = grant !== undefined && this.#isWorthwhile(grant, reads, nowMs)
    if (!isWorthIt || roundTripMs > this.limits.roundTripMsMax || this.#isLagging(grant, nowMs)) {
      this.counters.refused++
      return from.reply(correlation, REFUSED)
    }
    // The grant must follow all writes that were acknowledged without waiting for this holder.
    logWriter.flush()
    if (!this.#holders.includes(grant)) {
      grant.isRevoked = false
      grant.acknowledged = logWriter.lastSentIndex
      grant.timedIndex = 0
    }
    this.counters.granted++
    this.#clockOffsetMs = clock.wallMs() - nowMs
    this.#extend(grant, nowMs + LEASE_MS)
    const reply: LeaseReply = [
      this.#generation,
      logWriter.lastSentIndex,
      this.visibleIndexFor(id),
      clock.wallMs(),
    ]
    from.reply(correlation, reply)
  }

  /** A lease must expire before this node can be replaced (primary-lease.ts). */
  #mayGrant(peerId: string): boolean {
    const { clock, mayBeReplaced, node, roles } = this.#deps
    if (!usesLeases(node.config, roles) || node.config.text('write-consistency') === 'one' || mayBeReplaced())
      return false
    const nowMs = clock.monotonicMs()
    if (this.count > 0) this.checkClockStep(nowMs, clock.wallMs())
    const isReplica =
      !roles.isWithdrawn(peerId) && !this.#deps.isBehind(peerId) && roles.peerIds.includes(peerId)
    const isPrimary = roles.roles[0] === SERVING
    return isReplica && isPrimary && !roles.hasQuorumLoss && !this.#holders.some(({ isRevoked }) => isRevoked)
  }

  #grantOf(peerId: string): Grant {
    let grant = this.#grants.get(peerId)
    if (grant === undefined) this.#grants.set(peerId, (grant = new Grant(peerId)))
    return grant
  }

  /** Writes from local clients wait for one replica anyway, so they count as a cost only if there is another holder. */
  #isWorthwhile(grant: Grant, reads: number, nowMs: number): boolean {
    const others = this.#forwardedWriteCount - grant.writeCount
    const own = this.hasOtherHolders(grant.id) ? this.ownWriteCount - grant.ownSeen : 0
    // After an idle period, the writes since the last request do not reflect the current load.
    const isRecent = nowMs - grant.requestedMs < 4 * LEASE_MS
    grant.reads = isRecent ? grant.reads * 0.75 + reads : 0
    grant.writes = isRecent ? grant.writes * 0.75 + others - grant.othersSeen + own : 0
    grant.requestedMs = nowMs
    grant.othersSeen = others
    grant.ownSeen = this.ownWriteCount
    return grant.reads > this.limits.readsPerWriteMin * grant.writes
  }

  #isLagging(grant: Grant, nowMs: number): boolean {
    const waitMs = grant.timedIndex === 0 ? 0 : nowMs - grant.timedSinceMs
    if (grant.lagMs > this.limits.lagMsMax) this.#penalize(grant, nowMs)
    return nowMs < grant.refusedUntilMs || waitMs > this.limits.lagMsMax
  }

  #penalize(grant: Grant, nowMs: number): void {
    // A single late ack after this penalty triggers the next one.
    grant.lagMs = this.limits.lagMsMax
    grant.timedIndex = 0
    if (nowMs < grant.refusedUntilMs) return
    this.counters.late++
    const isRepeated = nowMs - grant.refusedUntilMs < grant.penaltyMs + PENALTY_MS_MIN
    grant.penaltyMs = isRepeated ? Math.min(PENALTY_MS_MAX, 2 * grant.penaltyMs) : PENALTY_MS_MIN
    grant.refusedUntilMs = nowMs + grant.penaltyMs
  }

  #extend(grant: Grant, untilMs: number): void {
    const { logWriter, clock } = this.#deps
    if (untilMs < grant.untilMs) assertionFailed('A lease is never shortened.', { id: grant.id })
    grant.untilMs = untilMs
    if (!this.#holders.includes(grant)) this.count = this.#holders.push(grant)
    logWriter.leaseHolders = this
    this.#deps.wake()
    const checkExpiry = (): void => {
      if (grant.untilMs !== untilMs) return
      const nowMs = clock.monotonicMs()
      // A timer may run a little early.
      if (nowMs < untilMs) return void clock.after(Math.ceil(untilMs - nowMs), checkExpiry)
      const hasDelayed = grant.timedIndex !== 0 && nowMs - grant.timedSinceMs > this.limits.lagMsMax
      if (hasDelayed) this.#penalize(grant, nowMs)
      this.#end(grant)
    }
    checkExpiry()
  }

  #end(holder: Grant): void {
    const at = this.#holders.indexOf(holder)
    if (at === -1) return
    this.#holders.splice(at, 1)
    this.count = this.#holders.length
    this.lastEndMs = this.#deps.clock.monotonicMs()
    holder.untilMs = holder.timedIndex = 0
    if (this.count === 0) this.#deps.logWriter.leaseHolders = null
    // A leadership transfer may be waiting for the last lease to end.
    this.#deps.wake()
    this.#release()
  }
}
