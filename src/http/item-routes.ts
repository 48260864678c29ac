/**
 * Item routes [Table]: keys with their versions as JSON. The routes are closed unless the operator sets `http-items yes`.
 */
import { isProblem, outcomeJson, readGet, readRemove, readSet } from './item-json.ts'
import { type Problem, problem } from './item-port.ts'
import { messagePackTypeOf } from './protocol/negotiation.ts'
import {
  answerOf,
  type HttpAnswer,
  type HttpContext,
  type HttpHead,
  jsonOf,
  type Respond,
  type Route,
  type Visit,
} from './route.ts'

export const ITEM_ROUTES: readonly Route[] = [
  { method: 'POST', path: '/internal/set', access: 'write', keysCommand: 'set', refuses, serve: set },
  { method: 'GET', path: '/internal/get', access: 'read', keysCommand: 'get', refuses, serve: get },
  { method: 'DELETE', path: '/internal/del', access: 'write', keysCommand: 'del', refuses, serve: remove },
]
const JSON_TYPE = /^application\/json\s*(?:;.*)?$/i
const CLOSED = problem(403, 'FORBIDDEN', 'this route is closed: start this node with --http-items yes')
const NOT_JSON = problem(415, 'UNSUPPORTED_MEDIA_TYPE', 'send Content-Type: application/json')

function refuses({ node }: HttpContext, { headers, method }: HttpHead): Problem | undefined {
  if (!node.state.config.is('http-items')) return CLOSED
  return method === 'POST' && !JSON_TYPE.test(headers.get('content-type') ?? '') ? NOT_JSON : undefined
}

function set({ items }: HttpContext, { body, head }: Visit, respond: Respond): void {
  const request = readSet(jsonOf(body))
  if (isProblem(request)) return respond(answerOf(request))
  items
    .portFor(head.remoteAddress, head.headers.get('traceparent'))
    .set(request, (outcome) => respond(outcomeAnswer(outcome, request, head)))
}

function get({ items }: HttpContext, { head, query }: Visit, respond: Respond): void {
  const request = readGet(query)
  if (isProblem(request)) return respond(answerOf(request))
  items
    .portFor(head.remoteAddress, head.headers.get('traceparent'))
    .get(request, (outcome) => respond(outcomeAnswer(outcome, request, head)))
}

function remove({ items }: HttpContext, { head, query }: Visit, respond: Respond): void {
  const request = readRemove(query)
  if (isProblem(request)) return respond(answerOf(request))
  items
    .portFor(head.remoteAddress, head.headers.get('traceparent'))
    .remove(request, (outcome) => respond(outcomeAnswer(outcome, request, head)))
}

function outcomeAnswer(
  outcome: Parameters<typeof outcomeJson>[0],
  request: Parameters<typeof outcomeJson>[1],
  head: HttpHead,
): HttpAnswer {
  const status = outcome.kind === 'problem' ? outcome.status : 200
  return { status, json: outcomeJson(outcome, request, messagePackTypeOf(head) !== undefined) }
}
