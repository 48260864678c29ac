/**
 * Building blocks for binary codecs, so that the layout of a message is declared once for both directions.
 *
 * Reading never throws. Invalid input sets `isBroken`, after which the result must not be used.
 */
import type { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'

export interface Codec<Value> {
  write(out: ByteWriter, value: Value): void
  read(input: ByteReader): Value
}

export function reject(input: ByteReader): void {
  input.isBroken = true
  input.position = input.end
}

/** Reads a non-negative safe integer from bytes that the caller has already skipped. */
export function countAt(input: ByteReader, at: number): number {
  const value = input.view.getFloat64(at, true)
  if (!Number.isSafeInteger(value) || value < 0) reject(input)
  // V8 stores small integers inline, but boxes what it has read as a double.
  return value < 2 ** 30 ? value | 0 : value
}

/** A non-negative safe integer. */
export const count: Codec<number> = {
  write: (out, value) => out.f64(value),
  read: (input) => (input.skip(8) ? countAt(input, input.position - 8) : 0),
}

export const u32: Codec<number> = { write: (out, value) => out.u32(value), read: (input) => input.u32() }

export const flag: Codec<boolean> = {
  write: (out, value) => out.u8(value ? 1 : 0),
  read: (input) => input.u8() === 1,
}

/** Any bytes, as latin1. */
export const text: Codec<string> = {
  write: (out, value) => out.sizedText(value),
  read(input) {
    input.sized()
    return input.bytes.toString('latin1', input.start, input.stop)
  },
}

export function checked<Value, Valid extends Value = Value>(
  codec: Codec<Value>,
  isValid: (value: Value) => boolean,
): Codec<Valid> {
  return {
    write: codec.write,
    read(input) {
      const value = codec.read(input)
      if (!input.isBroken && !isValid(value)) reject(input)
      return value as Valid
    },
  }
}

export function mapped<Encoded, Value>(
  codec: Codec<Encoded>,
  decode: (encoded: Encoded) => Value,
  encode: (value: Value) => Encoded,
): Codec<Value> {
  return {
    write: (out, value) => codec.write(out, encode(value)),
    read(input) {
      const encoded = codec.read(input)
      return input.isBroken ? (undefined as Value) : decode(encoded)
    },
  }
}

export function oneOf<const Value>(...values: Value[]): Codec<Value> {
  return {
    write: (out, value) => out.u8(values.indexOf(value)),
    read(input) {
      const at = input.u8()
      if (at >= values.length) reject(input)
      return values[at]!
    },
  }
}

export function nullable<Value>(codec: Codec<Value>): Codec<Value | null> {
  return {
    write(out, value) {
      flag.write(out, value !== null)
      if (value !== null) codec.write(out, value)
    },
    read: (input) => (flag.read(input) ? codec.read(input) : null),
  }
}

/** Every item takes at least one byte, so a false count ends at the end of the input. */
export function list<Item>(codec: Codec<Item>): Codec<readonly Item[]> {
  return {
    write(out, items) {
      out.u32(items.length)
      for (const item of items) codec.write(out, item)
    },
    read(input) {
      const items: Item[] = []
      for (let left = input.u32(); left > 0 && !input.isBroken; left--) items.push(codec.read(input))
      return items
    },
  }
}

type Fields<Value> = { readonly [Name in keyof Value]-?: Codec<Value[Name]> }

export function record<Value>(fields: Fields<Value>): Codec<Value> {
  const names = Object.keys(fields) as (keyof Value)[]
  return {
    write(out, value) {
      for (const name of names) fields[name].write(out, value[name])
    },
    read(input) {
      const value = {} as Value
      for (const name of names) value[name] = fields[name].read(input)
      return value
    },
  }
}

/** The members of a union that can have this tag. */
type Variant<Value, Tag extends keyof Value, Name> = Value extends unknown
  ? Name extends Value[Tag]
    ? Value
    : never
  : never

/** A discriminated union. The order of the variants determines their numbers on the wire. */
export function union<Value, Tag extends keyof Value>(
  tag: Tag,
  variants: { readonly [Name in Value[Tag] & string]: Fields<Omit<Variant<Value, Tag, Name>, Tag>> },
): Codec<Value> {
  const tags = oneOf(...Object.keys(variants))
  const codecs = new Map(
    Object.entries<object>(variants).map(([name, fields]) => [name, record<object>(fields)]),
  )
  return {
    write(out, value) {
      const name = value[tag] as string
      tags.write(out, name)
      codecs.get(name)!.write(out, value as object)
    },
    read(input) {
      const name = tags.read(input)
      return { [tag]: name, ...codecs.get(name)?.read(input) } as Value
    },
  }
}
