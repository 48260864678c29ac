/**
 * Finds what has expired in a table of the hash index (the keys of a slot, or the fields of a hash) without scanning it.
 *
 * A heap or a timer wheel would need a record per key, and work whenever a key is moved, deleted or given a later expiry.
 * This index stores no refs. It keeps a lower bound on the expiry times in each range of 16 buckets (region.ts):
 *
 *   root table -> min-tree over its children (directories only) -> table -> range -> about ten pairs
 *
 * Only a new or earlier expiry lowers the bounds. Every other change leaves them valid. When a bound has passed, its
 * range is scanned and gets its exact bound. Bounds are absolute times, so a clock step does not affect them.
 *
 * The bounds of a table's ranges are one cell in the index's arena, a sixteenth of the size of its region, and are resized
 * with that region. There is no cell while all ranges share the table's bound, as when a table fills with equal TTLs.
 */
import { type Arena, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { growTypedArray } from '../memory/grow-typed-array.ts'
import type { Directory, HashIndex, TableObserver } from './hash-index.ts'
import { SLOT_COUNT } from './hash-slot.ts'
import { RANGE_BITS } from './region.ts'

const NEVER = Number.POSITIVE_INFINITY
const BOUND_BYTES = 8
/** For scans with `untilMs` 0, when nothing can have expired, so it stays empty. */
export const NO_REFS: number[] = []

export interface ExpirySource {
  /** Returns 0 if the entry or element does not expire. */
  expiryOf(ref: number): number
}

export class ExpiryIndex implements TableObserver {
  readonly #index: HashIndex
  readonly #arena: Arena
  /** By table: its bound, and the cell with the bounds of its ranges. */
  #bounds = new Float64Array(SLOT_COUNT).fill(NEVER)
  #cells = new Uint32Array(SLOT_COUNT)
  /** By table: the highest bound of its ranges. Most new expiries are later, which saves them a cache miss on the cell. */
  #ceilings = new Float64Array(SLOT_COUNT).fill(NEVER)
  /**
   * By root table, built on demand. Node n is the minimum of nodes 2n and 2n + 1. The second half has the bound of each
   * child at its first position in the directory.
   */
  readonly #trees = new Map<number, Float64Array>()
  readonly #refs: number[] = []
  #isUsed = false

  constructor(index: HashIndex) {
    this.#index = index
    this.#arena = index.arena
    index.addObserver(this)
  }

  /** A lower bound on the expiry times in a table. */
  boundOf(table: number): number {
    return table < this.#bounds.length ? this.#bounds[table]! : NEVER
  }

  /** Records a new or earlier expiry for a pair that is already in the table. */
  add(root: number, hash: number, expiryMs: number): void {
    const table = this.#index.tableOf(root, hash)
    if (table >= this.#cells.length) this.#reserve(table)
    if (expiryMs < this.#ceilings[table]!) this.#lower(root, table, hash, expiryMs)
  }

  #lower(root: number, table: number, hash: number, expiryMs: number): void {
    const cell = this.#ensureCell(table)
    if (cell === 0) this.#ceilings[table] = expiryMs
    else {
      const ranges = this.#doublesOf(cell)
      const at = startOf(cell) + this.#rangeOf(table, hash)
      const beforeMs = ranges[at]!
      if (expiryMs >= beforeMs) return
      ranges[at] = expiryMs
      if (beforeMs === this.#ceilings[table]) this.#lowerCeiling(table, cell)
    }
    if (expiryMs >= this.#bounds[table]!) return
    this.#bounds[table] = expiryMs
    this.#isUsed = true
    if (table !== root) this.#onChildLowered(root, table, hash)
  }

  /**
   * Scans the range with the earliest bound, appends its refs that expire by `untilMs` to `expired`, and returns its exact
   * bound. That bound includes the expired refs, so the next scan finds any that the caller does not remove.
   */
  scanEarliest(root: number, source: ExpirySource, untilMs: number, expired: number[]): number {
    const directory = this.#index.findDirectory(root)
    if (directory === undefined) return this.#scanTable(root, source, untilMs, expired)
    const tree = this.#trees.get(root) ?? this.#buildTree(root, directory)
    let node = 1
    while (node < directory.positions) node = tree[2 * node] === tree[node] ? 2 * node : 2 * node + 1
    const child = directory.childAt(node - directory.positions)
    const boundMs = this.#scanTable(child, source, untilMs, expired)
    setLeaf(tree, node, this.boundOf(child))
    if (tree[1] === NEVER) this.onCleared(root)
    else this.#bounds[root] = tree[1]!
    return boundMs
  }

  /** Gives the range of a stored hash its exact bound before it is due. */
  refresh(root: number, hash: number, source: ExpirySource): void {
    const table = this.#index.tableOf(root, hash)
    if (this.boundOf(table) === NEVER) return
    const range = this.#rangeOf(table, hash)
    this.#raise(table, range, this.#scanRange(table, range, source, 0, NO_REFS))
  }

  onRehashed(from: number, into: number): void {
    const fromMs = this.boundOf(from)
    if (fromMs === NEVER) return
    this.#reserve(into)
    const source = this.#cells[from]!
    if (from === into) {
      this.#cells[into] = 0
      this.#bounds[into] = NEVER
      if (this.#trees.size > 0) this.#trees.delete(into)
    }
    const isUniform = source === 0 && this.#bounds[into] === NEVER
    const cell = isUniform ? 0 : this.#ensureCell(into)
    if (cell !== 0 && source === 0) this.#inherit(cell, this.#bounds, from, 1)
    else if (cell !== 0) this.#inherit(cell, this.#doublesOf(source), startOf(source), this.#lengthOf(source))
    this.#bounds[into] = Math.min(this.#bounds[into]!, fromMs)
    this.#ceilings[into] = cell === 0 ? this.#bounds[into]! : NEVER
    if (cell !== 0) this.#lowerCeiling(into, cell)
    if (from === into && source !== 0) this.#arena.free(source)
  }

  onCleared(table: number): void {
    if (this.boundOf(table) === NEVER) return
    if (this.#cells[table] !== 0) this.#arena.free(this.#cells[table]!)
    this.#cells[table] = 0
    this.#bounds[table] = NEVER
    this.#ceilings[table] = NEVER
    this.#trees.delete(table)
  }

  onReset(): void {
    if (!this.#isUsed) return
    this.#isUsed = false
    this.#index.eachUsedSpan((start, end) => {
      this.#bounds.fill(NEVER, start, end)
      this.#ceilings.fill(NEVER, start, end)
      this.#cells.fill(0, start, end)
    })
    this.#trees.clear()
  }

  vacate(table: number): void {
    const cell = this.#cells[table] ?? 0
    if (cell !== 0 && this.#arena.needsRelocation(cell)) this.#cells[table] = this.#arena.move(cell)
  }

  #scanTable(table: number, source: ExpirySource, untilMs: number, expired: number[]): number {
    if (this.boundOf(table) === NEVER) return NEVER
    const cell = this.#cells[table]!
    const range = cell === 0 ? 0 : this.#earliestRangeIn(cell)
    const boundMs = this.#scanRange(table, range, source, untilMs, expired)
    this.#raise(table, range, boundMs)
    return boundMs
  }

  #raise(table: number, range: number, boundMs: number): void {
    const cell = this.#ensureCell(table)
    if (boundMs > this.#ceilings[table]!) this.#ceilings[table] = boundMs
    let tableMs = boundMs
    if (cell !== 0) {
      const ranges = this.#doublesOf(cell)
      const beforeMs = ranges[startOf(cell) + range]!
      ranges[startOf(cell) + range] = boundMs
      if (boundMs === beforeMs || beforeMs > this.#bounds[table]!) return
      tableMs = ranges[startOf(cell) + this.#earliestRangeIn(cell)]!
    }
    if (tableMs === NEVER) this.onCleared(table)
    else this.#bounds[table] = tableMs
  }

  #lowerCeiling(table: number, cell: number): void {
    const ranges = this.#doublesOf(cell)
    const end = startOf(cell) + this.#lengthOf(cell)
    const beforeMs = this.#ceilings[table]!
    let ceilingMs = Number.NEGATIVE_INFINITY
    for (let at = startOf(cell); at < end && ceilingMs < beforeMs; at++)
      ceilingMs = Math.max(ceilingMs, ranges[at]!)
    this.#ceilings[table] = ceilingMs
  }

  #earliestRangeIn(cell: number): number {
    const start = startOf(cell)
    return indexOfMinimum(this.#doublesOf(cell), start, start + this.#lengthOf(cell)) - start
  }

  #rangeOf(table: number, hash: number): number {
    return (hash >>> RANGE_BITS) & (this.#index.rangeCountOf(table) - 1)
  }

  #scanRange(table: number, range: number, source: ExpirySource, untilMs: number, expired: number[]): number {
    const refs = this.#refs
    const count = this.#index.listRange(table, range, refs)
    let boundMs = NEVER
    for (let i = 0; i < count; i++) {
      const expiryMs = source.expiryOf(refs[i]!)
      if (expiryMs === 0) continue
      if (expiryMs < boundMs) boundMs = expiryMs
      if (expiryMs <= untilMs) expired.push(refs[i]!)
    }
    return boundMs
  }

  /** Lowers each bound in the cell to those of the `count` ranges from which its pairs may have come. */
  #inherit(cell: number, source: Float64Array, start: number, count: number): void {
    const ranges = this.#doublesOf(cell)
    const rangeCount = this.#lengthOf(cell)
    for (let range = 0; range < Math.max(count, rangeCount); range++) {
      const at = startOf(cell) + (range & (rangeCount - 1))
      ranges[at] = Math.min(ranges[at]!, source[start + (range & (count - 1))]!)
    }
  }

  #onChildLowered(root: number, child: number, hash: number): void {
    this.#reserve(root)
    this.#bounds[root] = Math.min(this.#bounds[root]!, this.#bounds[child]!)
    const tree = this.#trees.get(root)
    if (tree === undefined) return
    const directory = this.#index.findDirectory(root)!
    setLeaf(tree, directory.positions + directory.firstPositionOf(hash), this.#bounds[child]!)
  }

  #buildTree(root: number, directory: Directory): Float64Array {
    const { positions } = directory
    const tree = new Float64Array(2 * positions).fill(NEVER)
    for (let at = 0; at < positions; at = directory.nextPosition(at))
      tree[positions + at] = this.boundOf(directory.childAt(at))
    for (let node = positions - 1; node > 0; node--)
      tree[node] = Math.min(tree[2 * node]!, tree[2 * node + 1]!)
    this.#trees.set(root, tree)
    return tree
  }

  /** Returns the table's cell, or 0 if it has only one range. */
  #ensureCell(table: number): number {
    const rangeCount = this.#index.rangeCountOf(table)
    if (this.#cells[table] !== 0 || rangeCount === 1) return this.#cells[table]!
    const cell = this.#arena.allocate(rangeCount * BOUND_BYTES)
    this.#doublesOf(cell).fill(this.#bounds[table]!, startOf(cell), startOf(cell) + rangeCount)
    this.#cells[table] = cell
    return cell
  }

  #reserve(table: number): void {
    if (table < this.#cells.length) return
    this.#bounds = growTypedArray(this.#bounds, new Float64Array(2 * table).fill(NEVER))
    this.#ceilings = growTypedArray(this.#ceilings, new Float64Array(2 * table).fill(NEVER))
    this.#cells = growTypedArray(this.#cells, new Uint32Array(2 * table))
  }

  #doublesOf(cell: number): Float64Array {
    return this.#arena.f64[cell >>> SEGMENT_SHIFT]!
  }

  /** Exact, because every power of two is a size class of the arena. */
  #lengthOf(cell: number): number {
    return this.#arena.capacityOf(cell) / BOUND_BYTES
  }
}

function startOf(cell: number): number {
  return (cell & SEGMENT_MASK) << 1
}

function indexOfMinimum(values: Float64Array, start: number, end: number): number {
  let found = start
  let minimum = values[start]!
  for (let at = start + 1; at < end; at++) {
    if (values[at]! >= minimum) continue
    found = at
    minimum = values[at]!
  }
  return found
}

function setLeaf(tree: Float64Array, leaf: number, value: number): void {
  tree[leaf] = value
  for (let node = leaf; node > 1; node >>>= 1) tree[node >>> 1] = Math.min(tree[node]!, tree[node ^ 1]!)
}
