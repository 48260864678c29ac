/**
 * Manages the regions (region.ts) of a hash index in its arena. A region is identified by (base, bits): its ref and the
 * log2 of its capacity. Covers allocation, rehashing and iteration in hash order. Lookups are on the hot path and stay
 * in the index.
 */
import { type Arena, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { countWithBit, RANGE_BITS, rehashPairs, samplePair } from './region.ts'

/** Larger regions, used by tables that cannot be split, get a run of pages instead of a cell. */
export const REGION_BITS_MAX = 12

export class Regions {
  readonly #arena: Arena
  readonly #order = new HashOrder()

  constructor(arena: Arena) {
    this.#arena = arena
  }

  /** Allocates an empty region. */
  allocate(bits: number): number {
    const byteCount = 8 << bits
    const base =
      bits <= REGION_BITS_MAX ? this.#arena.allocate(byteCount) : this.#arena.allocateRun(byteCount)
    const start = startOf(base)
    this.#wordsOf(base).fill(0, start, start + (2 << bits))
    return base
  }

  free(base: number, bits: number): void {
    if (bits <= REGION_BITS_MAX) this.#arena.free(base)
    else this.#arena.freeRun(base, 8 << bits)
  }

  /** Copies the pairs with `(hash & bit) === wanted` into another region, which must have enough capacity. */
  rehash(base: number, bits: number, into: number, intoBits: number, bit: number, wanted: number): void {
    const to = this.#wordsOf(into)
    rehashPairs(this.#wordsOf(base), startOf(base), bits, to, startOf(into), intoBits, bit, wanted)
  }

  countWithBit(base: number, bits: number, bit: number): number {
    return countWithBit(this.#wordsOf(base), startOf(base), bits, bit)
  }

  /** A ref selected by `random` from a region that is not empty. */
  sample(base: number, bits: number, random: number): number {
    return samplePair(this.#wordsOf(base), startOf(base), bits, random)
  }

  each(base: number, bits: number, visit: (hash: number, ref: number) => void): void {
    const words = this.#wordsOf(base)
    const start = startOf(base)
    const end = start + (2 << bits)
    for (let at = start; at < end; at += 2) if (words[at] !== 0) visit(words[at]!, words[at + 1]!)
  }

  /** Writes the refs of a range to the start of `into`, and returns their number. */
  listRange(base: number, bits: number, range: number, into: number[]): number {
    const words = this.#wordsOf(base)
    const start = startOf(base)
    const mask = (1 << bits) - 1
    let count = 0
    // An oversized region has no more ranges than the largest regular one, so they repeat.
    for (let first = range << RANGE_BITS; first <= mask; first += 1 << REGION_BITS_MAX) {
      for (let step = 0; step <= mask; step++) {
        const at = start + ((first + step) & mask) * 2
        const hash = words[at]! | 0
        if (hash === 0 && step >= 1 << RANGE_BITS) break
        if (hash !== 0 && (hash & mask) >>> RANGE_BITS === first >>> RANGE_BITS)
          into[count++] = words[at + 1]!
      }
    }
    return count
  }

  /**
   * Appends about `count` refs in ascending hash order, starting at `fromHash`. Returns the hash to resume from, or 0.
   * `meanGap` is the expected distance between consecutive hashes, and affects only the speed.
   */
  walk(base: number, bits: number, meanGap: number, fromHash: number, count: number, into: number[]): number {
    const start = startOf(base)
    return this.#order.take(this.#wordsOf(base), start, start + (2 << bits), meanGap, fromHash, count, into)
  }

  #wordsOf(base: number): Uint32Array {
    return this.#arena.u32[base >>> SEGMENT_SHIFT]!
  }
}

/** The first word of a region in its segment. */
function startOf(base: number): number {
  return (base & SEGMENT_MASK) << 2
}

const PAIRS_MAX = 2 ** 21
const HASH_MAX = 0xffffffff
/** How much wider the next window is, after one that held too few pairs. */
const WINDOW_GROWTH = 8
const INITIAL_KEY_CAPACITY = 4096
const INSERTION_SORT_MAX = 24

/**
 * Selects the pairs with the lowest hashes from a region, for SCAN-like walks.
 *
 * Hashes are uniformly distributed, so a window of hashes that holds just enough pairs can be estimated. A batch usually
 * costs one pass over the region and a sort of that window. A sort key is hash * 2^21 + bucket index: a float64 that sorts
 * by hash and identifies the pair. Pairs with equal hashes are always returned together. No state is kept between calls.
 */
class HashOrder {
  #keys = new Float64Array(INITIAL_KEY_CAPACITY)

  /**
   * Appends the refs of the `count` pairs with the lowest hashes >= fromHash, and of those that share the last one's
   * hash, in ascending hash order. Returns the next existing hash, or 0. Pairs are words[start..end), hash then ref.
   */
  take(
    words: Uint32Array,
    start: number,
    end: number,
    meanGap: number,
    fromHash: number,
    count: number,
    into: number[],
  ): number {
    const pairCount = (end - start) >>> 1
    if (this.#keys.length <= pairCount) this.#keys = new Float64Array(pairCount * 2)
    // Cursors come from clients and peers, so they may be any number.
    const lowest = Math.max(Math.ceil(fromHash), 1)
    if (!(lowest <= HASH_MAX)) return 0
    // Allow for two standard deviations, and for one extra pair, whose hash becomes the next cursor.
    const wanted = count > 0 ? count + 2 * Math.sqrt(count) + 1 : 1
    for (let width = Math.ceil(meanGap * wanted); ; width *= WINDOW_GROWTH) {
      const highest = Math.min(lowest + width, HASH_MAX)
      const found = this.#collect(words, start, end, lowest, highest)
      this.#sort(found)
      const taken = this.#cutBetweenHashes(found, count)
      if (taken < found || highest === HASH_MAX) {
        for (let i = 0; i < taken; i++) into.push(words[start + pairOf(this.#keys[i]!) * 2 + 1]!)
        return taken < found ? hashOf(this.#keys[taken]!) : 0
      }
    }
  }

  /** The first index from `count` on where the hash changes, or `found`. */
  #cutBetweenHashes(found: number, count: number): number {
    const keys = this.#keys
    let at = count
    while (at < found && hashOf(keys[at]!) === hashOf(keys[at - 1]!)) at++
    return Math.min(at, found)
  }

  /** Fills `#keys` with the pairs whose hashes are in the inclusive range, unsorted; returns their number. */
  #collect(words: Uint32Array, start: number, end: number, lowest: number, highest: number): number {
    const keys = this.#keys
    const width = (highest - lowest) >>> 0
    let size = 0
    for (let at = start; at < end; at += 2) {
      const hash = words[at]!
      // Lower hashes and free buckets wrap around, so one comparison checks both bounds.
      if ((hash - lowest) >>> 0 <= width) keys[size++] = hash * PAIRS_MAX + ((at - start) >>> 1)
    }
    return size
  }

  #sort(size: number): void {
    const keys = this.#keys
    if (size > INSERTION_SORT_MAX) {
      keys.subarray(0, size).sort()
      return
    }
    for (let i = 1; i < size; i++) {
      const key = keys[i]!
      let at = i
      while (at > 0 && keys[at - 1]! > key) {
        keys[at] = keys[at - 1]!
        at--
      }
      keys[at] = key
    }
  }
}

function hashOf(key: number): number {
  return Math.floor(key / PAIRS_MAX)
}

function pairOf(key: number): number {
  return key - Math.floor(key / PAIRS_MAX) * PAIRS_MAX
}
