/**
 * JSON routes for keys and their versions. Disabled unless the operator sets `http-items yes`.
 */
import { isProblem, outcomeJson, readGet, readRemove, readSet } from './item-json.ts'
import { type Problem, problem } from './item-port.ts'
import { messagePackTypeOf } from './protocol/negotiation.ts'
import {
  errorResponse,
  type HttpContext,
  type HttpHead,
  type HttpRequest,
  type HttpResponse,
  jsonOf,
  type Requester,
  type Respond,
  type Route,
} from './route.ts'

export const ITEM_ROUTES: readonly Route[] = [
  { method: 'POST', path: '/internal/set', access: 'write', keysCommand: 'set', refuses, serve: set },
  { method: 'GET', path: '/internal/get', access: 'read', keysCommand: 'get', refuses, serve: get },
  { method: 'DELETE', path: '/internal/del', access: 'write', keysCommand: 'del', refuses, serve: remove },
]
const JSON_TYPE = /^application\/json\s*(?:;.*)?$/i
const DISABLED = problem(403, 'FORBIDDEN', 'this route is disabled: start this node with --http-items yes')
const NO_SELECT = problem(
  403,
  'FORBIDDEN',
  "NOPERM this request needs permission to run the 'select' command",
)
const NOT_JSON = problem(415, 'UNSUPPORTED_MEDIA_TYPE', 'send Content-Type: application/json')

function refuses({ node }: HttpContext, { headers, method }: HttpHead): Problem | undefined {
  if (!node.state.config.is('http-items')) return DISABLED
  return method === 'POST' && !JSON_TYPE.test(headers.get('content-type') ?? '') ? NOT_JSON : undefined
}

/** As in the REST API, a database other than 0 requires permission to run SELECT. */
function permitted<Request extends { readonly database: number }>(
  request: Request | Problem,
  { state }: HttpContext['node'],
  { user }: Requester,
): Request | Problem {
  return isProblem(request) || request.database === 0 || state.users.may(user, 'select') ? request : NO_SELECT
}

function set({ items, node }: HttpContext, { body, head, requester }: HttpRequest, respond: Respond): void {
  const request = permitted(readSet(jsonOf(body)), node, requester!)
  if (isProblem(request)) return respond(errorResponse(request))
  items
    .portFor(head.remoteAddress, head.headers.get('traceparent'))
    .set(request, (outcome) => respond(outcomeResponse(outcome, request, head)))
}

function get({ items, node }: HttpContext, { head, query, requester }: HttpRequest, respond: Respond): void {
  const request = permitted(readGet(query), node, requester!)
  if (isProblem(request)) return respond(errorResponse(request))
  items
    .portFor(head.remoteAddress, head.headers.get('traceparent'))
    .get(request, (outcome) => respond(outcomeResponse(outcome, request, head)))
}

function remove(
  { items, node }: HttpContext,
  { head, query, requester }: HttpRequest,
  respond: Respond,
): void {
  const request = permitted(readRemove(query), node, requester!)
  if (isProblem(request)) return respond(errorResponse(request))
  items
    .portFor(head.remoteAddress, head.headers.get('traceparent'))
    .remove(request, (outcome) => respond(outcomeResponse(outcome, request, head)))
}

function outcomeResponse(
  outcome: Parameters<typeof outcomeJson>[0],
  request: Parameters<typeof outcomeJson>[1],
  head: HttpHead,
): HttpResponse {
  const status = outcome.kind === 'problem' ? outcome.status : 200
  return { status, json: outcomeJson(outcome, request, messagePackTypeOf(head) !== undefined) }
}
