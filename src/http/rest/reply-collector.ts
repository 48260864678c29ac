/**
 * Collects the RESP2 replies of one REST request from chunks of any size. Each line is scanned once, and replies that
 * arrive in a single chunk are not copied.
 */
import type { Buffer } from 'node:buffer'
import { InputBuffer } from '../../../resp/index.ts'

export const [BULK, ARRAY, ERROR, INTEGER] = [36, 42, 45, 58]
const [CR, MINUS, ZERO] = [13, 45, 48]

export class ReplyCollector {
  readonly #input = new InputBuffer()
  /** Number of values still expected, including the elements of open arrays. */
  #remaining: number
  /** Where the next value begins; beyond the input while a string is incomplete. */
  #at = 0

  constructor(count: number) {
    this.#remaining = count
  }

  get length(): number {
    return this.#input.end
  }

  /** Returns all replies if `chunk` completes them. The result is valid only as long as `chunk` is. */
  add(chunk: Buffer): Buffer | undefined {
    const input = this.#input
    input.append(chunk, 0)
    const { bytes, end } = input
    for (; this.#remaining > 0; this.#remaining--) {
      const start = this.#at
      const lineEnd = lineEndOf(bytes, start, end)
      if (lineEnd >= end) break
      this.#at = lineEnd + 2
      const length =
        bytes[start] === BULK || bytes[start] === ARRAY ? lengthOf(bytes, start + 1, lineEnd) : -1
      if (length === -1) continue
      if (bytes[start] === BULK) this.#at += length + 2
      else this.#remaining += length
    }
    if (this.#remaining === 0 && this.#at <= end) return bytes === chunk ? chunk : bytes.subarray(0, end)
    input.settle()
    return undefined
  }
}

/** The index of the next carriage return, or at least `end`. */
export function lineEndOf(bytes: Buffer, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== CR) at++
  return at
}

/** Parses a RESP length. Returns -1 for null. */
export function lengthOf(bytes: Buffer, start: number, end: number): number {
  if (bytes[start] === MINUS) return -1
  let length = 0
  for (let at = start; at < end; at++) length = length * 10 + bytes[at]! - ZERO
  return length
}
