/**
 * Replies to administrative commands that wait for other nodes, so that their OK means that the change has taken effect.
 */
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import type { Call } from '../call.ts'

/** `start` must call `done` once, possibly synchronously, with an error reply or with undefined for OK. */
export function replyWhenDone(call: Call, start: (done: (error: string | undefined) => void) => void): void {
  const { reply, session } = call
  if (!call.mayBlock || session.isForwarded)
    return reply.error(
      'ERR this command waits for other nodes, so it cannot be part of a transaction or script',
    )
  let placeholder: ReplyPlaceholder | undefined
  let isDone = false
  start((error) => {
    isDone = true
    const line = error === undefined ? '+OK' : `-${error.replace(/[\r\n]/g, ' ')}`
    if (placeholder !== undefined) placeholder.fill(Buffer.from(`${line}\r\n`, 'latin1'))
    else if (error === undefined) reply.ok()
    else reply.error(error)
  })
  if (isDone) return
  placeholder = new ReplyPlaceholder(session)
  placeholder.hold()
}
