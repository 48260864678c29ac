/**
 * Routes for load balancers, probes and Prometheus: liveness, readiness, primary status and metrics.
 */
import {
  errorResponse,
  type HttpContext,
  type HttpRequest,
  INTERNAL,
  type Respond,
  type Route,
} from './route.ts'

export const HEALTH_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/healthz', access: 'public', serve: liveness },
  { method: 'GET', path: '/readyz', access: 'public', serve: readiness },
  { method: 'GET', path: '/primaryz', access: 'public', serve: primary },
  { method: 'GET', path: '/metrics', access: 'metrics', serve: metrics },
]

function liveness(_context: HttpContext, _request: HttpRequest, respond: Respond): void {
  respond({ status: 200, json: { status: 'ok' } })
}

/** The status is 200 if load balancers may send client requests to this node. */
function readiness(
  { isDraining, node: { state } }: HttpContext,
  _request: HttpRequest,
  respond: Respond,
): void {
  const { health } = state.mesh
  // After CLUSTER RESET or FORGET, a node has finished draining, and refuses requests until it rejoins.
  const isLeaving = health.isDraining && health.problem?.cause !== 'refusal'
  if (isDraining || state.isShuttingDown || isLeaving) respond({ status: 503, json: { status: 'draining' } })
  else if (!health.isReady)
    respond({ status: 503, json: { status: 'not ready', reason: health.problem?.text } })
  else respond({ status: 200, json: { status: 'ready' } })
}

/**
 * Returns 200 if the node is ready and is the primary of any slot, so a load balancer still finds nodes in sharded
 * mode.
 */
function primary(context: HttpContext, request: HttpRequest, respond: Respond): void {
  const { mesh } = context.node.state
  readiness(context, request, (response) => {
    if (response.status !== 200) return respond(response)
    const self = mesh.nodes().findIndex(({ isSelf }) => isSelf)
    if (mesh.ranges().some(({ owners }) => owners[0] === self))
      respond({ status: 200, json: { status: 'primary' } })
    else respond({ status: 503, json: { status: 'not primary' } })
  })
}

function metrics({ scrape }: HttpContext, _request: HttpRequest, respond: Respond): void {
  scrape((exposition) => {
    if (exposition === undefined) respond(errorResponse(INTERNAL))
    else respond({ status: 200, body: exposition.text, headers: { 'content-type': exposition.contentType } })
  })
}
