/**
 * Key hashing. The slot (one of 16384) is defined as in Redis Cluster: CRC16/XMODEM of the key, or of the part between
 * the first `{` and the next `}` if that is not empty. A seeded hash then locates the key within a table. The slot is
 * part of the protocol; the hash differs in every process.
 *
 * The hash is HalfSipHash-1-3, as used by Linux hash tables. Clients can observe a lot about it: scan cursors are
 * hashes, and elements are returned in hash order. A weaker hash would leak its secret, letting an attacker choose
 * colliding keys that turn every lookup into a linear scan.
 */
export const SLOT_COUNT: number = typeof BUILD_SLOT_COUNT === 'number' ? BUILD_SLOT_COUNT : 16384

/**
 * Slicing-by-4 tables: each step processes four bytes with independent lookups, three times as fast as a bytewise loop.
 * CRC_0 is the classic table.
 */
const CRC_0 = buildCrcTable()
const CRC_1 = shiftedTable(CRC_0)
const CRC_2 = shiftedTable(CRC_1)
const CRC_3 = shiftedTable(CRC_2)

function buildCrcTable(): Uint16Array {
  const table = new Uint16Array(256)
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte << 8
    for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1
    table[byte] = crc & 0xffff
  }
  return table
}

/** Derives the table for a byte one position earlier in the input. */
function shiftedTable(table: Uint16Array): Uint16Array {
  return table.map((crc) => ((crc << 8) & 0xff00) ^ CRC_0[crc >>> 8]!)
}

const OPEN_BRACE = 123
const CLOSE_BRACE = 125

/** The Redis Cluster slot, as clients compute it. Nodes use key-groups.ts, which can hash just a configured key prefix. */
export function slotOf(bytes: Uint8Array, start: number, end: number): number {
  let crc = 0
  let at = start
  for (; at + 3 < end; at += 4) {
    const first = bytes[at]!
    const second = bytes[at + 1]!
    const third = bytes[at + 2]!
    const fourth = bytes[at + 3]!
    if (first === OPEN_BRACE || second === OPEN_BRACE || third === OPEN_BRACE || fourth === OPEN_BRACE)
      return taggedSlotOf(bytes, start, end)
    crc = CRC_3[(crc >>> 8) ^ first]! ^ CRC_2[(crc & 0xff) ^ second]! ^ CRC_1[third]! ^ CRC_0[fourth]!
  }
  for (; at < end; at++) {
    const byte = bytes[at]!
    if (byte === OPEN_BRACE) return taggedSlotOf(bytes, start, end)
    crc = ((crc << 8) & 0xff00) ^ CRC_0[(crc >>> 8) ^ byte]!
  }
  return crc & (SLOT_COUNT - 1)
}

function taggedSlotOf(bytes: Uint8Array, start: number, end: number): number {
  const open = indexOf(OPEN_BRACE, bytes, start, end)
  const close = tagEnd(bytes, open, end)
  return close === -1 ? crcSlot(bytes, start, end) : crcSlot(bytes, open + 1, close)
}

export function hasTag(bytes: Uint8Array, start: number, end: number): boolean {
  return tagEnd(bytes, indexOf(OPEN_BRACE, bytes, start, end), end) !== -1
}

/** Returns the index of the closing brace, or -1 if there is none or the tag is empty. */
function tagEnd(bytes: Uint8Array, open: number, end: number): number {
  const close = indexOf(CLOSE_BRACE, bytes, open + 1, end)
  return close < end && close > open + 1 ? close : -1
}

/** Returns a value >= `end` if the byte is not found. */
function indexOf(byte: number, bytes: Uint8Array, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== byte) at++
  return at
}

function crcSlot(bytes: Uint8Array, start: number, end: number): number {
  let crc = 0
  for (let at = start; at < end; at++) crc = ((crc << 8) & 0xff00) ^ CRC_0[(crc >>> 8) ^ bytes[at]!]!
  return crc & (SLOT_COUNT - 1)
}

/** `{` repeated in all four bytes of a word. */
const OPEN_BRACES = 0x7b7b7b7b

/** Key offsets, plus the slots and hashes that `hashKeys` computes for them. */
export interface KeyHashBatch {
  readonly starts: Int32Array
  readonly ends: Int32Array
  readonly slots: Uint16Array
  readonly hashes: Int32Array
}

/**
 * Computes `slotOf` and `hashOf` for the first `count` keys in a single pass, four bytes at a time. `view` must cover
 * the same memory as `bytes`.
 */
export function hashKeys(
  secret: HashSecret,
  bytes: Uint8Array,
  view: DataView,
  batch: KeyHashBatch,
  count: number,
): void {
  const { starts, ends, slots, hashes } = batch
  const { key0, key1 } = secret
  for (let i = 0; i < count; i++) {
    const start = starts[i]!
    const end = ends[i]!
    let at = start
    let crc = 0
    let hasOpenBrace = 0
    let v0 = key0
    let v1 = key1
    let v2 = key0 ^ START_2
    let v3 = key1 ^ START_3
    for (; at + 3 < end; at += 4) {
      const word = view.getInt32(at, true)
      // XOR turns each `{` into 0, which the standard zero-byte test then detects.
      const xored = word ^ OPEN_BRACES
      hasOpenBrace |= (xored - 0x01010101) & ~xored & 0x80808080
      crc =
        CRC_3[(crc >>> 8) ^ (word & 0xff)]! ^
        CRC_2[(crc & 0xff) ^ ((word >>> 8) & 0xff)]! ^
        CRC_1[(word >>> 16) & 0xff]! ^
        CRC_0[word >>> 24]!
      // One round of SipHash, as in `hashOf`. Inlined: a function would have to return four numbers.
      v3 ^= word
      v0 = (v0 + v1) | 0
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
      v0 = (v0 << 16) | (v0 >>> 16)
      v2 = (v2 + v3) | 0
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
      v0 = (v0 + v3) | 0
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
      v2 = (v2 + v1) | 0
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
      v2 = (v2 << 16) | (v2 >>> 16)
      v0 ^= word
    }
    let last = (end - start) << 24
    for (let shift = 0; at < end; at++, shift += 8) {
      const byte = bytes[at]!
      if (byte === OPEN_BRACE) hasOpenBrace = 1
      crc = ((crc << 8) & 0xff00) ^ CRC_0[(crc >>> 8) ^ byte]!
      last |= byte << shift
    }
    slots[i] = hasOpenBrace === 0 ? crc & (SLOT_COUNT - 1) : taggedSlotOf(bytes, start, end)
    hashes[i] = finalize(v0, v1, v2, v3, last)
  }
}

/** SipHash initialization constants. */
const START_2 = 0x6c796765
const START_3 = 0x74656462

/** The per-process hash key. It must be unpredictable: an attacker who knows it can craft collisions. */
export interface HashSecret {
  readonly key0: number
  readonly key1: number
}

export function hashSecret(secret32: () => number): HashSecret {
  return { key0: secret32() | 0, key1: secret32() | 0 }
}

/**
 * 32-bit seeded hash, never 0 (the index reserves 0 for empty buckets). Signed, because V8 boxes numbers of 2^31 and
 * above.
 */
export function hashOf({ key0, key1 }: HashSecret, bytes: Uint8Array, start: number, end: number): number {
  let v0 = key0
  let v1 = key1
  let v2 = key0 ^ START_2
  let v3 = key1 ^ START_3
  let at = start
  for (; at + 3 < end; at += 4) {
    const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
    v3 ^= word
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v0 = (v0 << 16) | (v0 >>> 16)
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (v0 + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
    v0 ^= word
  }
  let last = (end - start) << 24
  for (let shift = 0; at < end; at++, shift += 8) last |= bytes[at]! << shift
  return finalize(v0, v1, v2, v3, last)
}

/** SipHash finalization: one round with the last word, which holds the length, then three without input. */
function finalize(v0: number, v1: number, v2: number, v3: number, last: number): number {
  v3 ^= last
  for (let round = 0; round < 4; round++) {
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v0 = (v0 << 16) | (v0 >>> 16)
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (v0 + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
    if (round === 0) {
      v0 ^= last
      v2 ^= 0xff
    }
  }
  return v1 ^ v3 || 1
}
