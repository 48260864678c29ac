/**
 * The `bit` library (LuaBitOp): bitwise operations on 32-bit integers. All results are signed.
 */
import { libraryOf, numberAt } from '../runtime/arguments.ts'
import type { LuaFunction, Value } from '../runtime/values.ts'

const double = new Float64Array(1)
const halves = new Int32Array(double.buffer)

/** LuaBitOp's trick: after this addition, the low 32 bits of the double hold the rounded number. */
function bitsAt(args: Value[], i: number): number {
  double[0] = numberAt(args, i) + (2 ** 52 + 2 ** 51)
  return halves[0]!
}

const folded =
  (combine: (a: number, b: number) => number): LuaFunction =>
  (...args) => {
    let bits = bitsAt(args, 0)
    for (let i = args.length - 1; i > 0; i--) bits = combine(bits, bitsAt(args, i))
    return bits
  }

const shifted =
  (shift: (bits: number, count: number) => number): LuaFunction =>
  (...args) =>
    shift(bitsAt(args, 0), bitsAt(args, 1)) | 0

function tohex(...args: Value[]): string {
  const digits = (bitsAt(args, 0) >>> 0).toString(16).padStart(8, '0')
  const count = args.length > 1 ? bitsAt(args, 1) : 8
  return (count < 0 ? digits.toUpperCase() : digits).slice(Math.max(0, 8 - Math.abs(count)))
}

export const bitLibrary = libraryOf({
  tobit: (...args) => bitsAt(args, 0),
  tohex,
  bnot: (...args) => ~bitsAt(args, 0),
  band: folded((a, b) => a & b),
  bor: folded((a, b) => a | b),
  bxor: folded((a, b) => a ^ b),
  lshift: shifted((bits, count) => bits << count),
  rshift: shifted((bits, count) => bits >>> count),
  arshift: shifted((bits, count) => bits >> count),
  rol: shifted((bits, count) => (bits << count) | (bits >>> -count)),
  ror: shifted((bits, count) => (bits >>> count) | (bits << -count)),
  bswap: (...args) => {
    const bits = bitsAt(args, 0)
    return (bits >>> 24) | ((bits >> 8) & 0xff00) | ((bits & 0xff00) << 8) | (bits << 24)
  },
})
