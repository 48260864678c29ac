/**
 * A pool of buffers of 64 KiB and up, for large requests, replies and frames.
 *
 * The first write to new memory takes a page fault per page, which costs up to 40 times as much as the write itself.
 * Off-heap allocations also trigger V8's garbage collector. Buffers are therefore pooled up to a byte limit and
 * released when idle. Sizes are rounded up to size classes to make reuse likely.
 */

import { Buffer } from 'node:buffer'
import { withView } from './bytes.ts'

export const largeBytesMin = 64 * 1024
/** Up to this size buffers are powers of two; above it there are four steps per doubling. */
const coarseBytes = 4 * 1024 * 1024
/** Total size limit of the pool, unless lowered by `limitLargePool`. */
export const keptBytesMax = 256 * 1024 * 1024
/** Bounds the linear scan that every pool operation performs. */
export const keptCountMax = 1024
/** A buffer is reused only if at least this fraction of it is needed. */
const shareMin = 1 / 2

interface Kept {
  readonly buffer: Buffer
  /** True if unused since the last `dropIdleLarge`. */
  isIdle: boolean
}

let kept: Kept[] = []
let keptBytes = 0
let poolBytesMax = keptBytesMax

/** Lowers the limit for a process with little memory. Buffers already pooled are released once idle. */
export function limitLargePool(bytes: number): void {
  poolBytesMax = bytes
}

/** Returns an uninitialized buffer of at least `bytes` bytes. */
export function takeLarge(bytes: number): Buffer {
  if (bytes < largeBytesMin / 2) return withView(Buffer.allocUnsafeSlow(bytes))
  let best = -1
  for (let at = 0; at < kept.length; at++) {
    const { length } = kept[at]!.buffer
    const isFit = length >= bytes && length * shareMin <= bytes
    if (isFit && (best < 0 || length < kept[best]!.buffer.length)) best = at
  }
  if (best < 0) return withView(Buffer.allocUnsafeSlow(sizeFor(bytes)))
  const [{ buffer }] = kept.splice(best, 1) as [Kept]
  keptBytes -= buffer.length
  return buffer
}

/** Returns a buffer to the pool. Small buffers and those over the limits are left to the garbage collector. */
export function giveLarge(buffer: Buffer): void {
  if (buffer.length < largeBytesMin || keptBytes + buffer.length > poolBytesMax) return
  if (kept.length === keptCountMax) return
  for (const one of kept) if (one.buffer === buffer) return
  kept.push({ buffer, isIdle: false })
  keptBytes += buffer.length
}

/** Releases buffers that were not taken since the last call; returns the remaining bytes. */
export function dropIdleLarge(): number {
  if (kept.length === 0) return 0
  kept = kept.filter(({ isIdle }) => !isIdle)
  keptBytes = 0
  for (const one of kept) {
    one.isIdle = true
    keptBytes += one.buffer.length
  }
  return keptBytes
}

export function emptyLargePool(): void {
  kept = []
  keptBytes = 0
}

function sizeFor(bytes: number): number {
  const doubled = 2 ** Math.ceil(Math.log2(Math.max(largeBytesMin, bytes)))
  if (doubled <= coarseBytes) return doubled
  return Math.ceil(bytes / (doubled / 8)) * (doubled / 8)
}
