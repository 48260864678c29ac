/**
 * A backtracking matcher for Lua patterns. It counts steps, so a pathological pattern can be killed, unlike a
 * JavaScript regular expression.
 */
import { fail } from '../runtime/errors.ts'
import { charge, step } from '../runtime/limits.ts'
import { byteAt, truncateAtNul } from '../runtime/strings.ts'
import type { Value } from '../runtime/values.ts'

const NO_MATCH = -1
/** Sentinels for a capture's end offset. */
const [UNFINISHED, POSITION] = [-1, -2]
const CAPTURES_MAX = 32
const CARET = 94

export class Matcher {
  /** The bounds of the last match. */
  start = 0
  end = 0
  captureCount = 0
  readonly isAnchored: boolean
  readonly #text: string
  readonly #items: readonly Item[]
  /** Start and end of each capture. */
  readonly #bounds: number[] = []

  /** `mayAnchor`: a leading `^` is an anchor, as everywhere but in `gmatch`. */
  constructor(text: string, pattern: string, mayAnchor: boolean) {
    this.isAnchored = mayAnchor && pattern !== '' && pattern.charCodeAt(0) === CARET
    this.#text = text
    this.#items = itemsOf(pattern, this.isAnchored)
  }

  /** Finds the first match that begins at `from` or later. */
  search(from: number): boolean {
    const text = this.#text
    const head = this.#items[0]
    const leading =
      !this.isAnchored && (head?.kind === 'one' || head?.kind === '+') ? head.members : undefined
    for (let start = from; start <= text.length; start++) {
      if (leading !== undefined) start = skip(text, start, leading, 0)
      this.captureCount = 0
      this.start = start
      this.end = this.#match(start, 0)
      if (this.end !== NO_MATCH) return true
      if (this.isAnchored) break
    }
    return false
  }

  /** Without captures in the pattern, capture 0 is the whole match. */
  capture(i: number): string | number {
    if (i >= this.captureCount)
      return i === 0 ? this.#text.slice(this.start, this.end) : fail('invalid capture index')
    const start = this.#bounds[2 * i]!
    const end = this.#bounds[2 * i + 1]!
    if (end === UNFINISHED) fail('unfinished capture')
    return end === POSITION ? start + 1 : this.#text.slice(start, end)
  }

  captures(): Value[] {
    const values: Value[] = [this.capture(0)]
    for (let i = 1; i < this.captureCount; i++) values.push(this.capture(i))
    return values
  }

  /** Matches the items starting at `firstItem`. Returns the end offset, or NO_MATCH. */
  #match(from: number, firstItem: number): number {
    const text = this.#text
    const items = this.#items
    let at = from
    for (let i = firstItem; i < items.length && at !== NO_MATCH; i++) {
      const item = items[i]!
      const { kind, members } = item
      step(1)
      if (kind === 'one') at = isMember(text, at, members) ? at + 1 : NO_MATCH
      else if (kind === '+') return this.#longest(at + 1, skip(text, at, members, 1), i + 1)
      else if (kind === '*') return this.#longest(at, skip(text, at, members, 1), i + 1)
      else if (kind === '?') return this.#longest(at, isMember(text, at, members) ? at + 1 : at, i + 1)
      else if (kind === '-') return this.#shortest(at, members, i + 1)
      else if (kind === 'open' || kind === 'position')
        return this.#open(at, kind === 'open' ? UNFINISHED : POSITION, i + 1)
      else if (kind === 'close') return this.#close(at, i + 1)
      else at = this.#special(at, item)
    }
    return at
  }

  #longest(endMin: number, endMax: number, nextItem: number): number {
    let end = NO_MATCH
    for (let at = endMax; at >= endMin && end === NO_MATCH; at--) end = this.#match(at, nextItem)
    return end
  }

  #shortest(from: number, members: Uint8Array, nextItem: number): number {
    for (let at = from; ; at++) {
      const end = this.#match(at, nextItem)
      if (end !== NO_MATCH || !isMember(this.#text, at, members)) return end
    }
  }

  #open(at: number, state: number, nextItem: number): number {
    if (this.captureCount >= CAPTURES_MAX) fail('too many captures')
    this.#bounds[2 * this.captureCount] = at
    this.#bounds[2 * this.captureCount++ + 1] = state
    const end = this.#match(at, nextItem)
    if (end === NO_MATCH) this.captureCount--
    return end
  }

  #close(at: number, nextItem: number): number {
    let endIndex = 2 * this.captureCount - 1
    while (endIndex > 0 && this.#bounds[endIndex] !== UNFINISHED) endIndex -= 2
    if (endIndex < 0) fail('invalid pattern capture')
    this.#bounds[endIndex] = at
    const end = this.#match(at, nextItem)
    if (end === NO_MATCH) this.#bounds[endIndex] = UNFINISHED
    return end
  }

  #special(at: number, item: Item): number {
    const text = this.#text
    if (item.kind === 'malformed') fail(item.text)
    if (item.kind === 'end') return at === text.length ? at : NO_MATCH
    if (item.kind === 'balance') return balancedEnd(text, at, item.text)
    // Lua treats the positions before and after the string as NUL characters.
    if (item.kind === 'frontier')
      return bitOf(item.members, text.charCodeAt(at - 1) || 0) === 0 &&
        bitOf(item.members, text.charCodeAt(at) || 0) === 1
        ? at
        : NO_MATCH
    const i = Number(item.text) - 1
    if (i < 0 || i >= this.captureCount || this.#bounds[2 * i + 1] === UNFINISHED)
      fail('invalid capture index')
    const captured = this.capture(i)
    if (typeof captured === 'number') return NO_MATCH
    step(captured.length >> 3)
    return text.startsWith(captured, at) ? at + captured.length : NO_MATCH
  }
}

function isMember(text: string, at: number, members: Uint8Array): boolean {
  return at < text.length && bitOf(members, byteAt(text, at)) === 1
}

/** Skips the characters that are in the set (`flag` 1) or not in it (`flag` 0). */
function skip(text: string, from: number, members: Uint8Array, flag: number): number {
  let at = from
  while (at < text.length && bitOf(members, byteAt(text, at)) === flag) if ((++at & 63) === 0) step(8)
  return at
}

function balancedEnd(text: string, from: number, [opening, closing]: string): number {
  if (text[from] !== opening) return NO_MATCH
  for (let at = from + 1, depth = 1; at < text.length; at++) {
    step(1)
    if (text[at] === closing) depth--
    else if (text[at] === opening) depth++
    if (depth === 0) return at + 1
  }
  return NO_MATCH
}

type ItemKind =
  | 'one'
  | '?'
  | '*'
  | '+'
  | '-'
  | 'open'
  | 'position'
  | 'close'
  | 'end'
  | 'balance'
  | 'frontier'
  | 'repeat'
  | 'malformed'

interface Item {
  readonly kind: ItemKind
  readonly members: Uint8Array
  /**
   * For `balance` (%bxy), the two delimiters. For `repeat` (a backreference), the capture's digit. For `malformed`, the
   * error.
   */
  readonly text: string
}

const CLASSES = new Map(
  Object.entries({
    a: /[A-Za-z]/,
    c: /[^ -~\x80-\xff]/,
    d: /\d/,
    l: /[a-z]/,
    p: /[!-/:-@[-`{-~]/,
    s: /[\t-\r ]/,
    u: /[A-Z]/,
    w: /[A-Za-z\d]/,
    x: /[\dA-Fa-f]/,
    z: /\0/,
  }),
)
const QUANTIFIERS = ['?', '*', '+', '-'] as const
/** V8 keeps a typed array of up to 64 bytes in its heap, where the memory limit sees it. */
const SET_BYTES = 32
const ANY = new Uint8Array(SET_BYTES).fill(255)
const CACHED_COUNT_MAX = 256
const CACHED_LENGTH_MAX = 128
const BYTES_PER_CHARACTER = 200

const caches = { anchored: new Map<string, readonly Item[]>(), free: new Map<string, readonly Item[]>() }
/** Keyed by `x` or `%x`, so there are at most 512 entries. */
const singleClasses = new Map<string, Uint8Array>([['.', ANY]])

/** 1 if the character is in the set, else 0. */
function bitOf(members: Uint8Array, code: number): number {
  return (members[code >> 3]! >> (code & 7)) & 1
}

function addRange(members: Uint8Array, firstCode: number, lastCode = firstCode): void {
  for (let code = firstCode; code <= lastCode; code++) members[code >> 3]! |= 1 << (code & 7)
}

/**
 * Compiles a Lua pattern (manual 5.4.1) into a list of items, with each character class as a 256-bit set. A malformed
 * part also becomes an item, because Lua reports it only when a match reaches it. `isAnchored` skips the leading `^`.
 */
function itemsOf(pattern: string, isAnchored: boolean): readonly Item[] {
  const cache = isAnchored ? caches.anchored : caches.free
  const cached = cache.get(pattern)
  if (cached !== undefined) return cached
  if (pattern.length > CACHED_LENGTH_MAX) charge(pattern.length * BYTES_PER_CHARACTER)
  const items: Item[] = []
  const text = truncateAtNul(pattern)
  for (let at = isAnchored ? 1 : 0; at < text.length; step(8)) at = readItem(text, at, items)
  if (cache.size >= CACHED_COUNT_MAX) cache.clear()
  // Copy the pattern, which may be a slice that keeps a long string alive.
  if (pattern.length <= CACHED_LENGTH_MAX) cache.set([...pattern].join(''), items)
  return items
}

/** Appends one item, and returns where the next begins. */
function readItem(pattern: string, at: number, items: Item[]): number {
  const add = (kind: ItemKind, end: number, text = '', members: Uint8Array = ANY): number => {
    items.push({ kind, members, text })
    return end
  }
  const malformed = (error: string): number => add('malformed', pattern.length, error)
  const pair = pattern.slice(at, at + 2)
  if (pair === '()') return add('position', at + 2)
  if (pair[0] === '(' || pair[0] === ')') return add(pair[0] === '(' ? 'open' : 'close', at + 1)
  if (pair === '$') return add('end', at + 1)
  if (pair === '%') return malformed("malformed pattern (ends with '%')")
  if (pair === '%b')
    return at + 4 > pattern.length
      ? malformed('unbalanced pattern')
      : add('balance', at + 4, pattern.slice(at + 2, at + 4))
  if (pair >= '%0' && pair <= '%9') return add('repeat', at + 2, pair[1])
  if (pair === '%f' && pattern[at + 2] !== '[') return malformed("missing '[' after '%f' in pattern")
  const start = pair === '%f' ? at + 2 : at
  const end = classEnd(pattern, start)
  if (end > pattern.length) return malformed("malformed pattern (missing ']')")
  const members =
    pattern[start] === '[' ? setOf(pattern.slice(start + 1, end)) : singleClass(pattern.slice(start, end))
  if (pair === '%f') return add('frontier', end, '', members)
  const quantifier = QUANTIFIERS.find((char) => char === pattern[end])
  return add(quantifier ?? 'one', quantifier === undefined ? end : end + 1, '', members)
}

function classEnd(pattern: string, start: number): number {
  if (pattern[start] !== '[') return start + (pattern[start] === '%' ? 2 : 1)
  let at = start + (pattern[start + 1] === '^' ? 2 : 1)
  do at += pattern[at] === '%' ? 2 : 1
  while (at < pattern.length && pattern[at] !== ']')
  return at + 1
}

function singleClass(text: string): Uint8Array {
  let members = singleClasses.get(text)
  if (members !== undefined) return members
  const char = text.at(-1)!
  const test = text.length === 2 ? CLASSES.get(char.toLowerCase()) : undefined
  members = new Uint8Array(SET_BYTES)
  if (test === undefined) addRange(members, char.charCodeAt(0))
  else
    for (let code = 0; code < 256; code++)
      if (test.test(String.fromCharCode(code)) === char >= 'a') addRange(members, code)
  singleClasses.set(text, members)
  return members
}

/** `text`: the set after its opening bracket. */
function setOf(text: string): Uint8Array {
  const isNegated = text[0] === '^'
  const members = new Uint8Array(SET_BYTES)
  for (let at = isNegated ? 1 : 0; at < text.length - 1; at++) {
    step(8)
    if (text[at] === '%') {
      const escaped = singleClass(`%${text[++at]}`)
      for (let i = 0; i < SET_BYTES; i++) members[i]! |= escaped[i]!
    } else if (text[at + 1] === '-' && at + 3 < text.length) {
      addRange(members, text.charCodeAt(at), text.charCodeAt(at + 2))
      at += 2
    } else addRange(members, text.charCodeAt(at))
  }
  return isNegated ? members.map((bits) => ~bits) : members
}
