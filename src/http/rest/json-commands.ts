/**
 * JSON commands [Machine]: reads `["SET","k",1]`, or an array of such commands, into a batch.
 *
 * JSON.parse is used only for strings with escapes. For the whole body it would round integers above 2^53, and it has no limit for
 * the number of objects that it builds.
 */
import { Buffer } from 'node:buffer'
import { type Access, jsonOf } from '../route.ts'
import type { CommandBatch } from './command-batch.ts'

export const COMMANDS_MAX = 100_000
export const WORDS_MAX = 1_000_000

const [QUOTE, COMMA, OPEN, BACKSLASH, CLOSE, OPEN_OBJECT] = [34, 44, 91, 92, 93, 123]
const LITERAL = /^(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false)$/

/** The methods return an error reply, or undefined if they have read their part. */
export class JsonCommands {
  readonly #bytes: Buffer
  readonly #batch: CommandBatch
  readonly #access: Access
  #at = 0
  #wordCount = 0

  constructor(bytes: Buffer, batch: CommandBatch, access: Access) {
    this.#bytes = bytes
    this.#batch = batch
    this.#access = access
  }

  readOne(): string | undefined {
    return this.#command() ?? this.#end()
  }

  readMany(): string | undefined {
    if (!this.#takes(OPEN)) return this.#expected('an array of commands')
    if (this.#takes(CLOSE)) return 'ERR empty pipeline request'
    for (let count = 0; count < COMMANDS_MAX; count++) {
      const error = this.#command()
      if (error !== undefined) return error
      if (!this.#takes(COMMA)) return this.#takes(CLOSE) ? this.#end() : this.#expected("',' or ']'")
    }
    return `ERR a request may have at most ${COMMANDS_MAX} commands`
  }

  #command(): string | undefined {
    if (!this.#takes(OPEN)) return this.#expected('a command like ["GET","key"]')
    if (this.#takes(CLOSE)) return 'ERR empty command'
    do {
      if (++this.#wordCount > WORDS_MAX) return `ERR a request may have at most ${WORDS_MAX} arguments`
      const error = this.#takes(QUOTE) ? this.#string() : this.#literal()
      if (error !== undefined) return error
    } while (this.#takes(COMMA))
    if (!this.#takes(CLOSE)) return this.#expected("',' or ']'")
    this.#batch.endCommand(this.#access)
    return undefined
  }

  #string(): string | undefined {
    const bytes = this.#bytes
    const start = this.#at
    let end = start
    let isPlain = true
    for (; end < bytes.length && bytes[end] !== QUOTE; end++) {
      const byte = bytes[end]!
      if (byte === BACKSLASH) end++
      if (byte === BACKSLASH || byte < 32) isPlain = false
    }
    if (isPlain && end < bytes.length) this.#batch.addWord(bytes, start, end)
    else {
      const text = jsonOf(bytes.subarray(start - 1, end + 1))
      if (typeof text !== 'string') return this.#expected('a valid string')
      this.#batch.addWord(Buffer.from(text))
    }
    this.#at = end + 1
    return undefined
  }

  /** A number or a boolean becomes its own text. */
  #literal(): string | undefined {
    const bytes = this.#bytes
    const start = this.#at
    if (bytes[start] === OPEN || bytes[start] === OPEN_OBJECT)
      return 'ERR unsupported arg type: send arrays and objects as strings'
    let end = start
    while (end < bytes.length && bytes[end] !== COMMA && bytes[end] !== CLOSE && !isSpace(bytes[end]!)) end++
    const text = bytes.toString('latin1', start, end)
    if (text === 'null') return 'ERR null args are not supported'
    if (!LITERAL.test(text)) return this.#expected('a string or a number')
    this.#batch.addWord(bytes, start, end)
    this.#at = end
    return undefined
  }

  #end(): string | undefined {
    return this.#next() === -1 ? undefined : this.#expected('the end')
  }

  #takes(byte: number): boolean {
    if (this.#next() !== byte) return false
    this.#at++
    return true
  }

  /** Skips white space, and returns the next byte; -1 at the end. */
  #next(): number {
    const bytes = this.#bytes
    for (; this.#at < bytes.length; this.#at++) if (!isSpace(bytes[this.#at]!)) return bytes[this.#at]!
    return -1
  }

  #expected(what: string): string {
    return `ERR failed to parse the JSON body: expected ${what} at byte ${this.#at}`
  }
}

function isSpace(byte: number): boolean {
  return byte === 32 || byte === 10 || byte === 13 || byte === 9
}
