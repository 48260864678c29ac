/**
 * Per-field expiry times for hashes.
 *
 * A hash with field expiry always uses the large table encoding. An element's score holds its expiry (0 = never), and
 * collections/element-expiries.ts finds the expired ones. This module does not remove fields; see
 * commands/hashes/expired-fields.ts.
 */
import { convertToTable } from '../collections/elements.ts'
import { largeTableOf } from '../collections/large-table.ts'
import { FLAG_FIELD_EXPIRY } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'

/** Validates a time that comes from a peer or a file. */
export function isFieldExpiry(expiryMs: number): boolean {
  return expiryMs >= 0 && expiryMs <= 2 ** 63
}

/** True if a field has, or has had, an expiry. */
export function hasFieldExpiry(space: Keyspace, ref: number): boolean {
  return (space.entries.flagsOf(ref) & FLAG_FIELD_EXPIRY) !== 0
}

/**
 * Returns a lower bound on the entry's field expiries. If it is in the past, at least one field has expired. Returns 0
 * if no field has an expiry or the entry is not a hash.
 */
export function firstFieldExpiry(space: Keyspace, ref: number): number {
  const expiries = hasFieldExpiry(space, ref) ? largeTableOf(space, ref).expiries : null
  while (expiries !== null && space.isPast(expiries.earliestMs))
    if (space.isPast(expiries.scanEarliest())) break
  return expiries?.earliestMs ?? 0
}

/** Converts a hash to the encoding that supports field expiry. Returns the entry's new ref. */
export function allowFieldExpiry(space: Keyspace, ref: number): number {
  if (!space.entries.isLarge(ref)) ref = convertToTable(space, ref)
  space.entries.setFlags(ref, FLAG_FIELD_EXPIRY)
  return ref
}

/** Returns 0 if the field does not exist or has no expiry. */
export function fieldExpiryOf(
  space: Keyspace,
  ref: number,
  field: Uint8Array,
  start: number,
  end: number,
): number {
  if (!hasFieldExpiry(space, ref)) return 0
  const { table } = largeTableOf(space, ref)
  const element = table.find(field, start, end)
  return element === 0 ? 0 : table.scoreOf(element)
}

/**
 * True if the field has expired but is still stored. Commands must check this when they read a hash that is not among
 * their declared keys.
 */
export function isFieldExpired(
  space: Keyspace,
  ref: number,
  field: Uint8Array,
  start: number,
  end: number,
): boolean {
  return space.isPast(fieldExpiryOf(space, ref, field, start, end))
}
