/**
 * Grisu2 (Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with Integers"), which Redis uses to choose
 * the digits of a double. It computes with 64 bits, so for about one double in a thousand its digits are not the
 * shortest or closest ones that JavaScript prints. `hasNativeDigits` recognizes the other doubles cheaply.
 */
import { bitLength } from './bit-length.ts'

/** The number `significand * 2 ** exponent`. */
interface BinaryFloat {
  readonly significand: bigint
  readonly exponent: number
}

const HIDDEN_BIT = 1n << 52n
/** The exponent field in the high word of a double. */
const EXPONENT_MASK = 0x7ff00000
/** The bias of IEEE 754, plus 52 because the significand is treated as an integer. */
const EXPONENT_BIAS = 1023 + 52
/** Veltkamp's constant, which splits a significand into two halves whose products are exact. */
const SPLIT_FACTOR = 2 ** 27 + 1
/** A double is scaled by every eighth power of ten, so that 32 to 60 of its 64 bits are fractional. */
const POWER_MIN = -348
const POWER_STEP = 8
const FRACTION_BITS_MAX = 60
/** An upper bound for the rounding errors of Grisu2, relative to half the gap between two doubles. */
const RELATIVE_ERROR_MAX = 1 / 256
/** The powers of ten that are exact as doubles. */
const EXACT_POWERS = Float64Array.from({ length: 23 }, (_, power) => Number(`1e${power}`))

const bits = new DataView(new ArrayBuffer(8))
/** Holds at most 87 powers. */
const powers = new Map<number, BinaryFloat>()

/**
 * Whether Grisu2 is certain to agree with JavaScript, which prints the positive `x` with `decimals` (1 to 22) decimal
 * places. It may disagree if that decimal is almost halfway to the next double, or `x` almost halfway to the next decimal.
 */
export function hasNativeDigits(x: number, decimals: number): boolean {
  const scale = EXACT_POWERS[decimals]!
  const scaled = x * scale
  // Dekker's method recovers the rounding error of the product.
  const xHigh = highHalfOf(x)
  const xLow = x - xHigh
  const scaleHigh = highHalfOf(scale)
  const scaleLow = scale - scaleHigh
  const error = xHigh * scaleHigh - scaled + xHigh * scaleLow + xLow * scaleHigh + xLow * scaleLow
  const fraction = scaled - Math.floor(scaled) + error
  const distance = Math.abs(fraction - Math.round(fraction))
  // Clearing the significand leaves the power of two below x.
  bits.setFloat64(0, x)
  bits.setUint32(0, bits.getUint32(0) & EXPONENT_MASK)
  bits.setUint32(4, 0)
  const halfGap = bits.getFloat64(0) * (Number.EPSILON / 2) * scale
  return distance + halfGap * RELATIVE_ERROR_MAX < Math.min(halfGap, 0.5)
}

function highHalfOf(x: number): number {
  const spread = x * SPLIT_FACTOR
  return spread - (spread - x)
}

/** The digits d.ddd... of a positive finite double and its decimal exponent. */
export function grisuDigits(x: number): [digits: string, exponent: number] {
  const { significand, exponent } = decompose(x)
  const shift = 64 - bitLength(significand)
  const power = scalingPowerFor(exponent - shift)
  const factor = powerOfTen(power)
  const scale = (value: bigint): bigint => (value * factor.significand + (1n << 63n)) >> 64n
  const middle = significand << BigInt(shift)
  const halfGap = 1n << BigInt(shift - 1)
  // The interval of numbers that are read back as x, narrowed by the possible rounding error.
  const upper = scale(middle + halfGap) - 1n
  const lower = scale(middle - (significand === HIDDEN_BIT ? halfGap / 2n : halfGap)) + 1n
  const one = 1n << BigInt(fractionBitsOf(exponent - shift, power))
  const [digits, lastPlace] = shortestBetween(lower, scale(middle), upper, one)
  return [digits, lastPlace - power + digits.length - 1]
}

/** The shortest decimal in an interval of fixed-point numbers, and the exponent of its last digit. */
function shortestBetween(lower: bigint, target: bigint, upper: bigint, one: bigint): [string, number] {
  let place = 9
  let step = one * 1_000_000_000n
  // After the decimal point, the lower bound is exclusive.
  while (upper - (upper % step) < (place < 0 ? lower + 1n : lower)) {
    if (place-- > 0) step /= 10n
    else {
      lower *= 10n
      target *= 10n
      upper *= 10n
    }
  }
  let closest = upper - (upper % step)
  while (closest - step >= lower && 2n * (closest - target) > step) closest -= step
  return [String(closest / step), place]
}

function decompose(x: number): BinaryFloat {
  bits.setFloat64(0, x)
  const biasedExponent = bits.getUint16(0) >>> 4
  const fraction = bits.getBigUint64(0) % HIDDEN_BIT
  return {
    significand: biasedExponent === 0 ? fraction : fraction + HIDDEN_BIT,
    exponent: Math.max(biasedExponent, 1) - EXPONENT_BIAS,
  }
}

/** Where two powers would do, Redis takes the lower one. */
function scalingPowerFor(exponent: number): number {
  const tooLow = Math.floor(-(exponent + 64) * Math.log10(2))
  let power = tooLow - ((tooLow - POWER_MIN) % POWER_STEP)
  while (fractionBitsOf(exponent, power) > FRACTION_BITS_MAX) power += POWER_STEP
  return power
}

function fractionBitsOf(exponent: number, power: number): number {
  return -(exponent + powerOfTen(power).exponent + 64)
}

/** Rounded to 64 bits. */
function powerOfTen(power: number): BinaryFloat {
  const known = powers.get(power)
  if (known !== undefined) return known
  const magnitude = 10n ** BigInt(Math.abs(power))
  const exponent = power < 0 ? -bitLength(magnitude) - 63 : bitLength(magnitude) - 64
  const shift = BigInt(1 - exponent)
  const doubled = power < 0 ? (1n << shift) / magnitude : magnitude << shift
  const rounded = { significand: (doubled + 1n) / 2n, exponent }
  powers.set(power, rounded)
  return rounded
}
