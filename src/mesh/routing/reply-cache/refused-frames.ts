/** Recognizes the replies of a node that cannot serve. They reveal no write, so they need not stop hits. */
import { countOf, lastAcceptedOf, replyEndsOf } from '../forwarding/forward-codec.ts'
import { isSignal } from '../forwarding/signals.ts'

/** Takes the body of a reply to `forward`. Early, deferred and malformed replies do not count as refusals. */
export function hasOnlyRefusals(bytes: Buffer, start: number, end: number): boolean {
  if (lastAcceptedOf(bytes, start, end) !== undefined) return true
  const ends = replyEndsOf(bytes, start, end, countOf(bytes, start))
  if (ends === undefined) return false
  for (let at = 1; at < ends.length; at++) {
    if (!isSignal(bytes.subarray(ends[at - 1], ends[at]), 0)) return false
  }
  return true
}
