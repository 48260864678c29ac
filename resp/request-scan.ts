/**
 * Scans ahead in a pipeline to find the first key of each upcoming request.
 *
 * This lets about 30 keys be prefetched together instead of taking their cache misses one at a time. The scan stops at
 * anything other than a complete, ordinary multibulk request. The result is only a hint, so a misparsed request merely
 * runs more slowly.
 */

import type { Buffer } from 'node:buffer'

const REQUESTS_MAX = 32
const ARGUMENTS_MAX = 64
const KEY_BYTES_MAX = 256
const POSITION_MAX = 2 ** 31 - 1
/** `EVALSHA sha1 numkeys key` is recognized by the length of argument 1 and the letter before `\r\n$40\r\n`. */
const SHA_BYTES = 40
const SHA_HEAD_BYTES = 8
const LETTER_A = 1
const STAR = 42
const DOLLAR = 36
const CR = 13

export class RequestScan {
  bytes: Buffer | null
  /** The first key of each scanned request is bytes[starts[i], ends[i]); requests without one are left out. */
  readonly starts: Int32Array
  readonly ends: Int32Array
  /** Range of argument 2 of each request, or [0, 0) if it was not recorded. */
  readonly nextStarts: Int32Array
  readonly nextEnds: Int32Array
  count: number
  /** Requests that begin before this position were scanned. */
  until: number
  #end: number

  constructor() {
    this.bytes = null
    this.starts = new Int32Array(REQUESTS_MAX)
    this.ends = new Int32Array(REQUESTS_MAX)
    this.nextStarts = new Int32Array(REQUESTS_MAX)
    this.nextEnds = new Int32Array(REQUESTS_MAX)
    this.count = 0
    this.until = 0
    this.#end = 0
  }

  /** `from` must be the start of a request. */
  scan(bytes: Buffer, from: number, end: number): void {
    this.bytes = bytes
    this.count = 0
    let at = from
    for (let seen = 0; seen < REQUESTS_MAX; seen++) {
      at = this.#request(bytes, at, end)
      if (at < 0) {
        this.until = end
        return
      }
    }
    this.until = at
  }

  /** Treats all requests as scanned, until `clear`. */
  skipAll(): void {
    this.until = POSITION_MAX
  }

  /** Clears the result. */
  clear(): void {
    this.bytes = null
    this.count = 0
    this.until = 0
  }

  /** Scans the request at `at`. Returns the start of the next one, or -1 to stop. */
  #request(bytes: Buffer, at: number, end: number): number {
    if (at + 3 >= end || bytes[at] !== STAR) return -1
    let argumentCount = 0
    for (at++; at < end && bytes[at] !== CR; at++) argumentCount = argumentCount * 10 + bytes[at]! - 48
    if (!(argumentCount >= 1 && argumentCount <= ARGUMENTS_MAX)) return -1
    at += 2
    let hasKey = false
    let keyAt = 1
    for (let argument = 0; argument < argumentCount; argument++) {
      at = this.#argument(bytes, at, end)
      if (at < 0) return -1
      if (argument === 1 && this.#end - at === SHA_BYTES && bytes[at - SHA_HEAD_BYTES]! % 32 === LETTER_A)
        keyAt = 3
      if (argument === keyAt) hasKey = this.#recordKey(at)
      else if (argument === 2 && hasKey) this.#recordNextArg(at)
      at = this.#end + 2
    }
    return at <= end ? at : -1
  }

  /** Parses the bulk header at `at`. Returns the argument's start and sets `#end`, or returns -1. */
  #argument(bytes: Buffer, at: number, end: number): number {
    if (at + 3 >= end || bytes[at] !== DOLLAR) return -1
    let length = bytes[at + 1]! - 48
    for (at += 2; at < end && bytes[at] !== CR; at++) length = length * 10 + bytes[at]! - 48
    this.#end = at + 2 + length
    return length >= 0 && this.#end <= end ? at + 2 : -1
  }

  #recordKey(start: number): boolean {
    if (this.#end - start > KEY_BYTES_MAX) return false
    this.starts[this.count] = start
    this.ends[this.count] = this.#end
    this.nextStarts[this.count] = 0
    this.nextEnds[this.count++] = 0
    return true
  }

  #recordNextArg(start: number): void {
    if (this.#end - start > KEY_BYTES_MAX) return
    this.nextStarts[this.count - 1] = start
    this.nextEnds[this.count - 1] = this.#end
  }
}
