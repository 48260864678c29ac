/**
 * Consistent copies [Machine]: the slots of which this replica has a state that the primary once had. Only there may a READONLY
 * client read several keys at once: a copy that is being repaired key by key may hold half of a transaction. And only there may the
 * holder of a lease read at all. It compares slot by slot, because the sum of all digests differs while any key is expiring.
 *
 *   unknown -> a client wants to read -> the primary has the same digest -> consistent
 *      ^---- a batch is lost or not applied in full, a whole entry arrives, the primary or the owners change
 *
 * The primary's digest arrives behind its effects on the same link, so the two can be equal while clients write.
 */
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Arrival, Callback, Correspondent } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { ELSEWHERE, SERVING } from '../ownership/slot-roles.ts'
import { DEADLINE_MS, type TailParts } from './tail-parts.ts'

/** Comparisons that clients may cause between two ticks. */
const PENDING_MAX = 64
const EXPIRE_US = 2000

export class ConsistentCopies {
  readonly #parts: TailParts
  readonly #isConsistent = new Uint8Array(SLOT_COUNT)
  #count = 0
  readonly #pending = new Set<number>()

  constructor(parts: TailParts) {
    this.#parts = parts
    parts.handlers.bind('slot-digests', (from, arrival) => this.#onRequest(from, arrival))
  }

  /** The whole scope of the slot. */
  has(slot: number): boolean {
    return this.#parts.tails.isTogether ? this.#count === SLOT_COUNT : this.hasSlot(slot)
  }

  hasSlot(slot: number): boolean {
    return this.#isConsistent[slot] === 1
  }

  /** The same, for a client that wants to read: if not, the copy is compared for the next one. */
  admitRead(slot: number): boolean {
    if (this.has(slot)) return true
    const { roles, tails } = this.#parts
    const scope = tails.scopeOf(slot)
    if (roles.roles[scope] !== ELSEWHERE || this.#pending.has(scope) || this.#pending.size >= PENDING_MAX)
      return false
    this.#pending.add(scope)
    if (tails.isTogether) this.compareEach(roles.primaryId(scope)!)
    else this.#compare(roles.primaryId(scope)!, [scope])
    return false
  }

  /** Without a slot: all of them. */
  forget(slot?: number): void {
    if (this.#count === 0) return
    if (slot !== undefined) return this.#set(slot, false)
    this.#isConsistent.fill(0)
    this.#count = 0
  }

  /** Compares those slots of this primary that are not known to be consistent, or are not promised to it. */
  compareEach(primaryId: string): void {
    const { claims, roles } = this.#parts
    const slots: number[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!roles.owns(slot) || roles.primaryId(slot) !== primaryId) continue
      if (!this.hasSlot(slot) || claims.holderOf(slot) !== primaryId) slots.push(slot)
    }
    this.#compare(primaryId, slots)
  }

  #compare(primaryId: string, slots: readonly number[]): void {
    const { admitEffects, claims, peers, roles, space } = this.#parts
    const body = new ByteWriter()
    for (const slot of slots) body.u16(slot)
    const { table } = roles
    const onOutcome: Callback = (outcome) => {
      if (outcome.kind === 'failed' || table !== roles.table) return
      this.#expire(Math.min(outcome.fields[0] as number, this.#parts.clock.wallMs()))
      const input = new ByteReader(outcome.bytes, outcome.start, outcome.end)
      const { sums } = space.digest
      for (const slot of slots) {
        const term = input.u32()
        const low = input.u32() | 0
        const high = input.u32() | 0
        const isEqual = term !== 0 && !input.isBroken && low === sums[2 * slot] && high === sums[2 * slot + 1]
        this.#set(slot, isEqual && claims.isInformed(slot) && admitEffects(slot, primaryId, term))
      }
    }
    peers.request(primaryId, verbs.slotDigests, [], body.bytes, DEADLINE_MS, onOutcome, 0, body.length)
  }

  #onRequest(from: Correspondent, { bytes, correlation, end, start }: Arrival): void {
    const { batches, clock, roles, space } = this.#parts
    if (end - start > 2 * SLOT_COUNT) return from.fail(correlation, 'not a list of slots')
    const nowMs = clock.wallMs()
    batches.flush()
    this.#expire(nowMs)
    const out = new ByteWriter()
    for (const input = new ByteReader(bytes, start, end); !input.isAtEnd; ) {
      const slot = input.u16() % SLOT_COUNT
      out.u32(roles.roles[slot] === SERVING ? space.terms[slot]! : 0)
      out.u32(space.digest.sums[2 * slot]!)
      out.u32(space.digest.sums[2 * slot + 1]!)
    }
    from.answer(correlation, [nowMs], out.bytes, 0, out.length)
    out.clear()
  }

  /** Each owner removes expired keys at its own pace. Without this a slot with short lives would hardly ever be equal. */
  #expire(nowMs: number): void {
    const { node } = this.#parts
    if (node.isActiveExpireOn) node.expiry.run(nowMs, EXPIRE_US)
  }

  #set(slot: number, isConsistent: boolean): void {
    this.#count += Number(isConsistent) - this.#isConsistent[slot]!
    this.#isConsistent[slot] = Number(isConsistent)
  }

  onTick(): void {
    if (this.#pending.size > 0) this.#pending.clear()
  }
}
