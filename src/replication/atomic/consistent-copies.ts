/**
 * Consistent copies [Machine]: the slots of which this replica has a state that the primary once had. Only there may a READONLY
 * client read several keys at once: a copy that is being repaired key by key may hold half of a transaction.
 *
 *   unknown -> a client wants to read -> the primary has the same digest -> consistent
 *      ^---- a batch is lost or not applied in full, a whole entry arrives, the primary or the owners change
 *
 * The primary's digest arrives behind its effects on the same link, so the two can be equal while clients write.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Arrival, Correspondent } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { ELSEWHERE, SERVING } from '../ownership/slot-roles.ts'
import { DEADLINE_MS, type TailParts } from './tail-parts.ts'

/** Digests that are asked for between two ticks. */
const PENDING_MAX = 64
const NOTHING = Buffer.alloc(0)

export class ConsistentCopies {
  readonly #parts: TailParts
  readonly #scopes = new Set<number>()
  readonly #pending = new Set<number>()
  /** Counts the calls of `forget`: a reply from before one proves nothing. */
  #generation = 0

  constructor(parts: TailParts) {
    this.#parts = parts
    parts.handlers.bind('scope-digest', (from, arrival) => this.#onRequest(from, arrival))
  }

  has(slot: number): boolean {
    return this.#scopes.has(this.#parts.tails.scopeOf(slot))
  }

  /** The same, for a client that wants to read: if not, the copy is compared for the next one. */
  admitRead(slot: number): boolean {
    if (this.has(slot)) return true
    this.#compare(this.#parts.tails.scopeOf(slot))
    return false
  }

  /** Without a scope: all of them. */
  forget(scope?: number): void {
    this.#generation++
    if (this.#scopes.size === 0) return
    if (scope === undefined) this.#scopes.clear()
    else this.#scopes.delete(scope)
  }

  onTick(): void {
    if (this.#pending.size > 0) this.#pending.clear()
  }

  #onRequest(from: Correspondent, { correlation, fields }: Arrival): void {
    const { batches, roles } = this.#parts
    const scope = fields[0] as number
    if (roles.roles[scope] !== SERVING) return from.fail(correlation, 'not the primary')
    batches.flush()
    from.answer(correlation, this.#digestOf(scope))
  }

  #compare(scope: number): void {
    const { peers, roles } = this.#parts
    if (roles.roles[scope] !== ELSEWHERE || this.#pending.has(scope) || this.#pending.size >= PENDING_MAX)
      return
    const primaryId = roles.primaryId(scope)!
    this.#pending.add(scope)
    const generation = this.#generation
    peers.request(primaryId, verbs.scopeDigest, [scope], NOTHING, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'failed' || generation !== this.#generation) return
      if (this.#digestOf(scope).every((sum, at) => sum === outcome.fields[at])) this.#scopes.add(scope)
    })
  }

  #digestOf(scope: number): number[] {
    const { space, tails } = this.#parts
    const [first, end] = tails.isTogether ? [0, SLOT_COUNT] : [scope, scope + 1]
    let low = 0
    let high = 0
    for (let slot = first; slot < end; slot++) {
      low = (low + space.digest.sums[2 * slot]!) | 0
      high = (high + space.digest.sums[2 * slot + 1]!) | 0
    }
    return [low >>> 0, high >>> 0]
  }
}
