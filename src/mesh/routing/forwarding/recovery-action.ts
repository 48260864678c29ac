/**
 * Decides what to do about a forwarded request whose reply was lost. resolver.ts has the rules.
 */
import { clientOf, writeLevelOf } from './forward-codec.ts'
import type { Frame } from './forward-frame.ts'
import type { Resolution } from './resolver.ts'

/**
 *   deliver      the request has run, and its receipt has the reply
 *   resend       the write has not run
 *   refuse       the request has changed nothing, but must not be sent again
 *   unresolved   as for any request without a reply: a write has an unknown outcome, and a read is rerouted
 */
export type RecoveryAction = 'deliver' | 'resend' | 'refuse' | 'unresolved'

/** Longer requests are not retried, because they may have made the primary run out of memory. */
export const RETRY_BYTES_MAX = 2 ** 20

/** For the request at this position of the frame. `resolution` is undefined if no primary could tell what has run. */
export function recoveryActionOf(
  resolution: Resolution | undefined,
  frame: Frame,
  at: number,
): RecoveryAction {
  const { clientFlags, end, isFullyLogged, isWrite, start, tries } = frame.items[at]!
  const client = clientOf(clientFlags)
  const isOrdered = client !== 0
  if (resolution === undefined) return isOrdered && !isWrite ? 'refuse' : 'unresolved'

  const receipt = resolution.receiptOf(frame.number, at)
  if (receipt !== undefined) {
    // A receipt proves a commit by a majority, but not by all.
    return receipt.reply === undefined || writeLevelOf(clientFlags) === 'all' ? 'unresolved' : 'deliver'
  }

  const wouldReorder = isOrdered && resolution.hasLaterWrite(client, frame.number, at)
  if (!isWrite) return wouldReorder ? 'refuse' : 'unresolved'
  if (!isFullyLogged) return 'unresolved'
  if (tries.wasSuspended) return 'refuse'
  const mayHaveCrashedTwo = (tries.lostById ?? frame.peerId) !== frame.peerId
  return wouldReorder || mayHaveCrashedTwo || end - start > RETRY_BYTES_MAX ? 'refuse' : 'resend'
}
