/**
 * Lua's `math` library. `math.random` is lrand48, so a given seed produces the same sequence as in Redis.
 */
import { failArgument, intAt, libraryOf, numberAt } from '../runtime/arguments.ts'
import { fail } from '../runtime/errors.ts'
import { power } from '../runtime/operations.ts'
import { type LuaFunction, NONE, type Results, type Value } from '../runtime/values.ts'

const HALF = 2 ** 24
const RANDOM_MAX = 2 ** 31 - 1
const RADIANS_PER_DEGREE = Math.PI / 180

/** The 48-bit generator state, which persists across scripts. */
export const random = { state: 0x1234abcd330e }

/** state = state * 0x5deece66d + 11, in halves of 24 bits so that doubles stay exact. */
function nextRandom(): number {
  const [high, low] = [Math.floor(random.state / HALF), random.state % HALF]
  random.state = (((high * 0xece66d + low * 0x5de) % HALF) * HALF + low * 0xece66d + 11) % (HALF * HALF)
  return (Math.floor(random.state / 2 ** 17) % RANDOM_MAX) / RANDOM_MAX
}

function mathRandom(...args: Value[]): number {
  const fraction = nextRandom()
  if (args.length === 0) return fraction
  if (args.length > 2) fail('wrong number of arguments')
  const lowest = args.length === 2 ? intAt(args, 0) : 1
  const highest = intAt(args, args.length - 1)
  if (lowest > highest) failArgument(args.length - 1, 'interval is empty')
  return Math.floor(fraction * ((highest - lowest + 1) | 0)) + lowest
}

/** In three steps, because 2^exponent alone may overflow. */
function ldexp(x: number, exponent: number): number {
  const bounded = Math.max(-2200, Math.min(2200, exponent))
  const third = Math.trunc(bounded / 3)
  return x * 2 ** third * 2 ** third * 2 ** (bounded - 2 * third)
}

function frexp(x: number): Results {
  if (x === 0 || !Number.isFinite(x)) return [x, 0]
  let exponent = Math.floor(Math.log2(Math.abs(x))) - 1
  while (Math.abs(ldexp(x, -exponent)) >= 1) exponent++
  return [ldexp(x, -exponent), exponent]
}

function extreme(args: Value[], sign: number): number {
  let best = numberAt(args, 0)
  for (let i = 1; i < args.length; i++) {
    const x = numberAt(args, i)
    if (sign * x > sign * best) best = x
  }
  return best
}

const unary =
  (compute: (x: number) => Results): LuaFunction =>
  (...args) =>
    compute(numberAt(args, 0))

/** Lua checks the second argument first. */
const binary =
  (compute: (x: number, y: number) => number, secondAt = numberAt): LuaFunction =>
  (...args) => {
    const y = secondAt(args, 1)
    return compute(numberAt(args, 0), y)
  }

const NATIVE_FUNCTIONS = [
  'abs',
  'acos',
  'asin',
  'atan',
  'ceil',
  'cos',
  'cosh',
  'exp',
  'log',
  'log10',
  'sin',
  'sinh',
  'sqrt',
  'tan',
  'tanh',
] as const
const fmod = binary((x, y) => x % y)

export const mathLibrary = libraryOf({
  ...Object.fromEntries(NATIVE_FUNCTIONS.map((name) => [name, unary(Math[name])])),
  huge: Infinity,
  pi: Math.PI,
  atan2: binary(Math.atan2),
  deg: unary((x) => x / RADIANS_PER_DEGREE),
  floor: (...args) => Math.floor(numberAt(args, 0)),
  fmod,
  frexp: unary(frexp),
  ldexp: binary(ldexp, intAt),
  max: (...args) => extreme(args, 1),
  min: (...args) => extreme(args, -1),
  mod: fmod,
  modf: unary((x) => [Math.trunc(x), Number.isFinite(x) ? x % 1 : 1 / x]),
  pow: binary(power),
  rad: unary((x) => x * RADIANS_PER_DEGREE),
  random: mathRandom,
  randomseed: (...args) => {
    random.state = (intAt(args, 0) >>> 0) * 2 ** 16 + 0x330e
    return NONE
  },
})
