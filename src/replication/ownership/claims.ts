/**
 * Claims [Machine]: to which primary this owner has promised each of its slots, and under which term.
 *
 * A new primary first claims its slots: a Raft election for one slot. It picks a term above all it knows and asks the
 * other owners what they know. An owner that grants the claim promises to take effects of the slot under no lower term.
 * A term is granted to one claimant only, so two nodes are never primary under the same term. Every quorum that
 * confirms a write shares an owner with the quorum of each later claim. So a recovered primary knows everything that
 * was or will be confirmed under lower terms, whatever any node believes about who is alive (Paxos: the slot is the
 * register, the term the ballot). Versions carry the term they were made under (conflict-rule.ts). A promise lasts as
 * long as the process: a restarted owner confirms nothing before the other owners have told it what they promised.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { isUniform } from './columns.ts'

/** The number of no node. */
const NONE = 0
const NAMES_MAX = 0xffff
/** Terms may jump by this much. At ten claims a second that is more than a day. */
const TERM_JUMP_MAX = 2 ** 20
/** A digest reply has 31 bits for a term. Peers may use only the lower half, so own claims never wrap. */
export const TERM_MAX = 2 ** 31 - 1
export const PEER_TERM_MAX = 2 ** 30

/** Called once this owner knows what it has promised in the slot, including promises before its restart. */
type OnInformed = (slot: number, promisedTerm: number) => void

export class Claims {
  readonly #onInformed: OnInformed
  /** By slot: the promised primary, as index of `#names`. */
  readonly #holders = new Uint16Array(SLOT_COUNT)
  readonly #terms = new Uint32Array(SLOT_COUNT)
  readonly #isInformed = new Uint8Array(SLOT_COUNT)
  #names: string[] = ['']
  #numbers = new Map<string, number>()
  #lastId = ''
  #lastNumber = NONE
  /** All slots have one term and one holder, and this owner is informed of all. Undefined: they have changed since the last look. */
  #isJoint: boolean | undefined = undefined
  /** How often this owner has raised a term without a claim. */
  learntCount = 0
  /** Of any slot. */
  highestTerm = 0

  constructor(onInformed: OnInformed = () => {}) {
    this.#onInformed = onInformed
  }

  /** This process has never promised a slot, nor heard of a term. So it has taken no effects and served no slot either. */
  get isBlank(): boolean {
    return this.#lastId === '' && this.learntCount === 0
  }

  get haveOneTerm(): boolean {
    return isUniform(this.#terms)
  }

  get haveOneHolder(): boolean {
    return isUniform(this.#holders)
  }

  /** The term under which this owner knows that it has promised all slots to this node; 0: it has not. */
  jointTermOf(id: string): number {
    this.#isJoint ??= this.haveOneTerm && this.haveOneHolder && !this.#isInformed.includes(0)
    return this.#isJoint && this.holderOf(0) === id ? this.#terms[0]! : 0
  }

  /** Only while `isBlank`: then no acknowledgement waits for `onInformed`. */
  informAll(): void {
    if (!this.isBlank) assertionFailed('Only a node without promises skips their recovery.')
    this.#isInformed.fill(1)
    this.#isJoint = undefined
  }

  promiseAll(id: string, term: number): void {
    if (!this.haveOneTerm || !(term > this.#terms[0]! && term <= TERM_MAX))
      assertionFailed('A promise of all slots raises their common term.', { id, term })
    this.#terms.fill(term)
    this.highestTerm = Math.max(this.highestTerm, term)
    this.#isJoint = undefined
    this.#holders.fill(this.#numberOfLast(id))
  }

  promise(slot: number, id: string, term: number): void {
    const promised = this.#terms[slot]!
    if (!(term > promised)) assertionFailed('A new promise has a higher term.', { slot, id, term, promised })
    if (term > TERM_MAX) assertionFailed('A term fits into 31 bits.', { slot, id, term })
    this.#raise(slot, term)
    this.#holders[slot] = this.#numberOfLast(id)
    this.#isJoint = undefined
  }

  #raise(slot: number, term: number): void {
    this.#terms[slot] = term
    if (term > this.highestTerm) this.highestTerm = term
  }

  /** Before its restart this owner has promised no higher term. Whom it has promised it is not known. */
  restore(term: number): void {
    if (!this.isBlank) assertionFailed('Terms are restored before the first claim.')
    if (term === 0) return
    this.#terms.fill((this.highestTerm = term))
    this.learntCount++
    this.#isJoint = undefined
  }

  /** The highest term promised: a new claim needs a higher one. */
  termOf(slot: number): number {
    return this.#terms[slot]!
  }

  /**
   * Other owners have promised the slot under this term, so this owner takes effects under no lower term either. False:
   * it did so already, or the term is impossibly high.
   */
  learn(slot: number, term: number): boolean {
    if (term <= this.#terms[slot]! || !this.isPossible(slot, term)) return false
    this.#raise(slot, term)
    this.#holders[slot] = NONE
    this.learntCount++
    this.#isJoint = undefined
    return true
  }

  /** Raises all slots to the highest promised term, so that one term can claim them all. */
  levelTerms(): void {
    this.#isJoint = undefined
    if (!this.haveOneTerm) this.#terms.fill(this.#terms.reduce((highest, term) => Math.max(highest, term)))
  }

  /** Does this owner know what it has promised in the slot, including promises before its restart? */
  isInformed(slot: number): boolean {
    return this.#isInformed[slot] === 1
  }

  /** Enough other owners have reported what they promised in the slot. */
  inform(slot: number): void {
    if (this.#isInformed[slot] === 1) return
    this.#isInformed[slot] = 1
    this.#isJoint = undefined
    this.#onInformed(slot, this.#terms[slot]!)
  }

  /** Empty: the slot is promised to no node, or to one unknown here. */
  holderOf(slot: number): string {
    return this.#names[this.#holders[slot]!]!
  }

  /** False: the term is so high that there cannot have been so many claims. */
  isPossible(slot: number, term: number): boolean {
    return term <= PEER_TERM_MAX && term - this.#terms[slot]! <= TERM_JUMP_MAX
  }

  /** May a peer claim the slot under this term? An owner that knows no term yet cannot measure the jump. */
  mayGrant(slot: number, term: number): boolean {
    const promised = this.#terms[slot]!
    return term > promised && (promised === 0 ? term <= PEER_TERM_MAX : this.isPossible(slot, term))
  }

  /**
   * Promises the slot to a primary that writes under this term; false: a higher one is promised. A primary that writes has
   * promises of a quorum. This owner's need not be among them: it may have promised a lower term, or this term to a claimant
   * whose claim failed.
   */
  promiseIfCurrent(slot: number, senderId: string, term: number): boolean {
    const promised = this.#terms[slot]!
    if (term < promised || !this.isPossible(slot, term)) return false
    const holder = this.#numberOfLast(senderId)
    if (term === promised && holder === this.#holders[slot]) return true
    this.#raise(slot, term)
    this.#holders[slot] = holder
    this.#isJoint = undefined
    return true
  }

  /** The terms of one mesh mean nothing in another. */
  forgetMesh(): void {
    for (const bySlot of [this.#holders, this.#terms, this.#isInformed]) bySlot.fill(0)
    this.#lastId = ''
    this.learntCount = this.highestTerm = 0
    this.#isJoint = undefined
  }

  /** This node no longer owns the slot. */
  release(slot: number): void {
    this.#isJoint = undefined
    this.#holders[slot] = NONE
    // A former owner confirms nothing: batches whose acknowledgement was withheld for this slot count as lost.
    if (this.#isInformed[slot] === 0) this.#onInformed(slot, Number.POSITIVE_INFINITY)
  }

  /** Remembers the last id: effects and claims come in runs of one sender. */
  #numberOfLast(id: string): number {
    if (id !== this.#lastId) {
      this.#lastNumber = this.#numberOf(id)
      this.#lastId = id
    }
    return this.#lastNumber
  }

  #numberOf(id: string): number {
    const known = this.#numbers.get(id)
    if (known !== undefined) return known
    if (this.#names.length >= NAMES_MAX) this.#dropUnused()
    const number = this.#names.length
    this.#names.push(id)
    this.#numbers.set(id, number)
    this.#lastId = ''
    return number
  }

  /** Frees numbers that no slot uses. There are fewer slots than numbers, so some are always free. */
  #dropUnused(): void {
    const names = this.#names
    this.#names = ['']
    this.#numbers = new Map()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const holder = this.#holders[slot]!
      if (holder !== NONE) this.#holders[slot] = this.#numberOf(names[holder]!)
    }
  }
}
