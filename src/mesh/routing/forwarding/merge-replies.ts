/**
 * Merges the replies of sub-requests into one. Replies stay RESP-encoded and only their outermost structure is parsed.
 * If any sub-request fails, its error becomes the reply.
 */
import { REPLY_TOO_LONG } from '../../../redis/commands/reply-limit.ts'
import { NOTHING } from '../../../redis/session/reply-placeholder.ts'
import { errorReply, MALFORMED, PARTIAL_FAILURE_SUFFIX } from './refusals.ts'

const MINUS = 45
const DOLLAR = 36
const ASTERISK = 42
const UNDERSCORE = 95
const TIMEOUT_PREFIX = Buffer.from('-TIMEOUT ', 'latin1')
/** These codes promise that the request has changed nothing, so a write that has run in part must not have them. */
const NO_EFFECT = /^(?:TRYAGAIN|CLUSTERDOWN|NOREPLICAS) /
/** Allowance for the header lines of the partial replies, which do not count toward the size limit. */
const HEADER_ALLOWANCE_BYTES = 4096

export const OK = Buffer.from('+OK\r\n', 'latin1')

export function isError(reply: Buffer): boolean {
  return reply[0] === MINUS
}

/** Whether the reply is a -TIMEOUT error, meaning that the request's writes may or may not take effect. */
function isUnknownOutcome(reply: Buffer): boolean {
  return reply.subarray(0, TIMEOUT_PREFIX.length).equals(TIMEOUT_PREFIX)
}

/** `_`, `$-1` or `*-1`. */
export function isNil(reply: Buffer): boolean {
  return reply[0] === UNDERSCORE || (reply[1] === MINUS && (reply[0] === ASTERISK || reply[0] === DOLLAR))
}

/**
 * Returns the error to reply with, if any. An unknown outcome takes precedence over a refusal. If only some
 * sub-requests of a write failed, the error notes that the others were run.
 */
export function errorAmong(replies: readonly Buffer[], isWrite: boolean): Buffer | undefined {
  const errors = replies.filter(isError)
  if (errors.length === 0) return undefined
  const error = errors.find(isUnknownOutcome) ?? errors[0]!
  if (!isWrite || errors.length === replies.length) return error
  const text = error.toString('latin1', 1, error.length - 2)
  return errorReply(text.replace(NO_EFFECT, 'TIMEOUT one part failed with $&') + PARTIAL_FAILURE_SUFFIX)
}

/** Returns an error reply if the combined size exceeds the limit. */
export function checkReplySize(replies: readonly Buffer[], bytesMax: number): Buffer | undefined {
  const bytes = replies.reduce((sum, { length }) => sum + length, 0)
  return bytes > bytesMax + HEADER_ALLOWANCE_BYTES ? errorReply(REPLY_TOO_LONG) : undefined
}

export function integerOf(reply: Buffer): number {
  return Number(reply.toString('latin1', 1, reply.length - 2))
}

export function sumOf(replies: readonly Buffer[]): Buffer {
  let sum = 0
  for (const reply of replies) sum += integerOf(reply)
  return Buffer.from(`:${sum}\r\n`, 'latin1')
}

/** Parses an array header, returning the element count and the offset of the first element. */
export function elementsOf(reply: Buffer, start = 0): { readonly count: number; readonly at: number } {
  const lineEnd = reply.indexOf('\r\n', start, 'latin1')
  return { count: Number(reply.toString('latin1', start + 1, lineEnd)), at: lineEnd + 2 }
}

/** Concatenates array replies into a single array, returned as chunks. */
export function concatOf(replies: readonly Buffer[]): readonly Buffer[] {
  if (replies.some((reply) => reply[0] !== ASTERISK)) return [MALFORMED]
  const chunks: Buffer[] = [NOTHING]
  let total = 0
  for (const reply of replies) {
    const { at, count } = elementsOf(reply)
    total += count
    chunks.push(reply.subarray(at))
  }
  chunks[0] = arrayHeader(total)
  return chunks
}

export function arrayHeader(count: number): Buffer {
  return Buffer.from(`*${count}\r\n`, 'latin1')
}
