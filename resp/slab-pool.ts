/**
 * A pool of output buffers (slabs) shared by all connections, 128 KiB each by default.
 *
 * A connection holds a slab only while it has unsent output, so a few slabs serve thousands of connections.
 *
 * In a mesh, all connections may hold output at the same time while their replies wait for other nodes. Allocating a
 * buffer per reply would cause a full GC every 50 ms, so a pool can delegate to another with more, smaller slabs.
 */

import { Buffer } from 'node:buffer'
import { withView } from './bytes.ts'
import { releaseLarge } from './large-buffers.ts'
import { ObjectPool } from './object-pool.ts'

export const slabBytes = 131072

/** Number of takes between trims of idle slabs. This is minutes under steady load, so slabs for frequent peaks are kept. */
export const takesPerTrim = 65536

interface SizeClass {
  readonly bytes: number
  readonly free: ObjectPool<Buffer>
}

export class SlabPool {
  readonly bytes: number
  /** In ascending order of size. The last is this pool's own. */
  readonly #sizeClasses: readonly SizeClass[]

  constructor(slabsMax = 64, bytes = slabBytes, smaller: SlabPool | null = null) {
    this.bytes = bytes
    const free = new ObjectPool<Buffer>(slabsMax, () => withView(Buffer.allocUnsafeSlow(bytes)), takesPerTrim)
    this.#sizeClasses = [...(smaller === null ? [] : smaller.#sizeClasses), { bytes, free }]
  }

  get freeCount(): number {
    return this.#sizeClasses.at(-1)!.free.count
  }

  /** Returns the smallest slab that holds `needed` bytes, which must not exceed `bytes`. */
  take(needed = this.bytes): Buffer {
    let at = 0
    while (this.#sizeClasses[at]!.bytes < needed) at++
    return this.#sizeClasses[at]!.free.take()
  }

  /** Returns a slab or a larger buffer to its pool; slabs beyond the limit are left to the garbage collector. */
  release(slab: Buffer): void {
    const classes = this.#sizeClasses
    for (let at = 0; at < classes.length; at++)
      if (slab.length === classes[at]!.bytes) return classes[at]!.free.release(slab)
    releaseLarge(slab)
  }
}

/** Creates the pool for a server's connections. Each of its three size classes retains at most 8 MiB. */
export function slabsForClients(): SlabPool {
  return new SlabPool(64, slabBytes, new SlabPool(512, 16_384, new SlabPool(2048, 4096)))
}
