/**
 * Records the primary and term to which this owner has promised each of its slots.
 *
 * A new primary first claims its slots, which amounts to a Raft election per slot. It picks a term above any it has
 * seen and queries the other owners' state. An owner that grants the claim promises to refuse effects with a lower
 * term. The node it promised is the slot's "holder". Each term is granted to only one claimant, so there are never two
 * primaries in the same term.
 *
 * Every write quorum intersects the quorum of every later claim. A recovered primary therefore has every write that was
 * or will be committed under lower terms, regardless of failure detection (in Paxos terms, the slot is the register and
 * the term is the ballot). Versions carry the term in which they were created (conflict-rule.ts).
 *
 * Promises are lost on restart, so a restarted owner acknowledges nothing until the other owners have reported theirs.
 * From then on it is "informed".
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { isUniform } from './columns.ts'

/** Holder index meaning "no node". */
const NONE = 0
const NAMES_MAX = 0xffff
/** Largest accepted term jump. At ten claims per second, this covers more than a day. */
const TERM_JUMP_MAX = 2 ** 20
/** A digest reply has 31 bits for a term. Peers may use only the lower half, so own claims never wrap. */
export const TERM_MAX = 2 ** 31 - 1
export const PEER_TERM_MAX = 2 ** 30

/** Called once this owner has recovered its promised term for the slot, including promises from before a restart. */
type OnInformed = (slot: number, promisedTerm: number) => void

export class Claims {
  readonly #onInformed: OnInformed
  /** The promised primary of each slot, as an index into `#names`. */
  readonly #holders = new Uint16Array(SLOT_COUNT)
  readonly #terms = new Uint32Array(SLOT_COUNT)
  readonly #isInformed = new Uint8Array(SLOT_COUNT)
  #names: string[] = ['']
  #indexByName = new Map<string, number>()
  #lastId = ''
  #lastIndex = NONE
  /** Caches whether all slots share one term and holder and have had their promises recovered. Undefined after a change. */
  #isUniform: boolean | undefined = undefined
  /** How often this owner has raised a term without a claim. */
  learnedCount = 0
  /** The highest term across all slots. */
  highestTerm = 0

  constructor(onInformed: OnInformed) {
    this.#onInformed = onInformed
  }

  /**
   * Whether this process has never promised a slot or learned a term, and so has neither accepted effects nor served a
   * slot.
   */
  get isBlank(): boolean {
    return this.#lastId === '' && this.learnedCount === 0
  }

  get haveOneTerm(): boolean {
    return isUniform(this.#terms)
  }

  get haveOneHolder(): boolean {
    return isUniform(this.#holders)
  }

  /** Returns the term under which all slots are known to be promised to node `id`, or 0 if they are not. */
  allSlotsTermOf(id: string): number {
    this.#isUniform ??= this.haveOneTerm && this.haveOneHolder && !this.#isInformed.includes(0)
    return this.#isUniform && this.holderOf(0) === id ? this.#terms[0]! : 0
  }

  /** Marks all promises as recovered. Requires `isBlank`, which guarantees that no ack is waiting for `onInformed`. */
  informAll(): void {
    if (!this.isBlank) assertionFailed('Only a node without promises skips their recovery.')
    this.#isInformed.fill(1)
    this.#isUniform = undefined
  }

  promiseAll(id: string, term: number): void {
    if (!this.haveOneTerm || !(term > this.#terms[0]! && term <= TERM_MAX))
      assertionFailed('A promise of all slots raises their common term.', { id, term })
    this.#terms.fill(term)
    this.highestTerm = Math.max(this.highestTerm, term)
    this.#isUniform = undefined
    this.#holders.fill(this.#cachedIndexOf(id))
  }

  promise(slot: number, id: string, term: number): void {
    const promised = this.#terms[slot]!
    if (!(term > promised)) assertionFailed('A new promise has a higher term.', { slot, id, term, promised })
    if (term > TERM_MAX) assertionFailed('A term fits into 31 bits.', { slot, id, term })
    this.#raise(slot, term)
    this.#holders[slot] = this.#cachedIndexOf(id)
    this.#isUniform = undefined
  }

  #raise(slot: number, term: number): void {
    this.#terms[slot] = term
    if (term > this.highestTerm) this.highestTerm = term
  }

  /** Restores an upper bound on the terms promised before a restart. The holders remain unknown. */
  restore(term: number): void {
    if (!this.isBlank) assertionFailed('Terms are restored before the first claim.')
    if (term === 0) return
    this.#terms.fill((this.highestTerm = term))
    this.learnedCount++
    this.#isUniform = undefined
  }

  /** The highest term promised: a new claim needs a higher one. */
  termOf(slot: number): number {
    return this.#terms[slot]!
  }

  /**
   * Adopts a term promised by other owners, so that this owner also refuses lower terms. Returns false if the term is
   * not newer or is implausibly high.
   */
  learn(slot: number, term: number): boolean {
    if (term <= this.#terms[slot]! || !this.isPossible(slot, term)) return false
    this.#raise(slot, term)
    this.#holders[slot] = NONE
    this.learnedCount++
    this.#isUniform = undefined
    return true
  }

  /** Raises all slots to the highest promised term, so that one term can claim them all. */
  equalizeTerms(): void {
    this.#isUniform = undefined
    if (!this.haveOneTerm) this.#terms.fill(this.#terms.reduce((highest, term) => Math.max(highest, term)))
  }

  /** Whether this owner has recovered its promised term for the slot, including promises from before a restart. */
  isInformed(slot: number): boolean {
    return this.#isInformed[slot] === 1
  }

  /** Called when enough other owners have reported their promised terms for the slot. */
  inform(slot: number): void {
    if (this.#isInformed[slot] === 1) return
    this.#isInformed[slot] = 1
    this.#isUniform = undefined
    this.#onInformed(slot, this.#terms[slot]!)
  }

  /** Returns an empty string if the slot is not promised or the holder is unknown. */
  holderOf(slot: number): string {
    return this.#names[this.#holders[slot]!]!
  }

  /** Returns false if the term is too high to have resulted from real claims. */
  isPossible(slot: number, term: number): boolean {
    return term <= PEER_TERM_MAX && term - this.#terms[slot]! <= TERM_JUMP_MAX
  }

  /** Whether a peer may claim the slot under this term. The jump limit does not apply if no term is known yet. */
  mayGrant(slot: number, term: number): boolean {
    const promised = this.#terms[slot]!
    return term > promised && (promised === 0 ? term <= PEER_TERM_MAX : this.isPossible(slot, term))
  }

  /**
   * Promises the slot to a primary writing under this term. Returns false if a higher term is promised or the term is
   * implausible. A writing primary holds promises from a quorum, which need not include this owner: it may have
   * promised a lower term, or the same term to a claimant that failed.
   */
  promiseIfCurrent(slot: number, senderId: string, term: number): boolean {
    const promised = this.#terms[slot]!
    if (term < promised || !this.isPossible(slot, term)) return false
    const holder = this.#cachedIndexOf(senderId)
    if (term === promised && holder === this.#holders[slot]) return true
    this.#raise(slot, term)
    this.#holders[slot] = holder
    this.#isUniform = undefined
    return true
  }

  /** Resets all promises, because terms are not comparable across meshes. */
  forgetMesh(): void {
    for (const bySlot of [this.#holders, this.#terms, this.#isInformed]) bySlot.fill(0)
    this.#lastId = ''
    this.learnedCount = this.highestTerm = 0
    this.#isUniform = undefined
  }

  /** Called when this node stops owning the slot. */
  release(slot: number): void {
    this.#isUniform = undefined
    this.#holders[slot] = NONE
    // A former owner acknowledges nothing, so batches whose ack was withheld for this slot count as lost.
    if (this.#isInformed[slot] === 0) this.#onInformed(slot, Number.POSITIVE_INFINITY)
  }

  /** Caches the last lookup, because consecutive effects and claims usually come from the same sender. */
  #cachedIndexOf(id: string): number {
    if (id !== this.#lastId) {
      this.#lastIndex = this.#indexOf(id)
      this.#lastId = id
    }
    return this.#lastIndex
  }

  #indexOf(id: string): number {
    const known = this.#indexByName.get(id)
    if (known !== undefined) return known
    if (this.#names.length >= NAMES_MAX) this.#dropUnused()
    const index = this.#names.length
    this.#names.push(id)
    this.#indexByName.set(id, index)
    this.#lastId = ''
    return index
  }

  /** Frees unused holder indexes. There are fewer slots than indexes, so this always frees some. */
  #dropUnused(): void {
    const names = this.#names
    this.#names = ['']
    this.#indexByName = new Map()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const holder = this.#holders[slot]!
      if (holder !== NONE) this.#holders[slot] = this.#indexOf(names[holder]!)
    }
  }
}
