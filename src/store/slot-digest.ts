/**
 * A running 64-bit checksum per slot over the (version, term) of its entries. A (version, term) identifies one write to
 * one key, so equal sums mean equal sets of latest writes. Each change subtracts the hash of the old version and adds
 * that of the new one, so the digest never needs rebuilding.
 *
 * The hash mixes the two words of the version's float64 with the term, identically on every node. The words are read
 * here, as signed integers, because V8 boxes arguments that exceed 31 bits.
 */
import { SLOT_COUNT } from './index/hash-slot.ts'

/** Position of the term in an entry's header; the version fills the first two words (entry.ts). */
const TERM_WORD = 4

export class SlotDigest {
  /** Two 32-bit sums per slot, side by side. */
  readonly sums = new Int32Array(SLOT_COUNT * 2)

  reset(startSlot: number, endSlot: number): void {
    this.sums.fill(0, startSlot * 2, endSlot * 2)
  }

  /** Adds the entry whose header begins at words[word]. */
  add(slot: number, words: Uint32Array, word: number): void {
    const versionLow = words[word]! | 0
    const addend = mix(versionLow, words[word + 1]! | 0, words[word + TERM_WORD]! | 0)
    const at = slot << 1
    this.sums[at] = (this.sums[at]! + addend) | 0
    this.sums[at + 1] = (this.sums[at + 1]! + secondHash(addend, versionLow)) | 0
  }

  /** Subtracts an entry. Call before removing it or changing its version. */
  subtract(slot: number, words: Uint32Array, word: number): void {
    const versionLow = words[word]! | 0
    const addend = mix(versionLow, words[word + 1]! | 0, words[word + TERM_WORD]! | 0)
    const at = slot << 1
    this.sums[at] = (this.sums[at]! - addend) | 0
    this.sums[at + 1] = (this.sums[at + 1]! - secondHash(addend, versionLow)) | 0
  }
}

function mix(versionLow: number, versionHigh: number, term: number): number {
  const seed = versionLow ^ Math.imul(term, 0x165667b1)
  let hash = Math.imul(seed ^ (versionHigh >>> 11), 0x85ebca6b) ^ Math.imul(versionHigh, 0x9e3779b1)
  hash ^= hash >>> 15
  return Math.imul(hash, 0xc2b2ae35)
}

function secondHash(addend: number, versionLow: number): number {
  return Math.imul(addend ^ (addend >>> 13), 0x27d4eb2f) ^ versionLow
}
