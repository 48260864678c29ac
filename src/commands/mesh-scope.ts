/**
 * Mesh scope [Rule]: makes a command about clients or slow requests act on all nodes, because a plain client cannot choose its
 * node. The command runs here first. Then the other nodes run the same request, and their replies are merged into this one.
 */
import { ReplyWriter, SlabPool } from '../../resp/index.ts'
import type { Call } from './call.ts'

/** Writes one reply for those of all nodes. The first is that of this node; the others are of the same type. */
export type Merge = (replies: readonly Buffer[], merged: ReplyWriter) => void

const MINUS = 45

/** False after MESH SCOPE NODE. */
export function hasMeshScope({ session }: Call): boolean {
  return !(session.caller ?? session).isNodeScope
}

/** Is this request run by other nodes too? */
export function isAtAllNodes(call: Call): boolean {
  return call.node.others !== null && hasMeshScope(call)
}

/** The subscriptions or monitors of this node have changed. Its reply, from `start` on, promises that all nodes know it. */
export function replyWhenCounted(call: Call, start: number): void {
  if (call.mayBlock) call.node.others?.awaitCounts(call.session, start)
}

/**
 * This node has run the request, and has replied from `start` on. Inside a transaction or script no reply can wait. There the
 * other nodes run the request too, but the reply stays that of this node.
 */
export function runAtOtherNodes(call: Call, start: number, merge: Merge = keepOwn): void {
  const { args, node, reply, session } = call
  if (!isAtAllNodes(call) || session.isProxied) return
  const { protocol } = session
  if (!call.mayBlock || session.replyMode !== 'on') return node.others!.run(args, protocol, () => {})
  const { connection } = session
  const own = reply.cut(start)
  const place = connection.reserveReply()
  // One client must not fill the links with questions.
  connection.hold()
  node.others!.run(args, protocol, (replies) => {
    const merged = new ReplyWriter(new SlabPool(0, 256))
    merged.protocol = protocol
    // An error of this node says only that the client is not here.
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

/** The number in the first line of the reply that begins at `start`. */
export function numberAt(reply: Buffer, start: number): number {
  return Number.parseInt(reply.toString('latin1', start + 1, reply.indexOf('\r\n', start)), 10) || 0
}

export function addUp(replies: readonly Buffer[], merged: ReplyWriter): void {
  merged.integer(replies.reduce((sum, reply) => sum + numberAt(reply, 0), 0))
}
