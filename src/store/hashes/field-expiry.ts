/**
 * Field expiry [Machine without state of its own]: the times at which fields of a hash end.
 *
 * Such a hash is always a large table. The score of an element is its expiry (0: never), and a ranked tree holds the elements
 * that have one. No field ends here by itself: commands/hashes/expired-fields.ts says who removes it, and when.
 */
import { becomeTable } from '../collections/elements.ts'
import { largeTableOf } from '../collections/large-table.ts'
import { FLAG_FIELD_EXPIRY } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'

/** True if a field has, or has had, an expiry. */
export function hasFieldExpiry(space: Keyspace, ref: number): boolean {
  return (space.entries.flagsOf(ref) & FLAG_FIELD_EXPIRY) !== 0
}

/** When the first field of the entry ends; 0: never, or the entry is no hash. */
export function firstFieldExpiry(space: Keyspace, ref: number): number {
  return hasFieldExpiry(space, ref) ? largeTableOf(space, ref).firstExpiryMs : 0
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
