/**
 * Parses a count whose sign selects a direction or mode, as in LREM and SRANDMEMBER. Redis refuses -2^63, which it
 * cannot negate.
 */
import { INT64_MIN, NOT_AN_INTEGER, OUT_OF_RANGE } from './arguments.ts'
import type { Call } from './call.ts'

/** Parses argument i. Writes an error reply and returns NaN if invalid. */
export function readSignedCount(call: Call, i: number): number {
  const count = call.integer(i)
  if (count !== count) call.reply.error(NOT_AN_INTEGER)
  else if (count === -(2 ** 63) && call.bigInteger(i) === INT64_MIN) {
    call.reply.error(`${OUT_OF_RANGE}, value must between -9223372036854775807 and 9223372036854775807`)
    return Number.NaN
  }
  return count
}
