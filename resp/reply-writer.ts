/**
 * Encodes RESP2 and RESP3 replies directly into a connection's output buffer.
 *
 * The buffer is a slab, taken from the pool on the first write and returned once the output has been written to the
 * kernel. Output that outgrows it moves to a larger buffer. Writing allocates nothing else.
 */

import { Buffer } from 'node:buffer'
import { copyBytes } from './bytes.ts'
import { formatDouble } from './doubles.ts'
import { releaseLarge, takeLarge } from './large-buffers.ts'
import type { SlabPool } from './slab-pool.ts'

const EMPTY_BUFFER: Buffer = Buffer.alloc(0)
const headerBytesMax = 32
const loopCopyMax = 128
const longBytesMin = 1024 * 1024
const expectedBytesMax = 64 * 1024 * 1024

const CR = 13
const LF = 10
const ZERO = 48

/** Consulted before the output moves to a larger buffer. */
export interface GrowthLimit {
  /** The length that the writer may reach. */
  lengthMax(writer: ReplyWriter): number
  /** Called when the output would exceed that length. Throws to abort the reply. */
  onExcess(neededLength: number): void
}

export class ReplyWriter {
  protocol: 2 | 3
  limit: GrowthLimit | null = null
  bytes: Buffer
  /** Number of bytes at the front of `bytes` that wait to be sent. */
  length: number
  readonly #slabs: SlabPool

  constructor(slabs: SlabPool) {
    this.protocol = 2
    this.bytes = EMPTY_BUFFER
    this.length = 0
    this.#slabs = slabs
  }

  ok(): void {
    const at = this.#ensureCapacity(5)
    const bytes = this.bytes
    bytes[at] = 43
    bytes[at + 1] = 79
    bytes[at + 2] = 75
    bytes[at + 3] = CR
    bytes[at + 4] = LF
    this.length = at + 5
  }

  queued(): void {
    this.status('QUEUED')
  }

  pong(): void {
    const at = this.#ensureCapacity(7)
    const bytes = this.bytes
    bytes[at] = 43
    bytes[at + 1] = 80
    bytes[at + 2] = 79
    bytes[at + 3] = 78
    bytes[at + 4] = 71
    bytes[at + 5] = CR
    bytes[at + 6] = LF
    this.length = at + 7
  }

  status(text: string): void {
    this.#textLine(43, text)
  }

  /** `text` follows the dash and starts with the code: 'ERR no such key'. Line breaks become spaces. */
  error(text: string): void {
    this.#textLine(45, text)
  }

  integer(n: number): void {
    this.#numberLine(58, n)
  }

  /** Writes an integer that the caller has already formatted in digits[0, length). */
  integerDigits(digits: Uint8Array, length: number): void {
    const at = this.#ensureCapacity(headerBytesMax)
    this.bytes[at] = 58
    copyBytes(digits, 0, length, this.bytes, at + 1)
    this.#lineEnd(at + 1 + length)
  }

  integerBig(n: bigint): void {
    this.#textLine(58, n.toString())
  }

  bulk(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start
    const at = this.#bulkHeader(36, length)
    copyBytes(bytes, start, end, this.bytes, at)
    this.#lineEnd(at + length)
  }

  /**
   * Writes buffer[0, length) as a bulk string and takes ownership of the pooled buffer. If the earlier output fits too,
   * it becomes the output buffer.
   */
  adoptBulk(buffer: Buffer, length: number): void {
    const start = this.length + headerBytesMax
    const needed = start + length + 2
    if (needed > buffer.length) {
      this.bulk(buffer, 0, length)
      return releaseLarge(buffer)
    }
    if (needed > this.#lengthMax()) this.limit!.onExcess(needed)
    buffer.copyWithin(start, 0, length)
    this.#moveTo(buffer)
    this.bulk(buffer, start, start + length)
  }

  bulkBuffer(buffer: Uint8Array): void {
    this.bulk(buffer, 0, buffer.length)
  }

  /** A bulk string whose characters are bytes (latin1). */
  bulkText(text: string): void {
    const length = text.length
    const at = this.#bulkHeader(36, length)
    writeLatin1(this.bytes, at, text)
    this.#lineEnd(at + length)
  }

  bulkUtf8(text: string): void {
    const length = Buffer.byteLength(text, 'utf8')
    const at = this.#bulkHeader(36, length)
    this.bytes.write(text, at, 'utf8')
    this.#lineEnd(at + length)
  }

  /** Null: `$-1` in RESP2, `_` in RESP3. */
  nil(): void {
    this.#nil(36)
  }

  /** Null array: `*-1` in RESP2, `_` in RESP3. */
  nilArray(): void {
    this.#nil(42)
  }

  array(count: number): void {
    this.#numberLine(42, count)
  }

  map(pairs: number): void {
    if (this.protocol === 2) this.#numberLine(42, pairs * 2)
    else this.#numberLine(37, pairs)
  }

  set(count: number): void {
    this.#numberLine(this.protocol === 2 ? 42 : 126, count)
  }

  push(count: number): void {
    this.#numberLine(this.protocol === 2 ? 42 : 62, count)
  }

  double(x: number): void {
    this.doubleText(formatDouble(x))
  }

  /** Writes a double that the caller has already formatted. */
  doubleText(text: string): void {
    if (this.protocol === 2) this.bulkText(text)
    else this.#textLine(44, text)
  }

  boolean(isTrue: boolean): void {
    if (this.protocol === 2) this.#numberLine(58, isTrue ? 1 : 0)
    else this.#textLine(35, isTrue ? 't' : 'f')
  }

  bigNumber(text: string): void {
    if (this.protocol === 2) this.bulkText(text)
    else this.#textLine(40, text)
  }

  /** Text with a three-character format ('txt', 'mkd') that RESP2 leaves out. */
  verbatim(format: string, text: string, encoding: 'utf8' | 'latin1' = 'utf8'): void {
    if (this.protocol === 2) return encoding === 'utf8' ? this.bulkUtf8(text) : this.bulkText(text)
    const length = Buffer.byteLength(text, encoding)
    const at = this.#bulkHeader(61, length + 4)
    writeLatin1(this.bytes, at, format)
    this.bytes[at + 3] = 58
    this.bytes.write(text, at + 4, encoding)
    this.#lineEnd(at + 4 + length)
  }

  /** Appends already encoded RESP bytes. */
  raw(bytes: Uint8Array, start: number, end: number): void {
    const at = this.#ensureCapacity(end - start)
    copyBytes(bytes, start, end, this.bytes, at)
    this.length = at + end - start
  }

  /** Ensures capacity for `count` more bytes and returns the buffer. The caller writes them and advances `length`. */
  reserve(count: number): Buffer {
    this.#ensureCapacity(count)
    return this.bytes
  }

  /** Preallocates for about `count` more bytes, because repeated regrowth would dominate the cost of a long reply. */
  expect(count: number): void {
    if (count <= longBytesMin) return
    // Clamp to the limit, so that an overestimate cannot abort the reply.
    this.#ensureCapacity(Math.min(count, expectedBytesMax, this.#lengthMax() - this.length))
  }

  /** Returns the current position, for inserting a header once its elements have been counted. */
  mark(): number {
    return this.length
  }

  insertArray(mark: number, count: number): void {
    this.#insertHeader(mark, 42, count)
  }

  insertMap(mark: number, pairs: number): void {
    if (this.protocol === 2) this.#insertHeader(mark, 42, pairs * 2)
    else this.#insertHeader(mark, 37, pairs)
  }

  insertSet(mark: number, count: number): void {
    this.#insertHeader(mark, this.protocol === 2 ? 42 : 126, count)
  }

  /** Discards everything written after `length`. */
  truncate(length: number): void {
    if (length < this.length) this.length = length
  }

  /** Moves the output to a smaller buffer if `truncate` has left most of a large one unused. */
  shrink(): void {
    const { bytes, length } = this
    if (bytes.length <= this.#slabs.bytes || length > bytes.length / 4) return
    this.#moveTo(length <= this.#slabs.bytes ? this.#slabs.take(length) : takeLarge(length))
  }

  /** Like `truncate`, but returns a copy of the removed bytes for sending later. */
  cut(length: number): Buffer {
    const removed = Buffer.from(this.bytes.subarray(length, this.length))
    this.truncate(length)
    return removed
  }

  /** Removes the first bytes, which were sent by other means. */
  dropFront(count: number): void {
    this.bytes.copyWithin(0, count, this.length)
    this.length -= count
  }

  /** The unsent bytes; valid until the next write after `reset(true)`. */
  detach(): Buffer {
    return this.bytes.subarray(0, this.length)
  }

  /** Empties the writer. Pass `canReuse` only if the socket no longer references the slab. */
  reset(canReuse: boolean): void {
    if (canReuse && this.bytes !== EMPTY_BUFFER) this.#slabs.release(this.bytes)
    this.bytes = EMPTY_BUFFER
    this.length = 0
  }

  /** Makes sure that `count` bytes fit, and returns where they start. */
  #ensureCapacity(count: number): number {
    const at = this.length
    if (at + count > this.bytes.length) this.#grow(at + count)
    return at
  }

  #grow(needed: number): void {
    this.#moveTo(needed <= this.#slabs.bytes ? this.#slabs.take(needed) : this.#takeLarge(needed))
  }

  #moveTo(buffer: Buffer): void {
    const old = this.bytes
    this.bytes = buffer
    if (old.length === 0) return
    old.copy(buffer, 0, 0, this.length)
    this.#slabs.release(old)
  }

  #takeLarge(needed: number): Buffer {
    const old = this.bytes
    const lengthMax = this.#lengthMax()
    if (needed > lengthMax) this.limit!.onExcess(needed)
    const doubled = needed > lengthMax ? old.length * 2 : Math.min(old.length * 2, lengthMax)
    return takeLarge(Math.max(needed, doubled))
  }

  #lengthMax(): number {
    return this.limit?.lengthMax(this) ?? Number.POSITIVE_INFINITY
  }

  #numberLine(marker: number, n: number): void {
    const at = this.#ensureCapacity(headerBytesMax)
    this.bytes[at] = marker
    this.#lineEnd(writeInteger(this.bytes, at + 1, n))
  }

  /** Writes `$length`, ensures capacity for the body and CRLF, and returns the body's offset. */
  #bulkHeader(marker: number, length: number): number {
    let at = this.#ensureCapacity(headerBytesMax + length)
    const bytes = this.bytes
    bytes[at] = marker
    at = writeInteger(bytes, at + 1, length)
    bytes[at] = CR
    bytes[at + 1] = LF
    return at + 2
  }

  #lineEnd(at: number): void {
    const bytes = this.bytes
    bytes[at] = CR
    bytes[at + 1] = LF
    this.length = at + 2
  }

  #textLine(marker: number, text: string): void {
    const at = this.#ensureCapacity(text.length + 3)
    const bytes = this.bytes
    bytes[at] = marker
    for (let k = 0; k < text.length; k++) {
      const byte = text.charCodeAt(k)
      bytes[at + 1 + k] = byte === CR || byte === LF ? 32 : byte
    }
    this.#lineEnd(at + 1 + text.length)
  }

  #nil(marker: number): void {
    if (this.protocol === 2) {
      this.#numberLine(marker, -1)
      return
    }
    const at = this.#ensureCapacity(3)
    this.bytes[at] = 95
    this.#lineEnd(at + 1)
  }

  #insertHeader(mark: number, marker: number, count: number): void {
    const headerBytes = decimalWidth(count) + 3
    const end = this.#ensureCapacity(headerBytes)
    const bytes = this.bytes
    bytes.copyWithin(mark + headerBytes, mark, end)
    bytes[mark] = marker
    const at = writeInteger(bytes, mark + 1, count)
    bytes[at] = CR
    bytes[at + 1] = LF
    this.length = end + headerBytes
  }
}

/** Writes a safe integer in decimal and returns where it ends. */
function writeInteger(bytes: Buffer, at: number, n: number): number {
  if (n >= 0 && n < 10) {
    bytes[at] = ZERO + n
    return at + 1
  }
  const end = at + decimalWidth(n)
  writeDecimal(bytes, end, n)
  return end
}

function writeLatin1(bytes: Buffer, at: number, text: string): void {
  if (text.length > loopCopyMax) {
    bytes.write(text, at, 'latin1')
    return
  }
  // Scripts produce every V8 string representation, so `text.charCodeAt` would be a slow megamorphic lookup.
  for (let k = 0, { length } = text; k < length; k++)
    bytes[at + k] = String.prototype.charCodeAt.call(text, k)
}

// In-place decimal formatting of safe integers, without allocating strings.

/** Number of characters of a safe integer in decimal. */
export function decimalWidth(n: number): number {
  let width = n < 0 ? 2 : 1
  const size = Math.abs(n)
  for (let limit = 10; size >= limit; limit *= 10) width++
  return width
}

/** Writes a safe integer that ends before `end`; it takes `decimalWidth` bytes. */
export function writeDecimal(bytes: Uint8Array, end: number, n: number): void {
  let rest = Math.abs(n)
  while (rest > 0x7fffffff) {
    const tenth = Math.floor(rest / 10)
    bytes[--end] = 48 + (rest - tenth * 10)
    rest = tenth
  }
  let small = rest | 0
  do {
    const tenth = (small / 10) | 0
    bytes[--end] = 48 + (small - tenth * 10)
    small = tenth
  } while (small > 0)
  if (n < 0) bytes[end - 1] = 45
}
