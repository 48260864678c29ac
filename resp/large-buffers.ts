/**
 * Large buffers [Machine]: a pool of buffers from 64 KiB on, for long requests, replies and frames.
 *
 * The first write to new memory causes a page fault per page, which takes up to forty times as long as the write itself.
 * Memory outside the heap also influences when V8 collects garbage. So buffers are kept for reuse, up to a limit of bytes,
 * and those unused for a while are released. Sizes grow in steps, so that a buffer fits again.
 */

import { Buffer } from 'node:buffer'
import { withView } from './bytes.ts'

export const largeBytesMin = 64 * 1024
/** Up to this size buffers are powers of two; above it there are four steps per doubling. */
const coarseBytes = 4 * 1024 * 1024
/** Limit for all kept buffers together, unless `limitLargePool` has lowered it. */
export const keptBytesMax = 256 * 1024 * 1024
/** Each use of the pool looks at all kept buffers. */
export const keptCountMax = 1024
/** A buffer is reused only if at least this share of it is needed. */
const shareMin = 1 / 2

interface Kept {
  readonly buffer: Buffer
  /** Was in the pool at the last check already. */
  isIdle: boolean
}

let kept: Kept[] = []
let keptBytes = 0
let poolBytesMax = keptBytesMax

/** For a process with little memory. Buffers that are kept already go when they are idle. */
export function limitLargePool(bytes: number): void {
  poolBytesMax = bytes
}

/** A buffer of at least `bytes` bytes, with undefined content. */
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

/** The buffer is no longer used. Small buffers, and those beyond the limits, are left to the garbage collector. */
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
