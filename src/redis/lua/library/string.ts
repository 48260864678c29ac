/**
 * Lua's `string` library, which is also the method table of every string. Positions are 1-based.
 */
import {
  failArgument,
  functionAt,
  intAt,
  integerAt,
  libraryOf,
  numberAt,
  STACK_VALUES_MAX,
  textAt,
} from '../runtime/arguments.ts'
import { callFromNative, native } from '../runtime/calls.ts'
import { fail } from '../runtime/errors.ts'
import { step } from '../runtime/limits.ts'
import { formatFloat, isNegative, truncate64, unsigned64 } from '../runtime/numbers.ts'
import { index } from '../runtime/operations.ts'
import { escaped, joined, StringBuilder, textOfBytes, toText, truncateAtNul } from '../runtime/strings.ts'
import {
  first,
  isTrue,
  type LuaFunction,
  NONE,
  type Results,
  stringMetatable,
  Table,
  typeOf,
  type Value,
} from '../runtime/values.ts'
import { Matcher } from './matcher.ts'

const SHORT_ASCII = /^[\0-\x7f]{0,128}$/
const CHUNK_LENGTH = 2 ** 16
const SPECIALS = /[\^$*+?.([%-]/
/** V8's search cannot be interrupted, and is quadratic for longer needles. */
const NATIVE_NEEDLE_MAX = 64
/** The header of a binary chunk. Redis refuses to load those, so nothing needs to follow. */
const DUMP = '\x1bLuaQ\x00\x01\x04\x08\x04\x08\x00'

/** A negative position counts from the end. */
function positionAt(args: Value[], i: number, { length }: string, fallback?: number): number {
  const position = integerAt(args, i, fallback)
  return position >= 0 ? position : Math.max(0, length + position + 1)
}

function sub(...args: Value[]): string {
  const text = textAt(args, 0)
  return text.slice(Math.max(0, positionAt(args, 1, text) - 1), positionAt(args, 2, text, -1))
}

function byte(...args: Value[]): Results {
  const text = textAt(args, 0)
  const start = positionAt(args, 1, text, 1)
  const part = text.slice(Math.max(0, start - 1), positionAt(args, 2, text, start))
  if (part.length === 1) return part.charCodeAt(0)
  if (part.length + args.length > STACK_VALUES_MAX) fail('stack overflow (string slice too long)')
  step(part.length)
  return Array.from(part, (char) => char.charCodeAt(0))
}

function char(...args: Value[]): string {
  return String.fromCharCode(
    ...args.map((_, i) => (intAt(args, i) >>> 8 === 0 ? intAt(args, i) : failArgument(i, 'invalid value'))),
  )
}

function rep(...args: Value[]): string {
  const [text, count] = [textAt(args, 0), intAt(args, 1)]
  // `repeat` allocates nothing yet; `joined` charges the result to the memory limit and builds it.
  return count <= 0 ? '' : joined(text.repeat(count - 1), text)
}

/** Works in chunks so that it can be interrupted. `isBackwards` processes the last chunk first. */
function changeBytes(text: string, change: (bytes: Buffer) => void, isBackwards = false): string {
  const out = new StringBuilder()
  for (let done = 0; done < text.length; done += CHUNK_LENGTH) {
    const start = isBackwards ? text.length - done - CHUNK_LENGTH : done
    const bytes = Buffer.from(text.substring(start, start + CHUNK_LENGTH), 'latin1')
    change(bytes)
    out.add(textOfBytes(bytes, 0, bytes.length))
  }
  return out.text()
}

/** Only the 26 letters from `firstCode` on change their case. JavaScript would change other bytes too. */
const changeCase =
  (firstCode: number, changeAscii: (text: string) => string): LuaFunction =>
  (...args) => {
    const text = textAt(args, 0)
    if (SHORT_ASCII.test(text)) return changeAscii(text)
    return changeBytes(text, (bytes) => {
      for (let at = 0; at < bytes.length; at++) if ((bytes[at]! - firstCode) >>> 0 < 26) bytes[at]! ^= 32
    })
  }

function searchStart(args: Value[], text: string): number {
  return Math.min(text.length, Math.max(0, positionAt(args, 2, text, 1) - 1))
}

function findPlain(text: string, needle: string, from: number): Results {
  const head = needle.slice(0, NATIVE_NEEDLE_MAX)
  for (let at = text.indexOf(head, from); at !== -1; at = text.indexOf(head, at + 1)) {
    step((needle.length + at - from) >> 6)
    if (text.slice(at, at + needle.length) === needle) return [at + 1, at + needle.length]
  }
  step((text.length - from) >> 6)
  return undefined
}

function find(...args: Value[]): Results {
  const text = textAt(args, 0)
  const pattern = textAt(args, 1)
  const from = searchStart(args, text)
  step(pattern.length >> 4)
  if (isTrue(args[3]) || !SPECIALS.test(truncateAtNul(pattern))) return findPlain(text, pattern, from)
  const matcher = new Matcher(text, pattern, true)
  if (!matcher.search(from)) return undefined
  return [matcher.start + 1, matcher.end, ...(matcher.captureCount === 0 ? NONE : matcher.captures())]
}

function match(...args: Value[]): Results {
  const text = textAt(args, 0)
  const matcher = new Matcher(text, textAt(args, 1), true)
  return matcher.search(searchStart(args, text)) ? matcher.captures() : undefined
}

function gmatch(...args: Value[]): LuaFunction {
  const matcher = new Matcher(textAt(args, 0), textAt(args, 1), false)
  let from = 0
  return native(() => {
    if (!matcher.search(from)) return NONE
    from = Math.max(matcher.end, matcher.start + 1)
    return matcher.captures()
  })
}

function gsub(...args: Value[]): Results {
  const text = textAt(args, 0)
  const matcher = new Matcher(text, textAt(args, 1), true)
  const countMax = Math.min(intAt(args, 3, text.length + 1), matcher.isAnchored ? 1 : text.length + 1)
  const replacement = toText(args[2]) ?? args[2]
  if (
    typeof replacement !== 'string' &&
    typeof replacement !== 'function' &&
    !(replacement instanceof Table)
  ) {
    failArgument(2, 'string/function/table expected')
  }
  const isPlain = typeof replacement === 'string' && !replacement.includes('%')
  const out = new StringBuilder()
  let count = 0
  let copied = 0
  for (let from = 0; count < countMax && matcher.search(from); count++) {
    const { end, start } = matcher
    out.add(text.slice(copied, start))
    out.add(isPlain ? replacement : replacementOf(replacement, matcher, text.slice(start, end)))
    copied = end
    from = Math.max(end, start + 1)
  }
  out.add(text.slice(copied))
  return [out.text(), count]
}

function replacementOf(replacement: string | LuaFunction | Table, matcher: Matcher, matched: string): string {
  if (typeof replacement !== 'string') {
    const value =
      replacement instanceof Table
        ? index(replacement, matcher.capture(0))
        : first(callFromNative(replacement, ...matcher.captures()))
    return isTrue(value) ? (toText(value) ?? fail(`invalid replacement value (a ${typeOf(value)})`)) : matched
  }
  const out = new StringBuilder()
  let at = 0
  for (let percentAt = replacement.indexOf('%'); percentAt !== -1; percentAt = replacement.indexOf('%', at)) {
    const next = replacement[percentAt + 1] ?? '\0'
    out.add(replacement.slice(at, percentAt))
    if (next >= '1' && next <= '9') out.add(String(matcher.capture(Number(next) - 1)))
    else out.add(next === '0' ? matched : next)
    at = percentAt + 2
    step(1)
  }
  out.add(replacement.slice(at))
  return out.text()
}

interface Conversion {
  readonly flags: string
  readonly width: number
  readonly precision: number | undefined
  readonly letter: string
}

const CONVERSION = /([-+ #0]*)(\d{0,2})(?:\.(\d{0,2}))?(.?)/sy
const RADIXES = new Map(Object.entries({ d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 }))
const QUOTED = new Map(Object.entries({ '"': '\\"', '\\': '\\\\', '\n': '\\\n', '\r': '\\r', '\0': '\\000' }))
const QUOTED_BY_CODE = Array.from({ length: 256 }, (_, code) => QUOTED.get(String.fromCharCode(code)))
/** In Lua, longer strings bypass printf, so their embedded NULs are preserved. */
const PRINTF_LENGTH_MAX = 99

/** `string.format`, with the flags, widths and precisions of C's printf. */
function format(...args: Value[]): string {
  const template = textAt(args, 0)
  const out = new StringBuilder()
  let at = 0
  for (
    let i = 1, percentAt = template.indexOf('%');
    percentAt !== -1;
    percentAt = template.indexOf('%', at)
  ) {
    const isPercent = template[percentAt + 1] === '%'
    out.add(template.slice(at, isPercent ? percentAt + 1 : percentAt))
    at = percentAt + 2
    if (isPercent) continue
    if (i >= args.length) failArgument(i, 'no value')
    const plain = plainText(template[percentAt + 1], args[i])
    if (plain !== undefined) {
      out.add(plain)
      i++
      continue
    }
    CONVERSION.lastIndex = percentAt + 1
    const [, flags = '', width, precision, letter = ''] = CONVERSION.exec(template)!
    at = CONVERSION.lastIndex
    if (flags.length > 5) fail('invalid format (repeated flags)')
    if (letter >= '0' && letter <= '9') fail('invalid format (width or precision too long)')
    step(10)
    out.add(
      convert(
        {
          flags,
          width: Number(width),
          precision: precision === undefined ? undefined : Number(precision),
          letter,
        },
        args,
        i++,
      ),
    )
  }
  out.add(template.slice(at))
  return out.text()
}

/** The fast path for most uses of `%s` and `%d`. */
function plainText(letter: string | undefined, value: Value): string | undefined {
  if (letter === 'd') return Number.isSafeInteger(value) ? `${value}` : undefined
  return letter === 's' && typeof value === 'string' && !value.includes('\0') ? value : undefined
}

function convert(conversion: Conversion, args: Value[], i: number): string {
  const { flags, letter, precision } = conversion
  if (letter === 's') {
    const text = textAt(args, i)
    if (precision === undefined && text.length > PRINTF_LENGTH_MAX) return text
    return padded(conversion, '', truncateAtNul(text.slice(0, precision)), false)
  }
  if (RADIXES.has(letter)) return convertInteger(conversion, numberAt(args, i))
  if (letter === 'q') return `"${escaped(textAt(args, i), QUOTED_BY_CODE)}"`
  if (letter !== 'c' && !/[eEfgG]/.test(letter))
    fail(`invalid option '%${truncateAtNul(letter)}' to 'format'`)
  const x = numberAt(args, i)
  if (letter === 'c')
    return truncateAtNul(
      padded(conversion, '', String.fromCharCode(Math.abs(x) < 2 ** 31 ? x & 255 : 0), false),
    )
  const digits = formatFloat(Math.abs(x), letter.toLowerCase(), precision ?? 6, flags.includes('#'))
  return padded(
    conversion,
    signOf(flags, isNegative(x)),
    letter < 'a' ? digits.toUpperCase() : digits,
    Number.isFinite(x),
  )
}

function convertInteger(conversion: Conversion, x: number): string {
  const { flags, letter, precision } = conversion
  const isSigned = letter === 'd' || letter === 'i'
  const magnitude = isSigned ? BigInt(Math.abs(truncate64(x))) : unsigned64(x)
  const digits = (magnitude === 0n ? '' : magnitude.toString(RADIXES.get(letter))).padStart(
    precision ?? 1,
    '0',
  )
  let prefix = isSigned ? signOf(flags, truncate64(x) < 0) : ''
  if (flags.includes('#') && letter === 'o' && digits[0] !== '0') prefix = '0'
  if (flags.includes('#') && RADIXES.get(letter) === 16 && magnitude !== 0n) prefix = `0${letter}`
  return padded(conversion, prefix, letter === 'X' ? digits.toUpperCase() : digits, precision === undefined)
}

function signOf(flags: string, isMinus: boolean): string {
  if (isMinus) return '-'
  return ['+', ' '].find((flag) => flags.includes(flag)) ?? ''
}

function padded({ flags, width }: Conversion, prefix: string, text: string, allowsZeros: boolean): string {
  if (flags.includes('-')) return (prefix + text).padEnd(width)
  return allowsZeros && flags.includes('0')
    ? prefix + text.padStart(width - prefix.length, '0')
    : (prefix + text).padStart(width)
}

export const stringLibrary = libraryOf({
  byte,
  char,
  find,
  format,
  gmatch,
  gsub,
  match,
  rep,
  sub,
  dump: (...args) => (functionAt(args, 0).isNative ? fail('unable to dump given function') : DUMP),
  gfind: gmatch,
  len: (...args) => textAt(args, 0).length,
  lower: changeCase(65, (text) => text.toLowerCase()),
  reverse: (...args) => changeBytes(textAt(args, 0), (bytes) => bytes.reverse(), true),
  upper: changeCase(97, (text) => text.toUpperCase()),
})

stringMetatable.set('__index', stringLibrary)
stringMetatable.isReadonly = true
