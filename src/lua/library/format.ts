/** Format [Rule]: `string.format`, with the flags, widths and precisions of C's printf. */
import { failArgument, numberAt, textAt } from '../runtime/arguments.ts'
import { fail } from '../runtime/errors.ts'
import { step } from '../runtime/limits.ts'
import { formatFloat, isNegative, truncate64, unsigned64 } from '../runtime/numbers.ts'
import { escaped, StringBuilder, untilZero } from '../runtime/strings.ts'
import type { Value } from '../runtime/values.ts'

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
/** Lua passes longer strings by printf, so zeros in them are kept. */
const PRINTF_LENGTH_MAX = 99

export function format(...args: Value[]): string {
  const template = textAt(args, 0)
  const out = new StringBuilder()
  let at = 0
  for (let i = 1, mark = template.indexOf('%'); mark !== -1; mark = template.indexOf('%', at)) {
    const isPercent = template[mark + 1] === '%'
    out.add(template.slice(at, isPercent ? mark + 1 : mark))
    at = mark + 2
    if (isPercent) continue
    if (i >= args.length) failArgument(i, 'no value')
    const plain = plainText(template[mark + 1], args[i])
    if (plain !== undefined) {
      out.add(plain)
      i++
      continue
    }
    CONVERSION.lastIndex = mark + 1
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
    return padded(conversion, '', untilZero(text.slice(0, precision)), false)
  }
  if (RADIXES.has(letter)) return convertInteger(conversion, numberAt(args, i))
  if (letter === 'q') return `"${escaped(textAt(args, i), QUOTED_BY_CODE)}"`
  if (letter !== 'c' && !/[eEfgG]/.test(letter)) fail(`invalid option '%${untilZero(letter)}' to 'format'`)
  const x = numberAt(args, i)
  if (letter === 'c')
    return untilZero(padded(conversion, '', String.fromCharCode(Math.abs(x) < 2 ** 31 ? x & 255 : 0), false))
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
  const size = isSigned ? BigInt(Math.abs(truncate64(x))) : unsigned64(x)
  const digits = (size === 0n ? '' : size.toString(RADIXES.get(letter))).padStart(precision ?? 1, '0')
  let prefix = isSigned ? signOf(flags, truncate64(x) < 0) : ''
  if (flags.includes('#') && letter === 'o' && digits[0] !== '0') prefix = '0'
  if (flags.includes('#') && RADIXES.get(letter) === 16 && size !== 0n) prefix = `0${letter}`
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
