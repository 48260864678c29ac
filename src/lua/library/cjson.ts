/**
 * JSON library [Table]: `cjson`: the encoder and the settings. Settings last for one run. In Redis they last until the server
 * ends, but in a mesh the next script may run on another node.
 */
import { failArgument, intAt, libraryOf, optionAt, textAt } from '../runtime/arguments.ts'
import { fail } from '../runtime/errors.ts'
import { charge, meter } from '../runtime/limits.ts'
import { numberText } from '../runtime/numbers.ts'
import { escaped, StringBuilder } from '../runtime/strings.ts'
import { JSON_NULL, type LuaFunction, Table, TableCursor, typeOf, type Value } from '../runtime/values.ts'
import { JSON_ESCAPES, JsonDecoder } from './json-decoder.ts'

const LIBRARY_BYTES = 8192
const DEFAULTS = {
  convertsSparse: false,
  sparseRatio: 2,
  sparseSafeLength: 10,
  encodeDepthMax: 1000,
  decodeDepthMax: 1000,
  precision: 14,
  keepsBuffer: true,
  encodesInvalidNumbers: false as boolean | 'null',
  decodesInvalidNumbers: true,
}
type Settings = Readonly<typeof DEFAULTS>
type ReadSetting = (args: Value[], i: number) => Value

const between =
  (lowest: number, highest = 2 ** 31 - 1): ReadSetting =>
  (args, i) => {
    const value = intAt(args, i)
    return value >= lowest && value <= highest
      ? value
      : failArgument(0, `expected integer between ${lowest} and ${highest}`)
  }
const flag =
  (...others: string[]): ReadSetting =>
  (args, i) => {
    if (typeof args[i] === 'boolean') return args[i]
    const option = optionAt(args, i, ['on', 'off', ...others])
    return others.includes(option) ? option : option === 'on'
  }

/** Each function sets and returns these settings, one for each argument. */
const SETTERS: Readonly<Record<string, Partial<Record<keyof Settings, ReadSetting>>>> = {
  encode_sparse_array: { convertsSparse: flag(), sparseRatio: between(0), sparseSafeLength: between(0) },
  encode_max_depth: { encodeDepthMax: between(1) },
  decode_max_depth: { decodeDepthMax: between(1) },
  encode_number_precision: { precision: between(1, 14) },
  encode_keep_buffer: { keepsBuffer: flag() },
  encode_invalid_numbers: { encodesInvalidNumbers: flag('null') },
  decode_invalid_numbers: { decodesInvalidNumbers: flag() },
}

const ESCAPES = Array.from({ length: 256 }, (_, code) =>
  code < 32 || code === 127 ? `\\u${code.toString(16).padStart(4, '0')}` : undefined,
)
for (const [letter, char] of JSON_ESCAPES) ESCAPES[char.charCodeAt(0)] = `\\${letter}`

function failValue(value: Value, reason: string): never {
  fail(`Cannot serialise ${typeOf(value)}: ${reason}`)
}

function encodeNumber(x: number, { encodesInvalidNumbers, precision }: Settings): string {
  if (Number.isFinite(x)) return numberText(x, precision)
  if (encodesInvalidNumbers === false) failValue(x, 'must not be NaN or Inf')
  if (encodesInvalidNumbers === 'null') return 'null'
  return Number.isNaN(x) ? 'nan' : numberText(x)
}

function encode(value: Value, depth: number, settings: Settings, out: StringBuilder): void {
  if (typeof value === 'string') out.add(`"${escaped(value, ESCAPES)}"`)
  else if (typeof value === 'number') out.add(encodeNumber(value, settings))
  else if (value instanceof Table) encodeTable(value, depth + 1, settings, out)
  else if (value === undefined || value === JSON_NULL || typeof value === 'boolean')
    out.add(String(value ?? null))
  else failValue(value, 'type not supported')
}

function encodeTable(table: Table, depth: number, settings: Settings, out: StringBuilder): void {
  if (depth > settings.encodeDepthMax) fail(`Cannot serialise, excessive nesting (${depth})`)
  const { count, highest } = table.countKeys()
  const isSparse =
    settings.sparseRatio > 0 && highest > count * settings.sparseRatio && highest > settings.sparseSafeLength
  if (isSparse && !settings.convertsSparse) failValue(table, 'excessively sparse array')
  if (highest > 0 && !isSparse) {
    for (let key = 1; key <= highest; key++) {
      out.add(key === 1 ? '[' : ',')
      encode(table.get(key), depth, settings, out)
    }
    return out.add(']')
  }
  let separator = '{"'
  for (const cursor = new TableCursor(table); cursor.advance(); separator = ',"') {
    const { key } = cursor
    if (typeof key !== 'string' && typeof key !== 'number')
      failValue(key, 'table key must be a number or string')
    out.add(`${separator}${typeof key === 'string' ? escaped(key, ESCAPES) : encodeNumber(key, settings)}":`)
    encode(cursor.value, depth, settings, out)
  }
  out.add(count === 0 ? '{}' : '}')
}

function requireOne(args: Value[]): void {
  if (args.length !== 1) failArgument(0, 'expected 1 argument')
}

/** `isShared`: the global `cjson`, and not a copy that a script has made with `cjson.new`. */
function newLibrary(isShared: boolean): Table {
  let changed = { run: 0, settings: DEFAULTS }
  const current = (): Settings => (!isShared || changed.run === meter.run ? changed.settings : DEFAULTS)
  const setter =
    (readers: [string, ReadSetting][]): LuaFunction =>
    (...args) => {
      if (args.length > readers.length) failArgument(readers.length, 'found too many arguments')
      return readers.map(([name, read], i) => {
        if (args[i] !== undefined)
          changed = { run: meter.run, settings: { ...current(), [name]: read(args, i) } }
        return current()[name as keyof Settings]
      })
    }
  const library = libraryOf({
    ...Object.fromEntries(
      Object.entries(SETTERS).map(([name, readers]) => [name, setter(Object.entries(readers))]),
    ),
    _NAME: 'cjson',
    _VERSION: '2.1.0',
    null: JSON_NULL,
    new: () => {
      charge(LIBRARY_BYTES)
      return newLibrary(false)
    },
    encode: (...args) => {
      requireOne(args)
      const out = new StringBuilder()
      encode(args[0], 0, current(), out)
      return out.text()
    },
    decode: (...args) => {
      requireOne(args)
      return new JsonDecoder(
        textAt(args, 0),
        current().decodeDepthMax,
        current().decodesInvalidNumbers,
      ).decode()
    },
  })
  library.isReadonly = isShared
  return library
}

export const cjsonLibrary = newLibrary(true)
