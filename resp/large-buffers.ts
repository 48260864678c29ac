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
export const pooledBytesMax = 256 * 1024 * 1024
/** Bounds the linear scan that every pool operation performs. */
export const pooledCountMax = 1024
/** A buffer is reused only if at least this fraction of it is needed. */
const utilizationMin = 1 / 2

interface PooledBuffer {
  readonly buffer: Buffer
  /** True if unused since the last `dropIdleLarge`. */
  isIdle: boolean
}

let pool: PooledBuffer[] = []
let pooledBytes = 0
let limitBytes = pooledBytesMax

/** Lowers the limit for a process with little memory. */
export function limitLargePool(bytes: number): void {
  limitBytes = bytes
  while (pooledBytes > limitBytes) pooledBytes -= pool.shift()!.buffer.length
}

export function largePoolBytes(): number {
  return pooledBytes
}

/** Returns an uninitialized buffer of at least `bytes` bytes. */
export function takeLarge(bytes: number): Buffer {
  if (bytes < largeBytesMin / 2) return withView(Buffer.allocUnsafeSlow(bytes))
  let best = -1
  for (let at = 0; at < pool.length; at++) {
    const { length } = pool[at]!.buffer
    const isFit = length >= bytes && length * utilizationMin <= bytes
    if (isFit && (best < 0 || length < pool[best]!.buffer.length)) best = at
  }
  if (best < 0) return withView(Buffer.allocUnsafeSlow(sizeFor(bytes)))
  const [{ buffer }] = pool.splice(best, 1) as [PooledBuffer]
  pooledBytes -= buffer.length
  return buffer
}

/** Returns a buffer to the pool. Small buffers and those over the limits are left to the garbage collector. */
export function releaseLarge(buffer: Buffer): void {
  if (buffer.length < largeBytesMin || pooledBytes + buffer.length > limitBytes) return
  if (pool.length === pooledCountMax) return
  for (const entry of pool) if (entry.buffer === buffer) return
  pool.push({ buffer, isIdle: false })
  pooledBytes += buffer.length
}

/** Releases buffers that were not taken since the last call; returns the remaining bytes. */
export function dropIdleLarge(): number {
  if (pool.length === 0) return 0
  pool = pool.filter(({ isIdle }) => !isIdle)
  pooledBytes = 0
  for (const entry of pool) {
    entry.isIdle = true
    pooledBytes += entry.buffer.length
  }
  return pooledBytes
}

export function emptyLargePool(): void {
  pool = []
  pooledBytes = 0
}

function sizeFor(bytes: number): number {
  const doubled = 2 ** Math.ceil(Math.log2(Math.max(largeBytesMin, bytes)))
  if (doubled <= coarseBytes) return doubled
  return Math.ceil(bytes / (doubled / 8)) * (doubled / 8)
}
