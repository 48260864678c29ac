/**
 * A streaming RESP3 reply parser. The client needs RESP3 for push notifications from a leaving node, and redis-parser
 * supports only RESP2.
 *
 * Parsing resumes where the last chunk ended, so a long reply is parsed once. Memory is allocated only for bytes
 * actually received.
 */

const LINE_BYTES_MAX = 1024 * 1024
const DEPTH_MAX = 10_000
const CR = 13
const ZERO = 48
/** A verbatim string begins with its format: `txt:`. */
const FORMAT_BYTES = 4

export class ErrorReply extends Error {}

export interface ReplyListener {
  /** True if strings in the current reply should be returned as bytes. */
  wantsBytes(): boolean
  onReply(reply: unknown): void
  onPush(push: unknown[]): void
}

interface Aggregate {
  readonly type: string
  readonly count: number
  readonly items: unknown[]
}

const LINES: Readonly<Record<string, (text: string) => unknown>> = {
  '+': (text) => text,
  '-': (text) => new ErrorReply(text),
  ':': (text) => (Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text)),
  '(': BigInt,
  ',': (text) => Number(text.replace('inf', 'Infinity')),
  '#': (text) => text === 't',
  _: () => null,
}

export class ReplyReader {
  readonly #listener: ReplyListener
  readonly #open: Aggregate[] = []
  /** The beginning of an incomplete element. */
  #partial: Buffer[] = []
  #missingBytes = 0

  constructor(listener: ReplyListener) {
    this.#listener = listener
  }

  /** Throws if the bytes are not RESP3. */
  read(chunk: Buffer): void {
    this.#partial.push(chunk)
    this.#missingBytes -= chunk.length
    if (this.#missingBytes > 0) return
    const bytes = this.#partial.length === 1 ? chunk : Buffer.concat(this.#partial)
    this.#partial = []
    for (let at = 0; at < bytes.length;) {
      const end = this.#element(bytes, at)
      this.#missingBytes = end - bytes.length
      if (end > bytes.length) this.#partial.push(bytes.subarray(at))
      at = end
    }
  }

  /**
   * Parses one element and returns its end offset. An offset past the buffer means that it is incomplete and was not
   * consumed.
   */
  #element(bytes: Buffer, at: number): number {
    let lineEnd = at
    while (lineEnd < bytes.length && bytes[lineEnd] !== CR) lineEnd++
    if (lineEnd - at > LINE_BYTES_MAX) throw new Error('a line of the reply is too long')
    const body = lineEnd + 2
    if (body > bytes.length) return body
    const type = String.fromCharCode(bytes[at]!)
    if (type === '$' || type === '=') {
      const end = body + lengthAt(bytes, at + 1, lineEnd)
      if (end + 2 <= bytes.length)
        this.#add(this.#string(bytes, type === '=' ? body + FORMAT_BYTES : body, end))
      return end + 2
    }
    const parse = LINES[type]
    if (parse !== undefined) this.#add(parse(bytes.toString('utf8', at + 1, lineEnd)))
    else if ('*%~>'.includes(type)) this.#begin(type, lengthAt(bytes, at + 1, lineEnd))
    else throw new Error('the reply is not in the Redis protocol: is this the client port?')
    return body
  }

  #string(bytes: Buffer, start: number, end: number): string | Buffer {
    if (!this.#listener.wantsBytes()) return bytes.toString('utf8', start, end)
    // A short value must not keep its whole chunk alive.
    const view = bytes.subarray(start, end)
    return bytes.length <= Buffer.poolSize || view.length * 2 > bytes.length ? view : Buffer.from(view)
  }

  #begin(type: string, length: number): void {
    if (this.#open.length === DEPTH_MAX) throw new Error('the reply is nested too deeply')
    if (length > 0) this.#open.push({ type, count: type === '%' ? length * 2 : length, items: [] })
    else if (type !== '>') this.#add(type === '%' ? {} : [])
  }

  #add(element: unknown): void {
    let value = element
    while (this.#open.length > 0) {
      const { count, items, type } = this.#open.at(-1)!
      if (items.push(value) < count) return
      this.#open.pop()
      if (type === '>') return this.#listener.onPush(items)
      value = type === '%' ? objectOf(items) : items
    }
    this.#listener.onReply(value)
  }
}

function lengthAt(bytes: Buffer, start: number, end: number): number {
  let length = 0
  for (let at = start; at < end; at++) {
    const digit = bytes[at]! - ZERO
    if (digit < 0 || digit > 9 || at - start > 9) throw new Error('a length in the reply is not valid')
    length = length * 10 + digit
  }
  return length
}

/** With `fromEntries`, a field named `__proto__` is a field like any other. */
function objectOf(items: readonly unknown[]): object {
  const pairs: [string, unknown][] = []
  for (let i = 0; i < items.length; i += 2) pairs.push([String(items[i]), items[i + 1]])
  return Object.fromEntries(pairs)
}
