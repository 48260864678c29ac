/**
 * Tracks the slots in which this replica matches a state that the primary once had. READONLY clients may run multi-key
 * reads only in those slots, because a copy being repaired key by key may hold half a transaction. Lease reads are also
 * restricted to them. Digests are compared per slot, because the sum of all digests differs while any key is expiring.
 *
 *   unknown -> a client tries to read -> the primary has the same digest -> consistent
 *      ^---- a batch is lost or partly applied, a full entry arrives, the primary or the owners change
 *
 * The primary's digest follows its replicated writes on the same link, so the digests can match even while clients are
 * writing.
 */
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { FrameOf, OutcomeOf, PeerChannel } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { ELSEWHERE, SERVING } from '../ownership/slot-roles.ts'
import { DEADLINE_MS, type TailDeps } from './tail-deps.ts'

/** Maximum number of comparisons that clients can trigger per tick. */
const PENDING_MAX = 64
const EXPIRE_US = 2000

export class ConsistentCopies {
  /** Even an incomplete copy serves single keys to READONLY clients. */
  readonly isReadable = (): boolean => true
  readonly #deps: TailDeps
  readonly #isConsistent = new Uint8Array(SLOT_COUNT)
  #count = 0
  readonly #pending = new Set<number>()

  constructor(deps: TailDeps) {
    this.#deps = deps
    deps.handlers.bind('slot-digests', (from, frame) => this.#onRequest(from, frame))
  }

  /** Whether every slot that can share a transaction with this one (all, in single-primary mode) is consistent. */
  has(slot: number): boolean {
    return this.#deps.tails.isSinglePrimary ? this.#count === SLOT_COUNT : this.hasSlot(slot)
  }

  hasSlot(slot: number): boolean {
    return this.#isConsistent[slot] === 1
  }

  /** Like `has`, but on a miss starts a digest comparison so that later reads can succeed. */
  admitRead(slot: number): boolean {
    if (this.has(slot)) return true
    const { roles, tails } = this.#deps
    const scope = tails.scopeOf(slot)
    if (roles.roles[scope] !== ELSEWHERE || this.#pending.has(scope) || this.#pending.size >= PENDING_MAX)
      return false
    this.#pending.add(scope)
    if (tails.isSinglePrimary) this.compareEach(roles.primaryId(scope)!)
    else this.#compare(roles.primaryId(scope)!, [scope])
    return false
  }

  /** Marks the slot as unknown, or all slots if none is given. */
  forget(slot?: number): void {
    if (this.#count === 0) return
    if (slot !== undefined) return this.#set(slot, false)
    this.#isConsistent.fill(0)
    this.#count = 0
  }

  /**
   * Compares this primary's slots that are not known to be consistent, or in which this node has not yet accepted it as
   * primary.
   */
  compareEach(primaryId: string): void {
    const { claims, roles } = this.#deps
    const slots: number[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!roles.owns(slot) || roles.primaryId(slot) !== primaryId) continue
      if (!this.hasSlot(slot) || claims.holderOf(slot) !== primaryId) slots.push(slot)
    }
    this.#compare(primaryId, slots)
  }

  #compare(primaryId: string, slots: readonly number[]): void {
    const { admitEffects, claims, peers, roles, space } = this.#deps
    const body = new ByteWriter()
    for (const slot of slots) body.u16(slot)
    const { table } = roles
    const onOutcome = (outcome: OutcomeOf<'slot-digests'>): void => {
      if (outcome.kind === 'failed' || table !== roles.table) return
      this.#expire(Math.min(outcome.fields[0], this.#deps.clock.wallMs()))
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

  #onRequest(from: PeerChannel, { bytes, correlation, end, start }: FrameOf<'slot-digests'>): void {
    const { batches, clock, roles, space } = this.#deps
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
    from.reply(correlation, [nowMs], out.bytes, 0, out.length)
    out.clear()
  }

  /** Each owner removes expired keys at its own pace. Without this, slots with short TTLs would rarely match. */
  #expire(nowMs: number): void {
    const { node } = this.#deps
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
