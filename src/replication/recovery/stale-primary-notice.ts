/**
 * Notifies a primary that this owner has voted for another node as primary of some of its slots, possibly in a higher
 * term. This happens when a fault interrupts a claim after its pre-vote, and the old primary keeps serving the slots.
 * This owner rejects the stale primary's writes until the primary reclaims the slots. Without a notice, the primary
 * would discover the conflict one slot at a time, delaying a client request each time. The owner therefore sends
 * notices in batches as soon as it knows the primary, which reclaims the slots immediately.
 *
 * The owner keeps its vote until a claim with a higher term arrives (claims.ts).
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
  timeoutMs: number
  /** Delay before resending a notice that failed. */
  retryDelayMs: number
}

export class StalePrimaryNotices {
  limits: StalePrimaryLimits = { slotsPerTick: 1024, timeoutMs: 1500, retryDelayMs: 250 }
  readonly #deps: OwnerContext
  /** By slot: the member index of the primary last notified, and the term sent to it. */
  readonly #sentTo = new Uint16Array(SLOT_COUNT).fill(NO_MEMBER)
  readonly #sentTerms = new Uint32Array(SLOT_COUNT)
  readonly #body = new ByteWriter()
  #table: OwnersTable = NO_TABLE
  /** Change counters of `roles` and `claims` when the slots were last checked. */
  #updates = 0
  #learnedCount = 0
  #isDue = false
  #retryAtMs = 0

  constructor(deps: OwnerContext) {
    this.#deps = deps
    deps.handlers.bind('stale-primaries', (from, { correlation, bytes, end, fields, start }) => {
      const [fingerprint] = fields
      // Ignore a notice whose placement hash differs: its sender may have been removed.
      if (fingerprint !== this.#deps.fingerprint()) from.fail(correlation, 'placement differs')
      else if (this.#onNotice(new ByteReader(bytes, start, end))) from.reply(correlation, [])
      else from.fail(correlation, 'not a list of terms')
    })
  }

  onTick(nowMs: number): void {
    const { counters, table } = this.#deps.roles
    const wasDue = this.#isDue
    const { learnedCount } = this.#deps.claims
    if (counters.updates !== this.#updates || learnedCount !== this.#learnedCount) {
      this.#updates = counters.updates
      this.#learnedCount = learnedCount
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
    for (const [primary, slots] of this.#slotsToReport()) this.#notify(primary, slots, nowMs)
  }

  /** Returns the slots to report, grouped by their primary's member index. */
  #slotsToReport(): Map<number, number[]> {
    const slotsByPrimary = new Map<number, number[]>()
    if (!this.#deps.roles.roles.includes(ELSEWHERE)) return slotsByPrimary
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.#needsNotice(slot)) continue
      const primary = this.#deps.roles.primaries[slot]!
      if (primary === NO_MEMBER) assertionFailed('A slot that is served elsewhere has a primary.', { slot })
      const slots = slotsByPrimary.get(primary)
      if (slots === undefined) slotsByPrimary.set(primary, [slot])
      else if (slots.length < this.limits.slotsPerTick) slots.push(slot)
      else this.#isDue = true
    }
    return slotsByPrimary
  }

  #needsNotice(slot: number): boolean {
    const { claims, roles } = this.#deps
    if (roles.roles[slot] !== ELSEWHERE || !roles.owns(slot)) return false
    const primary = roles.primaries[slot]!
    const term = claims.termOf(slot)
    if (term === 0 || claims.holderOf(slot) === this.#table.members[primary]) return false
    return this.#sentTo[slot] !== primary || this.#sentTerms[slot] !== term
  }

  #notify(primary: number, slots: readonly number[], nowMs: number): void {
    const { claims, fingerprint, peers } = this.#deps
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
      if (outcome.kind === 'reply' || table !== this.#table) return
      for (const slot of slots) if (this.#sentTo[slot] === primary) this.#sentTo[slot] = NO_MEMBER
      this.#isDue = true
      this.#retryAtMs = nowMs + this.limits.retryDelayMs
    }
    const peerId = table.members[primary]!
    const { timeoutMs } = this.limits
    peers.request(peerId, verbs.stalePrimaries, [fingerprint()], body.bytes, timeoutMs, done, 0, body.length)
  }

  /** Starts recovery of the slots listed in a notice. Returns false if the notice is malformed. */
  #onNotice(input: ByteReader): boolean {
    const { claims, roles } = this.#deps
    const superseded: number[] = []
    let isValid = true
    while (isValid && !input.isAtEnd) {
      const slot = input.u16()
      const term = input.u32()
      isValid = !input.isBroken && slot < SLOT_COUNT
      if (isValid && roles.owns(slot) && claims.learn(slot, term)) superseded.push(slot)
    }
    roles.demoteEach(superseded)
    return isValid
  }
}
