/** The maximum length of a string (request-budget.ts, rule 1). */
import type { Call } from '../call.ts'

export function stringBytesMax({ budget }: Call): number {
  return budget.limits.stringBytesMax
}

/** True if `byteCount` is too long for a string; then the error is replied. */
export function refusesLength(call: Call, byteCount: number): boolean {
  if (byteCount <= stringBytesMax(call)) return false
  call.reply.error('ERR string exceeds maximum allowed size (proto-max-bulk-len)')
  return true
}
