/**
 * Shared plumbing for JSON commands: parse the path and values, look up the document, visit each match, store the
 * result, and shape the reply according to the path syntax.
 */
import type { ReplyWriter } from '../../../../resp/index.ts'
import { EVENT_MODULE } from '../../../config/keyspace-events.ts'
import { TYPE_JSON } from '../../../store/entry.ts'
import { documentOf } from '../../../store/json/document.ts'
import { compact, type Json, type JsonType } from '../../../store/json/json-text.ts'
import { writeString } from '../../../store/strings/string.ts'
import { NOT_AN_INTEGER, WRONG_TYPE } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, READONLY, WRITE } from '../command.ts'
import { READS_AND_UPDATES_KEY, READS_KEY } from '../key-specs.ts'
import { reserveReply } from '../reply-limit.ts'
import { BUFFER_BYTES } from '../request-budget.ts'
import { JsonDocument, type Match, WorkBudget } from './json-document.ts'
import { JsonError, type JsonPath, PATH_BYTES_MAX, parsePath } from './json-path.ts'

const NO_KEY = "ERR could not perform this operation on a key that doesn't exist"
/** A step such as `.a` becomes two objects, an array and several Buffers. */
const PARSED_BYTES_PER_PATH_BYTE = 400

/** The reply for one match. Strings are sent as status replies. */
export type Result =
  | number
  | bigint
  | boolean
  | string
  | Buffer
  | { readonly double: number }
  | { readonly members: readonly (readonly [name: Buffer, value: Result])[] }
  | null
  | readonly Result[]

export class JsonRequest {
  readonly call: Call
  readonly work: WorkBudget

  constructor(call: Call) {
    this.call = call
    this.work = new WorkBudget(call)
  }

  /** Parses the path at argument i. Defaults to the legacy root path if the argument is absent. */
  path(i: number): JsonPath {
    const { args } = this.call
    if (i < args.count && args.length(i) > PATH_BYTES_MAX)
      throw new JsonError(`ERR a JSON path may have at most ${PATH_BYTES_MAX} bytes`)
    if (i < args.count) this.work.allocate(args.length(i) * PARSED_BYTES_PER_PATH_BYTE)
    return parsePath(i < args.count ? args.text(i) : '.')
  }

  json(i: number): Json {
    const { bytes, ends, starts } = this.call.args
    this.call.budget.reserve(2 * BUFFER_BYTES)
    const json = compact(bytes.subarray(starts[i], ends[i]), this.call.budget)
    if (typeof json === 'string') throw new JsonError(json)
    return json
  }

  integer(i: number, fallback = 0): number {
    const value = i < this.call.args.count ? this.call.integer(i) : fallback
    if (Number.isNaN(value)) throw new JsonError(NOT_AN_INTEGER)
    return value
  }

  /** Returns undefined if the key does not exist. */
  document(i = 1): JsonDocument | undefined {
    const { call } = this
    const ref = (call.spec.flags & WRITE) !== 0 ? call.findForWrite(i) : call.find(i)
    if (ref === 0) return undefined
    if (call.space.entries.typeOf(ref) !== TYPE_JSON) throw new JsonError(WRONG_TYPE)
    return new JsonDocument(documentOf(call.space, ref), this.work)
  }

  /** Stores `text` under the key at argument i, preserving its expiry. Returns the entry. */
  store(text: Buffer, i = 1): number {
    const { call } = this
    const found = call.peek(i)
    const ref =
      found === 0 ? call.create(i, TYPE_JSON, text.length) : call.space.resizeValue(found, text.length, 0)
    writeString(call.space, ref, 0, text, 0, text.length)
    call.space.changed(ref)
    call.notify(EVENT_MODULE, call.spec.name, i)
    return ref
  }

  /**
   * Calls `visit` for each match whose type is in `types` (any type if empty) and stores the changes. Other matches
   * yield null. A legacy path yields a single result, the first for reads and the last for writes, and fails if nothing
   * matches.
   */
  each(
    document: JsonDocument | undefined,
    path: JsonPath,
    types: readonly JsonType[],
    visit: (document: JsonDocument, match: Match) => Result,
  ): Result {
    if (document === undefined) throw new JsonError(NO_KEY)
    const matches = document.find(path.steps)
    const hasExpectedType = (match: Match): boolean =>
      types.length === 0 || types.includes(document.typeOf(match))
    if (path.isLegacy && matches.length === 0) throw new JsonError(noSuchPath(path))
    if (path.isLegacy && !matches.some(hasExpectedType))
      throw new JsonError(
        `WRONGTYPE wrong type of path value - expected ${types[0]} but found ${document.typeOf(matches[0]!)}`,
      )
    // `$[0,0]` matches the same value twice, but it must be modified only once.
    const resultsByOffset = new Map<number, Result>()
    const results = (path.isLegacy ? matches.filter(hasExpectedType) : matches).map((match) => {
      if (!resultsByOffset.has(match.start))
        resultsByOffset.set(match.start, hasExpectedType(match) ? visit(document, match) : null)
      return resultsByOffset.get(match.start)!
    })
    if (document.isChanged) {
      reserveReply(
        this.call,
        results.reduce((sum: number, item) => sum + (Buffer.isBuffer(item) ? item.length : 0), 0),
      )
      this.store(document.result())
    }
    return path.isLegacy ? results.at((this.call.spec.flags & WRITE) !== 0 ? -1 : 0)! : results
  }
}

export function noSuchPath({ text }: JsonPath): string {
  return `ERR Path '${text.startsWith('.') || text.startsWith('[') ? '$' : '$.'}${text.slice(0, 256)}' does not exist`
}

/** Wraps a function that returns its reply and throws JsonError as a command handler. */
function toHandler(run: (request: JsonRequest) => Result): (call: Call) => void {
  return (call) => {
    try {
      writeResult(call.reply, run(new JsonRequest(call)))
    } catch (error) {
      if (!(error instanceof JsonError)) throw error
      call.reply.error(error.message)
    }
  }
}

function writeResult(reply: ReplyWriter, result: Result): void {
  if (result === null) reply.nil()
  else if (typeof result === 'number') reply.integer(result)
  else if (typeof result === 'bigint') reply.integerBig(result)
  else if (typeof result === 'boolean') reply.boolean(result)
  else if (typeof result === 'string') reply.status(result)
  else if (Buffer.isBuffer(result)) reply.bulkBuffer(result)
  else if ('double' in result) reply.doubleText(String(result.double))
  else if ('members' in result) {
    reply.map(result.members.length)
    for (const [name, value] of result.members) {
      reply.bulkBuffer(name)
      writeResult(reply, value)
    }
  } else {
    reply.array(result.length)
    for (const item of result) writeResult(reply, item)
  }
}

/**
 * Defines a JSON command. Writes replicate as the request (`effect: 'self'`) rather than the whole document, unless
 * they were expensive to run (execute.ts).
 */
export function jsonCommand(
  name: string,
  arity: number,
  flags: number,
  run: (request: JsonRequest) => Result,
  syntax: string,
  summary: string,
): Command {
  const spec = {
    name: `json.${name}`,
    arity,
    flags,
    keySpecs: (flags & WRITE) === 0 ? READS_KEY : READS_AND_UPDATES_KEY,
    group: 'json',
    run: toHandler(run),
    syntax,
    summary,
    since: '8.0.0',
    complexity: 'O(N) where N is the size of the document',
  } as const
  return (flags & WRITE) === 0 ? spec : { ...spec, effect: 'self' }
}

/** Defines a read whose reply depends only on one document, so that a reply cache or a replica may answer it. */
export function jsonRead(
  name: string,
  arity: number,
  run: (request: JsonRequest) => Result,
  syntax: string,
  summary: string,
): Command {
  return {
    ...jsonCommand(name, arity, READONLY, run, syntax, summary),
    replyCache: 'key',
    replicaRead: 'touches',
  }
}
