/**
 * Aborts a read-only request whose reply exceeds `proto-max-reply-len`. A command that may have written is not aborted,
 * because the client needs the result. A write that can repeat a value arbitrarily often must either check
 * `isReplyFull` and stop early, or call `reserveReply` before its first change.
 */
import type { Args, GrowthLimit, ReplyWriter } from '../../../resp/index.ts'
import type { Call, RunningSpec } from './call.ts'
import { ADMIN, READONLY, WRITE } from './command.ts'
import { CommandStopped } from './request-budget.ts'

export const REPLY_TOO_LONG = 'ERR the reply would be longer than proto-max-reply-len allows'
/** A reduced limit for HTTP clients (on whichever node the request runs) and for requests that have failed over. */
export const SHORT_REPLY_BYTES_MAX = 32 * 2 ** 20
const RESPONSE_TOO_LONG = `ERR max response size exceeded (${SHORT_REPLY_BYTES_MAX} bytes): request less at a time`
const TOO_LONG_TO_RETRY =
  'TIMEOUT no reply from the primary of the slot: this long read may have crashed that node, so it is not retried on another node'

/** Slack for the RESP framing around a maximum-length value, and for reserved but unused buffer space. */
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
    const { args, budget, node, reply, spec, session } = call
    if (spec.isBulkPop) return checkPoppedBytes(call, neededLength - session.replyStart)
    if (!isAbortable(spec, args)) return
    // Any value that can be stored must be readable, unless the operator has set the limit explicitly.
    const valueBytesMax = Math.max(budget.limits.stringBytesMax, budget.limits.collectionBytesMax)
    const isOneValue =
      reply.length === session.replyStart && neededLength - reply.length <= valueBytesMax + MARGIN_BYTES
    if (isOneValue && node.config.source('proto-max-reply-len') === 'default' && !hasReducedReplyLimit(call))
      return
    abortReply(call)
  }

  /** If `error` is a reply-limit or budget abort, replaces the partial reply with its message and returns true. */
  handleAbort(error: unknown, replyFrom: number): boolean {
    this.isRunning = false
    if (!(error instanceof CommandStopped)) return false
    const { reply } = this.#call
    reply.truncate(replyFrom)
    reply.error(error.message)
    return true
  }
}

/**
 * True if the request has no side effects. This includes commands such as INFO and COMMAND DOCS, which lack the
 * READONLY flag.
 */
export function isAbortable(spec: RunningSpec, args: Args): boolean {
  if ((spec.flags & WRITE) !== 0) return !spec.mayWrite(args)
  return (spec.flags & READONLY) !== 0 || (spec.group === 'server' && (spec.flags & ADMIN) === 0)
}

function hasReducedReplyLimit({ session }: Call): boolean {
  return session.hasFailedOver || (session.caller ?? session).isHttp
}

export function replyBytesMax(call: Call): number {
  const bytes = call.node.config.number('proto-max-reply-len')
  return hasReducedReplyLimit(call) ? Math.min(bytes, SHORT_REPLY_BYTES_MAX) : bytes
}

/** Aborts the command with the reply-limit error. The command must not have changed anything yet. */
export function abortReply(call: Call): never {
  const isShort = hasReducedReplyLimit(call) && replyBytesMax(call) === SHORT_REPLY_BYTES_MAX
  if (!isShort) throw new CommandStopped(REPLY_TOO_LONG)
  throw new CommandStopped(call.session.hasFailedOver ? TOO_LONG_TO_RETRY : RESPONSE_TOO_LONG)
}

/**
 * Aborts a write whose reply would be too large. Writes that can repeat a value arbitrarily often call this before
 * their first change.
 */
export function reserveReply(call: Call, bytes: number): void {
  if (bytes > MARGIN_BYTES && !call.isReplay && bytes > replyBytesMax(call)) abortReply(call)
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
