/**
 * The four request forms of the Upstash REST API: how each is parsed into commands, and how its replies map to the
 * response.
 */
import { Buffer } from 'node:buffer'
import { TOKEN_PARAMETER } from '../http-admission.ts'
import { decodeBytes, percentDecoded } from '../json-bytes.ts'
import { type HttpHead, jsonOf, type Requester } from '../route.ts'
import type { CommandBatch } from './command-batch.ts'
import type { JsonReplies } from './json-replies.ts'

export interface Endpoint {
  /** Fills the batch. Returns an error if no command may run. */
  read(batch: CommandBatch, requester: Requester, body: Buffer, head: HttpHead): string | undefined
  /**
   * Skips to the replies meant for the client. Returns true if the whole request failed; the next reply is then the
   * error.
   */
  skipAndCheckFailure(replies: JsonReplies, count: number): boolean
  readonly isList: boolean
  readonly hasResp2: boolean
}

/** With this header, all strings in a JSON body are base64, which allows binary arguments. */
export const ARGUMENT_ENCODING = 'argument-encoding'
export const BAD_ESCAPE = 'ERR malformed percent-encoding in the path or the query'

export const COMMANDS_MAX = 100_000
export const ARGS_MAX = 1_000_000

const QUOTE = 34
const COMMA = 44
const OPEN = 91
const BACKSLASH = 92
const CLOSE = 93
const OPEN_OBJECT = 123
const LITERAL = /^(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false)$/

/**
 * Parses `["SET","k",1]`, or an array of such commands, into a batch.
 *
 * JSON.parse is used only for individual strings. On the whole body it would round integers above 2^53 and allocate an
 * unbounded number of objects.
 *
 * Methods return an error reply, or undefined on success.
 */
class JsonCommands {
  readonly #bytes: Buffer
  readonly #batch: CommandBatch
  readonly #requester: Requester
  readonly #isBase64: boolean
  #at = 0
  #argCount = 0

  constructor(bytes: Buffer, batch: CommandBatch, requester: Requester, { headers }: HttpHead) {
    this.#isBase64 = headers.has(ARGUMENT_ENCODING)
    this.#bytes = bytes
    this.#batch = batch
    this.#requester = requester
  }

  readOne(): string | undefined {
    return this.#command() ?? this.#end()
  }

  readMany(): string | undefined {
    if (!this.#accept(OPEN)) return this.#expected('an array of commands')
    if (this.#accept(CLOSE)) return 'ERR empty pipeline request'
    for (let count = 0; count < COMMANDS_MAX; count++) {
      const error = this.#command()
      if (error !== undefined) return error
      if (!this.#accept(COMMA)) return this.#accept(CLOSE) ? this.#end() : this.#expected("',' or ']'")
    }
    return `ERR a request may have at most ${COMMANDS_MAX} commands`
  }

  #command(): string | undefined {
    if (!this.#accept(OPEN)) return this.#expected('a command like ["GET","key"]')
    if (this.#accept(CLOSE)) return 'ERR empty command'
    do {
      if (++this.#argCount > ARGS_MAX) return `ERR a request may have at most ${ARGS_MAX} arguments`
      const error = this.#accept(QUOTE) ? this.#string() : this.#literal()
      if (error !== undefined) return error
    } while (this.#accept(COMMA))
    if (!this.#accept(CLOSE)) return this.#expected("',' or ']'")
    this.#batch.endCommand(this.#requester)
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
    if (isPlain && end < bytes.length && !this.#isBase64) this.#batch.addArg(bytes, start, end)
    else {
      const text = jsonOf(bytes.subarray(start - 1, end + 1))
      if (typeof text !== 'string') return this.#expected('a valid string')
      const arg = this.#isBase64 ? decodeBytes(text, 'base64') : Buffer.from(text)
      if (arg === undefined) return this.#expected('base64 with padding')
      this.#batch.addArg(arg)
    }
    this.#at = end + 1
    return undefined
  }

  /** Numbers and booleans are passed through as written. */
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
    this.#batch.addArg(bytes, start, end)
    this.#at = end
    return undefined
  }

  #end(): string | undefined {
    return this.#next() === -1 ? undefined : this.#expected('the end')
  }

  #accept(byte: number): boolean {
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

const COMMAND: Endpoint = {
  read: (batch, requester, body, head) => new JsonCommands(body, batch, requester, head).readOne(),
  skipAndCheckFailure: (replies) => replies.isError,
  isList: false,
  hasResp2: true,
}
const PIPELINE: Endpoint = {
  read: (batch, requester, body, head) => new JsonCommands(body, batch, requester, head).readMany(),
  skipAndCheckFailure: () => false,
  isList: true,
  hasResp2: true,
}

export const ENDPOINTS: ReadonlyMap<string, Endpoint> = new Map([
  ['/', COMMAND],
  ['/pipeline', PIPELINE],
  [
    '/multi-exec',
    { read: readTransaction, skipAndCheckFailure: skipToExecResults, isList: true, hasResp2: false },
  ],
])
/** For every other path. */
export const COMMAND_IN_PATH: Endpoint = { ...COMMAND, read: readPath }

function readTransaction(
  batch: CommandBatch,
  requester: Requester,
  body: Buffer,
  head: HttpHead,
): string | undefined {
  batch.addInternal('MULTI')
  const error = new JsonCommands(body, batch, requester, head).readMany() ?? batch.refusals[0]?.error
  if (error === undefined) batch.addInternal('EXEC')
  return error
}

/**
 * Skips the replies to MULTI and the queued commands, and the header of the EXEC reply (one line each). Stops and
 * returns true at the first error.
 */
function skipToExecResults(replies: JsonReplies, count: number): boolean {
  for (let i = 0; i < count; i++) {
    if (replies.isError) return true
    replies.skipLine()
  }
  return false
}

/** `POST /set/key?EX=100` with a body is `SET key body EX 100`. */
function readPath(
  batch: CommandBatch,
  requester: Requester,
  body: Buffer,
  head: HttpHead,
): string | undefined {
  const path = pathArgs(head.path)
  const query = queryArgs(head.query)
  if (path === undefined || query === undefined) return BAD_ESCAPE
  for (const arg of path) batch.addArg(Buffer.from(arg, 'latin1'))
  if (body.length > 0) batch.addArg(body)
  for (const arg of query) batch.addArg(Buffer.from(arg, 'latin1'))
  batch.endCommand(requester)
  return undefined
}

/** A trailing slash is ignored. */
export function pathArgs(path: string): string[] | undefined {
  return decoded(path.slice(1, path.endsWith('/') ? -1 : undefined).split('/'))
}

/** A name without a value is a single argument: `?NX` and `?NX=` both add NX. */
function queryArgs(query: string): string[] | undefined {
  if (query === '') return []
  const pairs = query
    .replaceAll('+', ' ')
    .split('&')
    .map((pair) => pair.split(/=(.*)/s))
  return decoded(
    pairs
      .filter(([name]) => name !== TOKEN_PARAMETER)
      .flat()
      .filter((arg) => arg !== ''),
  )
}

function decoded(args: readonly string[]): string[] | undefined {
  const texts = args.map(percentDecoded)
  return texts.every((text) => text !== undefined) ? texts : undefined
}
