/**
 * Encoding of a stream node, which stores about a hundred consecutive entries contiguously.
 *
 *   entry   u8 flags | id | varint body length | body                  (varints and strings: see below)
 *   id      milliseconds since the node's first ID | sequence          with WIDE_ID: all four parts
 *   body    number of pairs | field, value ...                         with SHARES_FIELDS: only the values
 *
 * Shared field names come from the first entry. A deleted entry keeps its bytes until the whole node is removed. IDs of
 * live entries are ascending. Those of deleted entries need not be, because XSETID can lower a stream's last ID.
 */
import type { Args } from '../../../resp/index.ts'
import { StreamId } from './stream-id.ts'

const DELETED = 1
const SHARES_FIELDS = 2
const WIDE_ID = 4
/** Flags, a wide id and the length of the body. */
export const ENTRY_HEAD_BYTES_MAX = 28

export class StreamNode {
  /** No entry of the node has a lower id. */
  readonly first = new StreamId()
  /** The arena cell, or 0 if the node is too large for a cell and has its own buffer. */
  ref = 0
  buffer = NO_BYTES
  base = 0
  capacity = 0
  length = 0
  liveCount = 0
  deletedCount = 0
  // Offsets from `base`. All entries before `liveAt` are deleted, `lastAt` is the last entry, and `fieldsAt` is the
  // first entry's body.
  liveAt = 0
  lastAt = 0
  fieldsAt = 0
  /** See listpack-size.ts. */
  listpackBytes = 0
}

const NO_BYTES: Buffer = Buffer.alloc(0)

export const NO_NODE = new StreamNode()

/** Body size for the fields and values starting at argument `from`. */
export function bodySize(args: Args, from: number, sharesFields: boolean): number {
  const step = sharesFields ? 2 : 1
  let size = sharesFields ? 0 : varintSize((args.count - from) >> 1)
  for (let i = from + step - 1; i < args.count; i += step)
    size += stringSize(args.bytes, args.starts[i]!, args.ends[i]!)
  return size
}

/** Appends an entry. The node must have enough capacity; `size` is the result of `bodySize`. */
export function putEntry(
  node: StreamNode,
  id: StreamId,
  args: Args,
  from: number,
  sharesFields: boolean,
  size: number,
): void {
  const { base, buffer, first } = node
  const isWide = id.msHigh !== first.msHigh || id.sequenceHigh !== 0
  let at = base + node.length
  buffer[at++] = (sharesFields ? SHARES_FIELDS : 0) | (isWide ? WIDE_ID : 0)
  if (isWide) at = putVarint(buffer, putVarint(buffer, at, id.msHigh), id.sequenceHigh)
  at = putVarint(buffer, at, isWide ? id.msLow : id.msLow - first.msLow)
  at = putVarint(buffer, putVarint(buffer, at, id.sequenceLow), size)
  if (node.length === 0) node.fieldsAt = at - base
  if (!sharesFields) at = putVarint(buffer, at, (args.count - from) >> 1)
  const step = sharesFields ? 2 : 1
  for (let i = from + step - 1; i < args.count; i += step)
    at = putString(buffer, at, args.bytes, args.starts[i]!, args.ends[i]!)
  node.lastAt = node.length
  node.length = at - base
  node.liveCount++
}

export class EntryReader {
  readonly id = new StreamId()
  node = NO_NODE
  /** Offsets of this entry and of the next one in the node. */
  at = 0
  nextAt = 0
  #flags = 0
  readonly #reader = new StringReader()
  readonly #sharedFields = new StringReader()

  get isDeleted(): boolean {
    return (this.#flags & DELETED) !== 0
  }

  /** Reads the id of the entry at this offset. */
  read(node: StreamNode, at: number): void {
    const { id } = this
    const reader = this.#reader
    if (this.node !== node) this.node = node
    this.at = at
    this.#flags = node.buffer[node.base + at]!
    reader.moveTo(node.buffer, node.base + at + 1)
    const isWide = (this.#flags & WIDE_ID) !== 0
    id.msHigh = isWide ? reader.varint() & 0xffff : node.first.msHigh
    id.sequenceHigh = isWide ? reader.varint() & 0xffff : 0
    id.msLow = reader.varint() + (isWide ? 0 : node.first.msLow)
    id.sequenceLow = reader.varint()
    const size = reader.varint() & 0x7fffffff
    this.nextAt = reader.position - node.base + size
  }

  /** Returns the number of pairs. Call once after `read`, then call `readerAt` for each field and value. */
  openPairs(): number {
    return (this.#flags & SHARES_FIELDS) === 0 ? this.#reader.varint() : this.#openShared(this.node)
  }

  /** Returns a reader positioned at string `index` (0 = first field, 1 = its value). Strings must be read in order. */
  readerAt(index: number): StringReader {
    if ((index & 1) !== 0 || (this.#flags & SHARES_FIELDS) === 0) return this.#reader
    if (index > 0) this.#sharedFields.skipString()
    return this.#sharedFields
  }

  markDeleted(): void {
    const { node } = this
    node.buffer[node.base + this.at]! |= DELETED
    node.liveCount--
    node.deletedCount++
    if (node.liveAt === this.at) node.liveAt = this.nextAt
  }

  /** True if the field names starting at argument `from` match those of the node's first entry. */
  hasFields(node: StreamNode, args: Args, from: number): boolean {
    if (this.#openShared(node) * 2 !== args.count - from) return false
    for (let i = from; i < args.count; i += 2) {
      if (i > from) this.#sharedFields.skipString()
      if (!this.#sharedFields.matches(args, i)) return false
    }
    return true
  }

  /**
   * Validates a node received from a peer and computes its counts and offsets. `top` is the highest live ID before this
   * node, and is advanced to include it.
   */
  verify(node: StreamNode, top: StreamId): boolean {
    const reader = this.#reader
    for (let at = 0; at < node.length; at = this.nextAt) {
      this.read(node, at)
      const shares = (this.#flags & SHARES_FIELDS) !== 0
      if (this.nextAt > node.length || !this.id.isValid || this.id.compare(node.first) < 0) return false
      if (at === 0 && shares) return false
      if (at === 0) node.fieldsAt = reader.position - node.base
      const end = node.base + this.nextAt
      let left = this.openPairs() * (shares ? 1 : 2)
      if (left === 0) return false
      while (left > 0 && reader.position < end && reader.skipString()) left--
      if (left !== 0 || reader.position !== end) return false
      node.lastAt = at
      if (this.isDeleted) node.deletedCount++
      else if (this.id.compare(top) <= 0) return false
      else {
        top.copy(this.id)
        node.liveCount++
      }
    }
    return node.length > 0
  }

  release(): void {
    this.node = NO_NODE
    this.#reader.release()
    this.#sharedFields.release()
  }

  #openShared(node: StreamNode): number {
    this.#sharedFields.moveTo(node.buffer, node.base + node.fieldsAt)
    return this.#sharedFields.varint()
  }
}

// Encoding of numbers, field names and values in a stream node:
//
//   varint   seven bits per byte, least significant first; the top bit marks a continuation
//   string   varint (length * 2, plus 1 if packed) | bytes
//
// Short strings of digits, `-` and `.` are packed two characters per byte. Streams often hold measurements and
// timestamps, which would otherwise take more memory than in Redis.

const PACKED_LENGTH_MAX = 40
/** The first of the sixteen characters that can be packed: `-`. */
const PACKED_FIRST = 45
/** Up to this size, a copy loop is faster than calling the built-in. */
const LOOP_BYTES_MAX = 64

const unpacked = Buffer.alloc(PACKED_LENGTH_MAX)

function varintSize(value: number): number {
  let size = 1
  for (let limit = 128; value >= limit; limit *= 128) size++
  return size
}

/** Writes a varint and returns the offset after it. */
function putVarint(to: Buffer, at: number, value: number): number {
  if (value >= 128) return putLongVarint(to, at, value)
  to[at] = value
  return at + 1
}

function putLongVarint(to: Buffer, at: number, value: number): number {
  for (; value >= 128; value = Math.floor(value / 128)) to[at++] = (value & 127) | 128
  return putVarint(to, at, value)
}

function stringSize(bytes: Buffer, start: number, end: number): number {
  const length = end - start
  return isPackable(bytes, start, end) ? 1 + ((length + 1) >> 1) : varintSize(length * 2) + length
}

/** Writes a string and returns the offset after it. */
function putString(to: Buffer, at: number, bytes: Buffer, start: number, end: number): number {
  const length = end - start
  if (isPackable(bytes, start, end)) {
    to[at++] = length * 2 + 1
    for (let i = start; i < end; i += 2)
      to[at++] = (bytes[i]! - PACKED_FIRST) | (i + 1 < end ? (bytes[i + 1]! - PACKED_FIRST) << 4 : 0)
    return at
  }
  at = putVarint(to, at, length * 2)
  if (length > LOOP_BYTES_MAX) bytes.copy(to, at, start, end)
  else for (let i = 0; i < length; i++) to[at + i] = bytes[start + i]!
  return at + length
}

function isPackable(bytes: Buffer, start: number, end: number): boolean {
  if (end - start < 2 || end - start > PACKED_LENGTH_MAX) return false
  for (let at = start; at < end; at++) if ((bytes[at]! - PACKED_FIRST) >>> 4 !== 0) return false
  return true
}

/** Reads from `source` at `position`. */
class StringReader {
  source = NO_BYTES
  position = 0
  /** Length prefix of the current string. */
  #head = 0

  moveTo(source: Buffer, position: number): void {
    if (this.source !== source) this.source = source
    this.position = position
  }

  varint(): number {
    const first = this.source[this.position++]!
    return first < 128 ? first : this.#longVarint(first)
  }

  /** Returns the length of the next string. Must be followed by `copyString`. */
  openString(): number {
    this.#head = this.varint() | 0
    return this.#head >>> 1
  }

  copyString(to: Buffer, at: number): void {
    const { position, source } = this
    const length = this.#head >>> 1
    if ((this.#head & 1) !== 0) {
      for (let i = 0; i < length; i++)
        to[at + i] = ((source[position + (i >> 1)]! >> ((i & 1) << 2)) & 15) + PACKED_FIRST
      this.position += (length + 1) >> 1
      return
    }
    if (length > LOOP_BYTES_MAX) source.copy(to, at, position, position + length)
    else for (let i = 0; i < length; i++) to[at + i] = source[position + i]!
    this.position += length
  }

  /** Returns a copy of the next string. */
  readString(): Buffer {
    const result = Buffer.allocUnsafe(this.openString())
    this.copyString(result, 0)
    return result
  }

  /** Consumes the next string and returns whether it equals argument `i`. */
  matches(args: Args, i: number): boolean {
    const length = this.openString()
    if ((this.#head & 1) !== 0) {
      this.copyString(unpacked, 0)
      return args.equals(i, unpacked, 0, length)
    }
    this.position += length
    return args.equals(i, this.source, this.position - length, this.position)
  }

  /** Returns false if the length prefix is invalid. */
  skipString(): boolean {
    const head = this.varint()
    const isPacked = (head & 1) !== 0
    this.position += isPacked ? (head + 1) >>> 2 : head >>> 1
    return head <= (isPacked ? PACKED_LENGTH_MAX * 2 + 1 : 2 ** 31)
  }

  release(): void {
    this.source = NO_BYTES
  }

  /** Reads at most eight bytes, even if a peer sent a malformed varint. */
  #longVarint(first: number): number {
    let value = first & 127
    for (let byte = first, weight = 128; byte >= 128 && weight < 2 ** 56; weight *= 128) {
      byte = this.source[this.position++]!
      value += (byte & 127) * weight
    }
    return value
  }
}
