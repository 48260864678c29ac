/**
 * Number parsing and formatting that match the C library. JavaScript rounds ties up where C rounds to even, so digits
 * are computed from the exact binary value.
 */
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?/i
const HEXADECIMAL = /^[+-]?0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?/i
const INF_OR_NAN = /^[+-]?(?:(inf(?:inity)?)|nan(?:\(\w*\))?)/i
const INT64_END = 2 ** 63

/** `strtod`: the number at the start of the text, and its length. */
export function readNumber(text: string): [value: number, length: number] | undefined {
  const sign = text.startsWith('-') ? -1 : 1
  const hex = HEXADECIMAL.exec(text)
  if (hex !== null) {
    const [{ length }, whole, fraction = '', exponent = '0'] = hex
    const digits = Number.parseInt(whole + fraction, 16)
    return [sign * (digits && digits * 2 ** (Number(exponent) - 4 * fraction.length)), length]
  }
  const decimal = DECIMAL.exec(text)
  if (decimal !== null) return [Number(decimal[0]), decimal[0].length]
  const special = INF_OR_NAN.exec(text)
  return special === null
    ? undefined
    : [special[1] === undefined ? Number.NaN : sign * Infinity, special[0].length]
}

/** Parses the entire text as a number, allowing surrounding whitespace. */
export function parseNumber(text: string): number | undefined {
  let value = 0
  let at = 0
  for (; at < text.length && at < 15; at++) {
    const digit = text.charCodeAt(at) - 48
    if (digit < 0 || digit > 9) break
    value = value * 10 + digit
  }
  if (at === text.length && at > 0) return value
  const trimmed = text.replace(/^[\t-\r ]+/, '')
  const found = readNumber(trimmed)
  return found !== undefined && /^[\t-\r ]*(?:\0|$)/.test(trimmed.slice(found[1])) ? found[0] : undefined
}

/** Casts to int64 with x86 semantics: out-of-range values become INT64_MIN. */
export function truncate64(x: number): number {
  return x >= -INT64_END && x < INT64_END ? Math.trunc(x) + 0 : -INT64_END
}

/** A cast to an unsigned 64-bit integer. */
export function unsigned64(x: number): bigint {
  if (x >= INT64_END) return x < 2 ** 64 ? BigInt(x) : 0n
  return BigInt.asUintN(64, BigInt(truncate64(x)))
}

/** JavaScript hides the sign of NaN. The usual one, from 0/0, is negative. */
export function isNegative(x: number): boolean {
  return !(x > 0 || Object.is(x, 0))
}

/** `%.14g`, Lua's own format. */
export function numberText(x: number, precision = 14): string {
  const magnitude = Math.abs(x)
  if (magnitude >= 1e-4 && magnitude < 1e14) {
    const shortest = `${x}`
    if (shortest.length <= precision) return shortest
  }
  return (isNegative(x) ? '-' : '') + (magnitude === 0 ? '0' : formatFloat(magnitude, 'g', precision, false))
}

/** Formats a nonnegative number as `%e`, `%f` or `%g`. `keepsPoint` is the `#` flag. */
export function formatFloat(
  magnitude: number,
  style: string,
  precision: number,
  keepsPoint: boolean,
): string {
  if (!Number.isFinite(magnitude)) return Number.isNaN(magnitude) ? 'nan' : 'inf'
  const withPoint = (digits: string, decimals: number): string => {
    const padded = digits.padStart(decimals + 1, '0')
    const whole = padded.slice(0, padded.length - decimals)
    const fraction = padded.slice(whole.length)
    const shown = style === 'g' && !keepsPoint ? fraction.replace(/0+$/, '') : fraction
    return shown === '' && !keepsPoint ? whole : `${whole}.${shown}`
  }
  const [exact, scale] = exactDigits(magnitude)
  if (style === 'f') return withPoint(dropDigits(exact, scale - precision), precision)
  const count = style === 'e' ? precision + 1 : Math.max(1, precision)
  const rounded = dropDigits(exact, exact.length - count)
  const exponent = exact.length - 1 - scale + (rounded.length - count)
  const digits = rounded.slice(0, count)
  if (style === 'g' && exponent >= -4 && exponent < count) return withPoint(digits, count - 1 - exponent)
  return `${withPoint(digits, count - 1)}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
}

/** magnitude = digits / 10^scale, exactly. */
function exactDigits(magnitude: number): [digits: string, scale: number] {
  let whole = magnitude
  let scale = 0
  for (; !Number.isInteger(whole); scale++) whole *= 2
  return [String(BigInt(whole) * 5n ** BigInt(scale)), scale]
}

/** Removes the last digits and rounds half to even. A negative count appends zeros. */
function dropDigits(digits: string, count: number): string {
  if (count <= 0) return digits + '0'.repeat(-count)
  const padded = digits.padStart(count + 1, '0')
  const kept = BigInt(padded.slice(0, -count))
  const dropped = padded.slice(-count)
  const isUp = /^50*$/.test(dropped) ? kept % 2n === 1n : dropped >= '5'
  return String(isUp ? kept + 1n : kept)
}
