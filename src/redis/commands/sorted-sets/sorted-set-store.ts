/**
 * Stores the result of ZRANGESTORE, ZUNIONSTORE and similar commands under the destination key.
 */

import { TYPE_SORTED_SET } from '../../../store/entry.ts'
import type { LargeSortedSet } from '../../../store/sorted-sets/large-sorted-set.ts'
import { makeSortedSet } from '../../../store/sorted-sets/sorted-set.ts'
import { type Call, NOTIFY_SORTED_SET } from '../call.ts'
import { rejectIfResultTooLarge } from '../collection-limit.ts'

/**
 * Replaces the key at argument i with `content` and replies with the element count. An empty result deletes the key.
 * Takes ownership of `content`.
 */
export function storeSortedSet(call: Call, i: number, content: LargeSortedSet, event: string): void {
  const { space, reply } = call
  if (rejectIfResultTooLarge(call, content)) return
  const count = content.count
  const target = call.findForWrite(i)
  if (count === 0) {
    content.release()
    if (target !== 0) call.removeEntry(target, i)
    reply.integer(0)
    return
  }
  const ref = makeSortedSet(space, target !== 0 ? target : call.create(i, TYPE_SORTED_SET, 0), content)
  space.changed(ref)
  call.notify(NOTIFY_SORTED_SET, event, i)
  call.effects.put(ref)
  reply.integer(count)
}
