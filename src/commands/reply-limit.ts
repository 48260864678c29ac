/**
 * Reply limit [Machine]: stops a request that only reads when its reply grows longer than `proto-max-reply-len`. A command that
 * may have written is not stopped: its client has to learn the result. If such a command can repeat a value at will, it asks
 * `isReplyFull` and ends early.
 */
import type { GrowthLimit, ReplyWriter } from '../../resp/index.ts'
import type { Call } from './call.ts'
import { READONLY, WRITE } from './command.ts'

export const REPLY_TOO_LONG = 'ERR the reply would be longer than proto-max-reply-len allows'
/** The limit for clients of the HTTP port, at whichever node their request runs, and for a read that has failed over. */
export const SHORT_REPLY_BYTES_MAX = 32 * 2 ** 20
const RESPONSE_TOO_LONG = `ERR max response size exceeded (${SHORT_REPLY_BYTES_MAX} bytes): ask for less at a time`
const TOO_LONG_TO_REPEAT =
  'TIMEOUT no reply from the primary of the slot: this long read may have ended that node, so no other node runs it'

/** For the lines around a value of the greatest length, and for room that is reserved and not used. */
const MARGIN_BYTES = 65_536

/** Thrown through a handler that has changed nothing. */
class Stopped extends Error {}

export class ReplyLimit implements GrowthLimit {
  isRunning = false
  readonly #call: Call

  constructor(call: Call) {
    this.#call = call
  }

  /** The same buffer may also hold replies to earlier requests, and in a forwarded frame those of other clients. */
  lengthMax(writer: ReplyWriter): number {
    const call = this.#call
    if (!this.isRunning || writer !== call.reply) return Number.POSITIVE_INFINITY
    return call.session.replyStart + replyBytesMax(call) + MARGIN_BYTES
  }

  onExcess(): void {
    const call = this.#call
    const { args, node, reply, row, session } = call
    const isRead = (row.flags & READONLY) !== 0 || ((row.flags & WRITE) !== 0 && !row.mayWrite(args))
    if (!isRead) return
    // What could be stored can be read, unless an operator has said otherwise.
    const isOneValue = reply.length === session.replyStart
    if (isOneValue && node.config.source('proto-max-reply-len') === 'default' && !hasShortReplies(call))
      return
    stopReply(call)
  }

  /** True if the error is this limit's. The client then gets an error in place of the partial reply. */
  takes(error: unknown, replyFrom: number): boolean {
    this.isRunning = false
    if (!(error instanceof Stopped)) return false
    const { reply } = this.#call
    reply.truncate(replyFrom)
    reply.error(error.message)
    return true
  }
}

function hasShortReplies({ session }: Call): boolean {
  return session.hasFailedOver || (session.caller ?? session).isHttp
}

export function replyBytesMax(call: Call): number {
  const bytes = call.node.config.number('proto-max-reply-len')
  return hasShortReplies(call) ? Math.min(bytes, SHORT_REPLY_BYTES_MAX) : bytes
}

/** Ends a command that has changed nothing yet with the error of the limit. */
export function stopReply(call: Call): never {
  const isShort = hasShortReplies(call) && replyBytesMax(call) === SHORT_REPLY_BYTES_MAX
  if (!isShort) throw new Stopped(REPLY_TOO_LONG)
  throw new Stopped(call.session.hasFailedOver ? TOO_LONG_TO_REPEAT : RESPONSE_TOO_LONG)
}

export function isReplyFull(call: Call): boolean {
  const bytes = call.reply.length - call.session.replyStart
  return bytes > MARGIN_BYTES && bytes >= replyBytesMax(call)
}
