/**
 * Formats a client's argument for an error message.
 */
import type { Args } from '../../../resp/index.ts'

/** Redis formats errors with `%s`, so the text ends at the first NUL byte. */
export function printable(args: Args, i: number, lengthMax = Number.POSITIVE_INFINITY): string {
  const start = args.starts[i]!
  const text = args.bytes.toString('latin1', start, Math.min(args.ends[i]!, start + lengthMax))
  return text.split('\0', 1)[0]!
}
