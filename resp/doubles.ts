/**
 * Prints doubles with exactly the digits and notation of Redis 7.4.
 */
import { grisuDigits, hasNativeDigits } from './grisu.ts'

/** Redis prints integers up to this size with all their digits. */
const INTEGER_MAX = 2 ** 62
/** Below this, JavaScript switches to exponential notation. */
const NATIVE_PLAIN_MIN = 1e-6
// Redis uses plain notation for numbers with few trailing zeros, few decimal places or a small exponent.
const PLAIN_ZEROS_MAX = 7
const PLAIN_DECIMALS_MAX = 6
const PLAIN_EXPONENT_MAX = 3
/** Matches exponential notation whose 17th digit is even, and is followed by exactly one half. */
const TIE_AFTER_EVEN_DIGIT = /^.{17}[02468]50*e/

/** The usual format: the shortest text that identifies the double. */
export function formatDouble(x: number): string {
  if (Number.isSafeInteger(x)) return Object.is(x, -0) ? '-0' : String(x)
  if (Number.isNaN(x)) return 'nan'
  if (x < 0) return `-${formatDouble(-x)}`
  if (x === Infinity) return 'inf'
  if (Number.isInteger(x)) return x <= INTEGER_MAX ? String(BigInt(x)) : formatShortest(x)
  if (x < NATIVE_PLAIN_MIN) return formatShortest(x)
  const text = String(x)
  const decimals = text.length - text.indexOf('.') - 1
  if (!hasNativeDigits(x, decimals)) return formatShortest(x)
  const hasSmallExponent = x >= 1e-3 && x < 1e4
  return decimals <= PLAIN_DECIMALS_MAX || hasSmallExponent ? text : x.toExponential()
}

function formatShortest(x: number): string {
  const [digits, exponent] = grisuDigits(x)
  const decimals = digits.length - 1 - exponent
  const isPlain =
    (decimals >= -PLAIN_ZEROS_MAX && decimals <= PLAIN_DECIMALS_MAX) ||
    Math.abs(exponent) <= PLAIN_EXPONENT_MAX
  return isPlain ? plainNotation(digits, exponent) : exponentialNotation(digits, exponent, 1)
}

/** C's "%.17g", which Redis still uses when it scans a large sorted set. */
export function formatSeventeenDigits(x: number): string {
  if (Number.isSafeInteger(x) || !Number.isFinite(x)) return formatDouble(x)
  if (x < 0) return `-${formatSeventeenDigits(-x)}`
  // JavaScript rounds a tie up, and C to even. A tie has exactly 18 digits, and so at most 25 binary places.
  const mayBeTie = Number.isInteger(x * 2 ** 25)
  const roundsDown = mayBeTie && TIE_AFTER_EVEN_DIGIT.test(x.toExponential(60))
  const text = x.toExponential(roundsDown ? 17 : 16)
  const exponent = Number(text.slice(text.indexOf('e') + 1))
  // Keep 17 digits and the decimal point, without trailing zeros.
  let end = 18
  while (text[end - 1] === '0') end--
  const digits = text[0] + text.slice(2, end)
  return exponent >= -4 && exponent < 17
    ? plainNotation(digits, exponent)
    : exponentialNotation(digits, exponent, 2)
}

function plainNotation(digits: string, exponent: number): string {
  if (exponent < 0) return `0.${'0'.repeat(-exponent - 1)}${digits}`
  if (digits.length <= exponent + 1) return digits.padEnd(exponent + 1, '0')
  return `${digits.slice(0, exponent + 1)}.${digits.slice(exponent + 1)}`
}

function exponentialNotation(digits: string, exponent: number, exponentWidth: number): string {
  const fraction = digits.length > 1 ? `.${digits.slice(1)}` : ''
  const size = String(Math.abs(exponent)).padStart(exponentWidth, '0')
  return `${digits[0]}${fraction}e${exponent < 0 ? '-' : '+'}${size}`
}
