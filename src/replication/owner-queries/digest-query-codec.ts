/**
 * Wire format of digest queries and replies. Slots are run-length encoded (one run in a new mesh, a few hundred in a
 * populated one): fields shared by adjacent slots are sent once, and empty slots need nothing more.
 *
 *   query   { u16 first slot (top bit set for a claim) | u16 count | u32 term (claims only) }*
 *   reply   { u16 count | u8 flags (slot-summary.ts) | u32 promised term | u32 tail state
 *             | f64 version, u32 term of the purge mark | unless EMPTY: one summary per slot }*
 *
 * The reply lists the slots in query order, but its runs need not match those of the query. The tail state is twice the
 * served term, plus 1 if the slot has a tail (tail-hooks.ts). The served term is the latest in which a primary served
 * the slot. A claim asks the owner to elect the sender as primary and promise to refuse lower terms.
 */
import { assertionFailed } from '../../assertion.ts'
import type { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { COMPLETE, EMPTY, HELD, OWNED, type SlotSummary } from './slot-summary.ts'

/** Sent in place of a claim's term to ask whether the claim would be granted (recovery/pre-vote.ts). */
export const PRE_VOTE = 0xffffffff

/** Local flag, never sent: the owner has everything that the requester has. */
const HOLDS_ALL = 0x80
/** Local flag, never sent: the requester has pulled everything that the owner has. */
const PULLED = 0x40
const CLAIM = 0x8000
const WORDS = 4
const SUMMARY_BYTES = WORDS * Int32Array.BYTES_PER_ELEMENT

/** Encodes the slots at the given query indexes as runs. The slots of a query are distinct. */
export function writeQuery(
  slots: ArrayLike<number>,
  claimTerms: ArrayLike<number>,
  indexes: ArrayLike<number>,
  out: ByteWriter,
): void {
  for (let at = 0; at < indexes.length; ) {
    const first = slots[indexes[at]!]!
    const term = claimTerms[indexes[at]!]!
    let count = 1
    for (; at + count < indexes.length; count++) {
      const index = indexes[at + count]!
      if (slots[index] !== first + count || claimTerms[index] !== term) break
    }
    out.u16(term === 0 ? first : first | CLAIM)
    out.u16(count)
    if (term !== 0) out.u32(term)
    at += count
  }
}

/** Iterates over the slots of a digest query. */
export class QueryReader {
  slot = 0
  /** 0 if the slot is not being claimed. */
  claimTerm = 0
  readonly #input: ByteReader
  #left = 0
  #total = 0

  constructor(input: ByteReader) {
    this.#input = input
  }

  get isBroken(): boolean {
    return this.#input.isBroken
  }

  next(): boolean {
    const input = this.#input
    if (this.#left === 0) {
      if (input.isAtEnd) return false
      const word = input.u16()
      this.#left = input.u16()
      this.slot = (word & (SLOT_COUNT - 1)) - 1
      this.claimTerm = (word & CLAIM) === 0 ? 0 : input.u32()
      this.#total += this.#left
      const isValid = this.#left > 0 && this.slot + this.#left < SLOT_COUNT && this.#total <= SLOT_COUNT
      if (!isValid) input.isBroken = true
      if (input.isBroken) return false
    }
    this.#left--
    this.slot++
    return true
  }
}

export class DigestReplyWriter {
  readonly #out: ByteWriter
  /** Offset of the current run's count field, or -1 if no run is open. */
  #countOffset = -1
  #count = 0
  #flags = 0
  #term = 0
  #tailState = 0
  #purgedVersion = 0
  #purgedTerm = 0

  constructor(out: ByteWriter) {
    this.#out = out
  }

  add(
    flags: number,
    promisedTerm: number,
    summary: SlotSummary,
    tailState: number,
    purgedVersion = 0,
    purgedTerm = 0,
  ): void {
    const all = summary.isEmpty ? flags | EMPTY : flags
    const isSame = all === this.#flags && promisedTerm === this.#term && tailState === this.#tailState
    const isSameMark = purgedVersion === this.#purgedVersion && purgedTerm === this.#purgedTerm
    this.#purgedVersion = purgedVersion
    this.#purgedTerm = purgedTerm
    if (this.#countOffset < 0 || !isSame || !isSameMark) this.#begin(all, promisedTerm, tailState)
    if (++this.#count > SLOT_COUNT) assertionFailed('A reply has no more slots than exist.')
    if ((all & EMPTY) === 0) summary.write(this.#out)
  }

  end(): void {
    if (this.#countOffset >= 0) this.#out.bytes.writeUInt16LE(this.#count, this.#countOffset)
    this.#countOffset = -1
  }

  #begin(flags: number, term: number, tailState: number): void {
    this.end()
    this.#countOffset = this.#out.length
    this.#count = 0
    this.#flags = flags
    this.#term = term
    this.#tailState = tailState
    this.#out.u16(0)
    this.#out.u8(flags)
    this.#out.u32(term)
    this.#out.u32(tailState)
    this.#out.f64(this.#purgedVersion)
    this.#out.u32(this.#purgedTerm)
  }
}

/** The purge mark of a slot at another node (store/purge-marks.ts). */
export interface PurgeMark {
  readonly version: number
  readonly term: number
  /** Local only: the requester has checked its entries against that node since its last pull (rebalance/slot-exchange.ts). */
  isChecked: boolean
}

/** One owner's reply to a digest query. Per-slot data is indexed by the slot's position in the query. */
export class DigestReply {
  readonly peerId: string
  /** Flags from slot-summary.ts, or 0 if there is no usable reply for the slot. */
  readonly flags: Uint8Array
  /** The highest term under which the owner has promised each slot. */
  readonly promisedTerms: Uint32Array
  /** Each slot's served term at the owner, and 1 if it has a tail there (atomic/tails.ts). */
  readonly servedTerms: Uint32Array
  readonly hasTail: Uint8Array
  /** Keyed by query index. Slots without a purge mark are absent. */
  readonly purgeMarks = new Map<number, PurgeMark>()
  /** Average memory per slot at the owner, or 0 if unknown. Encoded as an f64 before the runs. */
  meanSlotBytes = 0
  /** Whether all slots have the same flags, ignoring EMPTY. */
  isUniform = true
  /** The highest term among the owner's promises and purge marks. */
  highestTerm = 0
  /** Null if all queried slots are empty at the owner. */
  #sums: Int32Array | null = null

  constructor(peerId: string, count: number) {
    this.peerId = peerId
    this.flags = new Uint8Array(count)
    this.promisedTerms = new Uint32Array(count)
    this.servedTerms = new Uint32Array(count)
    this.hasTail = new Uint8Array(count)
  }

  isOwner(index: number): boolean {
    return (this.flags[index]! & OWNED) !== 0
  }

  isCompleteOwner(index: number): boolean {
    return (this.flags[index]! & (OWNED | COMPLETE)) === (OWNED | COMPLETE)
  }

  /**
   * Whether this current or former owner may have data that this node lacks. Equal summaries can still differ in
   * tombstones of expired keys. Those are pulled when this node has nothing, when it has entries and a complete owner
   * has none, or when its copy is incomplete. Without the last rule, a rolling restart would lose them all.
   */
  hasDataToPull(index: number, own: SlotSummary, isComplete: boolean): boolean {
    const flags = this.flags[index]!
    if ((flags & (OWNED | HELD)) === 0 || (flags & PULLED) !== 0) return false
    if (own.isEmpty) return (flags & EMPTY) === 0
    const at = index * WORDS
    const sums = this.#sums
    const expiries = sums === null ? 0 : sums[at + 3]!
    if (!isComplete && expiries !== 0 && expiries !== (own.expiries | 0)) return true
    if (this.isEqual(index, own)) return false
    if ((flags & COMPLETE) !== 0) return true
    return sums !== null && (sums[at] !== 0 || sums[at + 1] !== 0 || sums[at + 2] !== 0)
  }

  /** Records that all of this owner's data for the slot has been pulled. */
  notePulled(index: number): void {
    this.flags[index]! |= PULLED
  }

  /** The owner has been sent everything that this node has. */
  noteHoldsAll(index: number): void {
    this.flags[index]! |= HOLDS_ALL
  }

  holdsAll(index: number): boolean {
    return (this.flags[index]! & HOLDS_ALL) !== 0
  }

  /** Compares entries only. Tombstones may differ, because each owner purges them independently. */
  hasSameEntries(index: number, { high, low }: SlotSummary): boolean {
    const sums = this.#sums
    if (sums === null) return low === 0 && high === 0
    return sums[index * WORDS] === low && sums[index * WORDS + 1] === high
  }

  isEqual(index: number, own: SlotSummary): boolean {
    const at = index * WORDS
    const sums = this.#sums
    if (sums === null) return own.hasNoEntriesOrRemovals
    return sums[at] === own.low && sums[at + 1] === own.high && sums[at + 2] === (own.removals | 0)
  }

  /** Decodes the reply for the given query indexes. Returns false if it is malformed. */
  read(input: ByteReader, indexes: ArrayLike<number>): boolean {
    let at = 0
    while (!input.isAtEnd) {
      const count = input.u16()
      const flags = input.u8()
      const term = input.u32()
      const tailState = input.u32()
      const [version, purgedTerm] = [input.f64(), input.u32()]
      if (count === 0 || at + count > indexes.length || !Number.isSafeInteger(version)) return false
      this.isUniform &&= at === 0 || ((flags ^ this.flags[indexes[0]!]!) & ~EMPTY) === 0
      this.highestTerm = Math.max(this.highestTerm, term, purgedTerm)
      for (const end = at + count; at < end; ) {
        const first = indexes[at]!
        let next = first
        for (; at < end && indexes[at] === next; at++) next++
        this.flags.fill(flags & ~(HOLDS_ALL | PULLED), first, next)
        this.promisedTerms.fill(term, first, next)
        this.servedTerms.fill(tailState >>> 1, first, next)
        this.hasTail.fill(tailState & 1, first, next)
        for (let index = first; version > 0 && index < next; index++)
          this.purgeMarks.set(index, { version, term: purgedTerm, isChecked: false })
        if ((flags & EMPTY) === 0) this.#readSummaries(input, first, next)
      }
    }
    return at === indexes.length && !input.isBroken
  }

  /** Uses a single native copy, because all requests may be blocked on a reply that covers 16384 slots. */
  #readSummaries(input: ByteReader, first: number, next: number): void {
    const start = input.position
    if (!input.skip((next - first) * SUMMARY_BYTES)) return
    this.#sums ??= new Int32Array(this.flags.length * WORDS)
    input.bytes.copy(new Uint8Array(this.#sums.buffer), first * SUMMARY_BYTES, start, input.position)
  }
}
