/**
 * Key lookups that count hits and misses but do not update the access clock (EXISTS, TYPE, TTL, OBJECT, ...).
 */
import { type Call, NOTIFY_KEY_MISS } from '../call.ts'

/** The entry of the key at argument i, or 0. */
export function findNoTouch(call: Call, i: number): number {
  const ref = call.peek(i)
  if (ref !== 0) call.space.stats.hits++
  else {
    call.space.stats.misses++
    call.notify(NOTIFY_KEY_MISS, 'keymiss', i)
  }
  return ref
}

/** Like `findNoTouch`, but emits no keyspace event on a miss. Used by OBJECT. */
export function findNoTouchNoNotify(call: Call, i: number): number {
  const ref = call.peek(i)
  if (ref !== 0) call.space.stats.hits++
  else call.space.stats.misses++
  return ref
}
