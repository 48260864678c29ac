/**
 * JSON routes for keys and their versions. Disabled unless the operator sets `http-items yes`.
 *
 * Each request is translated into Redis commands at the requested consistency level.
 */
import { Buffer } from 'node:buffer'
import type { InProcessRequest } from './in-process-client.ts'
import {
  type GetRequest,
  type ItemRequest,
  itemJson,
  type Json,
  readGet,
  readRemove,
  readSet,
  type SetRequest,
} from './item-json.ts'
import { isProblem, outcomeUnknown, type Problem, problem } from './problem.ts'
import { messagePackTypeOf } from './protocol/negotiation.ts'
import { databaseOfRequest } from './request-database.ts'
import {
  errorResponse,
  type HttpContext,
  type HttpHead,
  type HttpRequest,
  jsonOf,
  type Route,
} from './route.ts'

/** A parsed and authorized request. */
interface ItemCall<Request = ItemRequest> {
  readonly context: HttpContext
  readonly head: HttpHead
  readonly request: Request
  readonly database: number
  readonly done: (result: Json | Problem) => void
}

const set = handler('set', ({ body }) => readSet(jsonOf(body)), setItem)
const get = handler('get', ({ query }) => readGet(query), getItem)
const remove = handler('del', ({ query }) => readRemove(query), removeItem)

export const ITEM_ROUTES: readonly Route[] = [
  { method: 'POST', path: '/internal/set', access: 'write', precheck, ...set },
  { method: 'GET', path: '/internal/get', access: 'read', precheck, ...get },
  { method: 'DELETE', path: '/internal/del', access: 'write', precheck, ...remove },
]
const JSON_TYPE = /^application\/json\s*(?:;.*)?$/i
const DISABLED = problem(403, 'FORBIDDEN', 'this route is disabled: start this node with --http-items yes')
const NOT_JSON = problem(415, 'UNSUPPORTED_MEDIA_TYPE', 'send Content-Type: application/json')
/** Maps the prefix of an error reply to an HTTP status and a machine-readable code. */
const PROBLEMS: ReadonlyMap<string, readonly [status: number, code: string]> = new Map([
  ['TIMEOUT', [504, 'OUTCOME_UNKNOWN']],
  ['NOREPLICAS', [503, 'NOT_DONE']],
  ['CLUSTERDOWN', [503, 'NOT_DONE']],
  ['TRYAGAIN', [503, 'NOT_DONE']],
  ['LOADING', [503, 'NOT_DONE']],
  ['BUSY', [503, 'NOT_DONE']],
  ['OOM', [507, 'OUT_OF_MEMORY']],
  ['WRONGTYPE', [409, 'WRONG_TYPE']],
])
const WRONG_TYPE = problem(409, 'WRONG_TYPE', 'the value of this key is not a string')

function precheck({ node }: HttpContext, { headers, method }: HttpHead): Problem | undefined {
  if (!node.state.config.is('http-items')) return DISABLED
  return method === 'POST' && !JSON_TYPE.test(headers.get('content-type') ?? '') ? NOT_JSON : undefined
}

function handler<Request extends ItemRequest>(
  keysCommand: string,
  parse: (http: HttpRequest) => Request | Problem,
  run: (call: ItemCall<Request>) => void,
): Pick<Route, 'keysCommand' | 'serve'> {
  const serve: Route['serve'] = (context, http, respond) => {
    const done: ItemCall['done'] = (result) =>
      respond(isProblem(result) ? errorResponse(result) : { status: 200, json: result })
    const request = parse(http)
    if (isProblem(request)) return done(request)
    const database = databaseOfRequest(
      context.node.state,
      http.requester!.user,
      keysCommand,
      request.database,
    )
    if (isProblem(database)) return done(database)
    run({ context, head: http.head, request, database, done })
  }
  return { keysCommand, serve }
}

function setItem(call: ItemCall<SetRequest>): void {
  const { expiresAtMs, key, ttlMs, value } = call.request
  const args: (string | Buffer)[] = ['SET', key, value]
  if (ttlMs !== 0) args.push('PX', String(ttlMs))
  if (expiresAtMs !== 0) args.push('PXAT', String(expiresAtMs))
  runCommands(call, [args], () => ({}))
}

function getItem(call: ItemCall<GetRequest>): void {
  const { isOwnCopyEnough, key } = call.request
  const commands: InProcessRequest[] = [['MESH', 'ITEM', key]]
  if (isOwnCopyEnough) commands.unshift(['READONLY'])
  runCommands(call, commands, (reply) => {
    if (!Array.isArray(reply)) return { found: false }
    const fields = new Map<string, unknown>()
    for (let i = 0; i < reply.length; i += 2) fields.set(String(reply[i]), reply[i + 1])
    const value = fields.get('value')
    if (!Buffer.isBuffer(value)) return WRONG_TYPE
    const item = {
      value,
      version: Number(fields.get('version')),
      term: Number(fields.get('term')),
      expiresAtMs: Number(fields.get('expires-at')),
    }
    return itemJson(key, item, messagePackTypeOf(call.head) !== undefined)
  })
}

function removeItem(call: ItemCall): void {
  runCommands(call, [['DEL', call.request.key]], (reply) => ({ removed: Number(reply) }))
}

/** Runs the commands at the request's consistency level, and responds with the first error or the converted last reply. */
function runCommands(
  { context, head, request, database, done }: ItemCall,
  commands: readonly InProcessRequest[],
  convert: (reply: unknown) => Json | Problem,
): void {
  const { level } = request
  const traceparent = head.headers.get('traceparent')
  const setup: InProcessRequest[] = []
  if (level !== undefined) setup.push(['MESH', 'CONSISTENCY', 'READ', level, 'WRITE', level])
  if (database !== 0) setup.push(['SELECT', String(database)])
  if (traceparent !== undefined) setup.push(['MESH', 'TRACE', traceparent])
  context.client.request(head.remoteAddress, [...setup, ...commands], (replies) => {
    if (replies === undefined) return done(outcomeUnknown)
    const error = replies.find((reply) => reply instanceof Error)
    if (error === undefined) return done(convert(replies.at(-1)))
    const [status, code] = PROBLEMS.get(error.message.split(' ', 1)[0]!) ?? [400, 'BAD_REQUEST']
    done(problem(status, code, error.message))
  })
}
