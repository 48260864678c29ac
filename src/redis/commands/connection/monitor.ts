/**
 * MONITOR: streams every request in the mesh to this connection. The output is produced by `Monitors`.
 */
import type { Call } from '../call.ts'
import { ADMIN, type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'
import { replyAfterCountsPropagate } from '../mesh-scope.ts'

/** A second MONITOR on the same connection gets no reply, as in Redis. */
function monitor(call: Call): void {
  const { node, reply, session } = call
  if (!call.mayBlock) {
    reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client")
    return
  }
  if (session.isMonitor) return
  node.monitors.add(session)
  const start = reply.mark()
  reply.ok()
  replyAfterCountsPropagate(call, start)
}

export const monitorCommands: readonly Command[] = [
  {
    name: 'monitor',
    arity: 1,
    flags: ADMIN | NOSCRIPT | LOADING | STALE,
    group: 'server',
    serve: monitor,
    restAccess: 'stream',
    summary: 'Streams all client commands from all nodes',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: '',
  },
]
