/**
 * JSON replies [Machine]: turns RESP2 replies into the JSON of Upstash: `{"result":...}` or `{"error":"..."}`. It makes no values
 * in between, so integers keep all their 64 bits.
 */
import type { Buffer } from 'node:buffer'
import { ARRAY, BULK, ERROR, INTEGER, lengthOf, lineEndOf } from './reply-collector.ts'

const [LETTER_K, LETTER_O] = [75, 79]

export class JsonReplies {
  readonly #bytes: Buffer
  readonly #isBase64: boolean
  #at = 0

  constructor(bytes: Buffer, isBase64: boolean) {
    this.#bytes = bytes
    this.#isBase64 = isBase64
  }

  get isError(): boolean {
    return this.#bytes[this.#at] === ERROR
  }

  /** The next reply. */
  one(): string {
    return this.isError ? this.#value(true) : `{"result":${this.#value(true)}}`
  }

  /** All remaining replies, as an array. */
  all(): string {
    let text = `[${this.one()}`
    while (this.#at < this.#bytes.length) text += `,${this.one()}`
    return `${text}]`
  }

  /** Skips a status reply, or the header of an array. */
  skipLine(): void {
    this.#at = lineEndOf(this.#bytes, this.#at, this.#bytes.length) + 2
  }

  #value(isTop: boolean): string {
    const bytes = this.#bytes
    const marker = bytes[this.#at]
    const start = this.#at + 1
    this.skipLine()
    const end = this.#at - 2
    if (marker === INTEGER) return bytes.toString('latin1', start, end)
    if (marker === ERROR) return JSON.stringify({ error: bytes.toString('utf8', start, end) })
    if (marker !== BULK && marker !== ARRAY) {
      // The SDK takes a plain OK only at the top of a result. Inside an array it would decode OK as base64.
      const isOk = isTop && end - start === 2 && bytes[start] === LETTER_O && bytes[start + 1] === LETTER_K
      return isOk ? '"OK"' : this.#string(start, end)
    }
    const length = lengthOf(bytes, start, end)
    if (length === -1) return 'null'
    if (marker === ARRAY) return this.#array(length)
    this.#at += length + 2
    return this.#string(end + 2, end + 2 + length)
  }

  #array(length: number): string {
    const values: string[] = []
    for (let i = 0; i < length; i++) values.push(this.#value(false))
    return `[${values.join()}]`
  }

  #string(start: number, end: number): string {
    if (this.#isBase64) return `"${this.#bytes.toString('base64', start, end)}"`
    return JSON.stringify(this.#bytes.toString('utf8', start, end))
  }
}
