/**
 * HTTP router [Machine]: finds the route of each request of one connection, and checks its token. The head alone decides, so that
 * no client sends a body for nothing. Fixed routes come first; every other path belongs to the REST API.
 */

import { Buffer } from 'node:buffer'
import { NO_CERTIFICATE } from '../log/tls-refusals.ts'
import { HEALTH_ROUTES } from './health-routes.ts'
import {
  type LaterOutcome,
  type Outcome,
  refusesAccess,
  refusesPage,
  refusesRoute,
  requesterOf,
  TOKEN_PARAMETER,
} from './http-admission.ts'
import { badRequest, problem } from './item-port.ts'
import { percentDecoded, readQuery } from './json-bytes.ts'
import type { HttpConversation } from './protocol/http-connection.ts'
import { REST_HEADERS, REST_METHODS, type RestSession } from './rest/rest-session.ts'
import {
  answerOf,
  type Handler,
  type HttpAnswer,
  type HttpContext,
  type HttpHead,
  type Requester,
  type Respond,
  type Route,
} from './route.ts'
import { ROUTES } from './routes.ts'

const FIXED_PATHS = new Set(ROUTES.map(({ path }) => path))
const PREFIXES = [...FIXED_PATHS]
  .filter((path) => path.includes(':'))
  .map((path) => ({ path, prefix: prefixOf(path) }))
/** The health checks of Kubernetes and of load balancers cannot show a certificate. */
const PUBLIC_PATHS = new Set(HEALTH_ROUTES.flatMap(({ access, path }) => (access === 'public' ? path : [])))
const UNCERTIFIED = problem(403, 'FORBIDDEN', NO_CERTIFICATE)
const TOO_MANY_CLIENTS = problem(503, 'OVERLOADED', 'ERR max number of clients reached')
const WRONG_METHOD = problem(405, 'METHOD_NOT_ALLOWED', 'this path does not support that method')
const MALFORMED = badRequest('the path or the query is malformed')
const NO_BODY = badRequest('this path takes no body')

export class HttpRouter implements HttpConversation {
  readonly #context: HttpContext
  readonly #rest: RestSession
  readonly #admitsClient: () => boolean
  #isClosed = false

  /** `admitsClient` is called for each request with valid credentials. False: the node has no room for this connection. */
  constructor(context: HttpContext, rest: RestSession, admitsClient: () => boolean) {
    this.#context = context
    this.#rest = rest
    this.#admitsClient = admitsClient
  }

  route(head: HttpHead): HttpAnswer | Handler {
    if (head.lacksCertificate && !PUBLIC_PATHS.has(head.path)) return answerOf(UNCERTIFIED)
    const fixed = FIXED_PATHS.has(head.path)
      ? head.path
      : PREFIXES.find(({ prefix }) => head.path.startsWith(prefix))?.path
    const wanted = head.method === 'HEAD' ? 'GET' : head.method
    // The status page and the REST API share the path `/`.
    if (fixed === undefined || (fixed === '/' && wanted !== 'GET')) return this.#routeRest(head)
    const rows = ROUTES.filter(({ path }) => path === fixed)
    const route = rows.find(({ method }) => method === wanted)
    return route === undefined ? wrongMethod(rows.map(({ method }) => method)) : this.#admit(route, head)
  }

  onEnd(): void {
    this.#rest.end()
  }

  onClose(): void {
    this.#isClosed = true
    this.#rest.close()
  }

  #routeRest(head: HttpHead): HttpAnswer | Handler {
    if (!REST_METHODS.includes(head.method)) return withRestHeaders(wrongMethod(REST_METHODS))
    const route = (requester: Requester): HttpAnswer | Handler => {
      const refusal = refusesAccess(requester, 'read')
      return refusal === undefined ? this.#rest.route(head, requester) : withRestHeaders(answerOf(refusal))
    }
    return this.#asRequester(head, route, withRestHeaders)
  }

  /** Goes on with `next` if the request has valid credentials. `adapt` gets a refusal. */
  #asRequester(
    head: HttpHead,
    next: (requester: Requester) => HttpAnswer | Handler,
    adapt = (answer: HttpAnswer) => answer,
  ): HttpAnswer | Handler {
    const goOn = (outcome: Outcome): HttpAnswer | Handler => {
      if (!('user' in outcome)) return adapt(answerOf(outcome))
      return this.#admitsClient() ? next(outcome) : adapt(answerOf(TOO_MANY_CLIENTS))
    }
    const { node, signatures } = this.#context
    const outcome = requesterOf(head, node.state, signatures)
    const routed = this.#whenKnown(outcome, goOn)
    if (typeof routed !== 'function' || head.bodyLength === 0 || !('user' in outcome)) return routed
    const { user } = outcome
    // The user of an HTTP token has no rules that could change.
    if (user.selectors.length === 0) return routed
    // A client may hold back its body until its user is deleted. An event stream would then keep the old rights.
    return (body, respond) => {
      if (node.state.users.get(user.name) === user) routed(body, respond)
      else serve(this.#whenKnown(requesterOf(head, node.state, signatures), goOn), body, respond)
    }
  }

  #whenKnown(
    outcome: Outcome | LaterOutcome,
    goOn: (outcome: Outcome) => HttpAnswer | Handler,
  ): HttpAnswer | Handler {
    if (typeof outcome !== 'function') return goOn(outcome)
    return (given, respond) => {
      const body = Buffer.from(given)
      outcome(body, (later) => {
        if (!this.#isClosed) serve(goOn(later), body, respond)
      })
    }
  }

  #admit(route: Route, head: HttpHead): HttpAnswer | Handler {
    const { state } = this.#context.node
    if (route.access !== 'public' && route.access !== 'page')
      return this.#asRequester(head, (requester) => {
        const refusal = refusesRoute(requester, route, state)
        return refusal === undefined ? this.#handlerOf(route, head, requester) : answerOf(refusal)
      })
    const refusal = route.access === 'page' ? refusesPage(head, state) : undefined
    if (refusal !== undefined) return answerOf(refusal)
    // All bodies share one limit. Without this check, anybody could use it up with eight health checks.
    return head.bodyLength === 0 ? this.#handlerOf(route, head) : answerOf(NO_BODY)
  }

  #handlerOf(route: Route, head: HttpHead, requester?: Requester): HttpAnswer | Handler {
    const refusal = route.refuses?.(this.#context, head)
    if (refusal !== undefined) return answerOf(refusal)
    const query = readQuery(head.query)
    const parameter = percentDecoded(head.path.slice(prefixOf(route.path).length))
    if (query === undefined || parameter === undefined) return answerOf(MALFORMED)
    query.delete(TOKEN_PARAMETER)
    return (body, respond) =>
      route.serve(this.#context, { requester, head, query, parameter, body: Buffer.from(body) }, respond)
  }
}

function serve(routed: HttpAnswer | Handler, body: Buffer, respond: Respond): void {
  if (typeof routed === 'function') routed(body, respond)
  else respond(routed)
}

function prefixOf(path: string): string {
  return path.split(':', 1)[0]!
}

function wrongMethod(allowed: readonly string[]): HttpAnswer {
  return { ...answerOf(WRONG_METHOD), headers: { allow: allowed.join(', ') } }
}

function withRestHeaders(answer: HttpAnswer): HttpAnswer {
  return { ...answer, headers: { ...answer.headers, ...REST_HEADERS } }
}
