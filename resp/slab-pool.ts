/**
 * Slab pool [Machine]: output buffers shared by all connections, of 128 KiB by default.
 *
 * A connection holds a slab only while it has unsent output. The slab returned last is taken first (it is still in the
 * processor's cache), so a few slabs serve thousands of connections. A rare peak needs more slabs; these collect at the
 * bottom of the stack. If they were not used for long, half of them are released. Otherwise the process would stay as large
 * as at its highest peak.
 *
 * In a mesh, every connection may hold output at once, because its replies wait for other nodes. A new buffer for each reply
 * would cost a full garbage collection every 50 ms. So a pool may have another one below it, with smaller slabs and more of them.
 */

import { Buffer } from 'node:buffer'
import { withView } from './bytes.ts'
import { giveLarge } from './large-buffers.ts'

export const slabBytes = 131072

/** Slabs taken between two checks of the bottom: minutes under a steady load, so that slabs for frequent peaks are kept. */
export const takesPerLook = 65536

export class SlabPool {
  readonly slabsMax: number
  readonly bytes: number
  readonly #smaller: SlabPool | null
  #free: Buffer[]
  /** Number of slabs at the bottom not used since the last check. */
  #idleCount: number
  #takesCount: number

  constructor(slabsMax = 64, bytes = slabBytes, smaller: SlabPool | null = null) {
    this.slabsMax = slabsMax
    this.bytes = bytes
    this.#smaller = smaller
    this.#free = []
    this.#idleCount = 0
    this.#takesCount = 0
  }

  get freeCount(): number {
    return this.#free.length
  }

  /** The smallest slab with so many bytes, which are at most `bytes`. */
  take(needed = this.bytes): Buffer {
    if (this.#smaller !== null && needed <= this.#smaller.bytes) return this.#smaller.take(needed)
    if (++this.#takesCount >= takesPerLook) this.#look()
    const slab = this.#free.pop()
    if (this.#free.length < this.#idleCount) this.#idleCount = this.#free.length
    return slab ?? withView(Buffer.allocUnsafeSlow(this.bytes))
  }

  /** Returns a slab or a larger buffer to its pool; slabs beyond the limit are left to the garbage collector. */
  give(slab: Buffer): void {
    if (this.#smaller !== null && slab.length < this.bytes) this.#smaller.give(slab)
    else if (slab.length !== this.bytes) giveLarge(slab)
    else if (this.#free.length < this.slabsMax) this.#free.push(slab)
  }

  #look(): void {
    this.#free.splice(0, Math.ceil(this.#idleCount / 2))
    this.#idleCount = this.#free.length
    this.#takesCount = 0
  }
}

/** For the connections of a server. Each of the three sizes keeps 8 MiB at most. */
export function slabsForClients(): SlabPool {
  return new SlabPool(64, slabBytes, new SlabPool(512, 16_384, new SlabPool(2048, 4096)))
}
