/**
 * Encodes signals: errors that tell a coordinator that a request had no effect. It resends the request after
 * -NOTPRIMARY, -NOSCRIPT, and the -TRYAGAIN for a read whose primary was not confirmed by a quorum. After the errors of
 * an outage, it keeps its reply cache. A script could write and then return any of these strings, so within a frame a
 * signal's leading dash is replaced with a byte that cannot start a RESP reply.
 */
import type { Session } from '../../../redis/session/session.ts'
import { FENCED, isOutageError, KEY_BUSY, NOT_PRIMARY } from './refusals.ts'

const SIGNAL = 0
const MINUS = 45
const NOT_PRIMARY_CODE = 'NOTPRIMARY '

/** Is this one of the -NOTPRIMARY errors, which only a coordinator may see? */
export function isSignalError(error: string): boolean {
  return error === NOT_PRIMARY || error === FENCED || error === KEY_BUSY
}

/**
 * Writes an error reply, flagged as a signal if it is one. Returns false, the router's result for "do not run".
 * Code that never handles forwarded requests can use `refuse` instead.
 */
export function refuseOrSignal(session: Session, error: string): false {
  session.isSignalling = isSignalError(error) || isOutageError(error)
  session.writer.error(error)
  return false
}

/** Is the error or signal at `start` -NOTPRIMARY? */
export function isNotPrimary(replies: Buffer, start = 0): boolean {
  return replies.toString('latin1', start + 1, start + 1 + NOT_PRIMARY_CODE.length) === NOT_PRIMARY_CODE
}

/** Converts the reply at `start` to a signal if it is an error. */
export function markSignal(replies: Buffer, start: number): Buffer {
  if (replies[start] === MINUS) replies[start] = SIGNAL
  return replies
}

export function isSignal(replies: Buffer, start: number): boolean {
  return replies[start] === SIGNAL
}

/** If the reply at `start` is a signal, converts it back to an ordinary error and returns true. */
export function takeSignal(replies: Buffer, start = 0): boolean {
  if (!isSignal(replies, start)) return false
  replies[start] = MINUS
  return true
}
