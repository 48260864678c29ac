/**
 * Granted leases [Machine]: the primary's side of reads at replicas: who has a lease, and which replies wait for them.
 *
 * WHY. A write is confirmed when a quorum has it, so the third copy may lack it. If that replica answered reads, a client could
 * write a value and then read the old one. So a replica answers only while it has a lease, and meanwhile the primary waits for it.
 *
 * THE RULE (Paxos Quorum Leases; CRAQ). A batch is "stable" when each holder of a lease has acknowledged it.
 *   1. No reply and no message shows a write before it is stable. That holds for reads too, which would else go back in time.
 *      A coordinator need not acknowledge what its own replies show: they name the last batch, and it checks that it has it.
 *   2. A holder answers for a slot only if the last batch of the slot is stable, and its copy had the digest of the primary and has
 *      missed nothing since (held-leases.ts). So an acknowledgement counts even if it names exceptions: that holder has stopped.
 *   3. The holder counts its time from before its request, the primary from the arrival. A closed link ends no lease.
 *   4. If the primary changes keys without effects, or loses a slot, it revokes all leases. Nothing is stable until each holder
 *      has replied or its time is over. The next grant has a new generation, and its holder compares the digests again.
 *   5. A new primary must not write beside the leases of the old one. A holder stops when it promises the slot to another node, and
 *      an old primary replies to a claim only when its leases are over. That leaves a lease between two nodes that both are silent.
 *      Where there can be two such nodes, the new primary waits until such a lease is over (`onRecovered`).
 *
 * EXAMPLE. P is the primary. A and C hold leases.
 *   client -> A -> P   SET k new. It is in batch 8.
 *   P -> A, C          batch 8; stable up to 7. A and C now forward reads of the slot of k, and P holds their replies back.
 *   C -> P             acknowledged 8. P replies to A, and names batch 8. A has it, so the client gets OK.
 *   P -> A, C          the next frame says: stable up to 8. Both answer for that slot again.
 * If C freezes, the SET waits until its lease is over. C gets no lease for a second, and for twice as long each further time.
 *
 * A lease makes the writes of other nodes' clients wait for one more node. So it is granted only if it saves several times as many
 * forwarded reads.
 */
import { assertionFailed } from '../../assertion.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { type Arrival, type Correspondent, nothing } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { MeshContext, StableWrites } from '../ownership/context.ts'
import { FLUX_MS, LEASE_MS, PRESENCE_MS } from '../ownership/failover-timing.ts'
import { SERVING } from '../ownership/slot-roles.ts'
import type { Batches, LeaseHolders } from '../writes/batches.ts'
import { Barrier } from '../writes/reply-barrier.ts'
import { databaseOrderOf, type LeaseReply, type LeaseRequest, REFUSED, usesLeases } from './lease-terms.ts'

export interface GrantedLeasesParts extends MeshContext {
  readonly batches: Batches
  /** Has this process just stood still, so that it may have been replaced (mesh/read-lease.ts)? */
  mayBeReplaced(): boolean
}

/** A replica that has requested a lease. */
class Grant {
  readonly id: string
  untilMs = 0
  isRevoked = false
  /** It has seen all batches up to this one, and was told to acknowledge at once up to that one. */
  acknowledged = 0
  awaited = 0
  /** Since when a reply waits for the acknowledgement of this batch; 0: none is timed. */
  timedBatch = 0
  timedSinceMs = 0
  /** Moving average of those waits. */
  lagMs = 0
  /** It gets no lease until then, and for so long after the next delay. */
  refusedUntilMs = Number.NEGATIVE_INFINITY
  penaltyMs = 0
  /** Writes that it has forwarded. */
  writeCount = 0
  /** As of its last request: the time, the counts of writes, and moving sums of what its lease saves and costs. */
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
/** The wall clock has been set if it moves by so much more, or less, than the monotonic one. */
const CLOCK_STEP_MS = 50

export class GrantedLeases implements LeaseHolders, StableWrites {
  readonly limits = { readsPerWriteMin: 6, roundTripMsMax: 5, lagMsMax: 20 }
  readonly counters = { granted: 0, refused: 0, revoked: 0, late: 0 }
  /** By slot: its last batch. Written only while there are holders: a new holder has all earlier batches. */
  readonly batchOf = new Float64Array(SLOT_COUNT)
  /** Of this node's own clients. */
  ownWriteCount = 0
  #forwardedWriteCount = 0
  readonly #parts: GrantedLeasesParts
  readonly #grants = new Map<string, Grant>()
  readonly #holders: Grant[] = []
  /** The waiting replies, each with the batch that it shows and the holder that need not acknowledge. */
  readonly #barriers: Barrier[] = []
  readonly #numbers: number[] = []
  readonly #exceptIds: string[] = []
  readonly #opened: Barrier[] = []
  readonly #deferred: (() => void)[] = []
  #generation = 1
  #clockOffsetMs = 0
  #linkLostMs: number
  #ownersChangedMs = Number.NEGATIVE_INFINITY
  #isReleasing = false

  constructor(parts: GrantedLeasesParts) {
    this.#parts = parts
    // The former process of this node may have granted leases.
    this.#linkLostMs = parts.clock.monotonicMs()
    parts.handlers.bind('lease', (from, arrival) => this.#onRequest(from, arrival))
  }

  /** Of the holders. While it is 0, every batch is stable. */
  get count(): number {
    return this.#holders.length
  }

  /** Of the latest batch. */
  get lastNumber(): number {
    return this.#parts.batches.lastNumber
  }

  get isHolding(): boolean {
    return this.#holders.length + this.#deferred.length + this.#barriers.length > 0
  }

  /** May a reply leave that shows the batches up to this one? `exceptId`: its coordinator, if that checks the batch itself. */
  isStable(number: number, exceptId = ''): boolean {
    for (const holder of this.#holders) if (!this.#has(holder, number, exceptId)) return false
    return true
  }

  /** Will a reply to this coordinator have to wait for an acknowledgement? */
  hasOtherHolders(coordinatorId: string): boolean {
    for (const { id, isRevoked } of this.#holders) if (id !== coordinatorId || isRevoked) return true
    return false
  }

  /** The barrier waits until `isStable`. That never fails. */
  join(barrier: Barrier, number: number, exceptId = ''): void {
    const last = this.#barriers.length - 1
    if (last >= 0 && this.#barriers[last] === barrier) {
      if (number > this.#numbers[last]!) this.#numbers[last] = number
      return
    }
    barrier.expectOneMore()
    this.#barriers.push(barrier)
    this.#numbers.push(number)
    this.#exceptIds.push(exceptId)
    this.#parts.wake()
  }

  whenStable(run: () => void): void {
    if (!this.isHolding) return run()
    this.#deferred.push(run)
    this.#parts.wake()
  }

  onForwardedWrites(coordinatorId: string, count: number): void {
    this.#forwardedWriteCount += count
    const grant = this.#grants.get(coordinatorId)
    if (grant !== undefined) grant.writeCount += count
  }

  /** Called before a turn while there are holders. A step of the wall clock ends keys here that holders still show. */
  look(monotonicMs: number, wallMs: number): void {
    if (wallMs - monotonicMs - this.#clockOffsetMs > CLOCK_STEP_MS) this.revokeAll()
  }

  /** Rule 4. */
  revokeAll(): void {
    this.#generation++
    for (const holder of this.#holders) this.revoke(holder.id)
  }

  /** The peer may lack a batch without knowing it. */
  revoke(peerId: string): void {
    const holder = this.#holderOf(peerId)
    if (holder === undefined || holder.isRevoked) return
    holder.isRevoked = true
    this.counters.revoked++
    const { untilMs } = holder
    this.#parts.peers.request(peerId, verbs.revoke, [], nothing, LEASE_MS, ({ kind }) => {
      if (kind === 'answer' && holder.untilMs === untilMs) this.#end(holder)
    })
  }

  onLinkDown(peerId: string): void {
    this.#linkLostMs = this.#parts.clock.monotonicMs()
    this.revoke(peerId)
  }

  onOwners(): void {
    this.#ownersChangedMs = this.#parts.clock.monotonicMs()
    this.revokeAll()
  }

  /** The member was removed for good. */
  forget(peerId: string): void {
    this.#grants.delete(peerId)
  }

  /** Rule 5: this node begins to serve slots. Of three nodes only one can be silent, unless the owners have just changed. */
  onRecovered(): void {
    const { clock, roles } = this.#parts
    const nowMs = clock.monotonicMs()
    const { length } = roles.table.members
    const mayBeUnheard = length > 3 || (length > 1 && nowMs - this.#ownersChangedMs < FLUX_MS)
    if (!mayBeUnheard || nowMs >= this.#linkLostMs + LEASE_MS) return
    const unheard = this.#holderOf('') ?? new Grant('')
    unheard.isRevoked = true
    this.#extend(unheard, this.#linkLostMs + LEASE_MS)
  }

  /** Called when the batches of a round have left. */
  flush(): void {
    if (this.#barriers.length === 0) return
    this.#release()
    const { batches, clock } = this.#parts
    for (const holder of this.#holders) {
      const number = Math.min(this.#awaitedOf(holder.id), batches.lastTo(holder.id))
      if (number <= holder.acknowledged || holder.isRevoked) continue
      // The batch has left when no reply waited for this holder, so its acknowledgement would be delayed.
      if (holder.awaited < number) batches.remindNow(holder.id)
      if (holder.timedBatch !== 0) continue
      holder.timedBatch = number
      holder.timedSinceMs = clock.monotonicMs()
    }
  }

  /** Called when the messages of a round have been given to `whenStable`. */
  flushDeferred(): void {
    if (this.#deferred.length === 0) return
    const runs = this.#deferred.splice(0)
    const onConfirmed = (): void => {
      for (const run of runs) run()
    }
    const barrier = new Barrier(false, { onConfirmed, onUnconfirmed: onConfirmed })
    this.join(barrier, this.lastNumber)
    barrier.seal()
    this.flush()
  }

  awaits(peerId: string, number: number): boolean {
    const holder = this.#holderOf(peerId)
    if (holder === undefined || this.#awaitedOf(peerId) === 0) return false
    holder.awaited = number
    return true
  }

  stableFor(peerId: string, sending = 0): number {
    const { batches } = this.#parts
    let stable = batches.lastSent
    for (const { acknowledged, id, isRevoked } of this.#holders) {
      if (id === peerId) continue
      if (isRevoked) return 0
      if (acknowledged < batches.lastTo(id)) stable = Math.min(stable, acknowledged)
      else if (sending !== 0) stable = Math.min(stable, sending - 1)
    }
    return stable
  }

  /** For a reply to a frame of this peer: the last batch that it must have, or 0 if it is no holder. */
  lastBatchFor(peerId: string): number {
    return this.#holderOf(peerId) === undefined ? 0 : this.#parts.batches.lastTo(peerId)
  }

  onAcknowledged(peerId: string, upTo: number): void {
    const holder = this.#holderOf(peerId)
    if (holder === undefined || upTo <= holder.acknowledged) return
    holder.acknowledged = upTo
    if (holder.timedBatch !== 0 && upTo >= holder.timedBatch) {
      holder.timedBatch = 0
      holder.lagMs += (this.#parts.clock.monotonicMs() - holder.timedSinceMs - holder.lagMs) / 4
    }
    this.#release()
  }

  #holderOf(peerId: string): Grant | undefined {
    for (const holder of this.#holders) if (holder.id === peerId) return holder
    return undefined
  }

  #has(holder: Grant, number: number, exceptId: string): boolean {
    const { batches } = this.#parts
    if (holder.isRevoked || number > batches.lastSent) return false
    const { acknowledged, id } = holder
    return id === exceptId || number <= acknowledged || batches.lastTo(id) <= acknowledged
  }

  /** The latest batch of which a reply needs the acknowledgement of this peer; 0: none. */
  #awaitedOf(peerId: string): number {
    let number = 0
    for (let at = 0; at < this.#numbers.length; at++)
      if (this.#exceptIds[at] !== peerId && this.#numbers[at]! > number) number = this.#numbers[at]!
    return number
  }

  /** A barrier that opens may add others. They wake the node, and the next flush looks at them. */
  #release(): void {
    if (this.#isReleasing) return
    this.#isReleasing = true
    const barriers = this.#barriers
    const numbers = this.#numbers
    const exceptIds = this.#exceptIds
    const opened = this.#opened
    let kept = 0
    for (let at = 0; at < barriers.length; at++) {
      if (this.isStable(numbers[at]!, exceptIds[at]!)) opened.push(barriers[at]!)
      else {
        barriers[kept] = barriers[at]!
        numbers[kept] = numbers[at]!
        exceptIds[kept++] = exceptIds[at]!
      }
    }
    while (barriers.length > kept) {
      barriers.pop()
      numbers.pop()
      exceptIds.pop()
    }
    for (const barrier of opened) barrier.onBatchConfirmed()
    empty(opened)
    this.#isReleasing = false
  }

  #onRequest(from: Correspondent, { correlation, fields }: Arrival): void {
    const { batches, clock, space } = this.#parts
    const [reads, roundTripMs, databaseOrder] = fields as LeaseRequest
    const { id } = from.peer
    // This comes first: it may revoke leases.
    const mayGrant = this.#mayGrant(id) && databaseOrder === databaseOrderOf(space)
    const nowMs = clock.monotonicMs()
    const grant = mayGrant ? this.#grantOf(id) : undefined
    const isWorthIt = grant !== undefined && this.#pays(grant, reads, nowMs)
    if (!isWorthIt || roundTripMs > this.limits.roundTripMsMax || this.#isLagging(grant, nowMs)) {
      this.counters.refused++
      return from.answer(correlation, REFUSED)
    }
    // The grant travels behind all writes that were answered without this holder.
    batches.flush()
    if (!this.#holders.includes(grant)) {
      grant.isRevoked = false
      grant.acknowledged = batches.lastSent
      grant.timedBatch = 0
    }
    this.counters.granted++
    this.#clockOffsetMs = clock.wallMs() - nowMs
    this.#extend(grant, nowMs + LEASE_MS)
    const reply: LeaseReply = [this.#generation, batches.lastTo(id), this.stableFor(id), clock.wallMs()]
    from.answer(correlation, reply)
  }

  /** A lease must be over before this node may have been replaced (failover-timing.ts). */
  #mayGrant(peerId: string): boolean {
    const { clock, mayBeReplaced, node, roles } = this.#parts
    if (!usesLeases(node.config, roles) || node.config.text('write-consistency') === 'one' || mayBeReplaced())
      return false
    const nowMs = clock.monotonicMs()
    if (this.count > 0) this.look(nowMs, clock.wallMs())
    const isReplica = roles.groups.some(({ peerIds }) => peerIds.includes(peerId))
    const isPrimary = roles.isTogether ? roles.roles[0] === SERVING : roles.roles.includes(SERVING)
    const isHeard = roles.hasHeardQuorums(nowMs - (PRESENCE_MS - 2 * LEASE_MS))
    return isReplica && isPrimary && isHeard && !this.#holders.some(({ isRevoked }) => isRevoked)
  }

  #grantOf(peerId: string): Grant {
    let grant = this.#grants.get(peerId)
    if (grant === undefined) this.#grants.set(peerId, (grant = new Grant(peerId)))
    return grant
  }

  /** The writes of this node's own clients wait for one replica anyway, so they count only beside another holder. */
  #pays(grant: Grant, reads: number, nowMs: number): boolean {
    const others = this.#forwardedWriteCount - grant.writeCount
    const own = this.hasOtherHolders(grant.id) ? this.ownWriteCount - grant.ownSeen : 0
    // After a rest, the writes since the last request say nothing about the present load.
    const isRecent = nowMs - grant.requestedMs < 4 * LEASE_MS
    grant.reads = isRecent ? grant.reads * 0.75 + reads : 0
    grant.writes = isRecent ? grant.writes * 0.75 + others - grant.othersSeen + own : 0
    grant.requestedMs = nowMs
    grant.othersSeen = others
    grant.ownSeen = this.ownWriteCount
    return grant.reads > this.limits.readsPerWriteMin * grant.writes
  }

  #isLagging(grant: Grant, nowMs: number): boolean {
    const waitMs = grant.timedBatch === 0 ? 0 : nowMs - grant.timedSinceMs
    if (grant.lagMs > this.limits.lagMsMax) this.#penalise(grant, nowMs)
    return nowMs < grant.refusedUntilMs || waitMs > this.limits.lagMsMax
  }

  #penalise(grant: Grant, nowMs: number): void {
    // One more late acknowledgement after the penalty is enough for the next one.
    grant.lagMs = this.limits.lagMsMax
    grant.timedBatch = 0
    if (nowMs < grant.refusedUntilMs) return
    this.counters.late++
    const isRepeated = nowMs - grant.refusedUntilMs < grant.penaltyMs + PENALTY_MS_MIN
    grant.penaltyMs = isRepeated ? Math.min(PENALTY_MS_MAX, 2 * grant.penaltyMs) : PENALTY_MS_MIN
    grant.refusedUntilMs = nowMs + grant.penaltyMs
  }

  #extend(grant: Grant, untilMs: number): void {
    const { batches, clock } = this.#parts
    if (untilMs < grant.untilMs) assertionFailed('A lease is never shortened.', { id: grant.id })
    grant.untilMs = untilMs
    if (!this.#holders.includes(grant)) this.#holders.push(grant)
    batches.holders = this
    const look = (): void => {
      if (grant.untilMs !== untilMs) return
      const nowMs = clock.monotonicMs()
      // A timer may run a little early.
      if (nowMs < untilMs) return void clock.after(Math.ceil(untilMs - nowMs), look)
      const hasDelayed = grant.timedBatch !== 0 && nowMs - grant.timedSinceMs > this.limits.lagMsMax
      if (hasDelayed) this.#penalise(grant, nowMs)
      this.#end(grant)
    }
    look()
  }

  #end(holder: Grant): void {
    const at = this.#holders.indexOf(holder)
    if (at === -1) return
    this.#holders.splice(at, 1)
    holder.untilMs = holder.timedBatch = 0
    if (this.count === 0) this.#parts.batches.holders = null
    this.#release()
  }
}
