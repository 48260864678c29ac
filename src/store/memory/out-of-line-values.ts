/**
 * Out-of-line storage for strings too long for a cell. The entry stores a handle to the value.
 *
 * Values up to POOLED_BYTES_MAX share dedicated segments (pages.ts), which can be evacuated and returned to the OS. The
 * malloc heap would not return them: it only trims free memory at its end, which is always pinned by some block. Longer
 * strings are allocated individually and released by garbage collection.
 */
import { assertionFailed } from '../../runtime/assertion.ts'
import type { EvacuationStats } from './evacuation.ts'
import { growTypedArray } from './grow-typed-array.ts'
import { Pages } from './pages.ts'

/** Out-of-line values are rarely shorter than four pages. */
const PAGE_BYTES = 8192
/** Longer values would leave large gaps in a segment. */
const POOLED_BYTES_MAX = 4 * 1024 * 1024
/** Cost of a Buffer beyond its bytes: the object, its backing store and the allocator's header. */
export const OUT_OF_LINE_OVERHEAD_BYTES = 160

export class OutOfLineValues {
  readonly pages = new Pages(PAGE_BYTES, 0)
  readonly #buffers: (Buffer | undefined)[] = []
  /** Not a Float64Array: a float length would make V8 permanently represent all reader and writer positions as doubles. */
  #lengths = new Uint32Array(16)
  /** First page of each value, or 0 if it was allocated individually. */
  #firstPages = new Uint32Array(16)
  readonly #freeHandles: number[] = []
  /** The next handle to check during evacuation. */
  #next = 0
  #isEvacuating = false

  /** Allocates an uninitialized value and returns its handle. */
  allocate(length: number): number {
    const handle = this.#freeHandles.pop() ?? this.#buffers.length
    if (handle >= this.#lengths.length) {
      this.#lengths = growTypedArray(this.#lengths, new Uint32Array(handle * 2))
      this.#firstPages = growTypedArray(this.#firstPages, new Uint32Array(handle * 2))
    }
    this.#allocateBuffer(handle, length)
    this.#lengths[handle] = length
    return handle
  }

  free(handle: number): void {
    if (this.#buffers[handle] === undefined) assertionFailed('A value is freed only once.', { handle })
    this.#freePages(handle)
    this.#buffers[handle] = undefined
    this.#freeHandles.push(handle)
  }

  /** Returns the value's whole buffer, including spare capacity. Like a ref, it is valid until the next change. */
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
  /** Memory used by the value, including overhead. */
  bytesOf(handle: number): number {
    return this.#buffers[handle]!.length + OUT_OF_LINE_OVERHEAD_BYTES
  }

  /** Moves the value to a buffer of the given length, truncating it if necessary. */
  reallocate(handle: number, length: number): void {
    const old = this.#buffers[handle]!
    const page = this.#firstPages[handle]!
    this.#allocateBuffer(handle, length)
    old.copy(this.#buffers[handle]!, 0, 0, Math.min(length, this.#lengths[handle]!))
    if (page !== 0) this.pages.free(page, old.length / PAGE_BYTES)
  }

  /** Moves one value out of sparse segments; false if nothing more can be gained. */
  evacuate(stats: EvacuationStats): boolean {
    if (!this.#isEvacuating) {
      const pages: number[] = []
      this.pages.closeSparse(pages)
      this.#isEvacuating = pages.length > 0
      this.#next = 0
      stats.pages += pages.length
      return this.#isEvacuating
    }
    while (this.#next < this.#buffers.length) {
      const handle = this.#next++
      const page = this.#firstPages[handle]!
      if (this.#buffers[handle] === undefined || page === 0 || !this.pages.isClosed(page)) continue
      this.reallocate(handle, this.#buffers[handle].length)
      stats.moved++
      return true
    }
    return false
  }

  /** Ends the evacuation; values that were not moved stay. */
  endEvacuation(): void {
    this.#isEvacuating = false
    this.pages.reopen()
  }

  reset(): void {
    this.#buffers.length = 0
    this.#freeHandles.length = 0
    this.pages.reset()
  }

  #allocateBuffer(handle: number, length: number): void {
    if (length > POOLED_BYTES_MAX) {
      this.#firstPages[handle] = 0
      this.#buffers[handle] = Buffer.allocUnsafeSlow(length)
      return
    }
    const count = Math.ceil(length / PAGE_BYTES)
    const page = this.pages.allocate(count)
    this.#firstPages[handle] = page
    this.#buffers[handle] = this.pages.viewOf(page, count)
  }

  #freePages(handle: number): void {
    const page = this.#firstPages[handle]!
    if (page !== 0) this.pages.free(page, this.#buffers[handle]!.length / PAGE_BYTES)
  }
}
