/**
 * The arguments of one request, stored as offsets into the receive buffer.
 *
 * One Args is reused for every request of a connection or of the whole node, so parsing and reading arguments do not
 * allocate. The bytes are borrowed and valid only until the command returns. Use `copy` to keep an argument.
 */

import { Buffer } from 'node:buffer'
import { equalBytes } from './bytes.ts'

// V8 stores typed arrays of up to 64 bytes on its heap, so retaining many requests uses no off-heap memory.
const offsetsMin = 16
const offsetsKeptMax = 4096
const EMPTY_BUFFER: Buffer = Buffer.alloc(0)

export class Args {
  bytes: Buffer
  count: number
  starts: Int32Array
  ends: Int32Array
  /** The request as received is bytes[requestStart, requestEnd). */
  requestStart: number
  requestEnd: number

  constructor() {
    this.bytes = EMPTY_BUFFER
    this.count = 0
    this.starts = new Int32Array(offsetsMin)
    this.ends = new Int32Array(offsetsMin)
    this.requestStart = 0
    this.requestEnd = 0
  }

  /** Builds a new request, encoded as a client would send it. */
  static from(...parts: (string | Buffer | number)[]): Args {
    return Args.fromList(parts)
  }

  /** Like `from`, for lists too long to spread into a call. */
  static fromList(parts: readonly (string | Buffer | number)[]): Args {
    const args = new Args()
    const chunks: Buffer[] = [Buffer.from(`*${parts.length}\r\n`, 'latin1')]
    let at = chunks[0]!.length
    for (const part of parts) {
      const body = typeof part === 'object' ? part : Buffer.from(String(part), 'latin1')
      const header = Buffer.from(`$${body.length}\r\n`, 'latin1')
      chunks.push(header, body, lineEnd)
      at += header.length
      args.push(at, at + body.length)
      at += body.length + 2
    }
    args.bytes = Buffer.concat(chunks)
    args.requestEnd = at
    return args
  }

  length(i: number): number {
    return this.ends[i]! - this.starts[i]!
  }

  /** Compares argument i with `keyword`, ignoring case. `keyword` must be uppercase. */
  is(i: number, keyword: string): boolean {
    const start = this.starts[i]!
    const length = this.ends[i]! - start
    if (length !== keyword.length) return false
    const bytes = this.bytes
    for (let k = 0; k < length; k++) {
      let byte = bytes[start + k]!
      if (byte >= 97 && byte <= 122) byte -= 32
      if (byte !== keyword.charCodeAt(k)) return false
    }
    return true
  }

  equals(i: number, bytes: Uint8Array, start: number, end: number): boolean {
    const from = this.starts[i]!
    const length = this.ends[i]! - from
    return length === end - start && equalBytes(this.bytes, from, bytes, start, length)
  }

  /** Argument i as a latin1 string: one character per byte. */
  text(i: number): string {
    return this.bytes.toString('latin1', this.starts[i]!, this.ends[i]!)
  }

  /** A copy of argument i that may outlive the request. */
  copy(i: number): Buffer {
    const start = this.starts[i]!
    const length = this.ends[i]! - start
    const result = Buffer.allocUnsafeSlow(length)
    this.bytes.copy(result, 0, start, start + length)
    return result
  }

  push(start: number, end: number): void {
    const count = this.count
    if (count === this.starts.length) this.#grow()
    this.starts[count] = start
    this.ends[count] = end
    this.count = count + 1
  }

  /** Releases the buffer, and the offset arrays if an unusually long request grew them. */
  clear(): void {
    this.bytes = EMPTY_BUFFER
    this.count = 0
    if (this.starts.length > offsetsKeptMax) {
      this.starts = new Int32Array(offsetsMin)
      this.ends = new Int32Array(offsetsMin)
    }
  }

  /** Prepares for the next request. It is almost always in the same buffer, which is therefore kept until `clear`. */
  reuse(): void {
    this.count = 0
    if (this.starts.length > offsetsKeptMax) this.clear()
  }

  /** Swaps offsets with another Args without copying; bytes and request bounds stay. */
  swapOffsets(other: Args): void {
    const { starts, ends, count } = this
    this.starts = other.starts
    this.ends = other.ends
    this.count = other.count
    other.starts = starts
    other.ends = ends
    other.count = count
  }

  /** Adjusts the offsets after the bytes have moved toward the front by `distance`. */
  shift(distance: number): void {
    const starts = this.starts
    const ends = this.ends
    for (let i = 0; i < this.count; i++) {
      starts[i] = starts[i]! - distance
      ends[i] = ends[i]! - distance
    }
  }

  #grow(): void {
    const starts = new Int32Array(this.starts.length * 2)
    const ends = new Int32Array(this.ends.length * 2)
    starts.set(this.starts)
    ends.set(this.ends)
    this.starts = starts
    this.ends = ends
  }
}

const lineEnd: Buffer = Buffer.from('\r\n', 'latin1')
