/**
 * Reply limit [Machine]: stops a request that only reads when its reply grows longer than `proto-max-reply-len`. A command that
 * may have written is not stopped: its client has to learn the result. If such a command can repeat a value at will, it asks
 * `isReplyFull` and ends early, or calls `reserveReply` before its first change.
 */
import type { Args, GrowthLimit, ReplyWriter } from '../../resp/index.ts'
import type { Call, RunningRow } from './call.ts'
import { ADMIN, READONLY, WRITE } from './command.ts'
import { CommandStopped } from './request-budget.ts'

export const REPLY_TOO_LONG = 'ERR the reply would be longer than proto-max-reply-len allows'
/** The limit for clients of the HTTP port, at whichever node their request runs, and for a read that has failed over. */
export const SHORT_REPLY_BYTES_MAX = 32 * 2 ** 20
const RESPONSE_TOO_LONG = `ERR max response size exceeded (${SHORT_REPLY_BYTES_MAX} bytes): request less at a time`
const TOO_LONG_TO_REPEAT =
  'TIMEOUT no reply from the primary of the slot: this long read may have crashed that node, so it is not retried on another node'

/** For the lines around a value of the greatest length, and for room that is reserved and not used. */
const MARGIN_BYTES = 65_536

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

  onExcess(neededLength: number): void {
    const call = this.#call
    const { args, budget, node, reply, row, session } = call
    if (row.isBulkPop) return checkPoppedBytes(call, neededLength - session.replyStart)
    if (!isStoppable(row, args)) return
    // What can be stored can be read, unless an operator has said otherwise.
    const valueBytesMax = Math.max(budget.limits.stringBytesMax, budget.limits.collectionBytesMax)
    const isOneValue =
      reply.length === session.replyStart && neededLength - reply.length <= valueBytesMax + MARGIN_BYTES
    if (isOneValue && node.config.source('proto-max-reply-len') === 'default' && !hasShortReplies(call))
      return
    stopReply(call)
  }

  /** True if the error has stopped a command, for its reply or its budget. The client then gets an error in place of the partial reply. */
  takes(error: unknown, replyFrom: number): boolean {
    this.isRunning = false
    if (!(error instanceof CommandStopped)) return false
    const { reply } = this.#call
    reply.truncate(replyFrom)
    reply.error(error.message)
    return true
  }
}

/** True if the request changes nothing. Commands such as INFO and COMMAND DOCS are among them, but have no flag that says so. */
export function isStoppable(row: RunningRow, args: Args): boolean {
  if ((row.flags & WRITE) !== 0) return !row.mayWrite(args)
  return (row.flags & READONLY) !== 0 || (row.group === 'server' && (row.flags & ADMIN) === 0)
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
  if (!isShort) throw new CommandStopped(REPLY_TOO_LONG)
  throw new CommandStopped(call.session.hasFailedOver ? TOO_LONG_TO_REPEAT : RESPONSE_TOO_LONG)
}

/** For a write that can repeat a value at will: stops it, before its first change, if it would reply with too many bytes. */
export function reserveReply(call: Call, bytes: number): void {
  if (bytes > MARGIN_BYTES && !call.isReplay && bytes > replyBytesMax(call)) stopReply(call)
}

/** Stops a pop, before its first change, if its reply exceeds the memory budget. A single element always fits. */
export function checkPoppedBytes({ budget }: Call, bytes: number): void {
  const { memoryBytesMax, stringBytesMax } = budget.limits
  if (bytes > Math.max(memoryBytesMax, stringBytesMax) + MARGIN_BYTES) throw new CommandStopped(budget.error)
}

export function isReplyFull(call: Call): boolean {
  const bytes = call.reply.length - call.session.replyStart
  return bytes > MARGIN_BYTES && bytes >= replyBytesMax(call)
}
