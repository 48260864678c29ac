/**
 * Apart values [Machine]: strings too long for a cell, each in memory of its own under the handle that its entry stores.
 *
 * Up to SHARING_BYTES_MAX they lie side by side in segments of their own (pages.ts), which can be emptied and given back
 * to the system. The C library's heap would not give them back: it returns only free memory at its very end, where some
 * block always lies. Longer strings come from the system one by one, and return to it by garbage collection.
 */
import { assertionFailed } from '../../assertion.ts'
import type { EvacuationStats } from './evacuation.ts'
import { Pages } from './pages.ts'
import { widened } from './wide-row.ts'

/** Values here are hardly ever shorter than four pages. */
const PAGE_BYTES = 8192
/** Longer values would leave large gaps in a segment. */
const SHARING_BYTES_MAX = 4 * 1024 * 1024
/** Cost of a Buffer beyond its bytes: the object, its backing store and the allocator's header. */
export const APART_OVERHEAD_BYTES = 160

export class ApartValues {
  readonly pages = new Pages(PAGE_BYTES, 0)
  readonly #buffers: (Buffer | undefined)[] = []
  /** A length from a Float64Array would make V8 keep the positions of all readers and writers as floats, for good. */
  #lengths = new Uint32Array(16)
  /** First page of each value; 0: its memory came from the system. */
  #places = new Uint32Array(16)
  readonly #free: number[] = []
  /** While segments are being emptied: the next handle to check. */
  #next = 0
  #isEmptying = false

  /** Allocates a value of this length and returns its handle; the bytes are undefined. */
  take(length: number): number {
    const handle = this.#free.pop() ?? this.#buffers.length
    if (handle >= this.#lengths.length) {
      this.#lengths = widened(this.#lengths, new Uint32Array(handle * 2))
      this.#places = widened(this.#places, new Uint32Array(handle * 2))
    }
    this.#house(handle, length)
    this.#lengths[handle] = length
    return handle
  }

  give(handle: number): void {
    if (this.#buffers[handle] === undefined) assertionFailed('A value is freed only once.', { handle })
    this.#leave(handle)
    this.#buffers[handle] = undefined
    this.#free.push(handle)
  }

  /** The whole buffer of a value, spare room included; valid until the next change, as refs are. */
  bufferOf(handle: number): Buffer {
    return this.#buffers[handle]!
  }
  lengthOf(handle: number): number {
    return this.#lengths[handle]!
  }
  setLength(handle: number, length: number): void {
    if (length > this.#buffers[handle]!.length) assertionFailed('A value fits into its buffer.', { length })
    this.#lengths[handle] = length
  }
  /** All bytes that the value costs. */
  bytesOf(handle: number): number {
    return this.#buffers[handle]!.length + APART_OVERHEAD_BYTES
  }

  /** Moves the value to a buffer of another length, with as many bytes as fit. */
  reallocate(handle: number, length: number): void {
    const old = this.#buffers[handle]!
    const page = this.#places[handle]!
    this.#house(handle, length)
    old.copy(this.#buffers[handle]!, 0, 0, Math.min(length, this.#lengths[handle]!))
    if (page !== 0) this.pages.give(page, old.length / PAGE_BYTES)
  }

  /** Moves one value out of sparse segments; false if nothing more can be gained. */
  evacuate(stats: EvacuationStats): boolean {
    if (!this.#isEmptying) {
      const pages: number[] = []
      this.pages.closeSparse(pages)
      this.#isEmptying = pages.length > 0
      this.#next = 0
      stats.pages += pages.length
      return this.#isEmptying
    }
    while (this.#next < this.#buffers.length) {
      const handle = this.#next++
      const page = this.#places[handle]!
      if (this.#buffers[handle] === undefined || page === 0 || !this.pages.isClosed(page)) continue
      this.reallocate(handle, this.#buffers[handle].length)
      stats.moved++
      return true
    }
    return false
  }

  /** Ends the evacuation; values that were not moved stay. */
  endEvacuation(): void {
    this.#isEmptying = false
    this.pages.reopen()
  }

  reset(): void {
    this.#buffers.length = 0
    this.#free.length = 0
    this.pages.reset()
  }

  #house(handle: number, length: number): void {
    if (length > SHARING_BYTES_MAX) {
      this.#places[handle] = 0
      this.#buffers[handle] = Buffer.allocUnsafeSlow(length)
      return
    }
    const count = Math.ceil(length / PAGE_BYTES)
    const page = this.pages.take(count)
    this.#places[handle] = page
    this.#buffers[handle] = this.pages.viewOf(page, count)
  }

  #leave(handle: number): void {
    const page = this.#places[handle]!
    if (page !== 0) this.pages.give(page, this.#buffers[handle]!.length / PAGE_BYTES)
  }
}
