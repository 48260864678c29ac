/**
 * Fans out CLIENT and SLOWLOG commands to all nodes, since a non-cluster client cannot choose its node. The command
 * runs locally first; the peers then run the same request and all replies are merged.
 */
import { ReplyWriter, SlabPool } from '../../resp/index.ts'
import type { Call } from './call.ts'

/** Merges the nodes' replies into one. The local reply comes first, followed by peer replies of a compatible type. */
export type Merge = (replies: readonly Buffer[], merged: ReplyWriter) => void

const MINUS = 45

/** False after MESH SCOPE NODE. */
export function hasMeshScope({ session }: Call): boolean {
  return !(session.caller ?? session).isNodeScope
}

/** True if the request also runs on the other nodes. */
export function isAtAllNodes(call: Call): boolean {
  return call.node.others !== null && hasMeshScope(call)
}

/**
 * Holds the reply that begins at `start` until all nodes have received this node's updated subscription or monitor
 * counts.
 */
export function replyWhenCounted(call: Call, start: number): void {
  if (call.mayBlock) call.node.others?.awaitCounts(call.session, start)
}

/**
 * Runs the request on the peers and merges their replies into the local reply that begins at `start`. A transaction or
 * script cannot wait, so there the peers still run the request but only the local reply is returned.
 */
export function runAtOtherNodes(call: Call, start: number, merge: Merge = keepOwn): void {
  const { args, node, reply, session } = call
  if (!isAtAllNodes(call) || session.isProxied) return
  const { protocol } = session
  if (!call.mayBlock || session.replyMode !== 'on') return node.others!.run(args, protocol, () => {})
  const { connection } = session
  const own = reply.cut(start)
  const place = connection.reserveReply()
  // Pause the connection so that one client cannot flood the peer links.
  connection.hold()
  node.others!.run(args, protocol, (replies) => {
    const merged = new ReplyWriter(new SlabPool(0, 256))
    merged.protocol = protocol
    // A local error only means that the target client is not connected to this node.
    const fitting = replies.filter((one) => (own[0] === MINUS ? one[0] !== MINUS : one[0] === own[0]))
    merge([own, ...fitting], merged)
    if (merged.bytes[0] === MINUS) node.statistics.countErrorReply(merged.bytes, 0, merged.length)
    connection.fillReply(place, merged.detach())
    connection.release()
  })
}

function keepOwn([own]: readonly Buffer[], merged: ReplyWriter): void {
  merged.raw(own!, 0, own!.length)
}

/** Parses the integer on the first line of the reply that begins at `start`. */
export function numberAt(reply: Buffer, start: number): number {
  return Number.parseInt(reply.toString('latin1', start + 1, reply.indexOf('\r\n', start)), 10) || 0
}

export function addUp(replies: readonly Buffer[], merged: ReplyWriter): void {
  merged.integer(replies.reduce((sum, reply) => sum + numberAt(reply, 0), 0))
}
