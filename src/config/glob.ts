/**
 * Glob matching on byte strings (`*`, `?`, `[a-z]`, `[^a-z]`, `\x`) for KEYS, the SCAN family, PSUBSCRIBE and CONFIG
 * GET. Matches Redis' stringmatchlen, including its corner cases: ranges compare signed bytes and may be reversed, an
 * unterminated class ends with the pattern, and the empty string matches only the empty pattern.
 *
 * Every token except `*` consumes exactly one byte, so only the last star needs backtracking. Matching takes O(pattern
 * length x string length) time and allocates nothing.
 */
const STAR = 42
const QUESTION_MARK = 63
const BRACKET_OPEN = 91
const BRACKET_CLOSE = 93
const BACKSLASH = 92
const CARET = 94
const MINUS = 45

export function matchesGlob(
  pattern: Uint8Array,
  patternStart: number,
  patternEnd: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  ignoresCase: boolean,
): boolean {
  if (start === end) return patternStart === patternEnd
  let token = patternStart
  let at = start
  let tokenAfterStar = -1
  let starEnd = 0
  for (;;) {
    if (token < patternEnd && pattern[token] === STAR) {
      token = skipStars(pattern, token, patternEnd)
      if (token === patternEnd) return true
      tokenAfterStar = token
      starEnd = at
    }
    const next = token < patternEnd ? step(pattern, token, patternEnd, bytes[at]!, ignoresCase) : 0
    if (next !== 0) {
      token = next
      // The input is exhausted. Extending the star would leave even fewer bytes, so this result is final.
      if (++at === end) return skipStars(pattern, token, patternEnd) === patternEnd
    } else {
      if (tokenAfterStar === -1) return false
      starEnd = nextCandidate(pattern[tokenAfterStar]!, bytes, starEnd + 1, end, ignoresCase)
      if (starEnd === end) return false
      at = starEnd
      token = tokenAfterStar
    }
  }
}

/** True for the pattern `*`, which needs no matching at all. */
export function matchesAll(pattern: Uint8Array, start: number, end: number): boolean {
  return end - start === 1 && pattern[start] === STAR
}

/** Skips the bytes that cannot match the token after a star, if that is a plain byte. `first` is the token's first byte. */
function nextCandidate(
  first: number,
  bytes: Uint8Array,
  at: number,
  end: number,
  ignoresCase: boolean,
): number {
  if (ignoresCase || first === QUESTION_MARK || first === BRACKET_OPEN || first === BACKSLASH) return at
  while (at < end && bytes[at] !== first) at++
  return at
}

function skipStars(pattern: Uint8Array, token: number, patternEnd: number): number {
  while (token < patternEnd && pattern[token] === STAR) token++
  return token
}

/** Position after the token if the token matches this byte, else 0. */
function step(
  pattern: Uint8Array,
  token: number,
  patternEnd: number,
  byte: number,
  ignoresCase: boolean,
): number {
  let expected = pattern[token]!
  if (expected === QUESTION_MARK) return token + 1
  if (expected === BRACKET_OPEN) return stepClass(pattern, token + 1, patternEnd, byte, ignoresCase)
  if (expected === BACKSLASH && token + 1 < patternEnd) expected = pattern[++token]!
  if (expected === byte || (ignoresCase && lower(expected) === lower(byte))) return token + 1
  return 0
}

function stepClass(
  pattern: Uint8Array,
  at: number,
  patternEnd: number,
  byte: number,
  ignoresCase: boolean,
): number {
  const isNegated = at < patternEnd && pattern[at] === CARET
  if (isNegated) at++
  let isIn = false
  while (at < patternEnd && pattern[at] !== BRACKET_CLOSE) {
    const expected = pattern[at]!
    if (expected === BACKSLASH && at + 1 < patternEnd) {
      // An escaped byte in a class is always compared case-sensitively.
      if (pattern[++at] === byte) isIn = true
    } else if (at + 2 < patternEnd && pattern[at + 1] === MINUS) {
      if (isBetween(expected, pattern[at + 2]!, byte, ignoresCase)) isIn = true
      at += 2
    } else if (expected === byte || (ignoresCase && lower(expected) === lower(byte))) isIn = true
    at++
  }
  if (isIn === isNegated) return 0
  return at < patternEnd ? at + 1 : at
}

function isBetween(a: number, b: number, byte: number, ignoresCase: boolean): boolean {
  let low = Math.min(signed(a), signed(b))
  let high = Math.max(signed(a), signed(b))
  let value = signed(byte)
  if (ignoresCase) {
    low = lower(low)
    high = lower(high)
    value = lower(value)
  }
  return value >= low && value <= high
}

function signed(byte: number): number {
  return (byte << 24) >> 24
}

function lower(byte: number): number {
  return byte >= 65 && byte <= 90 ? byte + 32 : byte
}

/** Matches directive, command and library names, ignoring case. The pattern may be huge, so it is converted only once. */
export function nameMatcher(pattern: string): (name: string) => boolean {
  const bytes = Buffer.from(pattern, 'latin1')
  return (name) => matchesGlob(bytes, 0, bytes.length, Buffer.from(name, 'latin1'), 0, name.length, true)
}

/** Matches keys against several patterns. Most keys are ruled out by their first byte. */
export class GlobSet {
  /** For each byte, the patterns that can match a key which begins with it. */
  readonly #byFirstByte: (readonly Buffer[])[]
  readonly #matchesEmptyKey: boolean

  constructor(patterns: readonly string[]) {
    const all = patterns.map((pattern) => Buffer.from(pattern, 'latin1'))
    this.#byFirstByte = Array.from({ length: 256 }, (_, byte) =>
      all.filter((pattern) => pattern[0] === STAR || step(pattern, 0, pattern.length, byte, false) !== 0),
    )
    this.#matchesEmptyKey = patterns.includes('*')
  }

  matches(key: Uint8Array, start: number, end: number): boolean {
    if (start === end) return this.#matchesEmptyKey
    for (const pattern of this.#byFirstByte[key[start]!]!)
      if (matchesGlob(pattern, 0, pattern.length, key, start, end, false)) return true
    return false
  }
}
