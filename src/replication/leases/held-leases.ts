/**
 * Held leases [Machine]: the replica's side of reads at replicas. granted-leases.ts has the rules. A lease is requested while
 * clients read here, and renewed after a third of its time. A slot is read here if
 *
 *   the lease of its primary is valid, and the slot is promised to that node
 *   its copy is consistent: it had the digest of the primary, and has missed nothing since (consistent-copies.ts)
 *   its last batch is stable
 *
 * Only the primary evicts, by its own access words. So it is told which keys were read here.
 */
import { ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { type Arrival, nothing, type Outcome } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'
import type { ConsistentCopies } from '../atomic/consistent-copies.ts'
import type { OwnerContext } from '../ownership/context.ts'
import { LEASE_MS } from '../ownership/failover-timing.ts'
import { SERVING } from '../ownership/slot-roles.ts'
import { KeyNames } from '../peer-port.ts'
import type { Replica } from '../writes/replica.ts'
import { databaseOrderOf, type LeaseReply, type LeaseRequest, usesLeases } from './lease-terms.ts'

export interface HeldLeasesParts extends OwnerContext {
  readonly pool: Pick<Pool, 'send'>
  readonly replica: Replica
  readonly copies: ConsistentCopies
}

/** The lowest rate of one monotonic clock relative to another: each may run 2 % too fast or too slow. */
export const CLOCK_RATE_MIN = 0.96
const VALID_MS = LEASE_MS * CLOCK_RATE_MIN
const RENEW_MS = LEASE_MS / 3
/** So many reads within the time of a lease are worth a request. */
const READS_MIN = 4
/** A lease that was not renewed is not requested again for so long. */
const REFUSED_MS = 1000
const COMPARE_MS = 250
const DEADLINE_MS = 1500
/** Before the first request. */
const UNKNOWN_ROUND_TRIP_MS = 1000
const TOUCHED_BYTES_MAX = 16_384

export class HeldLease {
  readonly primaryId: string
  /** By the monotonic clock, and by the wall clock, which goes on while a machine is suspended. */
  untilMs = 0
  sentWallMs = Number.NEGATIVE_INFINITY
  /** A key whose end is nearer than this, before or after, may be there at the primary and not here, or the reverse. */
  expiryMarginMs = 0
  generation = 0
  stable = 0
  /** Which slots the batches up to this one have changed is not known. */
  unknownUpTo = 0
  /** The last batch that was found missing. */
  missing = 0
  /** What the lease has saved since the last request, or might have. */
  reads = 0
  readsSinceMs = 0
  isRequested = false
  renewAtMs = 0
  compareAtMs = 0
  roundTripMs = UNKNOWN_ROUND_TRIP_MS
  /** Names of keys (peer-port.ts). */
  readonly touched = new ByteWriter()

  constructor(primaryId: string) {
    this.primaryId = primaryId
  }
}

export class HeldLeases {
  /** Follows `replica-leases`. */
  isOn = false
  readonly #parts: HeldLeasesParts
  /** One for each primary. */
  readonly #leases: HeldLease[] = []

  constructor(parts: HeldLeasesParts) {
    this.#parts = parts
    parts.handlers.bind('revoke', (from, { correlation }) => {
      this.end(from.peer.id)
      from.answer(correlation, [])
    })
    parts.handlers.bind('touched', (_from, arrival) => this.#onTouched(arrival))
  }

  get count(): number {
    const nowMs = this.#parts.clock.monotonicMs()
    return this.#leases.filter(({ untilMs }) => nowMs < untilMs).length
  }

  /**
   * A client wants to read the slot, which another node serves. Returns the lease if that is allowed here. The monotonic time and
   * the wall time come in their objects, because V8 would allocate a time that is an argument.
   */
  admit(
    slot: number,
    { lookedMs: nowMs }: { readonly lookedMs: number },
    { nowMs: wallMs }: { readonly nowMs: number },
    isFirstKey: boolean,
  ): HeldLease | undefined {
    const { claims, copies, replica, roles } = this.#parts
    const primaryId = roles.primaryId(slot)!
    const lease = this.#find(primaryId) ?? this.#open(primaryId)
    // After a step of the wall clock in either direction, the margin around expiries is wrong.
    const isValid = nowMs < lease.untilMs && Math.abs(wallMs - lease.sentWallMs) < VALID_MS
    const isStable = replica.batchOf[slot]! <= lease.stable && lease.unknownUpTo <= lease.stable
    if (isFirstKey && (isStable || !isValid)) lease.reads++
    if (nowMs >= lease.renewAtMs && !lease.isRequested) this.#request(lease, nowMs)
    if (!isValid) return undefined
    if (copies.hasSlot(slot) && claims.holderOf(slot) === primaryId) return isStable ? lease : undefined
    if (nowMs >= lease.compareAtMs) {
      lease.compareAtMs = nowMs + COMPARE_MS
      copies.compareEach(primaryId)
    }
    return undefined
  }

  /** A client has read this key here. */
  touch({ touched, primaryId }: HeldLease, database: number, key: Buffer, start: number, end: number): void {
    touched.u8(database)
    touched.sized(key, start, end)
    if (touched.length >= TOUCHED_BYTES_MAX) this.#sendTouched(primaryId, touched)
  }

  /** A frame of the primary says how far its batches are stable, and that this node must have those up to `last`. */
  onNews(primaryId: string, stable: number, last = 0): void {
    const lease = this.#find(primaryId)
    if (lease === undefined) return
    if (stable > lease.stable) lease.stable = stable
    if (last <= lease.missing || last <= this.#parts.replica.receivedUpTo(primaryId)) return
    lease.missing = last
    this.#parts.copies.forget()
  }

  /** Without an id: all leases. A reply that is under way grants nothing any more. */
  end(primaryId?: string): void {
    for (const lease of this.#leases.splice(0)) {
      if (primaryId !== undefined && lease.primaryId !== primaryId) this.#leases.push(lease)
      else this.#sendTouched(lease.primaryId, lease.touched)
    }
  }

  onTick(): void {
    const { node, roles } = this.#parts
    this.isOn = usesLeases(node.config, roles)
    for (const { primaryId, touched } of this.#leases) this.#sendTouched(primaryId, touched)
  }

  #find(primaryId: string): HeldLease | undefined {
    for (const lease of this.#leases) if (lease.primaryId === primaryId) return lease
    return undefined
  }

  #open(primaryId: string): HeldLease {
    const lease = new HeldLease(primaryId)
    this.#leases.push(lease)
    return lease
  }

  #request(lease: HeldLease, nowMs: number): void {
    const { clock, peers, space } = this.#parts
    if (nowMs - lease.readsSinceMs > 2 * LEASE_MS) {
      lease.reads = 1
      lease.readsSinceMs = nowMs
    }
    if (lease.reads < READS_MIN) return
    const [sentMs, sentWallMs] = [clock.monotonicMs(), clock.wallMs()]
    const request: LeaseRequest = [lease.reads, Math.floor(lease.roundTripMs), databaseOrderOf(space)]
    lease.isRequested = true
    lease.reads = 0
    lease.readsSinceMs = sentMs
    lease.renewAtMs = sentMs + RENEW_MS
    peers.request(lease.primaryId, verbs.lease, request, nothing, DEADLINE_MS, (outcome) => {
      lease.isRequested = false
      if (this.#leases.includes(lease)) this.#onReply(lease, outcome, sentMs, sentWallMs)
    })
  }

  #onReply(lease: HeldLease, outcome: Outcome, sentMs: number, sentWallMs: number): void {
    if (outcome.kind === 'failed') return
    const { clock } = this.#parts
    const [generation, last, stable, theirWallMs] = outcome.fields as LeaseReply
    lease.roundTripMs = Math.min(lease.roundTripMs, clock.monotonicMs() - sentMs)
    // Without a lease all reads are counted, also those of slots that are written all the time. Only a lease shows what it saves.
    if (generation === 0 && sentMs < lease.untilMs) lease.renewAtMs = sentMs + REFUSED_MS
    if (generation === 0) return
    if (generation !== lease.generation) this.#beginGeneration(lease, generation, last)
    this.onNews(lease.primaryId, stable, last)
    lease.untilMs = sentMs + VALID_MS
    lease.sentWallMs = sentWallMs
    // The primary has read its clock between these two moments.
    const skewMs = Math.max(Math.abs(theirWallMs - sentWallMs), Math.abs(theirWallMs - clock.wallMs()))
    lease.expiryMarginMs = Math.ceil(2 * LEASE_MS + skewMs)
  }

  /** The numbers of batches in `batchOf` may be those of another primary. */
  #beginGeneration(lease: HeldLease, generation: number, last: number): void {
    const { copies, replica, roles } = this.#parts
    lease.generation = generation
    lease.stable = lease.compareAtMs = 0
    lease.unknownUpTo = Math.max(last, replica.receivedUpTo(lease.primaryId))
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (roles.primaryId(slot) !== lease.primaryId) continue
      replica.batchOf[slot] = 0
      copies.forget(slot)
    }
  }

  #sendTouched(primaryId: string, touched: ByteWriter): void {
    if (touched.length === 0) return
    this.#parts.pool.send(primaryId, verbs.touched, [], touched.bytes, 0, touched.length)
    touched.clear()
  }

  #onTouched({ bytes, end, start }: Arrival): void {
    const { clock, roles, space } = this.#parts
    const names = new KeyNames(bytes, start, end)
    space.nowMs = clock.wallMs()
    space.touchesAccess = true
    while (names.next()) {
      if (roles.roles[space.groups.slotOf(bytes, names.start, names.end)] === SERVING)
        space.lookupWrite(names.database, bytes, names.start, names.end)
    }
  }
}
