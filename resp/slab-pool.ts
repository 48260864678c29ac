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

export class SlabPool {
  readonly bytes: number
  readonly #smaller: SlabPool | null
  readonly #free: ObjectPool<Buffer>

  constructor(slabsMax = 64, bytes = slabBytes, smaller: SlabPool | null = null) {
    this.bytes = bytes
    this.#smaller = smaller
    this.#free = new ObjectPool(slabsMax, () => withView(Buffer.allocUnsafeSlow(bytes)), takesPerTrim)
  }

  get freeCount(): number {
    return this.#free.count
  }

  /** Returns the smallest slab that holds `needed` bytes, which must not exceed `bytes`. */
  take(needed = this.bytes): Buffer {
    if (this.#smaller !== null && needed <= this.#smaller.bytes) return this.#smaller.take(needed)
    return this.#free.take()
  }

  /** Returns a slab or a larger buffer to its pool; slabs beyond the limit are left to the garbage collector. */
  release(slab: Buffer): void {
    if (this.#smaller !== null && slab.length < this.bytes) this.#smaller.release(slab)
    else if (slab.length !== this.bytes) releaseLarge(slab)
    else this.#free.release(slab)
  }
}

/** Creates the pool for a server's connections. Each of its three size classes retains at most 8 MiB. */
export function slabsForClients(): SlabPool {
  return new SlabPool(64, slabBytes, new SlabPool(512, 16_384, new SlabPool(2048, 4096)))
}
