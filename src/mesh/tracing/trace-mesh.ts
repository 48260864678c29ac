/** Trace mesh [Rule]: gives the parts of a mesh node their tracers. While tracing is off, they have none. */
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import type { NodeNames } from '../node-names.ts'
import type { MeshParts } from '../parts.ts'
import { FanoutSpans } from './fanout-spans.ts'
import { ForwardSpans } from './forward-spans.ts'
import { FrameContexts } from './frame-contexts.ts'

export function traceMesh(mesh: MeshParts, pool: Pool, table: Verbs, names: NodeNames): void {
  const { batches, forwards, node, replication, requests, settings, writes } = mesh
  const { spans } = node.state
  if (spans === null) return
  spans.nodeName = settings.name
  spans.peerName = (peerId) => names.of(peerId)
  requests.tracer = new ForwardSpans(spans, new FrameContexts(pool, table, verbs.forwardContexts))
  forwards.tracer = requests.tracer
  writes.tracer = new FanoutSpans(spans, new FrameContexts(pool, table, verbs.effectContexts), batches)
  node.effects.route = writes.tracer
  for (const part of [replication.hints, replication.repair.antiEntropy, replication.rebalance])
    part.spans = spans
}
