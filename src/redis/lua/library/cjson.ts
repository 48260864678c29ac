/**
 * The `cjson` library: encoder, decoder and settings. Settings last for one run. In Redis they persist until restart,
 * but in a mesh the next script may run on another node. `step` and `charge` count work and allocated bytes against the
 * script's limits.
 */
import { failArgument, intAt, libraryOf, optionAt, textAt } from '../runtime/arguments.ts'
import { fail } from '../runtime/errors.ts'
import { charge, meter, step } from '../runtime/limits.ts'
import { numberText, readNumber } from '../runtime/numbers.ts'
import { escaped, StringBuilder } from '../runtime/strings.ts'
import { JSON_NULL, type LuaFunction, Table, TableCursor, typeOf, type Value } from '../runtime/values.ts'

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

const JSON_ESCAPES = new Map(
  Object.entries({ '"': '"', '\\': '\\', '/': '/', b: '\b', t: '\t', n: '\n', f: '\f', r: '\r' }),
)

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

/** `isShared` is true for the global `cjson`, and false for instances from `cjson.new`. */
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

const SYMBOLS = new Map(
  Object.entries({
    '{': 'T_OBJ_BEGIN',
    '}': 'T_OBJ_END',
    '[': 'T_ARR_BEGIN',
    ']': 'T_ARR_END',
    ':': 'T_COLON',
    ',': 'T_COMMA',
    '\0': 'T_END',
  }),
)
const KEYWORDS = [
  ['true', 'T_BOOLEAN', true],
  ['false', 'T_BOOLEAN', false],
  ['null', 'T_NULL', JSON_NULL],
] as const
const NOT_JSON_NUMBER = /^(?:\+|-?(?:0[x\d]|inf|nan))/i
/** A surrogate pair, or a non-surrogate code unit. */
const UNICODE_ESCAPE =
  /^\\u(?:([dD][89abAB][\da-fA-F]{2})\\u([dD][c-fC-F][\da-fA-F]{2})|(?![dD][89a-fA-F])([\da-fA-F]{4}))/
const PLAIN_TEXT = /[^"\\\0]*/y
const PLAIN_INTEGER = /(?:0|[1-9]\d{0,14})(?![\w.])/y

/**
 * Implements `cjson.decode`. `JSON.parse` is unsuitable: its error messages differ, it is not byte-oriented, and it
 * cannot be interrupted. Token names match those in cjson's errors.
 */
class JsonDecoder {
  readonly #text: string
  readonly #depthMax: number
  readonly #allowsInvalidNumbers: boolean
  #at = 0
  /** The name of the current token, or an error message. */
  #token = ''
  #tokenStart = 0
  /** The current token's value, or undefined if it is not a scalar. */
  #scalar: Value

  constructor(text: string, depthMax: number, allowsInvalidNumbers: boolean) {
    this.#text = text
    this.#depthMax = depthMax
    this.#allowsInvalidNumbers = allowsInvalidNumbers
  }

  decode(): Value {
    if (this.#text.length >= 2 && this.#text.slice(0, 2).includes('\0'))
      fail('JSON parser does not support UTF-16 or UTF-32')
    this.#advance()
    const value = this.#value(1)
    return this.#advance() === 'T_END' ? value : this.#failExpected('the end')
  }

  #failExpected(expected: string): never {
    fail(`Expected ${expected} but found ${this.#token} at character ${this.#tokenStart + 1}`)
  }

  #value(depth: number): Value {
    if (this.#scalar !== undefined) return this.#scalar
    const isObject = this.#token === 'T_OBJ_BEGIN'
    if (!isObject && this.#token !== 'T_ARR_BEGIN') this.#failExpected('value')
    if (depth > this.#depthMax)
      fail(`Found too many nested data structures (${depth}) at character ${this.#at}`)
    const table = new Table()
    const end = isObject ? 'T_OBJ_END' : 'T_ARR_END'
    if (this.#advance() === end) return table
    for (; ; this.#advance()) {
      if (isObject) table.setInHash(this.#key(), this.#value(depth + 1))
      else table.append(this.#value(depth + 1))
      const next = this.#advance()
      if (next === end) return table
      if (next !== 'T_COMMA') this.#failExpected(`comma or ${isObject ? 'object' : 'array'} end`)
    }
  }

  #key(): string {
    const key = this.#scalar
    if (typeof key !== 'string') this.#failExpected('object key string')
    if (this.#advance() !== 'T_COLON') this.#failExpected('colon')
    this.#advance()
    return key
  }

  #advance(): string {
    let char: string
    do {
      step(1)
      this.#tokenStart = this.#at
      char = this.#text[this.#at++] ?? '\0'
    } while (char === ' ' || char === '\n' || char === '\r' || char === '\t')
    this.#scalar = undefined
    this.#token = char === '"' ? this.#readString() : (SYMBOLS.get(char) ?? this.#readWord(char))
    return this.#token
  }

  #readWord(char: string): string {
    PLAIN_INTEGER.lastIndex = --this.#at
    if (PLAIN_INTEGER.test(this.#text)) {
      let value = 0
      while (this.#at < PLAIN_INTEGER.lastIndex) value = value * 10 + (this.#text.charCodeAt(this.#at++) - 48)
      this.#scalar = value
      return 'T_NUMBER'
    }
    const rest = this.#text.slice(this.#at)
    const looksNumeric = char === '-' || (char >= '0' && char <= '9')
    const word = looksNumeric ? undefined : KEYWORDS.find(([text]) => rest.startsWith(text))
    if (word !== undefined) {
      this.#at += word[0].length
      this.#scalar = word[2]
      return word[1]
    }
    if (!looksNumeric && !(this.#allowsInvalidNumbers && NOT_JSON_NUMBER.test(rest))) return 'invalid token'
    const number = this.#allowsInvalidNumbers || !NOT_JSON_NUMBER.test(rest) ? readNumber(rest) : undefined
    if (number === undefined) return 'invalid number'
    this.#scalar = number[0]
    this.#at += number[1]
    step(number[1] >> 3)
    return 'T_NUMBER'
  }

  #readString(): string {
    const text = this.#text
    const out = new StringBuilder()
    for (;;) {
      PLAIN_TEXT.lastIndex = this.#at
      PLAIN_TEXT.test(text)
      const end = PLAIN_TEXT.lastIndex
      out.add(text.slice(this.#at, end))
      this.#at = end
      if (text[end] === '"') break
      const error = text[end] === '\\' ? this.#readEscape(out) : 'unexpected end of string'
      if (error === undefined) continue
      this.#tokenStart = end
      return error
    }
    this.#at++
    this.#scalar = out.text()
    return 'T_STRING'
  }

  /** Returns the error, if there is one. */
  #readEscape(out: StringBuilder): string | undefined {
    const letter = this.#text[this.#at + 1] ?? ''
    const simple = JSON_ESCAPES.get(letter)
    if (simple !== undefined) {
      out.add(simple)
      this.#at += 2
      return undefined
    }
    const [written, ...units] = UNICODE_ESCAPE.exec(this.#text.slice(this.#at, this.#at + 12)) ?? []
    if (written === undefined) return letter === 'u' ? 'invalid unicode escape code' : 'invalid escape code'
    const codes = units.filter((unit) => unit !== undefined).map((unit) => Number.parseInt(unit, 16))
    out.add(Buffer.from(String.fromCharCode(...codes), 'utf8').toString('latin1'))
    this.#at += written.length
    return undefined
  }
}

export const cjsonLibrary = newLibrary(true)
