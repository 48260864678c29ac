/**
 * The Lua 5.1 lexer. A token is represented by its own text, or by `<name>`, `<number>`, `<string>` or `<eof>`.
 */
import { parseNumber } from '../runtime/numbers.ts'
import { truncateAtNul } from '../runtime/strings.ts'

export class CompileError {
  readonly line: number
  readonly message: string

  constructor(line: number, message: string) {
    this.line = line
    this.message = message
  }
}

/** Compiling cannot be interrupted, and takes about a second for this many tokens. The largest script of BullMQ has 6,000. */
export const TOKENS_MAX = 250_000
const SHOWN_LENGTH_MAX = 1024

const KEYWORDS = new Map(
  'and break do else elseif end false for function if in local nil not or repeat return then true until while'
    .split(' ')
    .map((word) => [word, word]),
)
const ESCAPES = new Map(Object.entries({ a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' }))
const NAME = /\w+/y
const NUMBER = /[\d.]+(?:[eE][+-]?)?\w*/y
const SYMBOL = /[=~<>]=|\.{1,3}/y
const BLANKS = /[ \t\v\f]+/y
const REST_OF_LINE = /[^\r\n]*/y
const PLAIN_TEXT = /[^"'\\\r\n]*/y
const COMMENT_TEXT = /.[^\r\n\]]*/y
const BRACKET = /\[=*/y
const LF = 10
const CR = 13
const SPACE = 32
const QUOTE = 34
const APOSTROPHE = 39
const MINUS = 45
const DOT = 46
const LEFT_BRACKET = 91
const BACKSLASH = 92

const isDigit = (code: number): boolean => code >= 48 && code <= 57

/**
 * Scratch buffer for strings with escapes. Appending character by character would build a V8 rope that takes 32 times
 * the memory.
 */
const scratch = Buffer.alloc(4096)

export class Lexer {
  token = ''
  /** The text of a name or number, or the value of a string. */
  text = ''
  line = 1
  /** The line of the previous token, to which Lua attributes an operation. */
  lastLine = 1
  count = 0
  readonly #source: string
  #at = 0
  #scratchLength = 0
  /** The opening delimiter of the last string. */
  #opening = ''

  constructor(source: string) {
    this.#source = source
  }

  advance(): void {
    if (++this.count > TOKENS_MAX) this.failHere(`chunk has more than ${TOKENS_MAX} tokens`)
    this.lastLine = this.line
    this.token = this.#read()
  }

  /** Returns the next token without consuming it. */
  peek(): string {
    const { line, text } = this
    const at = this.#at
    const token = this.#read()
    this.line = line
    this.text = text
    this.#at = at
    return token
  }

  accept(token: string): boolean {
    if (this.token !== token) return false
    this.advance()
    return true
  }

  /** Returns the text of the token. */
  expect(token: string): string {
    const { text } = this
    return this.accept(token) ? text : this.fail(`'${token}' expected`)
  }

  expectClosing(token: string, opening: string, line: number): void {
    if (this.token === token || line === this.line) this.expect(token)
    else this.fail(`'${token}' expected (to close '${opening}' at line ${line})`)
  }

  fail(message: string, near = this.#tokenText()): never {
    this.failHere(
      near === 'char(0)' ? message : `${message} near '${truncateAtNul(near.slice(0, SHOWN_LENGTH_MAX))}'`,
    )
  }

  failHere(message: string): never {
    throw new CompileError(this.line, message)
  }

  #tokenText(): string {
    const { text, token } = this
    if (token === '<string>') return this.#opening + text + this.#opening.replaceAll('[', ']')
    if (token === '<name>' || token === '<number>') return text
    return token < ' ' || token === '\x7f' ? `char(${token.charCodeAt(0)})` : token
  }

  #read(): string {
    const source = this.#source
    while (this.#at < source.length) {
      const code = source.charCodeAt(this.#at)
      const letter = code | 32
      if ((letter >= 97 && letter <= 122) || code === 95) {
        this.text = this.#take(NAME)
        return KEYWORDS.get(this.text) ?? '<name>'
      }
      if (code === LF || code === CR) this.#skipLineBreak()
      else if (code === SPACE || (code >= 9 && code <= 12)) this.#skip(BLANKS)
      else if (code === MINUS && source.startsWith('--', this.#at)) this.#skipComment()
      else if (isDigit(code) || (code === DOT && isDigit(source.charCodeAt(this.#at + 1))))
        return this.#readNumber()
      else if (code === QUOTE || code === APOSTROPHE) return this.#readString()
      else if (code === LEFT_BRACKET) return this.#readBracket()
      else return (code >= DOT && this.#take(SYMBOL)) || source[this.#at++]!
    }
    return '<eof>'
  }

  #skip(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at
    if (!pattern.test(this.#source)) return false
    this.#at = pattern.lastIndex
    return true
  }

  #take(pattern: RegExp): string {
    const start = this.#at
    return this.#skip(pattern) ? this.#source.slice(start, this.#at) : ''
  }

  #skipLineBreak(): boolean {
    const code = this.#source.charCodeAt(this.#at)
    if (code !== LF && code !== CR) return false
    this.#at += code + this.#source.charCodeAt(this.#at + 1) === LF + CR ? 2 : 1
    this.line++
    return true
  }

  #skipComment(): void {
    this.#at += 2
    const bracket = this.#take(BRACKET)
    if (bracket !== '' && this.#source[this.#at] === '[') this.#readLong(bracket, 'comment')
    else this.#skip(REST_OF_LINE)
  }

  #readNumber(): string {
    this.text = this.#take(NUMBER)
    return parseNumber(this.text) === undefined ? this.fail('malformed number', this.text) : '<number>'
  }

  #readBracket(): string {
    const bracket = this.#take(BRACKET)
    if (this.#source[this.#at] !== '[')
      return bracket === '[' ? '[' : this.fail('invalid long string delimiter', bracket)
    this.#opening = `${bracket}[`
    this.#readLong(bracket, 'string')
    return '<string>'
  }

  #append(code: number): void {
    scratch[this.#scratchLength++] = code
    if (this.#scratchLength === scratch.length) this.#flush()
  }

  /** Completes `text`, and returns it. */
  #flush(): string {
    if (this.#scratchLength > 0) this.text += scratch.toString('latin1', 0, this.#scratchLength)
    this.#scratchLength = 0
    return this.text
  }

  #readLong(bracket: string, kind: string): void {
    const source = this.#source
    this.#at++
    this.#skipLineBreak()
    const closing = `]${bracket.slice(1)}]`
    const found = source.indexOf(closing, this.#at)
    const end = found === -1 ? source.length : found
    this.text = ''
    while (this.#at < end) {
      if (kind === 'string') this.#append(this.#skipLineBreak() ? LF : source.charCodeAt(this.#at++))
      else if (!this.#skipLineBreak()) this.#skip(COMMENT_TEXT)
    }
    if (found === -1) this.fail(`unfinished long ${kind}`, '<eof>')
    this.#at = end + closing.length
    this.#flush()
  }

  #readString(): string {
    const source = this.#source
    const quote = source.charCodeAt(this.#at)
    this.#opening = source[this.#at++]!
    this.text = this.#take(PLAIN_TEXT)
    for (let code = source.charCodeAt(this.#at++); code !== quote; code = source.charCodeAt(this.#at++)) {
      if (this.#at > source.length) this.fail('unfinished string', '<eof>')
      if (code === LF || code === CR) this.fail('unfinished string', this.#opening + this.#flush())
      this.#append(code === BACKSLASH ? this.#readEscape() : code)
    }
    this.#flush()
    return '<string>'
  }

  #readEscape(): number {
    if (this.#skipLineBreak()) return LF
    const source = this.#source
    const start = this.#at
    let code = 0
    while (this.#at < start + 3 && isDigit(source.charCodeAt(this.#at)))
      code = code * 10 + source.charCodeAt(this.#at++) - 48
    if (code > 255) this.fail('escape sequence too large', this.#opening + this.#flush())
    if (this.#at > start) return code
    const char = source.charAt(this.#at++)
    return (ESCAPES.get(char) ?? char).charCodeAt(0)
  }
}
