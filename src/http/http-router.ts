/**
 * HTTP router [Machine + table]: routes HTTP requests, with one row per path. A request is first checked by its head, so that
 * no client sends a body for nothing, and then served by the function of its row.
 */
import type { Buffer } from 'node:buffer'
import type { Exposition } from '../metrics/metrics.ts'
import type { NodeState } from '../session/node-state.ts'
import { type HttpHead, refusesHead } from './http-admission.ts'
import { isProblem, type Json, outcomeJson, readGet, readRemove, readSet } from './item-json.ts'
import { badRequest, type Problem, problem } from './item-port.ts'
import { readQuery } from './json-bytes.ts'
import type { NodeItems } from './node-items.ts'

export interface HttpAnswer {
  readonly status: number
  /** Either `json` or `text`. Text is sent as it is, with its content type among the headers. */
  readonly json?: Json
  readonly text?: string
  readonly headers?: Readonly<Record<string, string>>
}

export type Answered = (answer: HttpAnswer) => void

interface Visit {
  readonly head: HttpHead
  readonly query: ReadonlyMap<string, string>
  readonly body: Buffer
}

interface Route {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  /** Health is open to everyone. Figures and keys are not, and keys are served only if the operator has enabled that. */
  readonly isAbout: 'health' | 'figures' | 'keys'
  readonly hasBody: boolean
  readonly serve: (router: HttpRouter, visit: Visit, answered: Answered) => void
}

const ROUTES: readonly Route[] = [
  { method: 'GET', path: '/healthz', isAbout: 'health', hasBody: false, serve: health },
  { method: 'GET', path: '/readyz', isAbout: 'health', hasBody: false, serve: readiness },
  { method: 'GET', path: '/metrics', isAbout: 'figures', hasBody: false, serve: metrics },
  { method: 'POST', path: '/internal/set', isAbout: 'keys', hasBody: true, serve: set },
  { method: 'GET', path: '/internal/get', isAbout: 'keys', hasBody: false, serve: get },
  { method: 'DELETE', path: '/internal/del', isAbout: 'keys', hasBody: false, serve: remove },
]
const JSON_TYPE = /^application\/json\s*(?:;.*)?$/i
const CLOSED = problem(
  403,
  'FORBIDDEN',
  'keys are not served over HTTP: start this node with --http-items yes',
)
const NOT_FOUND = problem(404, 'NOT_FOUND', 'not found')
export const INTERNAL = problem(500, 'INTERNAL', 'internal error')
const NOT_JSON = problem(415, 'UNSUPPORTED_MEDIA_TYPE', 'send Content-Type: application/json')

export interface HttpRouterSettings {
  readonly servesItems: boolean
  /** The host announced to peers and clients: if it is a name, requests may use it. */
  readonly advertised: string
  /** Calls `told` once with all metrics; undefined: they could not be read. */
  readonly scrape: (told: (exposition: Exposition | undefined) => void) => void
}

export class HttpRouter {
  /** The node is shutting down: load balancers should use other nodes. */
  isDraining = false
  readonly node: NodeState
  readonly items: NodeItems
  readonly settings: HttpRouterSettings

  constructor(node: NodeState, items: NodeItems, settings: HttpRouterSettings) {
    this.node = node
    this.items = items
    this.settings = settings
  }

  /** Undefined: the request is accepted, and its body may be read. */
  refuses(head: HttpHead): HttpAnswer | undefined {
    const rows = ROUTES.filter(({ path }) => path === head.path)
    const route = routeOf(head)
    if (rows.length === 0) return answerOf(NOT_FOUND)
    if (route === undefined) {
      const refused = problem(405, 'METHOD_NOT_ALLOWED', 'this path does not support that method')
      return { ...answerOf(refused), headers: { allow: rows.map(({ method }) => method).join(', ') } }
    }
    if (route.isAbout === 'health') return undefined
    if (route.isAbout === 'keys' && !this.settings.servesItems) return answerOf(CLOSED)
    const refusal = refusesHead(head, this.#token(), this.settings.advertised)
    if (refusal !== undefined) {
      const headers = refusal.status === 401 ? { 'www-authenticate': 'Bearer' } : {}
      return { ...answerOf(refusal), headers }
    }
    return route.hasBody && !JSON_TYPE.test(head.contentType ?? '') ? answerOf(NOT_JSON) : undefined
  }

  /** For accepted heads only. Calls `answered` once. */
  serve(head: HttpHead, body: Buffer, answered: Answered): void {
    const query = readQuery(head.query)
    if (query === undefined) return answered(answerOf(badRequest('the query is malformed')))
    routeOf(head)!.serve(this, { head, query, body }, answered)
  }

  #token(): string {
    const { config } = this.node
    return config.text('mesh-secret') || config.text('requirepass')
  }
}

function routeOf({ method, path }: HttpHead): Route | undefined {
  const asked = method === 'HEAD' ? 'GET' : method
  return ROUTES.find((route) => route.path === path && route.method === asked)
}

export function answerOf({ code, error, status }: Problem): HttpAnswer {
  return { status, json: { error, code } }
}

function health(_router: HttpRouter, _visit: Visit, answered: Answered): void {
  answered({ status: 200, json: { status: 'ok' } })
}

/** True if load balancers may send client requests to this node. */
function readiness({ isDraining, node }: HttpRouter, _visit: Visit, answered: Answered): void {
  const { state } = node.mesh
  if (isDraining || node.isShuttingDown) answered({ status: 503, json: { status: 'draining' } })
  else if (state !== 'ok') answered({ status: 503, json: { status: 'not ready' } })
  else answered({ status: 200, json: { status: 'ready' } })
}

function metrics({ settings }: HttpRouter, _visit: Visit, answered: Answered): void {
  settings.scrape((told) => {
    if (told === undefined) answered(answerOf(INTERNAL))
    else answered({ status: 200, text: told.text, headers: { 'content-type': told.contentType } })
  })
}

function set({ items }: HttpRouter, { body, head }: Visit, answered: Answered): void {
  const order = readSet(parsed(body))
  if (isProblem(order)) return answered(answerOf(order))
  items.portFor(head.remoteAddress).set(order, (outcome) => answered(outcomeAnswer(outcome, order)))
}

function get({ items }: HttpRouter, { head, query }: Visit, answered: Answered): void {
  const order = readGet(query)
  if (isProblem(order)) return answered(answerOf(order))
  items.portFor(head.remoteAddress).get(order, (outcome) => answered(outcomeAnswer(outcome, order)))
}

function remove({ items }: HttpRouter, { head, query }: Visit, answered: Answered): void {
  const order = readRemove(query)
  if (isProblem(order)) return answered(answerOf(order))
  items.portFor(head.remoteAddress).remove(order, (outcome) => answered(outcomeAnswer(outcome, order)))
}

function outcomeAnswer(
  outcome: Parameters<typeof outcomeJson>[0],
  order: Parameters<typeof outcomeJson>[1],
): HttpAnswer {
  const status = outcome.kind === 'problem' ? outcome.status : 200
  return { status, json: outcomeJson(outcome, order) }
}

/** Undefined if the body is no JSON; no reader accepts that. */
function parsed(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString('utf8'))
  } catch {
    return undefined
  }
}
