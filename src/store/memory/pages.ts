/**
 * Page allocator backed by 64 MiB segments, which are obtained from and returned to the OS individually.
 *
 * A segment is reserved as a whole; the kernel commits only the parts that are touched. The first segment, which may be
 * all that is ever needed, is small or empty. The lowest free page is always allocated first, so data concentrates at
 * the front:
 *
 *   segment 0 |page|page|   1 |page|free|page|...   2 |free|free|...   <- unused for a while: released
 *
 * Sparse segments are closed for evacuation: their freed pages are not reused, and the segment is released with its
 * last page. Released memory returns to the OS only after V8 has collected the segment's ArrayBuffer.
 */
import { withView } from '../../../resp/index.ts'
import { assertionFailed } from '../../runtime/assertion.ts'
import { growTypedArray } from './grow-typed-array.ts'

export const PAGE_BYTES = 1 << 17
export const UNIT_BYTES = 16
export const SEGMENT_SHIFT = 22
export const SEGMENT_MASK = (1 << SEGMENT_SHIFT) - 1
const ARENA_BYTES_MAX = 2 ** 35

/** Larger than any block that malloc serves from its own heap, which may retain freed memory. */
const SEGMENT_BYTES = (1 << SEGMENT_SHIFT) * UNIT_BYTES
/**
 * malloc's per-block overhead. A segment plus this overhead must be a multiple of the huge page size, or the OS will
 * not align it to huge pages. The last page of a segment is therefore incomplete and never used.
 */
const MALLOC_OVERHEAD_BYTES = 32
const SEGMENTS_MAX = ARENA_BYTES_MAX / SEGMENT_BYTES
export const FIRST_SEGMENT_BYTES = 640 * 1024
/** Allocators place blocks this large 16 bytes after a page boundary. This offset aligns cells to cache lines. */
const ALIGNMENT_OFFSET_BYTES = 48
/** Segments that `reset` keeps for new data. */
const RESET_SEGMENTS_KEPT = 2

const FREE = 0
const ALLOCATED = 1
/** The page has no memory, or belongs to a segment that is being emptied. */
const UNAVAILABLE = 2

const NO_BYTES = Buffer.from(new ArrayBuffer(0))
const NO_WORDS = new Uint32Array(new ArrayBuffer(0))
const NO_DOUBLES = new Float64Array(new ArrayBuffer(0))

export class Pages {
  /** Views of the segments, by number. Released segments have empty views. */
  readonly bytes: Buffer[] = []
  readonly u32: Uint32Array[] = []
  readonly f64: Float64Array[] = []
  allocatedCount = 0
  /** Pages allocated at least once and not released, i.e. memory the kernel has committed. */
  touchedCount = 0
  /** Bytes of all segments, touched or not. */
  reservedBytes = 0
  readonly pageBytes: number
  readonly #pagesPerSegment: number
  readonly #firstSegmentBytes: number
  #state: Uint8Array
  /** No page before this one is free. */
  #firstFree = 0
  /** No run of `#runCount` free pages begins before this page. */
  #runFrom = 0
  #runCount = 0
  // Per segment: pages allocated, pages touched, whether it was empty at the last `dropIdle`, and whether it is closed.
  readonly #allocated = new Uint16Array(SEGMENTS_MAX)
  readonly #touched = new Uint16Array(SEGMENTS_MAX)
  readonly #isIdle = new Uint8Array(SEGMENTS_MAX)
  readonly #isClosed = new Uint8Array(SEGMENTS_MAX)

  constructor(pageBytes: number, firstSegmentBytes: number) {
    this.pageBytes = pageBytes
    this.#pagesPerSegment = SEGMENT_BYTES / pageBytes
    this.#state = new Uint8Array(this.#pagesPerSegment)
    this.#firstSegmentBytes = firstSegmentBytes
    this.#add(0, 0)
  }

  /** All page numbers are below this. */
  get end(): number {
    return this.#state.length
  }

  /** Allocates `count` contiguous, uninitialized pages (at most a segment) and returns the first. */
  allocate(count: number): number {
    if (!(count >= 1 && count < this.#pagesPerSegment))
      assertionFailed('A run fits into a segment.', { count })
    // Created lazily: the small first segment comes from the malloc heap, where it uses memory even if untouched.
    if (this.reservedBytes === 0 && this.#firstSegmentBytes > 0) this.#add(0, this.#firstSegmentBytes)
    let page = count === 1 ? this.#state.indexOf(FREE, this.#firstFree) : this.#findRun(count)
    if (page === -1) page = this.#addNext()
    if (page === this.#firstFree || count === 1) this.#firstFree = page + count
    if (this.#state[page + count - 1] !== FREE)
      assertionFailed('Only free pages are allocated.', { page, count })
    this.#state.fill(ALLOCATED, page, page + count)
    this.allocatedCount += count
    const segment = Math.floor(page / this.#pagesPerSegment)
    this.#allocated[segment]! += count
    this.#isIdle[segment] = 0
    const untouched = page + count - segment * this.#pagesPerSegment - this.#touched[segment]!
    if (untouched > 0) {
      this.#touched[segment]! += untouched
      this.touchedCount += untouched
    }
    return page
  }

  /** The memory of adjacent pages. */
  viewOf(page: number, count: number): Buffer {
    const start = (page % this.#pagesPerSegment) * this.pageBytes
    return this.bytes[Math.floor(page / this.#pagesPerSegment)]!.subarray(
      start,
      start + count * this.pageBytes,
    )
  }

  free(page: number, count: number): void {
    const segment = Math.floor(page / this.#pagesPerSegment)
    if (this.#state[page] !== ALLOCATED || this.#state[page + count - 1] !== ALLOCATED)
      assertionFailed('A page is freed only once.', { page, count })
    const isClosed = this.#isClosed[segment] === 1
    this.#state.fill(isClosed ? UNAVAILABLE : FREE, page, page + count)
    this.allocatedCount -= count
    this.#allocated[segment]! -= count
    if (!isClosed) this.#noteFree(page)
    else if (this.#allocated[segment] === 0) this.#drop(segment)
  }

  /** True if this page's segment is being emptied. */
  isClosed(page: number): boolean {
    return this.#isClosed[Math.floor(page / this.#pagesPerSegment)] === 1
  }

  /** Releases segments that have stayed empty since the last call. */
  dropIdle(): void {
    for (let segment = 1; segment < this.bytes.length; segment++) {
      if (!this.#isEmpty(segment)) continue
      if (this.#isIdle[segment] === 1) this.#drop(segment)
      else this.#isIdle[segment] = 1
    }
  }

  /**
   * Closes the emptiest segments whose allocated pages fit into the free pages of the others, and appends those pages
   * to `into`. Does nothing while an empty segment is awaiting release, since pages might be moved into it.
   */
  closeSparse(into: number[]): void {
    const sparse: number[] = []
    let freeCount = 0
    for (let segment = 1; segment < this.bytes.length; segment++) {
      if (this.#isEmpty(segment)) return
      if (this.bytes[segment]!.length === 0 || this.#isClosed[segment] === 1) continue
      sparse.push(segment)
      freeCount += this.#touched[segment]! - this.#allocated[segment]!
    }
    sparse.sort((a, b) => this.#allocated[a]! - this.#allocated[b]! || b - a)
    for (const segment of sparse) {
      const touched = this.#touched[segment]!
      // Without free pages elsewhere, evacuation commits new memory. That pays off only if the segment is at most half
      // full.
      if (touched > freeCount && this.#allocated[segment]! * 2 > touched) return
      freeCount = Math.max(0, freeCount - touched)
      this.#close(segment, into)
    }
  }

  /** Reopens the segments that could not be emptied. */
  reopen(): void {
    for (let segment = 1; segment < this.bytes.length; segment++) {
      if (this.#isClosed[segment] === 0) continue
      this.#isClosed[segment] = 0
      const first = segment * this.#pagesPerSegment
      const end = first + this.bytes[segment]!.length / this.pageBytes
      for (let page = first; page < end; page++)
        if (this.#state[page] === UNAVAILABLE) this.#state[page] = FREE
      this.#noteFree(first)
    }
  }

  /** Frees all pages at once. */
  reset(): void {
    this.reopen()
    for (let segment = this.bytes.length - 1; segment >= 0; segment--) {
      if (this.bytes[segment]!.length === 0) continue
      this.allocatedCount -= this.#allocated[segment]!
      this.#allocated[segment] = 0
      if (segment >= RESET_SEGMENTS_KEPT) this.#drop(segment)
      else this.#markSegmentFree(segment)
    }
    if (this.allocatedCount !== 0)
      assertionFailed('Each allocated page must be in a segment.', { left: this.allocatedCount })
  }

  #isEmpty(segment: number): boolean {
    return this.#allocated[segment] === 0 && this.bytes[segment]!.length !== 0
  }

  #close(segment: number, into: number[]): void {
    this.#isClosed[segment] = 1
    const first = segment * this.#pagesPerSegment
    for (let page = first; page < first + this.#pagesPerSegment; page++) {
      if (this.#state[page] === ALLOCATED) into.push(page)
      else this.#state[page] = UNAVAILABLE
    }
  }

  /** Updates the search hints for a freed page, which may extend a free run that starts before it. */
  #noteFree(page: number): void {
    this.#firstFree = Math.min(this.#firstFree, page)
    this.#runFrom = Math.min(this.#runFrom, Math.max(0, page - this.#runCount))
  }

  #findRun(count: number): number {
    const state = this.#state
    let page = state.indexOf(FREE, count < this.#runCount ? this.#firstFree : this.#runFrom)
    while (page !== -1) {
      // A run never crosses segments: the last page of each is never free.
      let runEnd = page + 1
      while (runEnd < page + count && state[runEnd] === FREE) runEnd++
      if (runEnd === page + count) break
      page = state.indexOf(FREE, runEnd)
    }
    this.#runCount = count
    this.#runFrom = page === -1 ? state.length : page + count
    return page
  }

  /** Adds the lowest missing segment; returns its first page. */
  #addNext(): number {
    let segment = 1
    while (segment < this.bytes.length && this.bytes[segment]!.length !== 0) segment++
    if (segment === SEGMENTS_MAX) throw new Error('pages: out of address space')
    this.#add(segment, typeof BUILD_SEGMENT_BYTES === 'number' ? BUILD_SEGMENT_BYTES : SEGMENT_BYTES)
    return segment * this.#pagesPerSegment
  }

  #add(segment: number, wholeBytes: number): void {
    const length = Math.max(0, wholeBytes - this.pageBytes)
    const memory = new ArrayBuffer(length === 0 ? ALIGNMENT_OFFSET_BYTES : wholeBytes - MALLOC_OVERHEAD_BYTES)
    this.bytes[segment] = withView(Buffer.from(memory, ALIGNMENT_OFFSET_BYTES, length))
    this.u32[segment] = new Uint32Array(memory, ALIGNMENT_OFFSET_BYTES, length / 4)
    this.f64[segment] = new Float64Array(memory, ALIGNMENT_OFFSET_BYTES, length / 8)
    this.reservedBytes += length
    while (this.#state.length < (segment + 1) * this.#pagesPerSegment) this.#growState()
    this.#markSegmentFree(segment)
  }

  #markSegmentFree(segment: number): void {
    const first = segment * this.#pagesPerSegment
    const length = this.bytes[segment]!.length / this.pageBytes
    this.#state.fill(FREE, first, first + length)
    this.#state.fill(UNAVAILABLE, first + length, first + this.#pagesPerSegment)
    // Page 0 is never used: 0 means "none", for pages as for refs.
    if (segment === 0) this.#state[0] = UNAVAILABLE
    this.#noteFree(first)
  }

  #drop(segment: number): void {
    if (this.#allocated[segment] !== 0) assertionFailed('Only an empty segment is released.', { segment })
    const first = segment * this.#pagesPerSegment
    this.#state.fill(UNAVAILABLE, first, first + this.#pagesPerSegment)
    this.reservedBytes -= this.bytes[segment]!.length
    this.touchedCount -= this.#touched[segment]!
    this.#touched[segment] = 0
    this.#isClosed[segment] = 0
    this.#isIdle[segment] = 0
    this.bytes[segment] = NO_BYTES
    this.u32[segment] = NO_WORDS
    this.f64[segment] = NO_DOUBLES
  }

  #growState(): void {
    this.#state = growTypedArray(this.#state, new Uint8Array(this.#state.length * 2).fill(UNAVAILABLE))
  }
}
