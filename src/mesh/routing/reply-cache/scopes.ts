/**
 * A cached reply depends either on its whole key, or on some fields of a hash. Libraries often keep all their entries in one hash,
 * where a write to one field must not invalidate the others. Both sides index a key under up to three kinds of scope:
 *
 *   scope        covers                           is invalidated by
 *   WHOLE_KEY    replies such as GET or HGETALL   any change of the key
 *   ALL_FIELDS   all replies such as HGET         a change that is not confined to known fields, such as DEL or EXPIRE
 *   ONE_FIELD    the replies with that field      a change of that field
 */
import { type HashSecret, hashOf } from '../../../store/index/hash-slot.ts'

export const WHOLE_KEY = 0
export const ALL_FIELDS = 1
export const ONE_FIELD = 2
export type Scope = typeof WHOLE_KEY | typeof ALL_FIELDS | typeof ONE_FIELD

/** An odd multiplier that spreads small numbers over all bits. */
export const GOLDEN_RATIO = 0x9e3779b1 | 0

/** The hash of WHOLE_KEY is that of the key itself. */
export function allFieldsHashOf(keyHash: number): number {
  return keyHash ^ 1
}

export function fieldHashOf(
  secret: HashSecret,
  keyHash: number,
  bytes: Buffer,
  start: number,
  end: number,
): number {
  return keyHash ^ (Math.imul(hashOf(secret, bytes, start, end), GOLDEN_RATIO) >>> 2)
}
