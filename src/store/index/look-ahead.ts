/**
 * Prefetches the memory that a batch of requests will need, before the first one runs.
 *
 * A lookup incurs two cache misses: the index bucket, then the entry. In a store larger than the CPU caches, each miss
 * costs as much as running the command. Reading all buckets in one pass and all entries in a second overlaps the misses
 * (25% less time for SET and GET with a million keys: npm run bench). For consecutive requests on one large collection,
 * its elements are prefetched too. The computed slots and hashes are reused by the subsequent lookups. Prefetching is
 * only a hint: entries that have since moved are looked up as usual.
 *
 * Requests on one or two hot keys, such as a queue or a counter, already hit the cache, and scanning them costs 10% of
 * their time. After several such scans in a row, scanning is skipped for the next batches.
 */
import { IS_BIG_ENDIAN, viewOf, wordAt } from '../../../resp/index.ts'
import type { ElementTable } from '../collections/element-table.ts'
import type { Entries } from '../entries.ts'
import { HEADER_BYTES } from '../entry.ts'
import { SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import type { SlotDigest } from '../slot-digest.ts'
import type { HashIndex } from './hash-index.ts'
import { type HashSecret, hashKeys, hashOf } from './hash-slot.ts'
import type { KeyGroups } from './key-groups.ts'

const CACHED_BYTES = 1 << 18
/**
 * After HOT_SCANS_MAX consecutive scans that found only hot keys, the next BATCHES_WITHOUT_SCAN batches are not
 * scanned.
 */
export const [HOT_SCANS_MAX, BATCHES_WITHOUT_SCAN] = [8, 32]
/** A longer request is slow for other reasons, and its buffer should not be kept alive. */
const REQUEST_BYTES_MAX = 1 << 18
/** The words of an entry that are read first: its version and its meta word, which may lie in different cache lines. */
const [VERSION_WORD, LENGTH_WORD, ENTRY_WORD] = [0, 6, 7]
const CACHE_LINE_WORDS = 16
/** Of a longer entry, the CPU prefetches the rest by itself once it is being copied. */
const PREFETCHED_WORDS_MAX = 64
/** The element words to prefetch: the name length, and the end of a name of typical length. */
const ELEMENT_WORD = 2
const ELEMENT_END_WORD = 8

/** Offsets of the first and second arguments of the upcoming requests, in ascending order. */
export interface ExpectedRequests {
  readonly bytes: Uint8Array | null
  readonly starts: Int32Array
  readonly ends: Int32Array
  /** Offsets of the second argument; both 0 if there is none. */
  readonly nextStarts: Int32Array
  readonly nextEnds: Int32Array
  readonly count: number
}

/** The command name and arguments of one request. */
export interface RequestArgs {
  readonly bytes: Uint8Array
  readonly starts: Int32Array
  readonly ends: Int32Array
  readonly count: number
}

export class LookAhead {
  readonly #index: HashIndex
  readonly #entries: Entries
  #secret: HashSecret
  readonly #groups: KeyGroups
  readonly #digest: SlotDigest
  /** The keys of the next requests. */
  readonly keys = new ExpectedSpans()
  readonly #elements = new ExpectedSpans()
  /** Stores a sum of the words read, so that the compiler cannot drop the reads. The value has no meaning. */
  sink = 0
  /** Slot and hash of the last key passed to `hashKey`. */
  slot = 0
  hash = 0
  #hotScans = 0
  #batchesWithoutScan = 0

  constructor(index: HashIndex, entries: Entries, secret: HashSecret, groups: KeyGroups, digest: SlotDigest) {
    this.#digest = digest
    this.#index = index
    this.#entries = entries
    this.#secret = secret
    this.#groups = groups
  }

  /** A small store is in the CPU caches anyway. */
  #isUseful(): boolean {
    return this.#entries.arena.usedBytes >= CACHED_BYTES
  }

  /** Call once per request batch or frame. Returns true if its keys should be scanned and passed to `expect`. */
  shouldScan(): boolean {
    if (this.#batchesWithoutScan === 0) return this.#isUseful()
    this.#batchesWithoutScan--
    return false
  }

  expect(requests: ExpectedRequests): void {
    if (!this.#isUseful()) return
    const { bytes, starts, ends, count } = requests
    const { keys } = this
    keys.begin(bytes!, starts, ends, count)
    this.#readEntries(bytes!)
    const isRepeated = count > 1 && keys.refs[0] !== 0 && keys.refs[0] === keys.refs[1]
    if ((isRepeated && this.#expectElements(requests)) || keys.hasThreeDistinctHashes) this.#hotScans = 0
    else if (this.#hotScans < HOT_SCANS_MAX) this.#hotScans++
    else this.#batchesWithoutScan = BATCHES_WITHOUT_SCAN
  }

  /** Like `expect`, for the keys of one request that is about to run: its first argument, and every `step`-th after it. */
  expectKeys({ bytes, count, ends, starts }: RequestArgs, step: number): void {
    const keyCount = Math.min(Math.floor((count - 1) / step), EXPECTED_SPANS_MAX)
    if (keyCount === 1 || bytes.length > REQUEST_BYTES_MAX || !this.#isUseful()) return
    this.keys.begin(bytes, starts, ends, keyCount, 1, step)
    this.#readEntries(bytes)
  }

  /** Prefetches entries that are about to be read. */
  expectEntries(refs: readonly number[]): void {
    const segments = this.#entries.arena.u32
    let sum = 0
    for (const ref of refs) sum ^= segments[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + ENTRY_WORD]!
    this.sink = sum
  }

  replaceSecret(secret: HashSecret): void {
    this.#secret = secret
    this.forget()
  }

  /** Drops the prefetched results: the bytes may change from now on. */
  forget(): void {
    this.keys.bytes = null
    this.#elements.bytes = null
  }

  /** Like `forget`, but only if the prefetched keys are in this buffer. */
  forgetKeysIn(bytes: Uint8Array): void {
    if (this.keys.bytes === bytes) this.forget()
  }

  /** Sets `slot` and `hash` of a key. */
  hashKey(key: Uint8Array, start: number, end: number): void {
    const { keys } = this
    const at = keys.indexOf(key, start, end)
    if (at !== -1) {
      this.slot = keys.slots[at]!
      this.hash = keys.hashes[at]!
      return
    }
    this.slot = this.#groups.slotOf(key, start, end)
    this.hash = hashOf(this.#secret, key, start, end)
  }

  /** Like `hashKey`, for callers that need only the slot. */
  slotOf(key: Uint8Array, start: number, end: number): number {
    const at = this.keys.indexOf(key, start, end)
    return at === -1 ? this.#groups.slotOf(key, start, end) : this.keys.slots[at]!
  }

  /** The hash of an element's name. */
  hashOfName(name: Uint8Array, start: number, end: number): number {
    const at = this.#elements.indexOf(name, start, end)
    return at === -1 ? hashOf(this.#secret, name, start, end) : this.#elements.hashes[at]!
  }

  /**
   * True if the cell contains these bytes after its header, whose size must be word-aligned. Compares by word, through
   * the cached DataView if the buffer was prefetched.
   */
  isInCell(ref: number, headBytes: number, bytes: Uint8Array, start: number, end: number): boolean {
    const { arena } = this.#entries
    const words = arena.u32[ref >>> SEGMENT_SHIFT]!
    let word = ((ref & SEGMENT_MASK) << 2) + (headBytes >> 2)
    const wordsEnd = IS_BIG_ENDIAN ? start : end - 3
    if (this.keys.bytes === bytes) {
      const { view } = this.keys
      for (; start < wordsEnd; start += 4) if (words[word++] !== view.getUint32(start, true)) return false
    }
    for (; start < wordsEnd; start += 4) if ((words[word++]! | 0) !== wordAt(bytes, start)) return false
    const stored = arena.bytes[ref >>> SEGMENT_SHIFT]!
    for (let at = word << 2; start < end; start++) if (stored[at++] !== bytes[start]) return false
    return true
  }

  #readEntries(bytes: Uint8Array): void {
    const { count, hashes, slots, tables, view } = this.keys
    hashKeys(this.#secret, bytes, view, this.keys, count)
    this.#groups.overrideSlots(bytes, this.keys, count)
    for (let i = 0; i < count; i++) tables[i] = this.#index.tableOf(slots[i]!, hashes[i]!)
    this.#read(this.keys, VERSION_WORD, ENTRY_WORD)
    this.#readKeysAndValues()
  }

  /** A third pass, because the headers tell how long the entries are. A write also needs the digest of its slot. */
  #readKeysAndValues(): void {
    const { count, refs, slots } = this.keys
    const segments = this.#entries.arena.u32
    const { sums } = this.#digest
    let sum = this.sink
    for (let i = 0; i < count; i++) {
      sum ^= sums[slots[i]! << 1]!
      const ref = refs[i]!
      if (ref === 0) continue
      const words = segments[ref >>> SEGMENT_SHIFT]!
      const word = (ref & SEGMENT_MASK) << 2
      const bytes =
        HEADER_BYTES + (words[word + ENTRY_WORD]! & 0xffff) + (words[word + LENGTH_WORD]! & 0xffff)
      const lastWord = Math.min(word + Math.min(bytes >> 2, PREFETCHED_WORDS_MAX), words.length - 1)
      for (let at = lastWord; at > word + ENTRY_WORD; at -= CACHE_LINE_WORDS) sum ^= words[at]!
    }
    this.sink = sum
  }

  /**
   * If the leading requests target the same large collection, prefetches the elements they reference. Returns false if
   * the key has no element table.
   */
  #expectElements({ bytes, nextStarts, nextEnds, count }: ExpectedRequests): boolean {
    const { refs } = this.keys
    const ref = refs[0]!
    if (!this.#entries.isLarge(ref)) return false
    const table: ElementTable | null = this.#entries.objectOf(ref).elements
    if (table === null) return false
    let elementCount = 0
    while (elementCount < count && refs[elementCount] === ref && nextEnds[elementCount] !== 0) elementCount++
    const elements = this.#elements
    elements.begin(bytes!, nextStarts, nextEnds, elementCount)
    for (let i = 0; i < elementCount; i++) {
      const hash = hashOf(this.#secret, bytes!, nextStarts[i]!, nextEnds[i]!)
      elements.hashes[i] = hash
      elements.tables[i] = this.#index.tableOf(table.table, hash)
    }
    this.#read(elements, ELEMENT_WORD, ELEMENT_END_WORD)
    return true
  }

  /** Reads two words of the cell that each span probably refers to. */
  #read(spans: ExpectedSpans, firstWord: number, lastWord: number): void {
    const { refs, count } = spans
    let sum = this.#index.seekAll(spans.tables, spans.hashes, refs, count)
    const segments = this.#entries.arena.u32
    for (let i = 0; i < count; i++) {
      const ref = refs[i]!
      if (ref === 0) continue
      const words = segments[ref >>> SEGMENT_SHIFT]!
      const word = (ref & SEGMENT_MASK) << 2
      sum ^= words[word + firstWord]! ^ words[word + lastWord]!
    }
    this.sink = sum
  }
}

export const EXPECTED_SPANS_MAX = 64

/**
 * Ranges of one buffer that are about to be looked up, in ascending order, with precomputed values for each. Finding a
 * span takes one or two comparisons, because callers traverse the buffer sequentially.
 */
class ExpectedSpans {
  /** The buffer of the spans; null when there are none. */
  bytes: Uint8Array | null = null
  /** A view of the same buffer for reading words. It outlives the spans, because most chunks arrive in the same buffer. */
  view: DataView = new DataView(new ArrayBuffer(0))
  #viewed: Uint8Array | null = null
  readonly starts = new Int32Array(EXPECTED_SPANS_MAX)
  readonly ends = new Int32Array(EXPECTED_SPANS_MAX)
  /** For each span: its slot if it is a key, its table in the hash index, its hash, and the ref it probably has, or 0. */
  readonly slots = new Uint16Array(EXPECTED_SPANS_MAX)
  readonly tables = new Uint32Array(EXPECTED_SPANS_MAX)
  readonly hashes = new Int32Array(EXPECTED_SPANS_MAX)
  readonly refs = new Uint32Array(EXPECTED_SPANS_MAX)
  count = 0
  #cursor = 0

  /** Copies the bounds of every `step`-th span from `first` on; the caller fills in `tables` and `hashes`. */
  begin(bytes: Uint8Array, starts: Int32Array, ends: Int32Array, count: number, first = 0, step = 1): void {
    this.bytes = bytes
    if (bytes !== this.#viewed) {
      this.#viewed = bytes
      this.view = viewOf(bytes)
    }
    this.count = count
    this.#cursor = 0
    for (let i = 0, at = first; i < count; i++, at += step) {
      this.starts[i] = starts[at]!
      this.ends[i] = ends[at]!
    }
  }

  /** True if the spans have at least three distinct hashes. */
  get hasThreeDistinctHashes(): boolean {
    const { count, hashes } = this
    let second = hashes[0]!
    for (let i = 1; i < count; i++) {
      if (hashes[i] === hashes[0] || hashes[i] === second) continue
      if (second !== hashes[0]) return true
      second = hashes[i]!
    }
    return false
  }

  /** Index of the span bytes[start, end), or -1. */
  indexOf(bytes: Uint8Array, start: number, end: number): number {
    if (bytes !== this.bytes) return -1
    let at = this.#cursor
    while (at < this.count && this.starts[at]! < start) at++
    this.#cursor = at
    return at < this.count && this.starts[at] === start && this.ends[at] === end ? at : -1
  }
}
