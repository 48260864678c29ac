/**
 * JSON decoder [Machine]: `cjson.decode`. `JSON.parse` cannot serve: it has other error texts, knows no bytes, and cannot be
 * interrupted. Tokens have the names that cjson prints in its errors.
 */
import { fail } from '../runtime/errors.ts'
import { step } from '../runtime/limits.ts'
import { readNumber } from '../runtime/numbers.ts'
import { StringBuilder } from '../runtime/strings.ts'
import { JSON_NULL, Table, type Value } from '../runtime/values.ts'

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
const WORDS = [
  ['true', 'T_BOOLEAN', true],
  ['false', 'T_BOOLEAN', false],
  ['null', 'T_NULL', JSON_NULL],
] as const
export const JSON_ESCAPES = new Map(
  Object.entries({ '"': '"', '\\': '\\', '/': '/', b: '\b', t: '\t', n: '\n', f: '\f', r: '\r' }),
)
const NOT_JSON_NUMBER = /^(?:\+|-?(?:0[x\d]|inf|nan))/i
/** A surrogate pair, or a code unit that is no surrogate. */
const UNICODE_ESCAPE =
  /^\\u(?:([dD][89abAB][\da-fA-F]{2})\\u([dD][c-fC-F][\da-fA-F]{2})|(?![dD][89a-fA-F])([\da-fA-F]{4}))/
const PLAIN_TEXT = /[^"\\\0]*/y
const PLAIN_INTEGER = /(?:0|[1-9]\d{0,14})(?![\w.])/y

export class JsonDecoder {
  readonly #text: string
  readonly #depthMax: number
  readonly #allowsInvalidNumbers: boolean
  #at = 0
  /** The name of the present token, or the text of an error. */
  #token = ''
  #tokenStart = 0
  /** Undefined: the token is no value by itself. */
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
    const word = looksNumeric ? undefined : WORDS.find(([text]) => rest.startsWith(text))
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
