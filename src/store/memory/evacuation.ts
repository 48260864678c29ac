/**
 * Compacts one arena incrementally. Each round evacuates:
 *
 * 1. For each size class, the emptiest pages whose cells fit into the other pages.
 * 2. The emptiest segments. A segment is returned to the OS once its last page is freed.
 *
 * An entry can be moved directly, because its cell contains its key. A cell inside a large collection has no back
 * pointer, so if such cells remain, all collections are scanned in a single pass for all pages. If a cell cannot be
 * moved, its page is reopened for allocation.
 */
import { type Arena, CLASS_COUNT, PAGE_CELLS_MAX } from './arena.ts'

/** The owners of the arena's cells. */
export interface CellOwners {
  /** Moves a cell whose contents identify its owner. Null if this arena has no such cells. */
  readonly relocate: ((ref: number) => boolean) | null
  /**
   * Moves a batch of the remaining cells out of marked pages. Returns false once all owners have been visited; the next
   * call starts over.
   */
  vacate(): boolean
}

export interface EvacuationStats {
  /** Cells moved. */
  moved: number
  /** Pages emptied. */
  pages: number
  /** Pages that were not emptied: cells could not be moved, or the gain was too small. */
  stuck: number
}

/** Pages of one size class marked at a time. Their free cells are unusable while marked. */
const PAGES_PER_BATCH = 64
/** Cells moved between clock reads. */
const CELLS_PER_STEP = 16
/** Scan all collections only if they pin more than this fraction of the pages in use. */
const PINNED_FRACTION_MIN = 1 / 32

export class Evacuation {
  readonly #arena: Arena
  readonly #owners: CellOwners
  readonly #stats: EvacuationStats
  /** The phases of a round. Each starts after all marked pages have been processed cell by cell. */
  readonly #phases: readonly (() => void)[]
  #nextPhase = 0
  readonly #pages: number[] = []
  #nextPage = 0
  /** Index in `#pages` of the first page of the current cell size. */
  #sizeClassStart = 0
  /** True while the collections are being visited. */
  #isVacating = false
  /** Live cells of the current page, starting at `#fromRef`. Listed again when `#cellCount` is 0. */
  readonly #cells = new Uint32Array(PAGE_CELLS_MAX)
  #cellCount = 0
  #nextCell = 0
  #fromRef = 0

  constructor(arena: Arena, owners: CellOwners, stats: EvacuationStats) {
    this.#arena = arena
    this.#owners = owners
    this.#stats = stats
    this.#phases = [
      ...Array.from({ length: CLASS_COUNT }, (_, sizeClass) => () => this.#chooseSparse(sizeClass)),
      () => this.#vacate(PINNED_FRACTION_MIN),
      () => this.#finishPages(),
      () => arena.markSparseSegments(this.#pages),
      () => this.#vacate(0),
      () => this.#finishPages(),
    ]
  }

  /** Call after commands have run: the list of live cells is outdated. */
  resume(): void {
    this.#cellCount = 0
  }

  /** Performs one small step and returns false when the round is complete. Invalidates all refs. */
  step(): boolean {
    const before = this.#arena.movedCount
    const phase = this.#phases[this.#nextPhase]
    if (this.#isVacating) this.#isVacating = this.#owners.vacate()
    else if (this.#nextPage < this.#pages.length) this.#emptyPage(this.#pages[this.#nextPage]!)
    else if (phase !== undefined) {
      this.#nextPhase++
      phase()
    } else return false
    this.#stats.moved += this.#arena.movedCount - before
    return true
  }

  /** Ends the round at any point. */
  end(): void {
    this.#arena.cancelEvacuation(this.#pages)
    this.#pages.length = this.#nextPage = this.#nextPhase = this.#sizeClassStart = 0
    this.#cellCount = this.#nextCell = this.#fromRef = 0
    this.#isVacating = false
  }

  #emptyPage(page: number): void {
    const { relocate } = this.#owners
    if (this.#cellCount === 0 && relocate !== null && this.#arena.isEvacuating(page)) {
      this.#cellCount = this.#arena.cellsOf(page, this.#fromRef, this.#cells)
      this.#nextCell = 0
    }
    const end = Math.min(this.#nextCell + CELLS_PER_STEP, this.#cellCount)
    while (this.#nextCell < end) relocate!(this.#cells[this.#nextCell++]!)
    if (this.#nextCell < this.#cellCount) {
      this.#fromRef = this.#cells[this.#nextCell]!
      return
    }
    this.#cellCount = this.#nextCell = this.#fromRef = 0
    this.#nextPage++
  }

  /**
   * Marks a few pages at a time. If collection elements pin them, marks all other sparse pages too, so the collections
   * are scanned only once.
   */
  #chooseSparse(sizeClass: number): void {
    const before = this.#pages.length
    const isPinned = before > this.#sizeClassStart && this.#arena.isEvacuating(this.#pages[before - 1]!)
    const countMax = isPinned ? Number.POSITIVE_INFINITY : PAGES_PER_BATCH
    this.#arena.markSparsePages(sizeClass, countMax, this.#pages)
    if (!isPinned && this.#pages.length > before) this.#nextPhase--
    else this.#sizeClassStart = this.#pages.length
  }

  /** Starts a scan of the collections if they pin more than `fraction` of the pages in use. */
  #vacate(fraction: number): void {
    this.#isVacating = this.#pinnedPageCount() > this.#arena.pagesInUse * fraction
  }

  #pinnedPageCount(): number {
    let count = 0
    for (const page of this.#pages) if (this.#arena.isEvacuating(page)) count++
    return count
  }

  /** Counts the emptied pages and reopens the others. */
  #finishPages(): void {
    const left = this.#pinnedPageCount()
    this.#stats.stuck += left
    this.#stats.pages += this.#pages.length - left
    this.#arena.cancelEvacuation(this.#pages)
    this.#pages.length = this.#nextPage = this.#sizeClassStart = 0
  }
}
