/**
 * Converts RESP2 replies to Upstash JSON: `{"result":...}` or `{"error":"..."}`. No intermediate values are built, so
 * integers keep all 64 bits.
 *
 * Escaping can make a binary value six times as long, and heap exhaustion kills the process, so long output is moved
 * off-heap in chunks.
 */
import { Buffer } from 'node:buffer'
import { ReplyToken } from '../../../resp/index.ts'

export const JSON_BYTES_MAX = 64 * 2 ** 20
/** A multiple of three, so that base64 needs no padding between chunks. */
export const CHUNK_BYTES = 3 * 2 ** 14

const MINUS = 45
const LETTER_K = 75
const LETTER_O = 79
const token = new ReplyToken()

/** Undefined if the JSON would exceed `JSON_BYTES_MAX`. */
type Body = string | Buffer | undefined

export class JsonReplies {
  readonly #bytes: Buffer
  readonly #isBase64: boolean
  #at = 0
  /** The output so far is `#chunks` followed by `#text`. */
  readonly #chunks: Buffer[] = []
  #chunksBytes = 0
  #text = ''

  constructor(bytes: Buffer, isBase64: boolean) {
    this.#bytes = bytes
    this.#isBase64 = isBase64
  }

  get isError(): boolean {
    return this.#bytes[this.#at] === MINUS
  }

  /** The replies that were neither read nor skipped. */
  get remaining(): Buffer {
    return this.#bytes.subarray(this.#at)
  }

  #isWithinLimit(): boolean {
    return this.#chunksBytes <= JSON_BYTES_MAX
  }

  /** The next reply. */
  convertNext(): Body {
    this.#reply()
    return this.#end('\n')
  }

  /** All remaining replies, as an array. */
  convertAll(): Body {
    for (let separator = '['; this.#at < this.#bytes.length && this.#isWithinLimit(); separator = ',') {
      this.#add(separator)
      this.#reply()
    }
    return this.#end(']\n')
  }

  /** Skips a status reply, or the header of an array. */
  skipLine(): void {
    this.#at = token.read(this.#bytes, this.#at).next
  }

  #reply(): void {
    const { isError } = this
    if (!isError) this.#add('{"result":')
    const length = this.#value(true)
    if (length > 0) this.#elements(length)
    if (!isError) this.#add('}')
  }

  /** Iterative, because a script can nest its reply deeper than the stack allows. */
  #elements(count: number): void {
    const remaining = [count]
    while (remaining.length > 0 && this.#isWithinLimit()) {
      remaining[remaining.length - 1]!--
      const length = this.#value(false)
      if (length > 0) remaining.push(length)
      else {
        for (; remaining.at(-1) === 0; remaining.pop()) this.#add(']')
        if (remaining.length > 0) this.#add(',')
      }
    }
  }

  /** Adds a value, or only the start of an array. Returns the number of elements that must follow. */
  #value(isTop: boolean): number {
    const bytes = this.#bytes
    const { type, start, end, childCount, next } = token.read(bytes, this.#at)
    this.#at = next
    if (type === 'nil') this.#add('null')
    else if (type === 'aggregate') this.#add(childCount === 0 ? '[]' : '[')
    else if (type === 'integer') this.#add(bytes.toString('latin1', start, end))
    else if (type === 'error') {
      this.#add('{"error":')
      this.#string(start, end, false)
      this.#add('}')
    } else {
      // The Upstash SDK accepts a plain OK only at the top level. Inside an array it would decode OK as base64.
      const isOk = end - start === 2 && bytes[start] === LETTER_O && bytes[start + 1] === LETTER_K
      if (isOk && isTop && type === 'simple') this.#add('"OK"')
      else this.#string(start, end, this.#isBase64)
    }
    return childCount
  }

  #string(start: number, end: number, isBase64: boolean): void {
    const bytes = this.#bytes
    this.#add('"')
    for (let at = start, cut = 0; at < end && this.#isWithinLimit(); at = cut) {
      cut = Math.min(at + CHUNK_BYTES, end)
      if (!isBase64 && cut < end) cut = characterStart(bytes, cut)
      const text = bytes.toString(isBase64 ? 'base64' : 'utf8', at, cut)
      this.#add(isBase64 ? text : JSON.stringify(text).slice(1, -1))
    }
    this.#add('"')
  }

  #add(text: string): void {
    this.#text += text
    if (this.#text.length < CHUNK_BYTES) return
    const chunk = Buffer.from(this.#text)
    this.#chunks.push(chunk)
    this.#chunksBytes += chunk.length
    this.#text = ''
  }

  #end(text: string): Body {
    if (this.#chunks.length === 0) return this.#text + text
    return this.#isWithinLimit()
      ? Buffer.concat([...this.#chunks, Buffer.from(this.#text + text)])
      : undefined
  }
}

/** Where the UTF-8 character of this byte begins. A character has at most three continuation bytes. */
function characterStart(bytes: Buffer, at: number): number {
  for (let start = at; start >= at - 3; start--) if ((bytes[start]! & 0xc0) !== 0x80) return start
  return at
}
