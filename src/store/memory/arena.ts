/**
 * Slab allocator for memory outside the V8 heap, handed out as cells of fixed size classes.
 *
 * A reference (`ref`) is an offset in 16-byte units, so 31 bits address 32 GiB; 0 is the null ref. Its upper bits
 * select the segment, which is divided into 128 KiB pages (pages.ts). A page serves one size class while it has live
 * cells and returns to the shared pool when the last one is freed, so a shift in value sizes does not strand memory.
 *
 *   page of class 48 B |cell|cell|free->cell|...|untouched|
 *
 * The first word of a free cell points to the next free cell in its page; the last one points to itself.
 *
 * A block larger than a cell takes contiguous whole pages (a run). For compaction, pages are marked for evacuation:
 * they serve no new allocations while their live cells are moved elsewhere.
 */
import { assertionFailed } from '../../runtime/assertion.ts'
import { growTypedArray } from './grow-typed-array.ts'
import { FIRST_SEGMENT_BYTES, PAGE_BYTES, Pages, SEGMENT_MASK, SEGMENT_SHIFT, UNIT_BYTES } from './pages.ts'

/** For code that reads cells by their ref. */
export { PAGE_BYTES, SEGMENT_MASK, SEGMENT_SHIFT, UNIT_BYTES } from './pages.ts'

export const CELL_BYTES_MAX = 1 << 15

const PAGE_SHIFT = 13
/** Pages with higher occupancy are not worth evacuating. */
const SPARSE_OCCUPANCY_MAX = 7 / 8
/** Class of a page that is free, or part of a run. */
const NO_CLASS = 255
/** Up to this size, a copy loop is faster than calling the built-in. */
const LOOP_BYTES_MAX = 256

/** Units of a cell per class: steps of one unit up to 512 B, then eight steps per doubling up to 32 KiB. */
export const CLASS_UNITS: Uint32Array = buildClasses()
export const CLASS_COUNT = CLASS_UNITS.length
/** Number of cells of the smallest class in a page. */
export const PAGE_CELLS_MAX = PAGE_BYTES / UNIT_BYTES

function buildClasses(): Uint32Array {
  const units: number[] = []
  for (let unit = 1; unit <= 32; unit++) units.push(unit)
  for (let base = 32; base < CELL_BYTES_MAX / UNIT_BYTES; base *= 2) {
    for (let step = 1; step <= 8; step++) units.push(base + (base / 8) * step)
  }
  return Uint32Array.from(units)
}

/** The smallest class whose cell holds `byteCount` (1..CELL_BYTES_MAX). */
export function classOf(byteCount: number): number {
  const units = (byteCount + UNIT_BYTES - 1) >>> 4
  if (units <= 32) return units - 1
  const exponent = 31 - Math.clz32(units - 1)
  const stepShift = exponent - 3
  return 32 + (exponent - 5) * 8 + ((units - 1 - (1 << exponent)) >>> stepShift)
}

export class Arena {
  readonly pages = new Pages(PAGE_BYTES, FIRST_SEGMENT_BYTES)
  /** Views of the segments, indexed by `ref >>> SEGMENT_SHIFT`. */
  readonly bytes = this.pages.bytes
  readonly u32 = this.pages.u32
  readonly f64 = this.pages.f64
  /** Bytes of all live cells, as counted for maxmemory. */
  usedBytes = 0
  /** Cells moved since start. */
  movedCount = 0

  // Per-page metadata, grown on demand.
  #pageClass = new Uint8Array(this.pages.end).fill(NO_CLASS)
  #pageLive = new Uint16Array(this.pages.end)
  #pageTouched = new Uint16Array(this.pages.end)
  #pageFree = new Uint32Array(this.pages.end)
  /** The next page of the same class with a free cell. A page being evacuated points to itself. */
  #pageNext = new Uint32Array(this.pages.end)
  #pagePrevious = new Uint32Array(this.pages.end)
  readonly #classHead = new Uint32Array(CLASS_COUNT)
  // Scratch arrays for `markSparsePages` and `cellsOf`.
  readonly #pagesByLive = new Uint32Array(PAGE_CELLS_MAX + 1)
  readonly #isFreeCell = new Uint8Array(PAGE_CELLS_MAX)

  /** Number of pages in use. */
  get pagesInUse(): number {
    return this.pages.allocatedCount
  }

  /** Allocates a cell of at least `byteCount` bytes; its content is undefined. */
  allocate(byteCount: number): number {
    const sizeClass = classOf(byteCount)
    const units = CLASS_UNITS[sizeClass]!
    let page = this.#classHead[sizeClass] ?? 0
    if (page === 0) page = this.#openPage(sizeClass)
    let ref = this.#pageFree[page]!
    if (ref !== 0) {
      this.#pageFree[page] = this.#nextFree(ref)
    } else {
      const touched = this.#pageTouched[page]!
      ref = (page << PAGE_SHIFT) + touched * units
      this.#pageTouched[page] = touched + 1
    }
    // Clear the stale free-list link, which would trigger the slow double-free check in `free`.
    this.u32[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 2] = 0
    this.usedBytes += units << 4
    const live = this.#pageLive[page]! + 1
    this.#pageLive[page] = live
    if ((live + 1) * units > 1 << PAGE_SHIFT) this.#removeFromList(page, sizeClass)
    return ref
  }

  free(ref: number): void {
    const page = ref >>> PAGE_SHIFT
    const sizeClass = this.#pageClass[page]!
    const units = CLASS_UNITS[sizeClass]!
    const words = this.u32[ref >>> SEGMENT_SHIFT]!
    const word = (ref & SEGMENT_MASK) << 2
    if (sizeClass === NO_CLASS || words[word]! >>> PAGE_SHIFT === page) this.#assertLive(ref, page)
    this.usedBytes -= units << 4
    words[word] = this.#pageFree[page]! || ref
    this.#pageFree[page] = ref
    const live = this.#pageLive[page]!
    this.#pageLive[page] = live - 1
    if ((live + 1) * units > 1 << PAGE_SHIFT) this.#addToList(page, sizeClass)
    if (live === 1) this.#closePage(page, sizeClass)
  }

  /** Bytes the cell of `ref` can hold. */
  capacityOf(ref: number): number {
    return CLASS_UNITS[this.#pageClass[ref >>> PAGE_SHIFT]!]! << 4
  }

  /** Moves a cell to another of its size and returns the new ref; the caller updates all references to the cell. */
  move(ref: number): number {
    const moved = this.copy(ref)
    this.free(ref)
    this.movedCount++
    return moved
  }

  /** Allocates a cell with the same size and content. */
  copy(ref: number): number {
    const byteCount = this.capacityOf(ref)
    const copy = this.allocate(byteCount)
    const from = this.u32[ref >>> SEGMENT_SHIFT]!
    const to = this.u32[copy >>> SEGMENT_SHIFT]!
    let at = (ref & SEGMENT_MASK) << 2
    const start = (copy & SEGMENT_MASK) << 2
    if (byteCount > LOOP_BYTES_MAX) to.set(from.subarray(at, at + byteCount / 4), start)
    else for (let word = start; word < start + byteCount / 4; word++) to[word] = from[at++]!
    return copy
  }

  /** Allocates contiguous pages, at most one segment, for the rare block above CELL_BYTES_MAX. Free it with `freeRun`. */
  allocateRun(byteCount: number): number {
    const count = Math.ceil(byteCount / PAGE_BYTES)
    const page = this.pages.allocate(count)
    if (this.pages.end > this.#pageClass.length) this.#growPageMetadata()
    this.usedBytes += count * PAGE_BYTES
    return page << PAGE_SHIFT
  }

  /** `byteCount` must be the one passed to `allocateRun`. */
  freeRun(ref: number, byteCount: number): void {
    const count = Math.ceil(byteCount / PAGE_BYTES)
    const page = ref >>> PAGE_SHIFT
    if (this.#pageClass[page] !== NO_CLASS) assertionFailed('A cell is not freed as a run.', { ref })
    this.#pageNext.fill(0, page, page + count)
    this.pages.free(page, count)
    this.usedBytes -= count * PAGE_BYTES
  }

  /**
   * Sorts a class's partially filled pages so the fullest are allocated from first. Marks up to `count` of the emptiest
   * for evacuation, provided their cells fit into the rest, and appends them to `into`, which may contain previously
   * marked pages.
   */
  markSparsePages(sizeClass: number, count: number, into: number[]): void {
    const cells = Math.floor(PAGE_CELLS_MAX / CLASS_UNITS[sizeClass]!)
    const next = this.#pageNext
    const byLive = this.#pagesByLive
    byLive.fill(0, 0, cells + 1)
    let freeCellCount = 0
    for (let page = this.#classHead[sizeClass]!; page !== 0;) {
      const nextPage = next[page]!
      const live = this.#pageLive[page]!
      if (this.#pageClass[page] !== sizeClass || live >= cells)
        assertionFailed('A listed page has a free cell of its class.', { page, sizeClass, live })
      next[page] = byLive[live]!
      byLive[live] = page
      freeCellCount += cells - live
      page = nextPage
    }
    for (const page of into)
      if (this.isEvacuating(page) && this.#pageClass[page] === sizeClass)
        freeCellCount -= this.#pageLive[page]!
    this.#classHead[sizeClass] = 0
    for (let live = 0; live <= cells; live++) {
      for (let page = byLive[live]!; page !== 0;) {
        const nextPage = next[page]!
        if (count > 0 && cells <= freeCellCount && live <= cells * SPARSE_OCCUPANCY_MAX) {
          count--
          this.#markForEvacuation(page)
          into.push(page)
          freeCellCount -= cells
        } else this.#addToList(page, sizeClass)
        page = nextPage
      }
    }
  }

  /**
   * Marks all pages of the emptiest segments for evacuation and appends them to `into`. A segment is released with its
   * last page.
   */
  markSparseSegments(into: number[]): void {
    const before = into.length
    this.pages.closeSparse(into)
    for (let i = before; i < into.length; i++) {
      const page = into[i]!
      const sizeClass = this.#pageClass[page]!
      if (sizeClass !== NO_CLASS && !this.#isFull(page)) this.#removeFromList(page, sizeClass)
      this.#markForEvacuation(page)
    }
  }

  /** True if the page is marked for evacuation: it serves no allocations and is freed once its live cells have moved. */
  isEvacuating(page: number): boolean {
    return this.#pageNext[page] === page
  }

  /** True if this cell or run is in a page marked for evacuation. */
  needsRelocation(ref: number): boolean {
    const page = ref >>> PAGE_SHIFT
    return this.#pageNext[page] === page
  }

  /** Makes pages that could not be fully evacuated, and their segments, available for allocation again. */
  cancelEvacuation(pages: readonly number[]): void {
    for (const page of pages) {
      if (!this.isEvacuating(page)) continue
      this.#pageNext[page] = 0
      const sizeClass = this.#pageClass[page]!
      if (sizeClass !== NO_CLASS && !this.#isFull(page)) this.#addToList(page, sizeClass)
    }
    this.pages.reopen()
  }

  /** Lists a page's live cells, starting at `fromRef`, and returns the count. */
  cellsOf(page: number, fromRef: number, into: Uint32Array): number {
    if (this.#pageClass[page] === NO_CLASS) return 0
    const units = CLASS_UNITS[this.#pageClass[page]!]!
    const first = page << PAGE_SHIFT
    const touched = this.#pageTouched[page]!
    const isFree = this.#isFreeCell
    isFree.fill(0, 0, touched)
    for (let ref = this.#pageFree[page]!; ref !== 0; ref = this.#nextFree(ref))
      isFree[(ref - first) / units] = 1
    let count = 0
    const from = Math.max(0, (fromRef - first) / units)
    for (let cell = from; cell < touched; cell++) if (isFree[cell] === 0) into[count++] = first + cell * units
    if (from === 0 && count !== this.#pageLive[page])
      assertionFailed('A cell is live or free.', { page, count })
    return count
  }

  /** Frees all cells at once. */
  reset(): void {
    this.#pageClass.fill(NO_CLASS)
    this.#pageNext.fill(0)
    this.#classHead.fill(0)
    this.usedBytes = 0
    this.pages.reset()
  }

  /** Returns the next cell in the page's free list, or 0 at the end. */
  #nextFree(ref: number): number {
    const next = this.u32[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 2]!
    if ((next ^ ref) >>> PAGE_SHIFT !== 0) assertionFailed('Nothing writes to a free cell.', { ref })
    return next === ref ? 0 : next
  }

  /**
   * Detects double frees. Live data resembles a free-list link with probability 2^-19, so only walking the list is
   * conclusive.
   */
  #assertLive(ref: number, page: number): void {
    if (this.#pageClass[page] === NO_CLASS) assertionFailed('A freed cell must be in a cell page.', { ref })
    for (let free = this.#pageFree[page]!; free !== 0; free = this.#nextFree(free))
      if (free === ref) assertionFailed('A cell is freed only once.', { ref })
  }

  #openPage(sizeClass: number): number {
    if (sizeClass < 0 || sizeClass >= CLASS_COUNT)
      assertionFailed('A cell has 1 to 32768 bytes.', { sizeClass })
    const page = this.pages.allocate(1)
    if (this.pages.end > this.#pageClass.length) this.#growPageMetadata()
    this.#pageClass[page] = sizeClass
    this.#pageLive[page] = 0
    this.#pageTouched[page] = 0
    this.#pageFree[page] = 0
    this.#addToList(page, sizeClass)
    return page
  }

  #closePage(page: number, sizeClass: number): void {
    this.#removeFromList(page, sizeClass)
    this.#pageClass[page] = NO_CLASS
    this.#pageNext[page] = 0
    this.pages.free(page, 1)
    if (this.pagesInUse === 0 && this.usedBytes !== 0) assertionFailed('An empty arena uses no bytes.')
  }

  #isFull(page: number): boolean {
    return (this.#pageLive[page]! + 1) * CLASS_UNITS[this.#pageClass[page]!]! > 1 << PAGE_SHIFT
  }

  /** A page that points to itself is in no list, so removing it changes no other page. */
  #markForEvacuation(page: number): void {
    this.#pageNext[page] = page
    this.#pagePrevious[page] = page
  }

  #addToList(page: number, sizeClass: number): void {
    // A page being evacuated must not rejoin the list when one of its cells is freed.
    if (this.#pageNext[page] === page) return
    const head = this.#classHead[sizeClass]!
    this.#pageNext[page] = head
    this.#pagePrevious[page] = 0
    if (head !== 0) this.#pagePrevious[head] = page
    this.#classHead[sizeClass] = page
  }

  #removeFromList(page: number, sizeClass: number): void {
    const next = this.#pageNext[page]!
    const previous = this.#pagePrevious[page]!
    if (previous !== 0) this.#pageNext[previous] = next
    else this.#classHead[sizeClass] = next
    if (next !== 0) this.#pagePrevious[next] = previous
  }

  #growPageMetadata(): void {
    const count = this.pages.end
    this.#pageClass = growTypedArray(this.#pageClass, new Uint8Array(count).fill(NO_CLASS))
    this.#pageLive = growTypedArray(this.#pageLive, new Uint16Array(count))
    this.#pageTouched = growTypedArray(this.#pageTouched, new Uint16Array(count))
    this.#pageFree = growTypedArray(this.#pageFree, new Uint32Array(count))
    this.#pageNext = growTypedArray(this.#pageNext, new Uint32Array(count))
    this.#pagePrevious = growTypedArray(this.#pagePrevious, new Uint32Array(count))
  }
}
