/**
 * Notifies a primary that this owner has promised some of its slots to another node, possibly under a higher term. This
 * happens after a partition, in which each side unsuccessfully claims slots that the other side keeps serving. This
 * owner rejects the stale primary's writes until the primary reclaims the slots. Without a notice, the primary would
 * discover the conflict one slot at a time, delaying a client request each time. The owner therefore sends notices in
 * batches as soon as it knows the primary, which reclaims the slots immediately.
 *
 * The owner keeps its promise until a higher claim arrives (claims.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerContext } from '../ownership/context.ts'
import { CLAIMS_FIRST_MS } from '../ownership/failover-timing.ts'
import { NO_MEMBER, NO_TABLE, type OwnersTable } from '../ownership/owners-table.ts'
import { ELSEWHERE } from '../ownership/slot-roles.ts'

export interface StalePrimaryLimits {
  /** Slots in one notice to a primary, per tick. They are recovered together, and their requests wait meanwhile. */
  slotsPerTick: number
  answerMs: number
  /** Delay before resending a notice that failed. */
  restMs: number
}

export class StalePrimaryNotices {
  limits: StalePrimaryLimits = { slotsPerTick: 1024, answerMs: 1500, restMs: 250 }
  readonly #parts: OwnerContext
  /** By slot: the member index of the primary last notified, and the term sent to it. */
  readonly #sentTo = new Uint16Array(SLOT_COUNT).fill(NO_MEMBER)
  readonly #sentTerms = new Uint32Array(SLOT_COUNT)
  readonly #body = new ByteWriter()
  #table: OwnersTable = NO_TABLE
  /** Change counters of `roles` and `claims` when the slots were last checked. */
  #updates = 0
  #learntCount = 0
  #isDue = false
  #retryAtMs = 0

  constructor(parts: OwnerContext) {
    this.#parts = parts
    parts.handlers.bind('stale-primaries', (from, { correlation, bytes, end, fields, start }) => {
      // A notice under another placement is ignored: its sender may have been removed.
      if (fields[0] !== this.#parts.fingerprint()) from.fail(correlation, 'placement differs')
      else if (this.#onNotice(new ByteReader(bytes, start, end))) from.answer(correlation, [])
      else from.fail(correlation, 'not a list of terms')
    })
  }

  onTick(nowMs: number): void {
    const { counters, table } = this.#parts.roles
    const wasDue = this.#isDue
    const { learntCount } = this.#parts.claims
    if (counters.updates !== this.#updates || learntCount !== this.#learntCount) {
      this.#updates = counters.updates
      this.#learntCount = learntCount
      this.#isDue = true
      // New primaries are usually about to claim their slots anyway, and requests are blocked on those claims.
      if (!wasDue) this.#retryAtMs = nowMs + CLAIMS_FIRST_MS
    }
    if (!this.#isDue || nowMs < this.#retryAtMs) return
    this.#isDue = false
    if (table !== this.#table) {
      this.#table = table
      this.#sentTo.fill(NO_MEMBER)
    }
    for (const [primary, slots] of this.#portions()) this.#notify(primary, slots, nowMs)
  }

  /** Returns the slots to report, grouped by their primary's member index. */
  #portions(): Map<number, number[]> {
    const portions = new Map<number, number[]>()
    if (!this.#parts.roles.roles.includes(ELSEWHERE)) return portions
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.#needsNotice(slot)) continue
      const primary = this.#parts.roles.primaries[slot]!
      if (primary === NO_MEMBER) assertionFailed('A slot that is served elsewhere has a primary.', { slot })
      const portion = portions.get(primary)
      if (portion === undefined) portions.set(primary, [slot])
      else if (portion.length < this.limits.slotsPerTick) portion.push(slot)
      else this.#isDue = true
    }
    return portions
  }

  #needsNotice(slot: number): boolean {
    const { claims, roles } = this.#parts
    if (roles.roles[slot] !== ELSEWHERE || !roles.owns(slot)) return false
    const primary = roles.primaries[slot]!
    const term = claims.termOf(slot)
    if (term === 0 || claims.holderOf(slot) === this.#table.members[primary]) return false
    return this.#sentTo[slot] !== primary || this.#sentTerms[slot] !== term
  }

  #notify(primary: number, slots: readonly number[], nowMs: number): void {
    const { claims, fingerprint, peers } = this.#parts
    const body = this.#body
    const table = this.#table
    body.clear()
    for (const slot of slots) {
      const term = claims.termOf(slot)
      this.#sentTo[slot] = primary
      this.#sentTerms[slot] = term
      body.u16(slot)
      body.u32(term)
    }
    const done = (outcome: Outcome): void => {
      if (outcome.kind === 'answer' || table !== this.#table) return
      for (const slot of slots) if (this.#sentTo[slot] === primary) this.#sentTo[slot] = NO_MEMBER
      this.#isDue = true
      this.#retryAtMs = nowMs + this.limits.restMs
    }
    const peerId = table.members[primary]!
    const { answerMs } = this.limits
    peers.request(peerId, verbs.stalePrimaries, [fingerprint()], body.bytes, answerMs, done, 0, body.length)
  }

  /** Starts recovery of the slots listed in a notice. Returns false if the notice is malformed. */
  #onNotice(input: ByteReader): boolean {
    const { claims, roles } = this.#parts
    const overtaken: number[] = []
    let isSound = true
    while (isSound && !input.isAtEnd) {
      const slot = input.u16()
      const term = input.u32()
      isSound = !input.isBroken && slot < SLOT_COUNT
      if (isSound && roles.owns(slot) && claims.learn(slot, term)) overtaken.push(slot)
    }
    roles.demoteEach(overtaken)
    return isSound
  }
}
