/**
 * Health routes [Table]: the routes for load balancers, probes and Prometheus: liveness, readiness and metrics.
 */
import { type Answered, answerOf, type HttpContext, INTERNAL, type Route, type Visit } from './route.ts'

export const HEALTH_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/healthz', access: 'public', serve: health },
  { method: 'GET', path: '/readyz', access: 'public', serve: readiness },
  { method: 'GET', path: '/metrics', access: 'read', serve: metrics },
]

function health(_context: HttpContext, _visit: Visit, answered: Answered): void {
  answered({ status: 200, json: { status: 'ok' } })
}

/** 200 if load balancers may send client requests to this node. */
function readiness({ isDraining, node: { state } }: HttpContext, _visit: Visit, answered: Answered): void {
  if (isDraining || state.isShuttingDown) answered({ status: 503, json: { status: 'draining' } })
  else if (state.mesh.state !== 'ok') answered({ status: 503, json: { status: 'not ready' } })
  else answered({ status: 200, json: { status: 'ready' } })
}

function metrics({ scrape }: HttpContext, _visit: Visit, answered: Answered): void {
  scrape((told) => {
    if (told === undefined) answered(answerOf(INTERNAL))
    else answered({ status: 200, body: told.text, headers: { 'content-type': told.contentType } })
  })
}
