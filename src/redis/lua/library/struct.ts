/**
 * The `struct` library: `pack`, `unpack` and `size` convert between Lua values and C structs according to a format
 * string.
 */
import {
  failArgument,
  integerAt,
  libraryOf,
  numberAt,
  STACK_VALUES_MAX,
  textAt,
} from '../runtime/arguments.ts'
import { fail } from '../runtime/errors.ts'
import { step } from '../runtime/limits.ts'
import { unsigned64 } from '../runtime/numbers.ts'
import { StringBuilder, toNumber, truncateAtNul } from '../runtime/strings.ts'
import type { Value } from '../runtime/values.ts'
import { packFloat, packInteger, unpackFloat, unpackInteger } from './binary-numbers.ts'

interface Member {
  readonly option: string
  readonly size: number
  readonly alignment: number
  readonly isLittleEndian: boolean
}

/** The size of each option, unless a number follows it. */
const SIZES = new Map(
  Object.entries({
    b: 1,
    B: 1,
    h: 2,
    H: 2,
    i: 4,
    I: 4,
    l: 8,
    L: 8,
    T: 8,
    f: 4,
    d: 8,
    x: 1,
    c: 1,
    s: 0,
    '!': 8,
  }),
)
const INTEGER_BYTES_MAX = 32

/** `isLenient`: unknown letters and digits are skipped. */
function* membersOf(format: string, isLenient = false): Generator<Member> {
  let alignmentMax = 1
  let isLittleEndian = true
  for (const [token] of truncateAtNul(format).matchAll(/[ciI!]\d*|./gs)) {
    const option = token[0]!
    const size = token.length > 1 ? Number(token.slice(1)) : SIZES.get(option)
    step(10)
    if (option === '<' || option === '>') isLittleEndian = option === '<'
    else if (size === undefined) {
      if (option !== ' ' && !(isLenient && /[a-z\d]/i.test(option)))
        failArgument(0, `invalid format option '${option}'`)
    } else if (size >= 2 ** 31) fail('integral size overflow')
    else if (option === '!')
      alignmentMax =
        size > 0 && (size & (size - 1)) === 0 ? size : fail(`alignment ${size} is not a power of 2`)
    else if (option !== 'c' && size > INTEGER_BYTES_MAX)
      fail(`integral size ${size} is larger than limit of ${INTEGER_BYTES_MAX}`)
    else
      yield {
        option,
        size,
        alignment: option === 'c' ? 1 : Math.min(size || 1, alignmentMax),
        isLittleEndian,
      }
  }
}

function paddingAt(offset: number, { alignment }: Member): number {
  return (alignment - (offset & (alignment - 1))) & (alignment - 1)
}

function withEndianness(bytes: string, { isLittleEndian }: Member): string {
  return isLittleEndian ? [...bytes].reverse().join('') : bytes
}

const isFloat = (option: string): boolean => option === 'f' || option === 'd'

function pack(...args: Value[]): string {
  const format = textAt(args, 0)
  const out = new StringBuilder()
  // Redis reports a missing value as nil.
  const values = [...args, undefined]
  let i = 1
  for (const member of membersOf(format)) {
    const { option, size } = member
    out.add('\0'.repeat(paddingAt(out.length, member)))
    if (option === 'c' || option === 's') {
      const text = textAt(values, i++)
      if (text.length < size) failArgument(i, 'string too short')
      out.add(size === 0 ? text : text.slice(0, size))
    } else if (option !== 'x')
      out.add(
        withEndianness((isFloat(option) ? packFloat : packInteger)(numberAt(values, i++), size), member),
      )
    if (option === 's' || option === 'x') out.add('\0')
  }
  return out.text()
}

function unpack(...args: Value[]): Value[] {
  const [format, data] = [textAt(args, 0), textAt(args, 1)]
  let at = integerAt(args, 2, 1) - 1
  if (at === -1) failArgument(2, 'offset must be 1 or greater')
  const values: Value[] = []
  const take = (size: number): string => {
    if (!(at >= 0 && size >= 0 && at + size <= data.length)) failArgument(1, 'data string too short')
    at += size
    return data.slice(at - size, at)
  }
  if (format !== '') take(0)
  for (const member of membersOf(format)) {
    const { option, size } = member
    at += paddingAt(at, member)
    const bytes = take(size)
    if (values.length + args.length + 2 > STACK_VALUES_MAX) fail('stack overflow (too many results)')
    if (option === 'c')
      values.push(
        size > 0
          ? bytes
          : take(Number(unsigned64(toNumber(values.pop()) ?? fail("format 'c0' needs a previous size")))),
      )
    else if (option === 's') {
      const end = data.indexOf('\0', at)
      values.push(end === -1 ? fail('unfinished string in data') : take(end + 1 - at).slice(0, -1))
    } else if (option !== 'x')
      values.push(
        (isFloat(option) ? unpackFloat : unpackInteger)(
          withEndianness(bytes, member),
          0,
          size,
          option >= 'a',
        ),
      )
  }
  return [...values, at + 1]
}

function size(...args: Value[]): number {
  let total = 0
  for (const member of membersOf(textAt(args, 0), true)) {
    if (member.option === 's') failArgument(0, "option 's' has no fixed size")
    if (member.option === 'c' && member.size === 0) failArgument(0, "option 'c0' has no fixed size")
    total += paddingAt(total, member) + member.size
  }
  return total
}

export const structLibrary = libraryOf({ pack, size, unpack })
