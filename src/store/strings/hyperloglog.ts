/**
 * HyperLogLog with 16384 registers, stored as a string that is byte-compatible with Redis so values can move between
 * the two.
 *
 *   "HYLL" | u8 encoding | 3 unused | u64 cached count, stale if its top bit is set | registers
 *
 *   dense    6 bits per register, lowest bit first (dense-registers.ts)
 *   sparse   runs:  00xxxxxx            1..64 zeros
 *                   01xxxxxx xxxxxxxx   1..16384 zeros
 *                   1vvvvvxx            1..4 times the value 1..32
 *
 * Any client can SET such a string, so the runs are never trusted. The estimate is that of Otmar Ertl, arXiv
 * 1702.01284.
 *
 * Mutating functions take the entry's value as the span `string`, and update it if the value moves or grows.
 */
import { moveBytes } from '../../../resp/index.ts'
import { FLAG_RAW, TYPE_STRING } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import type { Span } from '../span.ts'
import {
  createRegisters,
  histogramOf,
  INDEX_BITS,
  mergeDense,
  nextNonzero,
  REGISTER_COUNT,
  REGISTERS_BYTES,
  raiseDense,
  readRegister,
} from './dense-registers.ts'
import { murmur64 } from './murmur64.ts'

const RANK_MAX = 64 - INDEX_BITS + 1
export const CACHE_AT = 8
export const HEAD_BYTES = 16
const DENSE_BYTES = HEAD_BYTES + REGISTERS_BYTES
const MAGIC = 0x48594c4c
const [DENSE, SPARSE] = [0, 1]
const STALE = 0x80
const SEED = 0xadc83b19
const [SHORT_ZEROS_MAX, SPARSE_VALUE_MAX, VALUE_RUN_MAX] = [64, 32, 4]
/** Number of runs around a change that are checked for merging. */
const JOINED_RUNS = 5

/** Sentinels returned instead of a ref. */
export const UNCHANGED = 0
export const CORRUPT = -1

const hash = new Int32Array(2)
/** Result of `seekRun`: the offsets of the run and its predecessor, and the run's first register. */
const found = { at: 0, previous: 0, first: 0 }
const converted = createRegisters()

export function isHyperLogLog(bytes: Buffer, start: number, length: number): boolean {
  const magic =
    (bytes[start]! << 24) | (bytes[start + 1]! << 16) | (bytes[start + 2]! << 8) | bytes[start + 3]!
  if (length < HEAD_BYTES || magic !== MAGIC) return false
  return bytes[start + 4] === SPARSE || (bytes[start + 4] === DENSE && length === DENSE_BYTES)
}

export function isDense(bytes: Buffer, start: number): boolean {
  return bytes[start + 4] === DENSE
}

/** Creates an empty HyperLogLog under a key that does not exist yet. The caller calls `changed`. */
export function createHyperLogLog(
  space: Keyspace,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  string: Span,
): number {
  const ref = space.create(database, TYPE_STRING, key, start, end, HEAD_BYTES + 2)
  space.entries.valueInto(ref, string)
  const { bytes, start: at } = string
  bytes.fill(0, at, at + HEAD_BYTES).writeUInt32BE(MAGIC, at)
  bytes[at + 4] = SPARSE
  putZeros(bytes, at + HEAD_BYTES, REGISTER_COUNT)
  space.entries.setFlags(ref, FLAG_RAW)
  return ref
}

export function markStale({ bytes, start }: Span): void {
  bytes[start + HEAD_BYTES - 1]! |= STALE
}

/** Returns undefined if the cached count is stale. */
export function cachedCount(bytes: Buffer, start: number): bigint | undefined {
  return (bytes[start + HEAD_BYTES - 1]! & STALE) !== 0 ? undefined : bytes.readBigInt64LE(start + CACHE_AT)
}

/** The low bits of the element's hash choose a register, which keeps the longest run of zeros seen above them. */
export function addElement(
  space: Keyspace,
  ref: number,
  string: Span,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  murmur64(bytes, start, end, SEED, hash)
  const low = (hash[0]! >>> INDEX_BITS) | (hash[1]! << (32 - INDEX_BITS))
  const high = (hash[1]! >>> INDEX_BITS) | (1 << (32 - INDEX_BITS))
  const rank = low !== 0 ? 32 - Math.clz32(low & -low) : 64 - Math.clz32(high & -high)
  return raiseRegister(space, ref, string, hash[0]! & (REGISTER_COUNT - 1), rank)
}

/** Returns the entry's new ref, UNCHANGED or CORRUPT. */
function raiseRegister(space: Keyspace, ref: number, string: Span, index: number, rank: number): number {
  const { bytes, start } = string
  if (!isDense(bytes, start)) return raiseSparse(space, ref, string, index, rank)
  return raiseDense(bytes, start + HEAD_BYTES, index, rank) ? ref : UNCHANGED
}

/** Merges this HyperLogLog into `registers` by taking the maximum of each. Returns false if it is corrupt. */
export function mergeRegisters(registers: Buffer, bytes: Buffer, start: number, length: number): boolean {
  if (isDense(bytes, start)) {
    mergeDense(registers, bytes, start + HEAD_BYTES)
    return true
  }
  const end = start + length
  let index = 0
  let at = start + HEAD_BYTES
  for (; at < end && index <= REGISTER_COUNT; at += sizeOfRun(bytes[at]!)) {
    const next = index + lengthOfRun(bytes, at)
    const value = valueOfRun(bytes[at]!)
    if (value !== 0)
      for (; index < next && index < REGISTER_COUNT; index++) raiseDense(registers, 0, index, value)
    index = next
  }
  return index === REGISTER_COUNT && at === end
}

/** Stores `registers`, into which this valid HyperLogLog must have been merged. Returns the entry's new ref. */
export function raiseRegisters(space: Keyspace, ref: number, string: Span, registers: Buffer): number {
  // The runs of the sparse encoding depend on the order of changes, so they are made one by one, as in Redis.
  for (let index = 0; !isDense(string.bytes, string.start); index++) {
    index = nextNonzero(registers, index)
    if (index === REGISTER_COUNT) return ref
    ref = raiseSparse(space, ref, string, index, readRegister(registers, 0, index)) || ref
  }
  string.bytes.set(registers, string.start + HEAD_BYTES)
  return ref
}

/** Returns the entry's new ref, or CORRUPT. */
export function makeDense(space: Keyspace, ref: number, string: Span): number {
  if (isDense(string.bytes, string.start)) return ref
  if (!mergeRegisters(converted.fill(0), string.bytes, string.start, string.length)) return CORRUPT
  ref = resize(space, ref, string, DENSE_BYTES, 0)
  string.bytes[string.start + 4] = DENSE
  string.bytes.set(converted, string.start + HEAD_BYTES)
  return ref
}

export function estimate(registers: Buffer): number {
  const m = REGISTER_COUNT
  const histogram = histogramOf(registers)
  let z = m * tau((m - histogram[RANK_MAX]!) / m)
  for (let rank = RANK_MAX - 1; rank >= 1; rank--) z = (z + histogram[rank]!) * 0.5
  z += m * sigma(histogram[0]! / m)
  return Math.round(((0.5 / Math.LN2) * m * m) / z)
}

/** The runs of a sparse HyperLogLog in the notation of PFDEBUG DECODE. */
export function describeRuns(buffer: Buffer, start: number, length: number): string {
  // The last run may be missing its second byte. Treat it as 0, as Redis does, instead of reading another key's
  // leftover data.
  const bytes = buffer.subarray(start, start + length)
  const tokens: string[] = []
  for (let at = HEAD_BYTES; at < length && tokens.length <= REGISTER_COUNT; at += sizeOfRun(bytes[at]!)) {
    const [value, count] = [valueOfRun(bytes[at]!), lengthOfRun(bytes, at)]
    tokens.push(value !== 0 ? `v:${value},${count}` : `${sizeOfRun(bytes[at]!) === 1 ? 'z' : 'Z'}:${count}`)
  }
  return tokens.join(' ')
}

function sigma(x: number): number {
  if (x === 1) return Number.POSITIVE_INFINITY
  let sum = x
  for (let weight = 1, before = -1; sum !== before; weight += weight) {
    x *= x
    before = sum
    sum += x * weight
  }
  return sum
}

function tau(x: number): number {
  if (x === 0 || x === 1) return 0
  let sum = 1 - x
  for (let weight = 0.5, before = -1; sum !== before; weight *= 0.5) {
    x = Math.sqrt(x)
    before = sum
    sum -= (1 - x) ** 2 * weight
  }
  return sum / 3
}

function sizeOfRun(first: number): number {
  return first >>> 6 === 1 ? 2 : 1
}

function sizeOfCount(value: number, count: number): number {
  return value === 0 && count > SHORT_ZEROS_MAX ? 2 : Math.min(count, 1)
}

function valueOfRun(first: number): number {
  return first < 128 ? 0 : ((first >>> 2) & 31) + 1
}

function lengthOfRun(bytes: Uint8Array, at: number): number {
  const first = bytes[at]!
  if (first >= 128) return (first & 3) + 1
  return first < 64 ? first + 1 : (((first & 63) << 8) | bytes[at + 1]!) + 1
}

function putZeros(bytes: Uint8Array, at: number, count: number): number {
  if (count > SHORT_ZEROS_MAX) bytes[at++] = 64 | ((count - 1) >>> 8)
  bytes[at] = count - 1
  return at + 1
}

/** Returns where the next run begins. */
function putRun(bytes: Uint8Array, at: number, value: number, count: number): number {
  if (count === 0) return at
  if (value === 0) return putZeros(bytes, at, count)
  bytes[at] = 128 | ((value - 1) << 2) | (count - 1)
  return at + 1
}

/**
 * Sets `found` to the run containing register `index`; `found.at` >= `end` if there is none. At low cardinality, long
 * zero runs alternate with values, so the loop skips such a pair in one iteration.
 */
function seekRun(bytes: Buffer, at: number, end: number, index: number): void {
  let previous = at
  let first = 0
  while (at < end) {
    const byte = bytes[at]!
    const isLong = byte >>> 6 === 1
    const next = first + 1 + (isLong ? ((byte & 63) << 8) | bytes[at + 1]! : byte & (byte < 64 ? 63 : 3))
    if (index < next) break
    previous = at
    first = next
    at += isLong ? 2 : 1
    const value = at < end ? bytes[at]! : 0
    if (value < 128 || index <= next + (value & 3)) continue
    previous = at++
    first += (value & 3) + 1
  }
  found.at = at
  found.previous = previous
  found.first = first
}

/** Splits the run of the register into up to three. */
function raiseSparse(space: Keyspace, ref: number, string: Span, index: number, rank: number): number {
  if (rank > SPARSE_VALUE_MAX) return raiseAsDense(space, ref, string, index, rank)
  let { bytes, start } = string
  const { length } = string
  seekRun(bytes, start + HEAD_BYTES, start + length, index)
  const at = found.at - start
  const previous = found.previous - start
  if (at >= length) return CORRUPT
  const oldSize = sizeOfRun(bytes[start + at]!)
  if (at + oldSize > length) return CORRUPT
  const value = valueOfRun(bytes[start + at]!)
  if (value >= rank) return UNCHANGED
  const before = index - found.first
  const after = lengthOfRun(bytes, start + at) - before - 1
  const size = sizeOfCount(value, before) + 1 + sizeOfCount(value, after)
  const grown = length + size - oldSize
  if (grown > length) {
    if (grown > space.limits.sparseHyperLogLogBytes) return raiseAsDense(space, ref, string, index, rank)
    ref = resize(space, ref, string, grown, grown >>> 1)
    bytes = string.bytes
    start = string.start
  }
  if (size !== oldSize) moveBytes(bytes, start + at + oldSize, start + length, start + at + size)
  putRun(bytes, putRun(bytes, putRun(bytes, start + at, value, before), rank, 1), value, after)
  const joined = joinRuns(bytes, start + previous, start + grown) - start
  return joined === Math.max(length, grown) ? ref : resize(space, ref, string, joined, joined >>> 1)
}

function resize(space: Keyspace, ref: number, string: Span, length: number, slackBytes: number): number {
  const resized = space.resizeValue(ref, length, slackBytes)
  space.entries.valueInto(resized, string)
  return resized
}

/** Returns the new end. */
function joinRuns(bytes: Buffer, at: number, end: number): number {
  for (let left = JOINED_RUNS; left > 0 && at + 1 < end; left--) {
    const first = bytes[at]!
    const next = bytes[at + 1]!
    // Two runs of the same value differ only in the two bits of their lengths.
    const count = first >= 128 && (first ^ next) < 4 ? (first & 3) + (next & 3) + 2 : 0
    if (count === 0 || count > VALUE_RUN_MAX) at += sizeOfRun(first)
    else moveBytes(bytes, at + 2, end--, putRun(bytes, at, valueOfRun(first), count))
  }
  return end
}

function raiseAsDense(space: Keyspace, ref: number, string: Span, index: number, rank: number): number {
  const dense = makeDense(space, ref, string)
  if (dense !== CORRUPT) raiseRegister(space, dense, string, index, rank)
  return dense
}
