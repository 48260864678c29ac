/**
 * Builds Lua strings by concatenation and from bytes. Every string is charged to the memory limit before it is
 * allocated.
 */
import { charge, step } from './limits.ts'
import { numberText, parseNumber } from './numbers.ts'
import type { Value } from './values.ts'

/**
 * V8 concatenates lazily and allocates on first read. Longer results are flattened immediately, so they are allocated
 * when charged.
 */
const LAZY_LENGTH_MAX = 256
/** Node.js puts longer strings outside the heap, where the memory limit would not see them. */
const CHUNK_BYTES = 2 ** 19
const SHORT_LENGTH_MAX = 12

/** Keeps the optimizer from eliminating the read in `allocated`. */
const lastRead = { code: 0 }

/** Charges a string that may be a rope, and reads it to make V8 flatten it now. */
export function allocated(text: string): string {
  if (text.length <= LAZY_LENGTH_MAX) return text
  charge(text.length)
  lastRead.code = text.charCodeAt(text.length >> 1)
  return text
}

export function joined(a: string, b: string): string {
  return allocated(a + b)
}

/**
 * V8 has many string representations. Once a call site has seen five, `text.charCodeAt` becomes a megamorphic lookup
 * per character.
 */
export function byteAt(text: string, at: number): number {
  return String.prototype.charCodeAt.call(text, at)
}

export class StringBuilder {
  length = 0
  #chunks: string[] | undefined
  #last = ''

  add(text: string): void {
    this.length += text.length
    if (this.length <= LAZY_LENGTH_MAX) this.#last += text
    else if (text !== '') {
      charge(text.length)
      this.#chunks ??= []
      // Join short chunks periodically, because their overhead exceeds their content.
      if (this.#chunks.push(text) > 1024 + (this.length >> 5)) this.#last = this.text()
    }
  }

  text(): string {
    const chunks = this.#chunks
    if (chunks === undefined) return this.#last
    charge(this.length)
    this.#chunks = undefined
    chunks.unshift(this.#last)
    // `join` returns a single chunk without flattening it.
    return chunks.length > 2 ? chunks.join('') : joined(this.#last, chunks[1]!)
  }
}

export function textOfBytes(bytes: Buffer, start: number, end: number): string {
  const length = end - start
  if (length <= 3) {
    if (length === 3) return String.fromCharCode(bytes[start]!, bytes[start + 1]!, bytes[start + 2]!)
    if (length === 2) return String.fromCharCode(bytes[start]!, bytes[start + 1]!)
    return length === 0 ? '' : String.fromCharCode(bytes[start]!)
  }
  if (length <= SHORT_LENGTH_MAX && start + SHORT_LENGTH_MAX <= bytes.length)
    return shortText(bytes, start).slice(0, length)
  charge(length)
  if (length <= CHUNK_BYTES) return bytes.toString('latin1', start, end)
  const chunks: string[] = []
  for (let at = start; at < end; at += CHUNK_BYTES)
    chunks.push(bytes.toString('latin1', at, Math.min(end, at + CHUNK_BYTES)))
  return chunks.join('')
}

/** Faster than a call into Node.js. */
function shortText(b: Buffer, at: number): string {
  // biome-ignore format: twelve bytes in a row
  return String.fromCharCode(
    b[at]!, b[at + 1]!, b[at + 2]!, b[at + 3]!, b[at + 4]!, b[at + 5]!,
    b[at + 6]!, b[at + 7]!, b[at + 8]!, b[at + 9]!, b[at + 10]!, b[at + 11]!,
  )
}

/** Truncates at the first NUL, like a C string. */
export function truncateAtNul(text: string): string {
  const end = text.indexOf('\0')
  return end === -1 ? text : text.slice(0, end)
}

/** Returns undefined if the value is neither a string nor a number. */
export function toText(value: Value): string | undefined {
  if (typeof value === 'string') return value
  if (typeof value !== 'number') return undefined
  if ((value | 0) === value && value !== 0) return `${value}`
  step(10)
  return numberText(value)
}

export function toNumber(value: Value): number | undefined {
  if (typeof value === 'number') return value
  if (typeof value !== 'string') return undefined
  step(value.length >> 3)
  return parseNumber(value)
}

/** Replaces each character that has an entry in `escapes`, which is indexed by character code. */
export function escaped(text: string, escapes: readonly (string | undefined)[]): string {
  let out: StringBuilder | undefined
  let start = 0
  for (let at = 0; at < text.length; at++) {
    if ((at & 63) === 63) step(8)
    const replacement = escapes[byteAt(text, at)]
    if (replacement === undefined) continue
    out ??= new StringBuilder()
    out.add(text.slice(start, at))
    out.add(replacement)
    start = at + 1
  }
  out?.add(text.slice(start))
  return out?.text() ?? text
}
