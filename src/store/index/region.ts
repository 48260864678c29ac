/**
 * Linear probing within a region: a power-of-two array of (hash, ref) pairs, the building block of all hash index
 * tables. A pair is stored in the first free bucket at or after `hash & mask`; hash 0 marks a free bucket. Removal uses
 * backward shifting, so no deletion markers are needed.
 *
 * A region is described by its backing array, start offset and size in bits (2^bits pairs). Callers track the pair
 * count.
 */
export const REGION_BITS_MIN = 3
/** A range is the set of pairs whose home is among 2^RANGE_BITS consecutive buckets, wherever probing has put them. */
export const RANGE_BITS = 4
const SAMPLE_TRIES = 64

/** Bits of the smallest region that holds one more than `count` pairs and stays at most three quarters full. */
export function bitsFor(count: number): number {
  let bits = REGION_BITS_MIN
  while ((count + 1) * 4 > 3 << bits) bits++
  return bits
}

export function insertPair(words: Uint32Array, start: number, bits: number, hash: number, ref: number): void {
  const mask = (1 << bits) - 1
  let pair = hash & mask
  while (words[start + pair * 2] !== 0) pair = (pair + 1) & mask
  words[start + pair * 2] = hash
  words[start + pair * 2 + 1] = ref
}

/** Removes a pair and shifts later ones back to keep probe sequences intact. */
export function removePair(words: Uint32Array, start: number, bits: number, pair: number): void {
  const mask = (1 << bits) - 1
  let hole = pair
  let probe = hole
  for (;;) {
    probe = (probe + 1) & mask
    const hash = words[start + probe * 2]!
    if (hash === 0) break
    // The pair at `probe` may fill the hole only if its home does not lie cyclically in (hole, probe].
    if (((probe - (hash & mask)) & mask) < ((probe - hole) & mask)) continue
    words[start + hole * 2] = hash
    words[start + hole * 2 + 1] = words[start + probe * 2 + 1]!
    hole = probe
  }
  words[start + hole * 2] = 0
  words[start + hole * 2 + 1] = 0
}

/** Clears up to `countMax` pairs without closing the gaps, and returns the count. */
export function drainPairs(
  words: Uint32Array,
  start: number,
  bits: number,
  countMax: number,
  visit: (ref: number) => void,
): number {
  const end = start + (2 << bits)
  let count = 0
  for (let at = start; at < end && count < countMax; at += 2) {
    if (words[at] === 0) continue
    words[at] = 0
    visit(words[at + 1]!)
    count++
  }
  return count
}

/** Copies the pairs with `(hash & bit) === wanted` into another region, which must have enough capacity. */
export function rehashPairs(
  words: Uint32Array,
  start: number,
  bits: number,
  into: Uint32Array,
  intoStart: number,
  intoBits: number,
  bit: number,
  wanted: number,
): void {
  const end = start + (2 << bits)
  for (let at = start; at < end; at += 2) {
    const hash = words[at]! | 0
    if (hash !== 0 && (hash & bit) === wanted) insertPair(into, intoStart, intoBits, hash, words[at + 1]!)
  }
}

/** How many pairs have this bit set in their hash. */
export function countWithBit(words: Uint32Array, start: number, bits: number, bit: number): number {
  const end = start + (2 << bits)
  let count = 0
  for (let at = start; at < end; at += 2) if ((words[at]! & bit) !== 0) count++
  return count
}

/** Picks a ref uniformly from a non-empty region, using `random` (32 bits) as the seed. */
export function samplePair(words: Uint32Array, start: number, bits: number, random: number): number {
  const mask = (1 << bits) - 1
  let state = random | 0
  // Probing random buckets is unbiased; advancing to the next pair would favor pairs that follow a gap.
  for (let tries = 0; tries < SAMPLE_TRIES; tries++) {
    state = (Math.imul(state, 1664525) + 1013904223) | 0
    const pair = (state >>> 8) & mask
    if (words[start + pair * 2] !== 0) return words[start + pair * 2 + 1]!
  }
  let pair = (state >>> 8) & mask
  while (words[start + pair * 2] === 0) pair = (pair + 1) & mask
  return words[start + pair * 2 + 1]!
}
