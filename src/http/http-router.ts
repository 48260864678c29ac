/**
 * Routes and authenticates the requests of one connection. Only the request head is needed, so a request can be refused
 * before its body is sent. Fixed routes take precedence; all other paths belong to the REST API.
 */

import { Buffer } from 'node:buffer'
import { NO_CERTIFICATE } from '../runtime/log/tls-refusals.ts'
import { HEALTH_ROUTES } from './health-routes.ts'
import {
  BAD_SIGNATURE,
  checkAccess,
  checkPageAccess,
  checkRouteAccess,
  type Outcome,
  requesterOf,
  revalidated,
  TOKEN_PARAMETER,
  UNAUTHORIZED,
} from './http-admission.ts'
import { percentDecoded, readQuery } from './json-bytes.ts'
import { badRequest, type Problem, problem } from './problem.ts'
import type { HttpRequestProcessor } from './protocol/http-connection.ts'
import { echoedHeaders, REST_METHODS, type RestSession } from './rest/rest-session.ts'
import {
  errorResponse,
  type HttpContext,
  type HttpHead,
  type HttpResponse,
  type Pending,
  type Requester,
  type Respond,
  type Route,
  type Routed,
} from './route.ts'
import { ROUTES } from './routes.ts'

const FIXED_PATHS = new Set(ROUTES.map(({ path }) => path))
const PREFIXES = [...FIXED_PATHS]
  .filter((path) => path.includes(':'))
  .map((path) => ({ path, prefix: prefixOf(path) }))
/** Health checks from Kubernetes and load balancers cannot present a certificate. */
const PUBLIC_PATHS = new Set(HEALTH_ROUTES.flatMap(({ access, path }) => (access === 'public' ? path : [])))
const CERTIFICATE_REQUIRED = problem(403, 'FORBIDDEN', NO_CERTIFICATE)
const TOO_MANY_CLIENTS = problem(503, 'OVERLOADED', 'ERR max number of clients reached')
const WRONG_METHOD = problem(405, 'METHOD_NOT_ALLOWED', 'this path does not support that method')
const MALFORMED = badRequest('the path or the query is malformed')
const NO_BODY = badRequest('this path takes no body')

/** A route, or the REST API, that needs credentials. */
interface ProtectedEndpoint {
  checkPermission(requester: Requester): Problem | undefined
  route(requester: Requester): Routed
  errorResponse(refusal: Problem): HttpResponse
}

export class HttpRouter implements HttpRequestProcessor {
  readonly #context: HttpContext
  readonly #rest: RestSession
  readonly #tryAdmitClient: (requester: Requester) => boolean
  /** The current request, or undefined if it needs no credentials. */
  #admitted: { readonly endpoint: ProtectedEndpoint; requester: Requester } | undefined
  #isClosed = false

  /**
   * `tryAdmitClient` is called for each request with valid credentials, and returns false if the client limit is
   * reached.
   */
  constructor(context: HttpContext, rest: RestSession, tryAdmitClient: (requester: Requester) => boolean) {
    this.#context = context
    this.#rest = rest
    this.#tryAdmitClient = tryAdmitClient
  }

  route(head: HttpHead): Routed | Pending<Routed> {
    this.#admitted = undefined
    if (head.lacksCertificate && !PUBLIC_PATHS.has(head.path)) return errorResponse(CERTIFICATE_REQUIRED)
    const fixed = FIXED_PATHS.has(head.path)
      ? head.path
      : PREFIXES.find(({ prefix }) => head.path.startsWith(prefix))?.path
    const wanted = head.method === 'HEAD' ? 'GET' : head.method
    // The status page and the REST API share the path `/`.
    if (fixed === undefined || (fixed === '/' && wanted !== 'GET')) return this.#routeRest(head)
    const routes = ROUTES.filter(({ path }) => path === fixed)
    const route = routes.find(({ method }) => method === wanted)
    return route === undefined ? wrongMethod(routes.map(({ method }) => method)) : this.#admit(route, head)
  }

  onEnd(): void {
    this.#rest.end()
  }

  onClose(): void {
    this.#isClosed = true
    this.#rest.close()
  }

  isStillAuthorized(): boolean {
    const admitted = this.#admitted
    if (admitted === undefined) return true
    const requester = revalidated(admitted.requester, this.#context.node.state)
    if (requester === undefined) return false
    if (requester === admitted.requester) return true
    if (admitted.endpoint.checkPermission(requester) !== undefined) return false
    admitted.requester = requester
    return true
  }

  #routeRest(head: HttpHead): Routed | Pending<Routed> {
    if (!REST_METHODS.includes(head.method)) return withRestHeaders(head, wrongMethod(REST_METHODS))
    return this.#authenticate(head, {
      checkPermission: (requester) => checkAccess(requester, 'read'),
      route: (requester) => this.#rest.route(head, requester),
      errorResponse: (refusal) => withRestHeaders(head, errorResponse(refusal)),
    })
  }

  #authenticate(head: HttpHead, endpoint: ProtectedEndpoint): Routed | Pending<Routed> {
    const { node, signatures } = this.#context
    const outcome = requesterOf(head, node.state, signatures)
    if (!('start' in outcome)) return this.#onAuthenticated(head, endpoint, outcome)
    return {
      start: (done) =>
        outcome.start((result) => {
          if (!this.#isClosed) done(this.#onAuthenticated(head, endpoint, result))
        }),
    }
  }

  #onAuthenticated(head: HttpHead, endpoint: ProtectedEndpoint, outcome: Outcome): Routed {
    if (!('user' in outcome)) return endpoint.errorResponse(outcome)
    if (!this.#tryAdmitClient(outcome)) return endpoint.errorResponse(TOO_MANY_CLIENTS)
    const routed = this.#authorize(endpoint, outcome)
    if (typeof routed !== 'function' || (head.bodyLength === 0 && outcome.coversBody === undefined))
      return routed
    return (body, respond) => {
      if (outcome.coversBody?.(body) === false) return respond(endpoint.errorResponse(BAD_SIGNATURE))
      // The user or token may have changed while the body was being received.
      const requester = revalidated(outcome, this.#context.node.state)
      if (requester === undefined) return respond(endpoint.errorResponse(UNAUTHORIZED))
      serve(requester === outcome ? routed : this.#authorize(endpoint, requester), body, respond)
    }
  }

  #authorize(endpoint: ProtectedEndpoint, requester: Requester): Routed {
    const refusal = endpoint.checkPermission(requester)
    if (refusal !== undefined) return endpoint.errorResponse(refusal)
    this.#admitted = { endpoint, requester }
    return endpoint.route(requester)
  }

  #admit(route: Route, head: HttpHead): Routed | Pending<Routed> {
    const { state } = this.#context.node
    if (route.access !== 'public' && route.access !== 'page')
      return this.#authenticate(head, {
        checkPermission: (requester) => checkRouteAccess(requester, route, state),
        route: (requester) => this.#handlerOf(route, head, requester),
        errorResponse,
      })
    const refusal = route.access === 'page' ? checkPageAccess(head, state) : undefined
    if (refusal !== undefined) return errorResponse(refusal)
    // All bodies share one budget. Without this check, anyone could exhaust it with eight health checks.
    return head.bodyLength === 0 ? this.#handlerOf(route, head) : errorResponse(NO_BODY)
  }

  #handlerOf(route: Route, head: HttpHead, requester?: Requester): Routed {
    const refusal = route.precheck?.(this.#context, head)
    if (refusal !== undefined) return errorResponse(refusal)
    const query = readQuery(head.query)
    const parameter = percentDecoded(head.path.slice(prefixOf(route.path).length))
    if (query === undefined || parameter === undefined) return errorResponse(MALFORMED)
    query.delete(TOKEN_PARAMETER)
    return (body, respond) =>
      route.serve(this.#context, { requester, head, query, parameter, body: Buffer.from(body) }, respond)
  }
}

function serve(routed: Routed, body: Buffer, respond: Respond): void {
  if (typeof routed === 'function') routed(body, respond)
  else respond(routed)
}

function prefixOf(path: string): string {
  return path.split(':', 1)[0]!
}

function wrongMethod(allowed: readonly string[]): HttpResponse {
  return { ...errorResponse(WRONG_METHOD), headers: { allow: allowed.join(', ') } }
}

function withRestHeaders(head: HttpHead, response: HttpResponse): HttpResponse {
  return { ...response, headers: { ...response.headers, ...echoedHeaders(head) } }
}
