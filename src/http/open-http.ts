/**
 * Wires the HTTP routes to a node and opens the HTTP port.
 */

import { monotonicMs } from '../../gossip/index.ts'
import type { TlsClient } from '../../resp/index.ts'
import { UsedSignatures } from '../mesh/services/catalogs/used-signatures.ts'
import { Management } from '../node/management/management.ts'
import { OverviewFeed } from '../node/management/overview-feed.ts'
import { type Exposition, scrape } from '../node/metrics/metrics.ts'
import type { Node } from '../node/standalone/node.ts'
import type { MeshNode } from '../node/wiring/mesh-node.ts'
import type { TimerGroup } from '../runtime/scheduling/timers.ts'
import { HttpAdapter } from './http-adapter.ts'
import { InProcessClient } from './in-process-client.ts'
import { defaultHttpLimits, type HttpLimits } from './protocol/limits.ts'
import type { HttpContext } from './route.ts'

export interface HttpOptions {
  readonly hosts: readonly string[]
  /** 0 picks a free port, the same one for all hosts. */
  readonly port: number
  readonly limits?: Partial<HttpLimits>
  readonly timers: TimerGroup
  /** Called when handling a request throws. Its connection is closed. */
  onError(error: unknown): void
  /** Replaces the metrics of this node. */
  readonly scrape?: (() => Promise<Exposition>) | undefined
}

export interface RunningHttp {
  readonly port: number
  readonly context: HttpContext
  /** Serves a client of the HTTPS port. */
  adopt(client: TlsClient): void
  /** Fails readiness checks and disables keep-alive from now on. Requests are still served. */
  drain(): void
  close(graceMs?: number): Promise<void>
}

/** The response to a client that the HTTPS port refuses before it has read a request. */
export function refusalResponse(reason: string): string {
  const body = `${JSON.stringify({ error: reason, code: 'FORBIDDEN' })}\n`
  const head = `connection: close\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`
  return `HTTP/1.1 403 Forbidden\r\n${head}\r\n\r\n${body}`
}

export async function openHttp(
  node: Node,
  mesh: MeshNode | undefined,
  options: HttpOptions,
): Promise<RunningHttp> {
  const { ports } = node.state
  const { onError, timers } = options
  const { after, soon } = timers
  const client = new InProcessClient(node, { wallMs: () => ports.wallMs(), after, onError, soon })
  const management =
    mesh?.management ??
    new Management(node.state, undefined, { monotonicMs, after, wallMs: () => ports.wallMs() })
  const context: HttpContext = {
    node,
    mesh,
    client,
    signatures: mesh?.usedSignatures ?? new UsedSignatures(node.state.memory, () => ports.wallMs()),
    scrape: (callback) =>
      void (options.scrape?.() ?? scrape(node.state, node.table)).then(callback, (error) => {
        onError(error)
        callback(undefined)
      }),
    isDraining: false,
    management,
    overviews: new OverviewFeed(management),
    isDeparturePending: false,
  }
  const limits = { ...defaultHttpLimits(), ...options.limits }
  const adapter = new HttpAdapter(context, limits, timers, onError)
  await adapter.listen(options.hosts, options.port)
  node.state.httpAdmissionStats = adapter.limiter.counters
  node.state.httpResponses = adapter.connectionContext.responses
  return {
    port: adapter.port,
    context,
    adopt: (client) => adapter.adopt(client),
    drain: () => {
      context.isDraining = true
      adapter.connectionContext.isDraining = true
    },
    close: (graceMs) => adapter.close(graceMs),
  }
}
