/**
 * Pattern items [Rule]: translates a Lua pattern (manual 5.4.1) into a list of items, in which each character class is a set of
 * 256 bits. A malformed part becomes an item too: Lua reports it only when a match gets that far.
 */
import { charge, step } from '../runtime/limits.ts'
import { untilZero } from '../runtime/strings.ts'

export type ItemKind =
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

export interface Item {
  readonly kind: ItemKind
  readonly members: Uint8Array
  /** `balance`: its two characters. `repeat`: the digit of the capture. `malformed`: the error. */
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
/** By `x` and `%x`: at most 512. */
const singleClasses = new Map<string, Uint8Array>([['.', ANY]])

/** 1 if the character is in the set, else 0. */
export function bitOf(members: Uint8Array, code: number): number {
  return (members[code >> 3]! >> (code & 7)) & 1
}

function addRange(members: Uint8Array, firstCode: number, lastCode = firstCode): void {
  for (let code = firstCode; code <= lastCode; code++) members[code >> 3]! |= 1 << (code & 7)
}

/** `isAnchored`: the first character is no item. */
export function itemsOf(pattern: string, isAnchored: boolean): readonly Item[] {
  const cache = isAnchored ? caches.anchored : caches.free
  const known = cache.get(pattern)
  if (known !== undefined) return known
  if (pattern.length > CACHED_LENGTH_MAX) charge(pattern.length * BYTES_PER_CHARACTER)
  const items: Item[] = []
  const text = untilZero(pattern)
  for (let at = isAnchored ? 1 : 0; at < text.length; step(8)) at = readItem(text, at, items)
  if (cache.size >= CACHED_COUNT_MAX) cache.clear()
  // A copy: the pattern may be a slice that keeps a long string alive.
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
