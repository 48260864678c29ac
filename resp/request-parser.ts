/**
 * Parses RESP multibulk and inline requests exactly as Redis 7.4 does.
 *
 * Requests are parsed in place, and each argument is a pair of offsets. A partial request resumes where it stopped, so
 * even a million arguments in small chunks take linear time. Every length is validated as soon as it is read, and
 * memory grows only with the bytes actually received.
 *
 * Redis quirks are preserved: a NUL byte stops the search for a line end, so the line never completes, and neither the
 * byte after a header's CR nor the two bytes after an argument are checked.
 */
import { Buffer } from 'node:buffer'
import { Args } from './args.ts'
import { releaseLarge, takeLarge } from './large-buffers.ts'
import type { RequestScan } from './request-scan.ts'

export interface ParserLimits {
  argumentsMax: number
  bulkBytesMax: number
  /** Longest inline line and longest header line; Redis' PROTO_INLINE_MAX_SIZE. */
  inlineBytesMax: number
  /** Limit for an incomplete request; beyond it the connection is closed without a reply. */
  queryBytesMax: number
  /** Limits before authentication (CVE-2021-32675). */
  unauthenticated: { argumentsMax: number; bulkBytesMax: number; queryBytesMax: number }
}

export function defaultParserLimits(): ParserLimits {
  return {
    argumentsMax: 1048576,
    bulkBytesMax: 536870912,
    inlineBytesMax: 65536,
    queryBytesMax: 1073741824,
    unauthenticated: { argumentsMax: 10, bulkBytesMax: 16384, queryBytesMax: 1048576 },
  }
}

export const READY = 0
export const NEED_MORE = 1
export const FAILED = 2
export type ParseResult = typeof READY | typeof NEED_MORE | typeof FAILED

const STAR = 42
const DOLLAR = 36
const CR = 13
const LF = 10
const digitsFastMax = 9

/** Results of `#readHeader` other than a length. */
const INCOMPLETE = -1
const INVALID = -2
const SKIP = -3

export class RequestParser {
  /** After FAILED: the error reply without its dash, or '' if the connection must be closed without a reply. */
  error: string
  readonly #limits: ParserLimits
  readonly #input: InputBuffer
  /** Where parsing continues; from input.start to here the bytes belong to the incomplete request. */
  #at: number
  /** Number of arguments still to be read. 0 between requests. */
  #remaining: number
  /** Length of the current argument; -1 until its header was read. */
  #bulkLength: number
  /** How far the line that starts at #at was searched for its end. */
  #searched: number
  /** Holds a partial request's offsets, so that other connections can use the caller's Args. Allocated lazily. */
  #partial: Args | null

  constructor(limits: ParserLimits) {
    this.error = ''
    this.#limits = limits
    this.#input = new InputBuffer()
    this.#at = 0
    this.#remaining = 0
    this.#bulkLength = -1
    this.#searched = 0
    this.#partial = null
  }

  /** Bytes received that are not part of a completed request. */
  get pendingBytes(): number {
    return this.#input.end - this.#input.start
  }

  /** Memory held between chunks. */
  get bufferBytes(): number {
    return this.#input.ownBytes
  }

  /** Estimates the final size of the partial request, assuming that its remaining arguments are like those so far. */
  get expectedBytes(): number {
    if (this.#remaining === 0) return this.pendingBytes
    const knownBytes = this.#at - this.#input.start + Math.max(0, this.#bulkLength)
    const knownCount = this.#partial!.count + 1
    const bytes = Math.ceil((knownBytes * (knownCount + this.#remaining - 1)) / knownCount)
    return Math.min(bytes, this.#limits.queryBytesMax)
  }

  /** Puts back the request that `next` has just returned. */
  unread(args: Args): void {
    this.#at -= args.requestEnd - args.requestStart
    this.#searched = this.#at
    this.#input.start = this.#at
  }

  feed(chunk: Buffer, start = 0, end = chunk.length): void {
    // The total length is known only during the last argument; before that the buffer doubles.
    const wanted =
      this.#remaining === 1 && this.#bulkLength >= 0 ? this.#at - this.#input.start + this.#bulkLength + 2 : 0
    this.#shift(this.#input.append(chunk, wanted, start, end))
  }

  /** Call this after the last `next` of a chunk: it releases the chunk's memory. */
  endOfChunk(): void {
    this.#shift(this.#input.settle())
  }

  /** Where the next request begins, if no request is incomplete. */
  get position(): number {
    return this.#at
  }

  /** Fills `scan` with the requests that begin at `from`; false if there are too few to be useful. */
  lookAhead(scan: RequestScan, from = this.#at): boolean {
    const input = this.#input
    if (this.#remaining > 0) return false
    scan.scan(input.bytes, from, input.end)
    return scan.count > 1
  }

  next(args: Args, isAuthenticated: boolean): ParseResult {
    const input = this.#input
    args.reuse()
    if (this.#remaining === 0 && isAuthenticated && this.#readFast(args)) return READY
    while (true) {
      let result: ParseResult
      if (this.#remaining > 0) {
        args.swapOffsets((this.#partial ??= new Args()))
        result = this.#readArguments(args, isAuthenticated)
      } else if (this.#at >= input.end) {
        return NEED_MORE
      } else if (input.bytes[this.#at] !== STAR) {
        result = this.#readInline(args)
      } else {
        const count = this.#readCount(isAuthenticated)
        if (count === SKIP) continue
        if (count < 0) return count === INVALID ? FAILED : this.#needMore(isAuthenticated)
        result = this.#readArguments(args, isAuthenticated)
      }
      if (result === NEED_MORE) return this.#needMore(isAuthenticated)
      // An empty line is skipped.
      if (result === FAILED || args.count > 0) return result
    }
  }

  /**
   * Fast path for a complete request with up to nine arguments under 10,000 bytes each. Consumes nothing if it returns
   * false.
   */
  #readFast(args: Args): boolean {
    const { bytes, end } = this.#input
    let at = this.#at
    if (at + 3 >= end || bytes[at] !== STAR || bytes[at + 2] !== CR) return false
    const count = bytes[at + 1]! - 48
    if (count < 1 || count > 9) return false
    const { ends, starts } = args
    const { bulkBytesMax } = this.#limits
    at += 4
    for (let i = 0; i < count; i++) {
      if (at + 5 >= end || bytes[at] !== DOLLAR) return false
      let length = bytes[at + 1]! - 48
      if (length >>> 0 > 9) return false
      at += 2
      for (let digit = bytes[at]! - 48; digit !== CR - 48; digit = bytes[++at]! - 48) {
        if (digit >>> 0 > 9 || length === 0 || length > 999) return false
        length = length * 10 + digit
      }
      starts[i] = at + 2
      ends[i] = at + 2 + length
      at += length + 4
      if (at > end || length > bulkBytesMax) return false
    }
    args.count = count
    this.#finish(args, at)
    return true
  }

  /** Reads `*count`; a request with a count of zero or less is skipped. */
  #readCount(isAuthenticated: boolean): number {
    const limits = this.#limits
    const count = this.#readHeader(STAR, 'too big mbulk count string')
    if (count === INCOMPLETE || count === INVALID) return count
    if (count === SKIP || count === 0) {
      this.#input.start = this.#at
      return SKIP
    }
    if (!(count <= limits.argumentsMax)) return this.#protocolError('invalid multibulk length')
    if (count > limits.unauthenticated.argumentsMax && !isAuthenticated) {
      return this.#protocolError('unauthenticated multibulk length')
    }
    this.#remaining = count
    return count
  }

  /** Reads arguments until the request is complete or no bytes are left. */
  #readArguments(args: Args, isAuthenticated: boolean): ParseResult {
    const input = this.#input
    const bytes = input.bytes
    const end = input.end
    const limits = this.#limits
    const bulkBytesMax = isAuthenticated
      ? limits.bulkBytesMax
      : Math.min(limits.bulkBytesMax, limits.unauthenticated.bulkBytesMax)
    let at = this.#at
    let remaining = this.#remaining
    let length = this.#bulkLength
    while (remaining > 0) {
      if (length < 0) {
        // Fast path for the usual header: `$` and up to nine digits.
        let cursor = at + 1
        let value = 0
        let digit = 0
        while (
          cursor < end &&
          (digit = bytes[cursor]! - 48) >= 0 &&
          digit <= 9 &&
          cursor - at <= digitsFastMax
        ) {
          value = value * 10 + digit
          cursor++
        }
        const isPlain =
          cursor + 1 < end &&
          bytes[cursor] === CR &&
          bytes[at] === DOLLAR &&
          (cursor - at === 2 || (cursor - at > 2 && bytes[at + 1] !== 48)) &&
          value <= bulkBytesMax
        if (isPlain) {
          length = value
          at = cursor + 2
        } else {
          this.#at = at
          this.#remaining = remaining
          length = this.#readBulkLength(isAuthenticated)
          if (length === INVALID) return FAILED
          if (length === INCOMPLETE) return this.#suspend(args, at, remaining, INCOMPLETE)
          at = this.#at
        }
      }
      if (end - at < length + 2) return this.#suspend(args, at, remaining, length)
      args.push(at, at + length)
      at += length + 2
      length = -1
      remaining--
    }
    this.#remaining = 0
    this.#bulkLength = -1
    this.#finish(args, at)
    return READY
  }

  #suspend(args: Args, at: number, remaining: number, length: number): ParseResult {
    this.#at = at
    this.#remaining = remaining
    this.#bulkLength = length
    args.swapOffsets((this.#partial ??= new Args()))
    return NEED_MORE
  }

  #readBulkLength(isAuthenticated: boolean): number {
    const limits = this.#limits
    const length = this.#readHeader(DOLLAR, 'too big bulk count string')
    if (length === INCOMPLETE || length === INVALID) return length
    if (length === SKIP || !(length <= limits.bulkBytesMax)) return this.#protocolError('invalid bulk length')
    if (length > limits.unauthenticated.bulkBytesMax && !isAuthenticated) {
      return this.#protocolError('unauthenticated bulk length')
    }
    return length
  }

  /**
   * Reads a header line at #at. Returns the length, NaN for an invalid number, SKIP for a negative one, INCOMPLETE or
   * INVALID.
   */
  #readHeader(marker: number, tooLong: string): number {
    const bytes = this.#input.bytes
    const start = this.#at
    const lineEnd = this.#findLineEnd(CR)
    if (lineEnd === INVALID) return this.#protocolError(tooLong)
    if (lineEnd === INCOMPLETE || lineEnd + 1 >= this.#input.end) return INCOMPLETE
    if (bytes[start] !== marker) return this.#protocolError(`expected '$', got '${printable(bytes[start]!)}'`)
    this.#at = lineEnd + 2
    this.#searched = this.#at
    return parseLength(bytes, start + 1, lineEnd)
  }

  #readInline(args: Args): ParseResult {
    const input = this.#input
    const start = this.#at
    const lineEnd = this.#findLineEnd(LF)
    if (lineEnd === INCOMPLETE) return NEED_MORE
    if (lineEnd === INVALID) {
      this.#protocolError('too big inline request')
      return FAILED
    }
    const hasReturn = lineEnd > start && input.bytes[lineEnd - 1] === CR
    this.#finish(args, lineEnd + 1)
    if (splitInline(args, input.bytes, start, hasReturn ? lineEnd - 1 : lineEnd)) return READY
    this.#protocolError('unbalanced quotes in request')
    return FAILED
  }

  /** Returns the end of the line at #at, INCOMPLETE, or INVALID if it is too long. Each byte is scanned once. */
  #findLineEnd(terminator: number): number {
    const bytes = this.#input.bytes
    const start = this.#at
    const longest = start + this.#limits.inlineBytesMax
    const stop = Math.min(this.#input.end, longest + 1)
    let cursor = Math.max(this.#searched, start)
    while (cursor < stop) {
      const byte = bytes[cursor]!
      if (byte === terminator) {
        this.#searched = cursor
        return cursor
      }
      if (byte === 0) break
      cursor++
    }
    this.#searched = cursor
    return this.#input.end > longest ? INVALID : INCOMPLETE
  }

  #finish(args: Args, at: number): void {
    args.bytes = this.#input.bytes
    args.requestStart = this.#input.start
    args.requestEnd = at
    this.#at = at
    this.#searched = at
    this.#input.start = at
  }

  #needMore(isAuthenticated: boolean): ParseResult {
    const { queryBytesMax, unauthenticated } = this.#limits
    const limit = isAuthenticated ? queryBytesMax : Math.min(queryBytesMax, unauthenticated.queryBytesMax)
    if (this.pendingBytes <= limit) return NEED_MORE
    this.error = ''
    return FAILED
  }

  #protocolError(text: string): number {
    this.error = `ERR Protocol error: ${text}`
    return INVALID
  }

  #shift(distance: number): void {
    if (distance === 0) return
    this.#at -= distance
    this.#searched = Math.max(0, this.#searched - distance)
    if (this.#remaining > 0) this.#partial?.shift(distance)
  }
}

/** Like Redis' string2ll, allows no plus sign or leading zeros. Returns SKIP if negative and NaN if malformed. */
function parseLength(bytes: Buffer, start: number, end: number): number {
  const isNegative = bytes[start] === 45
  const first = isNegative ? start + 1 : start
  const digits = end - first
  if (digits === 1 && bytes[first] === 48) return isNegative ? NaN : 0
  if (digits < 1 || digits > 19 || bytes[first] === 48) return NaN
  let value = 0
  for (let at = first; at < end; at++) {
    const digit = bytes[at]! - 48
    if (digit < 0 || digit > 9) return NaN
    value = value * 10 + digit
  }
  if (!isNegative) return value
  const isBelowInt64 = digits === 19 && bytes.toString('latin1', first, end) > '9223372036854775808'
  return isBelowInt64 ? NaN : SKIP
}

/** The byte as shown in an error reply: a line break would end the reply. */
function printable(byte: number): string {
  return byte === CR || byte === LF ? ' ' : String.fromCharCode(byte)
}

const DOUBLE_QUOTE = 34
const SINGLE_QUOTE = 39
const BACKSLASH = 92

/**
 * Splits the inline command in bytes[start, end) into `args`. Returns false if its quotes are unbalanced.
 *
 * Follows Redis' sdssplitargs: "..." supports \n \r \t \b \a \xHH and \any, '...' only \', and a closing quote must end
 * its token. A line without quotes is split in place. A line with quotes is copied once, and the unescaped arguments
 * are stored after the raw line.
 */
function splitInline(args: Args, bytes: Buffer, start: number, end: number): boolean {
  if (hasQuote(bytes, start, end)) return splitQuoted(args, bytes, start, end)
  let at = start
  while (true) {
    while (at < end && isSpace(bytes[at]!)) at++
    if (at >= end) return true
    const tokenStart = at
    while (at < end && !endsToken(bytes[at]!)) at++
    args.push(tokenStart, at)
  }
}

/** Copies a quoted line to a new buffer: first the raw line, which may be forwarded, then the unescaped arguments. */
function splitQuoted(args: Args, bytes: Buffer, start: number, end: number): boolean {
  const rawBytes = args.requestEnd - args.requestStart
  const copy = Buffer.allocUnsafe(rawBytes + (end - start))
  bytes.copy(copy, 0, args.requestStart, args.requestEnd)
  let at = start - args.requestStart
  const stop = end - args.requestStart
  args.bytes = copy
  args.requestStart = 0
  args.requestEnd = rawBytes
  const cursor: Cursor = { bytes: copy, at, stop, out: rawBytes }
  while (true) {
    at = cursor.at
    while (at < stop && isSpace(copy[at]!)) at++
    if (at >= stop) return true
    cursor.at = at
    const tokenStart = cursor.out
    if (!readToken(cursor)) return false
    args.push(tokenStart, cursor.out)
  }
}

interface Cursor {
  readonly bytes: Buffer
  at: number
  readonly stop: number
  out: number
}

function readToken(cursor: Cursor): boolean {
  const { bytes, stop } = cursor
  while (cursor.at < stop) {
    const byte = bytes[cursor.at]!
    if (endsToken(byte)) return true
    cursor.at++
    if (byte === DOUBLE_QUOTE) return readDoubleQuoted(cursor) && isAtTokenEnd(cursor)
    if (byte === SINGLE_QUOTE) return readSingleQuoted(cursor) && isAtTokenEnd(cursor)
    bytes[cursor.out++] = byte
  }
  return true
}

function readDoubleQuoted(cursor: Cursor): boolean {
  const { bytes, stop } = cursor
  while (cursor.at < stop) {
    const byte = bytes[cursor.at++]!
    if (byte === DOUBLE_QUOTE) return true
    if (byte === BACKSLASH && cursor.at < stop) bytes[cursor.out++] = readEscape(cursor)
    else bytes[cursor.out++] = byte
  }
  return false
}

function readSingleQuoted(cursor: Cursor): boolean {
  const { bytes, stop } = cursor
  while (cursor.at < stop) {
    let byte = bytes[cursor.at++]!
    if (byte === SINGLE_QUOTE) return true
    if (byte === BACKSLASH && cursor.at < stop && bytes[cursor.at] === SINGLE_QUOTE)
      byte = bytes[cursor.at++]!
    bytes[cursor.out++] = byte
  }
  return false
}

/** The byte for an escape sequence inside double quotes. */
function readEscape(cursor: Cursor): number {
  const { bytes, at, stop } = cursor
  const byte = bytes[at]!
  if (byte === 120 && at + 2 < stop) {
    const high = hexDigit(bytes[at + 1]!)
    const low = hexDigit(bytes[at + 2]!)
    if (high >= 0 && low >= 0) {
      cursor.at = at + 3
      return high * 16 + low
    }
  }
  cursor.at = at + 1
  switch (byte) {
    case 110:
      return 10
    case 114:
      return 13
    case 116:
      return 9
    case 98:
      return 8
    case 97:
      return 7
    default:
      return byte
  }
}

function isAtTokenEnd(cursor: Cursor): boolean {
  return cursor.at >= cursor.stop || isSpace(cursor.bytes[cursor.at]!)
}

function hasQuote(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at++) {
    const byte = bytes[at]!
    if (byte === DOUBLE_QUOTE || byte === SINGLE_QUOTE) return true
  }
  return false
}

/** C's isspace. */
function isSpace(byte: number): boolean {
  return byte === 32 || (byte >= 9 && byte <= 13)
}

/** As in Redis, vertical tab and form feed do not end an unquoted token. */
function endsToken(byte: number): boolean {
  return byte === 32 || byte === 10 || byte === 13 || byte === 9
}

function hexDigit(byte: number): number {
  if (byte >= 48 && byte <= 57) return byte - 48
  if (byte >= 97 && byte <= 102) return byte - 87
  if (byte >= 65 && byte <= 70) return byte - 55
  return -1
}

const EMPTY_BUFFER: Buffer = Buffer.alloc(0)
/** A connection without unread bytes keeps at most this much memory. */
const idleBytesMax = 16384
const shrinkBytesMin = 262144
const ownBytesMin = 1024

/**
 * Buffers a connection's unread input.
 *
 * Chunks are parsed in place. Only what remains unread after a batch of requests is copied, so a few bytes never pin a
 * whole socket chunk. Copying is amortized linear: the buffer doubles, and is compacted only when at least as many
 * bytes have been consumed as remain.
 */
export class InputBuffer {
  bytes: Buffer
  /** bytes[start, end) is unread. */
  start: number
  end: number
  #own: Buffer

  constructor() {
    this.bytes = EMPTY_BUFFER
    this.start = 0
    this.end = 0
    this.#own = EMPTY_BUFFER
  }

  /** Memory owned by this buffer. */
  get ownBytes(): number {
    return this.#own.length
  }

  /**
   * Adds a chunk and returns how far the unread bytes moved towards the front. `wantedBytes` is the known minimum length
   * that the unread bytes will reach, else 0.
   */
  append(chunk: Buffer, wantedBytes: number, start = 0, end = chunk.length): number {
    if (this.start === this.end) {
      const moved = this.start - start
      this.bytes = chunk
      this.start = start
      this.end = end
      return moved
    }
    const moved = this.#ensureCapacity(end - start, wantedBytes)
    chunk.copy(this.bytes, this.end, start, end)
    this.end += end - start
    return moved
  }

  /** Releases the chunk and any excess memory. Returns how far the unread bytes moved toward the front. */
  settle(): number {
    const live = this.end - this.start
    if (live === 0) {
      if (this.#own.length > idleBytesMax) this.#replaceOwn(EMPTY_BUFFER)
      const moved = this.start
      this.bytes = EMPTY_BUFFER
      this.start = 0
      this.end = 0
      return moved
    }
    if (this.bytes !== this.#own) return this.#ensureCapacity(0, 0)
    if (this.#own.length > shrinkBytesMin && live * 4 < this.#own.length) {
      return this.#moveTo(Math.max(live * 2, ownBytesMin))
    }
    return 0
  }

  #ensureCapacity(extra: number, wantedBytes: number): number {
    const live = this.end - this.start
    const needed = live + extra
    const isOwn = this.bytes === this.#own
    if (isOwn && this.end + extra <= this.#own.length) return 0
    if (needed <= this.#own.length && (!isOwn || this.start >= live)) return this.#moveInto(this.#own)
    // An announced length is trusted only in proportion to the bytes that have arrived.
    const plausible = Math.max(needed * 2, ownBytesMin)
    return this.#moveTo(wantedBytes >= needed && wantedBytes <= plausible ? wantedBytes : plausible)
  }

  #moveTo(size: number): number {
    return this.#moveInto(takeLarge(size))
  }

  #moveInto(target: Buffer): number {
    const moved = this.start
    this.bytes.copy(target, 0, this.start, this.end)
    if (target !== this.#own) this.#replaceOwn(target)
    this.bytes = target
    this.end -= moved
    this.start = 0
    return moved
  }

  /** The unread bytes of the old buffer were copied, so it can be reused. */
  #replaceOwn(buffer: Buffer): void {
    releaseLarge(this.#own)
    this.#own = buffer
  }
}
