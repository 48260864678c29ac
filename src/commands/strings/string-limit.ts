/**
 * String limit [Rule]: the maximum length of a string: proto-max-bulk-len, and at most what fits into a frame to other owners. A node
 * that is alone may get some at any time.
 */
import { carriedBytesMax } from '../../transport/frame.ts'
import type { Call } from '../call.ts'

export function stringBytesMax({ node }: Call): number {
  return Math.min(node.config.number('proto-max-bulk-len'), carriedBytesMax)
}

/** proto-max-bulk-len cannot be lower, so shorter strings need no look at the configuration. */
const LIMIT_BYTES_MIN = 1 << 20

/** True if `byteCount` is too long for a string; then the error is replied. */
export function refusesLength(call: Call, byteCount: number): boolean {
  if (byteCount <= LIMIT_BYTES_MIN || byteCount <= stringBytesMax(call)) return false
  call.reply.error('ERR string exceeds maximum allowed size (proto-max-bulk-len)')
  return true
}
