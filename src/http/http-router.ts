/**
 * HTTP router [Rule]: finds the route of a request and checks its token. The head alone decides, so that no client sends a body
 * for nothing.
 */
import type { Buffer } from 'node:buffer'
import { accessOf, allows, refusesPage, TOKEN_PARAMETER, tokenNameOf } from './http-admission.ts'
import { badRequest, type Problem, problem } from './item-port.ts'
import { percentDecoded, readQuery } from './json-bytes.ts'
import {
  type Access,
  type Answered,
  answerOf,
  type HttpAnswer,
  type HttpContext,
  type HttpHead,
  type Route,
} from './route.ts'
import { ROUTES } from './routes.ts'

/** Serves a request whose head was accepted. Calls `answered` once. */
export type Handler = (body: Buffer, answered: Answered) => void

const NOT_FOUND = problem(404, 'NOT_FOUND', 'not found')
const WRONG_METHOD = problem(405, 'METHOD_NOT_ALLOWED', 'this path does not support that method')
const MALFORMED = badRequest('the path or the query is malformed')

export class HttpRouter {
  readonly #context: HttpContext

  constructor(context: HttpContext) {
    this.#context = context
  }

  /** Returns the refusal, or the function that takes the body. */
  route(head: HttpHead): HttpAnswer | Handler {
    const rows = ROUTES.filter(({ path }) =>
      path.includes(':') ? head.path.startsWith(prefixOf(path)) : path === head.path,
    )
    if (rows.length === 0) return answerOf(NOT_FOUND)
    const route = rows.find(({ method }) => method === (head.method === 'HEAD' ? 'GET' : head.method))
    if (route !== undefined) return this.#admit(route, head)
    return { ...answerOf(WRONG_METHOD), headers: { allow: rows.map(({ method }) => method).join(', ') } }
  }

  #admit(route: Route, head: HttpHead): HttpAnswer | Handler {
    const access = this.#accessFor(route, head)
    if (typeof access === 'object') return answerOf(access)
    const refusal = route.refuses?.(this.#context, head)
    if (refusal !== undefined) return answerOf(refusal)
    const query = readQuery(head.query)
    const parameter = percentDecoded(head.path.slice(prefixOf(route.path).length))
    if (query === undefined || parameter === undefined) return answerOf(MALFORMED)
    query.delete(TOKEN_PARAMETER)
    return (body, answered) => route.serve(this.#context, { head, access, query, parameter, body }, answered)
  }

  #accessFor({ access: needed }: Route, head: HttpHead): Access | Problem | undefined {
    const { config } = this.#context.node.state
    if (needed === 'public') return undefined
    if (needed === 'page') return refusesPage(head, config)
    const access = accessOf(head, config)
    if (typeof access === 'object' || allows(access, needed)) return access
    return problem(403, 'FORBIDDEN', `this request needs the token that --${tokenNameOf(needed)} sets`)
  }
}

function prefixOf(path: string): string {
  return path.split(':', 1)[0]!
}
