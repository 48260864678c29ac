/**
 * Digest query codec [Rule]: digest queries and their replies as bytes. Slots come in runs (one in a fresh mesh, some
 * hundreds in a loaded one), so what adjacent slots have in common is sent once, and of empty slots nothing else.
 *
 *   query   { u16 first slot, the top bit: the requester claims them | u16 count | u32 term, of a claim }*
 *   reply   { u16 count | u8 flags (slot-summary.ts) | u32 promised term | u32 tail state
 *             | f64 version, u32 term of the purge mark | unless EMPTY: a summary of each }*
 *
 * The reply goes through the queried slots in their order; its runs need not be those of the query. The tail state is twice
 * the served term, plus 1 if the slot has a tail (tail-hooks.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import type { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { COMPLETE, EMPTY, HELD, OWNED, type SlotSummary } from './slot-summary.ts'

/** Not sent, but set by the requester: the owner has everything that the requester has. */
const HOLDS_ALL = 0x80
/** Not sent either: the requester has pulled everything that the owner has. */
const PULLED = 0x40
const CLAIM = 0x8000
const WORDS = 4
const SUMMARY_BYTES = WORDS * Int32Array.BYTES_PER_ELEMENT

/** Writes the slots at these places of a query, as runs. The slots of a query are distinct. */
export function writeQuery(
  slots: ArrayLike<number>,
  claimTerms: ArrayLike<number>,
  places: ArrayLike<number>,
  out: ByteWriter,
): void {
  for (let at = 0; at < places.length; ) {
    const first = slots[places[at]!]!
    const term = claimTerms[places[at]!]!
    let count = 1
    for (; at + count < places.length; count++) {
      const place = places[at + count]!
      if (slots[place] !== first + count || claimTerms[place] !== term) break
    }
    out.u16(term === 0 ? first : first | CLAIM)
    out.u16(count)
    if (term !== 0) out.u32(term)
    at += count
  }
}

/** `next` moves to the next queried slot. */
export class QueryReader {
  slot = 0
  /** 0: the slot is not claimed. */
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
      const isSound = this.#left > 0 && this.slot + this.#left < SLOT_COUNT && this.#total <= SLOT_COUNT
      if (!isSound) input.isBroken = true
      if (input.isBroken) return false
    }
    this.#left--
    this.slot++
    return true
  }
}

export class AnswerWriter {
  readonly #out: ByteWriter
  /** Position of the current run's count; -1: there is no run. */
  #mark = -1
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
    if (this.#mark < 0 || !isSame || !isSameMark) this.#begin(all, promisedTerm, tailState)
    if (++this.#count > SLOT_COUNT) assertionFailed('A reply has no more slots than exist.')
    if ((all & EMPTY) === 0) summary.write(this.#out)
  }

  end(): void {
    if (this.#mark >= 0) this.#out.bytes.writeUInt16LE(this.#count, this.#mark)
    this.#mark = -1
  }

  #begin(flags: number, term: number, tailState: number): void {
    this.end()
    this.#mark = this.#out.length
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
  /** Not sent: the requester has checked its entries there since its last pull (rebalance/slot-check.ts). */
  isChecked: boolean
}

/** What one owner has replied about the slots of a query, by their places in it. */
export class DigestReply {
  readonly peerId: string
  /** Flags of slot-summary.ts; 0: the owner has replied nothing that counts. */
  readonly flags: Uint8Array
  /** By place: the highest term under which the owner has promised the slot. */
  readonly promisedTerms: Uint32Array
  /** By place: the served term of the slot at the owner, and 1 if it has a tail there (atomic/tails.ts). */
  readonly servedTerms: Uint32Array
  readonly hasTail: Uint8Array
  /** By place, of the slots that have one. */
  readonly purgeMarks = new Map<number, PurgeMark>()
  /** The memory that a slot takes at the owner, on average; 0: it does not know. It comes before the runs, as an f64. */
  meanSlotBytes = 0
  /** The owner has replied the same flags about all slots, apart from EMPTY. */
  isUniform = true
  /** Of all its promises and purge marks. */
  highestTerm = 0
  /** Null as long as the owner has data in no slot. */
  #sums: Int32Array | null = null

  constructor(peerId: string, count: number) {
    this.peerId = peerId
    this.flags = new Uint8Array(count)
    this.promisedTerms = new Uint32Array(count)
    this.servedTerms = new Uint32Array(count)
    this.hasTail = new Uint8Array(count)
  }

  isOwner(place: number): boolean {
    return (this.flags[place]! & OWNED) !== 0
  }

  isCompleteOwner(place: number): boolean {
    return (this.flags[place]! & (OWNED | COMPLETE)) === (OWNED | COMPLETE)
  }

  /**
   * Does this owner, or former owner, have something that this node lacks? Equal summaries may differ in their expired keys,
   * whose tombstones may be news: when this node has nothing, when it has entries and a complete owner has none, and when
   * its copy is incomplete. Without the last rule, a rolling restart would lose them all.
   */
  hasNews(place: number, own: SlotSummary, isComplete: boolean): boolean {
    const flags = this.flags[place]!
    if ((flags & (OWNED | HELD)) === 0 || (flags & PULLED) !== 0) return false
    if (own.isEmpty) return (flags & EMPTY) === 0
    const at = place * WORDS
    const sums = this.#sums
    const expiries = sums === null ? 0 : sums[at + 3]!
    if (!isComplete && expiries !== 0 && expiries !== (own.expiries | 0)) return true
    if (this.isEqual(place, own)) return false
    if ((flags & COMPLETE) !== 0) return true
    return sums !== null && (sums[at] !== 0 || sums[at + 1] !== 0 || sums[at + 2] !== 0)
  }

  /** Everything that this owner has was pulled: it has no more news. */
  notePulled(place: number): void {
    this.flags[place]! |= PULLED
  }

  /** The owner has been sent everything that this node has. */
  noteHoldsAll(place: number): void {
    this.flags[place]! |= HOLDS_ALL
  }

  holdsAll(place: number): boolean {
    return (this.flags[place]! & HOLDS_ALL) !== 0
  }

  /** The same entries, though perhaps other tombstones: each owner purges those in its own time. */
  hasSameEntries(place: number, { high, low }: SlotSummary): boolean {
    const sums = this.#sums
    if (sums === null) return low === 0 && high === 0
    return sums[place * WORDS] === low && sums[place * WORDS + 1] === high
  }

  isEqual(place: number, own: SlotSummary): boolean {
    const at = place * WORDS
    const sums = this.#sums
    if (sums === null) return own.isNothing
    return sums[at] === own.low && sums[at + 1] === own.high && sums[at + 2] === (own.removals | 0)
  }

  /** Reads the reply to a query about these places; false: it is malformed. */
  read(input: ByteReader, places: ArrayLike<number>): boolean {
    let at = 0
    while (!input.isAtEnd) {
      const count = input.u16()
      const flags = input.u8()
      const term = input.u32()
      const tailState = input.u32()
      const [version, purgedTerm] = [input.f64(), input.u32()]
      if (count === 0 || at + count > places.length || !Number.isSafeInteger(version)) return false
      this.isUniform &&= at === 0 || ((flags ^ this.flags[places[0]!]!) & ~EMPTY) === 0
      this.highestTerm = Math.max(this.highestTerm, term, purgedTerm)
      for (const end = at + count; at < end; ) {
        const first = places[at]!
        let next = first
        for (; at < end && places[at] === next; at++) next++
        this.flags.fill(flags & ~(HOLDS_ALL | PULLED), first, next)
        this.promisedTerms.fill(term, first, next)
        this.servedTerms.fill(tailState >>> 1, first, next)
        this.hasTail.fill(tailState & 1, first, next)
        for (let place = first; version > 0 && place < next; place++)
          this.purgeMarks.set(place, { version, term: purgedTerm, isChecked: false })
        if ((flags & EMPTY) === 0) this.#readSummaries(input, first, next)
      }
    }
    return at === places.length && !input.isBroken
  }

  /** One native copy: all requests may wait for the reply about 16384 slots. */
  #readSummaries(input: ByteReader, first: number, next: number): void {
    const start = input.position
    if (!input.skip((next - first) * SUMMARY_BYTES)) return
    this.#sums ??= new Int32Array(this.flags.length * WORDS)
    input.bytes.copy(new Uint8Array(this.#sums.buffer), first * SUMMARY_BYTES, start, input.position)
  }
}
