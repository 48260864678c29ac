/**
 * Field expiry [Machine without state of its own]: the times at which fields of a hash end.
 *
 * Such a hash is always a large table. The score of an element is its expiry (0: never), and collections/element-expiries.ts
 * finds those that are due. No field ends here by itself: commands/hashes/expired-fields.ts says who removes it, and when.
 */
import { becomeTable } from '../collections/elements.ts'
import { largeTableOf } from '../collections/large-table.ts'
import { FLAG_FIELD_EXPIRY } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'

/** True if a field has, or has had, an expiry. */
export function hasFieldExpiry(space: Keyspace, ref: number): boolean {
  return (space.entries.flagsOf(ref) & FLAG_FIELD_EXPIRY) !== 0
}

/** No field of the entry ends before this time. If it is past, a field has ended. 0: none ever does, or the entry is no hash. */
export function firstFieldExpiry(space: Keyspace, ref: number): number {
  const expiries = hasFieldExpiry(space, ref) ? largeTableOf(space, ref).expiries : null
  while (expiries !== null && space.isPast(expiries.earliestMs))
    if (space.isPast(expiries.readEarliest())) break
  return expiries?.earliestMs ?? 0
}

/** Gives a hash the form in which its fields can have an expiry. Returns the ref that is valid afterwards. */
export function allowFieldExpiry(space: Keyspace, ref: number): number {
  if (!space.entries.isLarge(ref)) ref = becomeTable(space, ref)
  space.entries.setFlags(ref, FLAG_FIELD_EXPIRY)
  return ref
}

/** For a command that reads a hash which is not among its keys: this field may still be there after its time. */
export function hasEnded(
  space: Keyspace,
  ref: number,
  field: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (!hasFieldExpiry(space, ref)) return false
  const { table } = largeTableOf(space, ref)
  const element = table.find(field, start, end)
  return element !== 0 && space.isPast(table.scoreOf(element))
}
