/**
 * Copies requests that must outlive the tick in which they arrived. The raw request and its arguments occupy one byte
 * range, which is copied verbatim so that the request can still be forwarded as it was sent.
 */
import { Args } from '../../../resp/index.ts'

/** Start of the byte range that holds the raw request and all its arguments. */
export function firstByteOf(args: Args): number {
  return args.count === 0 ? args.requestStart : Math.min(args.requestStart, args.starts[0]!)
}

export function lastByteOf(args: Args): number {
  return args.count === 0 ? args.requestEnd : Math.max(args.requestEnd, args.ends[args.count - 1]!)
}

export function keepArgs(args: Args): Args {
  const first = firstByteOf(args)
  const last = lastByteOf(args)
  const kept = new Args()
  kept.bytes = Buffer.allocUnsafeSlow(last - first)
  args.bytes.copy(kept.bytes, 0, first, last)
  kept.requestStart = args.requestStart - first
  kept.requestEnd = args.requestEnd - first
  for (let i = 0; i < args.count; i++) kept.push(args.starts[i]! - first, args.ends[i]! - first)
  return kept
}
