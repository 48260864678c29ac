/**
 * Slab pool [Machine]: output buffers shared by all connections, of 128 KiB by default.
 *
 * A connection holds a slab only while it has unsent output, so a few slabs serve thousands of connections.
 *
 * In a mesh, every connection may hold output at once, because its replies wait for other nodes. A new buffer for each reply
 * would cost a full garbage collection every 50 ms. So a pool may have another one below it, with smaller slabs and more of them.
 */

import { Buffer } from 'node:buffer'
import { withView } from './bytes.ts'
import { giveLarge } from './large-buffers.ts'
import { Spares } from './spares.ts'

export const slabBytes = 131072

/** Slabs taken between two looks for idle ones: minutes under a steady load, so that slabs for frequent peaks are kept. */
export const takesPerLook = 65536

export class SlabPool {
  readonly bytes: number
  readonly #smaller: SlabPool | null
  readonly #free: Spares<Buffer>

  constructor(slabsMax = 64, bytes = slabBytes, smaller: SlabPool | null = null) {
    this.bytes = bytes
    this.#smaller = smaller
    this.#free = new Spares(slabsMax, () => withView(Buffer.allocUnsafeSlow(bytes)), takesPerLook)
  }

  get freeCount(): number {
    return this.#free.count
  }

  /** The smallest slab with so many bytes, which are at most `bytes`. */
  take(needed = this.bytes): Buffer {
    if (this.#smaller !== null && needed <= this.#smaller.bytes) return this.#smaller.take(needed)
    return this.#free.take()
  }

  /** Returns a slab or a larger buffer to its pool; slabs beyond the limit are left to the garbage collector. */
  give(slab: Buffer): void {
    if (this.#smaller !== null && slab.length < this.bytes) this.#smaller.give(slab)
    else if (slab.length !== this.bytes) giveLarge(slab)
    else this.#free.give(slab)
  }
}

/** For the connections of a server. Each of the three sizes keeps 8 MiB at most. */
export function slabsForClients(): SlabPool {
  return new SlabPool(64, slabBytes, new SlabPool(512, 16_384, new SlabPool(2048, 4096)))
}
