/**
 * The `cmsgpack` library. As in Redis, binary and extension types are unsupported. Unlike msgpackr, it works directly
 * on Lua values and counts its work (`step`), so that a script can be interrupted.
 */
import { failArgument, intAt, libraryOf, STACK_VALUES_MAX, textAt } from '../runtime/arguments.ts'
import { fail, raise } from '../runtime/errors.ts'
import { step } from '../runtime/limits.ts'
import { truncate64 } from '../runtime/numbers.ts'
import { checkedKey } from '../runtime/operations.ts'
import { byteAt, StringBuilder } from '../runtime/strings.ts'
import { Table, TableCursor, type Value } from '../runtime/values.ts'
import { packFloat, packInteger, unpackFloat, unpackInteger } from './binary-numbers.ts'

/** Deeper tables become nil, which also ends cycles. */
const DEPTH_MAX = 16
const FIX_MAP = 0x80
const FIX_ARRAY = 0x90
const FIX_STRING = 0xa0
const NIL = 0xc0
const FALSE = 0xc2
const TRUE = 0xc3
const FLOAT_32 = 0xca
const FLOAT_64 = 0xcb
const UINT_8 = 0xcc
const INT_8 = 0xd0
const STRING_8 = 0xd9
const ARRAY_16 = 0xdc
const MAP_16 = 0xde
const FIX_NEGATIVE = 0xe0

const tagged = (tag: number, bytes = ''): string => String.fromCharCode(tag) + bytes

/** Picks the shortest encoding among consecutive tags, each twice the size of the previous one. */
function shortest(firstTag: number, firstSize: number, x: number): string {
  const fits = x < 0 ? x >= -(2 ** (8 * firstSize - 1)) : x < 2 ** (8 * firstSize)
  return fits ? tagged(firstTag, packInteger(x, firstSize)) : shortest(firstTag + 1, firstSize * 2, x)
}

function encodeNumber(x: number): string {
  if (truncate64(x) !== x)
    return Math.fround(x) === x ? tagged(FLOAT_32, packFloat(x, 4)) : tagged(FLOAT_64, packFloat(x, 8))
  return x >= -32 && x < 128 ? tagged(x & 255) : shortest(x < 0 ? INT_8 : UINT_8, 1, x)
}

function encode(value: Value, depth: number, out: StringBuilder): void {
  if (typeof value === 'string') {
    out.add(value.length < 32 ? tagged(FIX_STRING + value.length) : shortest(STRING_8, 1, value.length))
    out.add(value)
  } else if (typeof value === 'number') out.add(encodeNumber(value))
  else if (typeof value === 'boolean') out.add(tagged(value ? TRUE : FALSE))
  else if (value instanceof Table && depth < DEPTH_MAX) encodeTable(value, depth + 1, out)
  else out.add(tagged(NIL))
}

function encodeTable(table: Table, depth: number, out: StringBuilder): void {
  const { count, highest } = table.countKeys()
  if (highest === count) {
    out.add(count < 16 ? tagged(FIX_ARRAY + count) : shortest(ARRAY_16, 2, count))
    for (let key = 1; key <= count; key++) encode(table.get(key), depth, out)
    return
  }
  out.add(count < 16 ? tagged(FIX_MAP + count) : shortest(MAP_16, 2, count))
  for (const cursor = new TableCursor(table); cursor.advance();) {
    encode(cursor.key, depth, out)
    encode(cursor.value, depth, out)
  }
}

class Decoder {
  at: number
  readonly #text: string

  constructor(text: string, at: number) {
    this.#text = text
    this.at = at
  }

  /** At most `count` values. */
  values(count: number): Value[] {
    const values: Value[] = []
    while (this.at < this.#text.length && values.length < count) {
      if (values.push(this.#value()) >= STACK_VALUES_MAX)
        fail('stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)')
    }
    return values
  }

  /** Returns where the skipped bytes begin. */
  #skip(count: number): number {
    if (this.at + count > this.#text.length) fail('Missing bytes in input.')
    this.at += count
    return this.at - count
  }

  #integer(size: number, isSigned = false): number {
    return unpackInteger(this.#text, this.#skip(size), size, isSigned)
  }

  #value(): Value {
    const tag = byteAt(this.#text, this.#skip(1))
    step(1)
    if (tag < FIX_MAP) return tag
    if (tag < FIX_ARRAY) return this.#map(tag - FIX_MAP)
    if (tag < FIX_STRING) return this.#array(tag - FIX_ARRAY)
    if (tag < NIL) return this.#text.slice(this.#skip(tag - FIX_STRING), this.at)
    if (tag === NIL) return undefined
    if (tag === FALSE || tag === TRUE) return tag === TRUE
    if (tag >= FIX_NEGATIVE) return tag - 256
    if (tag >= MAP_16) return this.#map(this.#integer(2 << (tag - MAP_16)))
    if (tag >= ARRAY_16) return this.#array(this.#integer(2 << (tag - ARRAY_16)))
    if (tag >= STRING_8) return this.#text.slice(this.#skip(this.#integer(1 << (tag - STRING_8))), this.at)
    if (tag < FLOAT_32 || tag > INT_8 + 3) fail('Bad data format in input.')
    const size = 1 << (tag & 3)
    // Redis reads uint64 as signed.
    return tag >= UINT_8
      ? this.#integer(size, tag >= INT_8 || size === 8)
      : unpackFloat(this.#text, this.#skip(size), size)
  }

  #array(count: number): Table {
    const table = new Table()
    for (let i = 0; i < count; i++) table.append(this.#value())
    return table
  }

  #map(count: number): Table {
    const table = new Table()
    for (let i = 0; i < count; i++) {
      const key = this.#value()
      const value = this.#value()
      table.set(checkedKey(key, raise), value)
    }
    return table
  }
}

/** Returns the next offset (-1 at the end) followed by the values. With no limit and no offset, returns just the values. */
function unpackFrom(args: Value[], limit: number, offset: number): Value[] {
  const text = textAt(args, 0)
  if (offset < 0 || limit < 0)
    fail(`Invalid request to unpack with offset of ${offset} and limit of ${text.length}.`)
  if (offset > text.length) fail(`Start offset ${offset} greater than input length ${text.length}.`)
  const decoder = new Decoder(text, offset)
  if (limit === 0 && offset === 0) return decoder.values(text.length)
  const values = decoder.values(limit)
  return [decoder.at === text.length ? -1 : decoder.at, ...values]
}

export const cmsgpackLibrary = libraryOf({
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
  pack: (...args) => {
    if (args.length === 0) failArgument(-1, 'MessagePack pack needs input.')
    const out = new StringBuilder()
    for (const value of args) encode(value, 0, out)
    return out.text()
  },
  unpack: (...args) => unpackFrom(args, 0, 0),
  unpack_one: (...args) => unpackFrom(args, 1, intAt(args, 1, 0)),
  unpack_limit: (...args) => unpackFrom(args, intAt(args, 1), intAt(args, 2, 0)),
})
