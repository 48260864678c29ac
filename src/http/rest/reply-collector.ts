/**
 * Collects the RESP2 replies of one REST request from chunks of any size. Each line is scanned once, and replies that
 * arrive in a single chunk are not copied.
 */
import type { Buffer } from 'node:buffer'
import { InputBuffer, ReplyToken } from '../../../resp/index.ts'

const token = new ReplyToken()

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
    while (this.#remaining > 0 && token.tryRead(bytes, this.#at, end)) {
      this.#at = token.next
      this.#remaining += token.childCount - 1
    }
    if (this.#remaining === 0 && this.#at <= end) return bytes === chunk ? chunk : bytes.subarray(0, end)
    input.settle()
    return undefined
  }
}
