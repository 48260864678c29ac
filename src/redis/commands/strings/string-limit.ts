/** The maximum length of a string (request-budget.ts, rule 1). */
import type { Args } from '../../../../resp/index.ts'
import type { Call } from '../call.ts'

export const STRING_TOO_LONG = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)'

export function stringBytesMax({ budget }: Call): number {
  return budget.limits.stringBytesMax
}

/** Writes an error reply and returns true if `byteCount` exceeds the string size limit. */
export function rejectIfTooLong(call: Call, byteCount: number): boolean {
  if (byteCount <= stringBytesMax(call)) return false
  call.reply.error(STRING_TOO_LONG)
  return true
}

export function hasLongerArgument(args: Args, bytesMax: number): boolean {
  for (let i = 0; i < args.count; i++) if (args.length(i) > bytesMax) return true
  return false
}
