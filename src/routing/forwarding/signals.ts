/**
 * Signals [Rule]: the errors after which a coordinator sends a request again: -NOTPRIMARY, -NOSCRIPT, and the -TRYAGAIN of a read
 * that no quorum has voted for. A script can write and then reply with any of these texts. So in a frame a signal begins with a
 * byte that begins no reply, in place of its dash.
 */
import type { Session } from '../../session/session.ts'
import { FENCED, NOT_PRIMARY } from './refusals.ts'

const SIGNAL = 0
const MINUS = 45
const NOT_PRIMARY_CODE = 'NOTPRIMARY '

/** Is this one of the two -NOTPRIMARY errors, which only a coordinator may see? */
export function isSignalError(error: string): boolean {
  return error === NOT_PRIMARY || error === FENCED
}

/** Replies with a refusal that may be -NOTPRIMARY. The result tells the caller of a router not to run the request. */
export function refuseOrSignal(session: Session, error: string): false {
  session.isSignalling = isSignalError(error)
  session.writer.error(error)
  return false
}

/** Is the error or signal at `start` -NOTPRIMARY? */
export function isNotPrimary(replies: Buffer, start = 0): boolean {
  return replies.toString('latin1', start + 1, start + 1 + NOT_PRIMARY_CODE.length) === NOT_PRIMARY_CODE
}

/** Makes a signal of the reply at `start`, if it is an error. */
export function markSignal(replies: Buffer, start: number): Buffer {
  if (replies[start] === MINUS) replies[start] = SIGNAL
  return replies
}

export function isSignal(replies: Buffer, start: number): boolean {
  return replies[start] === SIGNAL
}

/** Is the reply at `start` a signal? It is an ordinary error afterwards. */
export function takeSignal(replies: Buffer, start = 0): boolean {
  if (!isSignal(replies, start)) return false
  replies[start] = MINUS
  return true
}
