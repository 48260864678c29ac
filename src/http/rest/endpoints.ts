/**
 * REST endpoints [Table]: the four forms of a request of Upstash's REST API: how each is read into commands, and how the replies
 * become JSON.
 */
import { Buffer } from 'node:buffer'
import { TOKEN_PARAMETER } from '../http-admission.ts'
import { percentDecoded } from '../json-bytes.ts'
import type { Access, HttpHead } from '../route.ts'
import type { CommandBatch } from './command-batch.ts'
import { JsonCommands } from './json-commands.ts'
import type { JsonReplies } from './json-replies.ts'

export interface Endpoint {
  /** Fills the batch. Returns an error if no command may run. */
  read(batch: CommandBatch, access: Access, body: Buffer, head: HttpHead): string | undefined
  /** Moves on to the replies that the client gets. True: the request has failed as a whole, and the next reply says why. */
  hasFailed(replies: JsonReplies, count: number): boolean
  readonly isList: boolean
  readonly hasResp2: boolean
}

export const BAD_ESCAPE = 'ERR malformed percent-encoding in the path or the query'

const COMMAND: Endpoint = {
  read: (batch, access, body) => new JsonCommands(body, batch, access).readOne(),
  hasFailed: (replies) => replies.isError,
  isList: false,
  hasResp2: true,
}
const PIPELINE: Endpoint = {
  read: (batch, access, body) => new JsonCommands(body, batch, access).readMany(),
  hasFailed: () => false,
  isList: true,
  hasResp2: true,
}

export const ENDPOINTS: ReadonlyMap<string, Endpoint> = new Map([
  ['/', COMMAND],
  ['/pipeline', PIPELINE],
  ['/multi-exec', { read: readTransaction, hasFailed: isDiscarded, isList: true, hasResp2: false }],
])
/** For every other path. */
export const COMMAND_IN_PATH: Endpoint = { ...COMMAND, read: readPath }

function readTransaction(batch: CommandBatch, access: Access, body: Buffer): string | undefined {
  batch.addOwn('MULTI')
  const error = new JsonCommands(body, batch, access).readMany() ?? batch.refusals[0]?.error
  if (error === undefined) batch.addOwn('EXEC')
  return error
}

/** The replies to MULTI and to the queued commands are one line each, and so is the header of the reply to EXEC. */
function isDiscarded(replies: JsonReplies, count: number): boolean {
  for (let i = 0; i < count; i++) {
    if (replies.isError) return true
    replies.skipLine()
  }
  return false
}

/** `POST /set/key?EX=100` with a body is `SET key body EX 100`. */
function readPath(batch: CommandBatch, access: Access, body: Buffer, head: HttpHead): string | undefined {
  const path = pathWords(head.path)
  const query = queryWords(head.query)
  if (path === undefined || query === undefined) return BAD_ESCAPE
  for (const word of path) batch.addWord(Buffer.from(word, 'latin1'))
  if (body.length > 0) batch.addWord(body)
  for (const word of query) batch.addWord(Buffer.from(word, 'latin1'))
  batch.endCommand(access)
  return undefined
}

/** One slash at the end is ignored. */
export function pathWords(path: string): string[] | undefined {
  return decoded(path.slice(1, path.endsWith('/') ? -1 : undefined).split('/'))
}

/** A name without a value is one word: `?NX` and `?NX=` both add NX. */
function queryWords(query: string): string[] | undefined {
  if (query === '') return []
  const pairs = query
    .replaceAll('+', ' ')
    .split('&')
    .map((pair) => pair.split(/=(.*)/s))
  return decoded(
    pairs
      .filter(([name]) => name !== TOKEN_PARAMETER)
      .flat()
      .filter((word) => word !== ''),
  )
}

function decoded(words: readonly string[]): string[] | undefined {
  const texts = words.map(percentDecoded)
  return texts.every((text) => text !== undefined) ? texts : undefined
}
