/**
 * Many hash tables of (hash, ref) pairs that share one arena.
 *
 * A table (one per hash slot, one per large collection) is a region of 2^bits pairs with linear probing. Tables resize
 * independently, so no step touches more than 2^REGION_BITS_MAX pairs. A larger table becomes a directory of child
 * tables, selected by the top bits of the hash and split or merged one at a time (extendible hashing), so even a slot
 * with twenty million keys never stalls the node:
 *
 *   table -> region [h r|h r|..]                                 small
 *   table -> directory [0 0 1 2] -> child tables -> regions      large
 *
 * The index compares only hashes; callers compare keys (`seek`, then `seekNext` until the key matches). Walks proceed
 * in ascending hash order, which resizing does not affect, so scan cursors are stable. Hash 0 marks an empty bucket and
 * must not be passed. Hashes may be passed as signed numbers, but walks order them as unsigned.
 */
import { type Arena, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { growTypedArray } from '../memory/grow-typed-array.ts'
import { bitsFor, drainPairs, insertPair, RANGE_BITS, REGION_BITS_MIN, removePair } from './region.ts'
import { REGION_BITS_MAX, Regions } from './regions.ts'

/** Maximum directory depth. A child whose hashes share this many bits (crafted keys) grows instead of splitting. */
const DEPTH_MAX = 20
const REGION_BITS_LIMIT = 21
/** Siblings are merged when they hold at most this many pairs in total, a third of the split threshold. */
const MERGED_PAIRS_MAX = 1024
const DIRECTORY = 255
/** The initial tables are also counted in blocks of 2^BLOCK_BITS, so that a search can skip a block at a time. */
const BLOCK_BITS = 6
const HASH_COUNT = 2 ** 32

type PairVisitor = (root: number, hash: number, ref: number) => void

/** Keeps data about the ranges of tables (region.ts) in the index's arena. */
export interface TableObserver {
  /**
   * `into` has received pairs of `from`. If both are the same table, its region was replaced or its directory has changed.
   * That is reported before the table receives pairs of another.
   */
  onRehashed(from: number, into: number): void
  onCleared(table: number): void
  /** The arena has been reset, and the tables are about to be. */
  onReset(): void
  /** Moves the table's data if its page is being evacuated. */
  vacate(table: number): void
}

export class HashIndex {
  readonly arena: Arena
  /** Two adjacent words per table, in one cache line: the region ref (or directory index) and the size in bits. */
  #heads: Uint32Array
  #count: Uint32Array
  readonly #blockCounts: Uint32Array
  readonly #directories: (Directory | undefined)[] = []
  readonly #freeDirectories: number[] = []
  readonly #freeTables: number[] = []
  readonly #regions: Regions
  #observers: readonly TableObserver[] = []
  readonly #initialTableCount: number
  #tablesTotal: number
  // Position of the last seek: the requested table, the (child) table that holds the pair, and the bucket index.
  #root = 0
  #table = 0
  #pair = 0
  #hash = 0

  constructor(arena: Arena, tableCount: number) {
    this.arena = arena
    this.#regions = new Regions(arena)
    const capacity = tableCount * 2
    this.#heads = new Uint32Array(capacity * 2)
    this.#count = new Uint32Array(capacity)
    this.#blockCounts = new Uint32Array(Math.ceil(tableCount / 2 ** BLOCK_BITS))
    this.#initialTableCount = tableCount
    this.#tablesTotal = tableCount
  }

  addObserver(observer: TableObserver): void {
    this.#observers = [...this.#observers, observer]
  }

  removeObserver(observer: TableObserver): void {
    this.#observers = this.#observers.filter((other) => other !== observer)
  }

  countOf(table: number): number {
    return this.#count[table]!
  }

  /** The first initial table at or after `table` that has pairs, or the number of initial tables if there is none. */
  nextOccupied(table: number): number {
    const counts = this.#count
    const blockCounts = this.#blockCounts
    for (let block = table >>> BLOCK_BITS; block < blockCounts.length; block++) {
      if (blockCounts[block] === 0) continue
      const end = Math.min((block + 1) << BLOCK_BITS, this.#initialTableCount)
      for (let next = Math.max(table, block << BLOCK_BITS); next < end; next++)
        if (counts[next] !== 0) return next
    }
    return this.#initialTableCount
  }

  /** The initial table that holds pair number `rank`, counting from 0 in table order. That pair must exist. */
  tableOfRank(rank: number): number {
    let block = 0
    while (rank >= this.#blockCounts[block]!) rank -= this.#blockCounts[block++]!
    let table = block << BLOCK_BITS
    while (rank >= this.#count[table]!) rank -= this.#count[table++]!
    return table
  }

  #addToBlock(table: number, count: number): void {
    if (table < this.#initialTableCount) this.#blockCounts[table >>> BLOCK_BITS]! += count
  }

  createTable(): number {
    const reused = this.#freeTables.pop()
    if (reused !== undefined) return reused
    if (this.#tablesTotal === this.#count.length) this.#growTableList()
    return this.#tablesTotal++
  }

  /** Removes every pair; the caller frees the refs. The table number stays usable. */
  clear(table: number): void {
    if (this.#heads[table * 2 + 1] === DIRECTORY) {
      const directory = this.#directoryOf(table)
      for (let at = 0; at < directory.positions; at = directory.nextPosition(at))
        this.dropTable(directory.childAt(at))
      this.#dropDirectory(table)
    } else if (this.#heads[table * 2] !== 0)
      this.#regions.free(this.#heads[table * 2]!, this.#heads[table * 2 + 1]!)
    this.#heads[table * 2] = 0
    this.#heads[table * 2 + 1] = 0
    this.#addToBlock(table, -this.#count[table]!)
    this.#count[table] = 0
    this.#onCleared(table)
  }

  /** Removes every pair of every table, and every table made by `createTable`. */
  reset(): void {
    this.arena.reset()
    for (const observer of this.#observers) observer.onReset()
    this.eachUsedSpan((start, end) => {
      this.#heads.fill(0, start * 2, end * 2)
      this.#count.fill(0, start, end)
    })
    this.#blockCounts.fill(0)
    this.#directories.length = 0
    this.#freeDirectories.length = 0
    this.#freeTables.length = 0
    this.#tablesTotal = this.#initialTableCount
  }

  /**
   * Visits spans of table numbers outside of which all tables are empty. An array by table or slot is cleared only there,
   * because test suites flush a few keys very often, and all such arrays together take more than half a megabyte.
   */
  eachUsedSpan(visit: (start: number, end: number) => void): void {
    for (let block = 0; block < this.#blockCounts.length; block++)
      if (this.#blockCounts[block] !== 0) visit(block << BLOCK_BITS, (block + 1) << BLOCK_BITS)
    visit(this.#initialTableCount, this.#tablesTotal)
  }

  dropTable(table: number): void {
    this.clear(table)
    this.#freeTables.push(table)
  }

  /** The table that holds a hash: `root` itself, or the child in its directory. */
  tableOf(root: number, hash: number): number {
    return this.#heads[root * 2 + 1] === DIRECTORY ? this.#directoryOf(root).childOf(hash) : root
  }

  findDirectory(root: number): Directory | undefined {
    return this.#heads[root * 2 + 1] === DIRECTORY ? this.#directoryOf(root) : undefined
  }

  /** The number of ranges in the table's region, or 1 if it has no region. */
  rangeCountOf(table: number): number {
    const bits = this.#heads[table * 2 + 1]!
    return bits <= RANGE_BITS || bits === DIRECTORY ? 1 : 1 << (Math.min(bits, REGION_BITS_MAX) - RANGE_BITS)
  }

  /** See `Regions.listRange`. The table must have a region. */
  listRange(table: number, range: number, into: number[]): number {
    return this.#regions.listRange(this.#heads[table * 2]!, this.#heads[table * 2 + 1]!, range, into)
  }

  /** The first ref stored under `hash`, or 0. */
  seek(table: number, hash: number): number {
    this.#root = table
    this.#hash = hash | 0
    table = this.tableOf(table, hash)
    this.#table = table
    const base = this.#heads[table * 2]!
    if (base === 0) return 0
    const mask = (1 << this.#heads[table * 2 + 1]!) - 1
    return this.#probe(base, mask, hash & mask)
  }

  /**
   * Batched seek: stores the most likely ref for each hash, or 0. Does not set the position for `moveFound`. All home
   * buckets are loaded before any is compared, because branching on one load would delay the next.
   */
  seekAll(tables: Uint32Array, hashes: Int32Array, refs: Uint32Array, count: number): number {
    const heads = this.#heads
    const segments = this.arena.u32
    let sum = 0
    for (let i = 0; i < count; i++) {
      const base = heads[tables[i]! * 2]!
      const bits = heads[tables[i]! * 2 + 1]!
      refs[i] = 0
      if (base === 0 || bits === DIRECTORY) continue
      // Until the second loop, `refs` holds the offset of the home bucket.
      const home = ((base & SEGMENT_MASK) << 2) + (hashes[i]! & ((1 << bits) - 1)) * 2
      refs[i] = home
      sum ^= segments[base >>> SEGMENT_SHIFT]![home]!
    }
    for (let i = 0; i < count; i++) {
      const home = refs[i]!
      if (home === 0) continue
      const words = segments[heads[tables[i]! * 2]! >>> SEGMENT_SHIFT]!
      const hash = hashes[i]!
      // Check only two buckets. Longer or wrapped probe sequences are too rare to justify a loop.
      if ((words[home]! | 0) === hash) refs[i] = words[home + 1]!
      else refs[i] = (words[home + 2]! | 0) === hash ? words[home + 3]! : 0
    }
    return sum
  }

  /** Returns the next ref with the same hash, or 0. Call after `seek` when the candidate's key did not match. */
  seekNext(): number {
    const mask = (1 << this.#heads[this.#table * 2 + 1]!) - 1
    return this.#probe(this.#heads[this.#table * 2]!, mask, (this.#pair + 1) & mask)
  }

  /** Probes from bucket `pair` and returns the first ref with the target hash, or 0. */
  #probe(base: number, mask: number, pair: number): number {
    const words = this.arena.u32[base >>> SEGMENT_SHIFT]!
    const start = (base & SEGMENT_MASK) << 2
    for (;;) {
      const seen = words[start + pair * 2]! | 0
      if (seen === this.#hash) {
        this.#pair = pair
        return words[start + pair * 2 + 1]!
      }
      if (seen === 0) return 0
      pair = (pair + 1) & mask
    }
  }

  /** Finds the pair (hash, ref); `moveFound` and `removeFound` then act on it. False if there is none. */
  has(table: number, hash: number, ref: number): boolean {
    let candidate = this.seek(table, hash)
    while (candidate !== ref && candidate !== 0) candidate = this.seekNext()
    return candidate === ref
  }

  /** Like `has`, for a pair that must be there. */
  locate(table: number, hash: number, ref: number): void {
    if (!this.has(table, hash, ref)) throw new Error('hash index: a stored ref is not in its table')
  }

  /** Changes the ref of the found pair (its entry moved). */
  moveFound(ref: number): void {
    const base = this.#heads[this.#table * 2]!
    this.arena.u32[base >>> SEGMENT_SHIFT]![((base & SEGMENT_MASK) << 2) + this.#pair * 2 + 1] = ref
  }

  /** Removes the found pair. */
  removeFound(): void {
    const table = this.#table
    const base = this.#heads[table * 2]!
    const bits = this.#heads[table * 2 + 1]!
    removePair(this.arena.u32[base >>> SEGMENT_SHIFT]!, (base & SEGMENT_MASK) << 2, bits, this.#pair)
    this.#addToBlock(this.#root, -1)
    const left = --this.#count[table]!
    if (table !== this.#root && --this.#count[this.#root]! === 0) this.clear(this.#root)
    else if (left * 8 < 1 << bits) this.#shrink(table)
  }

  /** Sizes a new table from `createTable` for `count` pairs, or for as many as one region holds. */
  reserve(table: number, count: number): void {
    if (count === 0 || this.#heads[table * 2 + 1] !== 0) return
    const isLargest = count > 1 << (REGION_BITS_MAX - 1)
    this.#allocateRegion(table, isLargest ? REGION_BITS_MAX : bitsFor(count - 1))
  }

  insert(root: number, hash: number, ref: number): void {
    let table = this.tableOf(root, hash)
    if (this.#heads[table * 2] === 0) this.#allocateRegion(table, REGION_BITS_MIN)
    else if (this.#isFull(table)) table = this.#grow(root, table, hash)
    const base = this.#heads[table * 2]!
    insertPair(
      this.arena.u32[base >>> SEGMENT_SHIFT]!,
      (base & SEGMENT_MASK) << 2,
      this.#heads[table * 2 + 1]!,
      hash,
      ref,
    )
    this.#count[table]!++
    if (table !== root) this.#count[root]!++
    this.#addToBlock(root, 1)
  }

  /** Moves a table's region if its page is being evacuated. Returns false if the table does not exist. */
  vacate(table: number): boolean {
    const base = this.#heads[table * 2]!
    const bits = this.#heads[table * 2 + 1]!
    if (base !== 0 && bits !== DIRECTORY && this.arena.needsRelocation(base)) this.#resize(table, bits)
    for (const observer of this.#observers) observer.vacate(table)
    return table < this.#tablesTotal
  }

  /** Calls `visit(hash, ref)` for every pair of the table. The visitor must not change this table. */
  each(table: number, visit: (hash: number, ref: number) => void): void {
    if (this.#heads[table * 2 + 1] === DIRECTORY) {
      const directory = this.#directoryOf(table)
      for (let at = 0; at < directory.positions; at = directory.nextPosition(at))
        this.each(directory.childAt(at), visit)
      return
    }
    const base = this.#heads[table * 2]!
    if (base !== 0) this.#regions.each(base, this.#heads[table * 2 + 1]!, visit)
  }

  /**
   * Divides the table into `partCount` parts of adjacent buckets, and calls `visit(root, hash, ref)` for the pairs of one. Every
   * pair is in exactly one part. The visitor must not change this table.
   */
  eachInPart(root: number, part: number, partCount: number, visit: PairVisitor): void {
    const from = part / partCount
    const to = (part + 1) / partCount
    const directory = this.findDirectory(root)
    if (directory === undefined) return this.#eachInShare(root, root, from, to, visit)
    // A child gets the share of the parts that it has of the hashes.
    for (
      let hash = Math.floor(from * HASH_COUNT);
      hash < to * HASH_COUNT;
      hash = directory.lastHashOf(hash) + 1
    ) {
      const scale = 2 ** directory.depthOf(hash)
      const offset = Math.floor((hash / HASH_COUNT) * scale)
      const childFrom = Math.max(from * scale - offset, 0)
      const childTo = Math.min(to * scale - offset, 1)
      this.#eachInShare(root, directory.childOf(hash), childFrom, childTo, visit)
    }
  }

  /** `from` and `to` are fractions of the table's region. */
  #eachInShare(root: number, table: number, from: number, to: number, visit: PairVisitor): void {
    const base = this.#heads[table * 2]!
    if (base === 0) return
    const words = this.arena.u32[base >>> SEGMENT_SHIFT]!
    const start = (base & SEGMENT_MASK) << 2
    const bucketCount = 1 << this.#heads[table * 2 + 1]!
    const end = start + 2 * Math.floor(to * bucketCount)
    for (let at = start + 2 * Math.floor(from * bucketCount); at < end; at += 2)
      if (words[at] !== 0) visit(root, words[at]! | 0, words[at + 1]!)
  }

  /**
   * Removes up to `countMax` pairs in arbitrary order and returns the count. Several times faster than a walk, but
   * breaks probe sequences, so the table must be drained completely and then dropped.
   */
  drain(table: number, countMax: number, visit: (ref: number) => void): number {
    if (this.#count[table] === 0) return 0
    const base = this.#heads[table * 2]!
    const bits = this.#heads[table * 2 + 1]!
    let count = 0
    if (bits === DIRECTORY) {
      const directory = this.#directoryOf(table)
      for (let at = 0; at < directory.positions && count < countMax; at = directory.nextPosition(at))
        count += this.drain(directory.childAt(at), countMax - count, visit)
    } else {
      const words = this.arena.u32[base >>> SEGMENT_SHIFT]!
      count = drainPairs(words, (base & SEGMENT_MASK) << 2, bits, countMax, visit)
    }
    this.#count[table]! -= count
    this.#addToBlock(table, -count)
    return count
  }

  /**
   * Appends to `into` about `count` refs with hash >= fromHash in ascending hash order and returns the hash to continue
   * from, or 0 when the table is exhausted. Pairs of equal hash are always returned together.
   */
  walk(table: number, fromHash: number, count: number, into: number[]): number {
    if (this.#heads[table * 2 + 1] !== DIRECTORY) return this.#walkRegion(table, 0, fromHash, count, into)
    const directory = this.#directoryOf(table)
    const targetLength = into.length + count
    let from = fromHash
    for (;;) {
      const depth = directory.depthOf(from)
      const next = this.#walkRegion(directory.childOf(from), depth, from, targetLength - into.length, into)
      if (next !== 0) return next
      const last = directory.lastHashOf(from)
      if (last === 0xffffffff) return 0
      from = last + 1
      if (into.length >= targetLength) return from
    }
  }

  /** A ref selected by `random` (a 32-bit number) in constant expected time, or 0 when the table is empty. */
  sample(table: number, random: number): number {
    if (this.#count[table] === 0) return 0
    if (this.#heads[table * 2 + 1] === DIRECTORY) {
      const directory = this.#directoryOf(table)
      let hash = Math.imul(random, 0x9e3779b1) >>> 0
      while (this.#count[directory.childOf(hash)] === 0) hash = (directory.lastHashOf(hash) + 1) >>> 0
      table = directory.childOf(hash)
    }
    return this.#regions.sample(this.#heads[table * 2]!, this.#heads[table * 2 + 1]!, random)
  }

  /** All hashes of the table share their top `depth` bits. */
  #walkRegion(table: number, depth: number, fromHash: number, count: number, into: number[]): number {
    if (this.#count[table] === 0) return 0
    const meanGap = (-1 >>> depth) / this.#count[table]!
    return this.#regions.walk(
      this.#heads[table * 2]!,
      this.#heads[table * 2 + 1]!,
      meanGap,
      fromHash,
      count,
      into,
    )
  }

  #directoryOf(table: number): Directory {
    return this.#directories[this.#heads[table * 2]!]!
  }

  /** True if one more pair would fill more than three quarters of the region. */
  #isFull(table: number): boolean {
    return (this.#count[table]! + 1) * 4 > 3 << this.#heads[table * 2 + 1]!
  }

  #resize(table: number, bits: number): void {
    const base = this.#heads[table * 2]!
    const oldBits = this.#heads[table * 2 + 1]!
    this.#allocateRegion(table, bits)
    this.#rehashAndFree(base, oldBits, table)
    this.#onRehashed(table, table)
  }

  #onRehashed(from: number, into: number): void {
    for (const observer of this.#observers) observer.onRehashed(from, into)
  }

  #onCleared(table: number): void {
    for (const observer of this.#observers) observer.onCleared(table)
  }

  /** Gives the table an empty region; the caller empties and frees the old one. */
  #allocateRegion(table: number, bits: number): void {
    this.#heads[table * 2] = this.#regions.allocate(bits)
    this.#heads[table * 2 + 1] = bits
  }

  /** Copies the pairs with `(hash & bit) === wanted` into `table`, which must have enough capacity. */
  #rehash(base: number, bits: number, table: number, bit: number, wanted: number): void {
    this.#regions.rehash(base, bits, this.#heads[table * 2]!, this.#heads[table * 2 + 1]!, bit, wanted)
  }

  #rehashAndFree(base: number, bits: number, into: number): void {
    if (base === 0) return
    this.#rehash(base, bits, into, 0, 0)
    this.#regions.free(base, bits)
  }

  /** Grows or splits a full table of `root` to fit one more pair with `hash`. Returns the table to insert into. */
  #grow(root: number, table: number, hash: number): number {
    while (this.#isFull(table)) {
      const bits = this.#heads[table * 2 + 1]!
      if (bits < REGION_BITS_MAX) this.#resize(table, bits + 1)
      else if (table === root) table = this.#convertToDirectory(root)
      else if (this.#directoryOf(root).depthOf(hash) < DEPTH_MAX) table = this.#split(root, table, hash)
      else if (bits < REGION_BITS_LIMIT) this.#resize(table, bits + 1)
      else throw new Error('hash index: too many colliding hashes')
    }
    return table
  }

  /** Splits the child of `root` that holds `hash`; returns the half that holds it now. */
  #split(root: number, child: number, hash: number): number {
    const sibling = this.createTable()
    const directory = this.#directoryOf(root)
    const bit = 1 << (31 - directory.depthOf(hash))
    directory.split(hash, sibling)
    const base = this.#heads[child * 2]!
    const bits = this.#heads[child * 2 + 1]!
    const count = this.#count[child]!
    const moving = this.#regions.countWithBit(base, bits, bit)
    this.#count[child] = count - moving
    this.#count[sibling] = moving
    this.#allocateRegion(child, bitsFor(count - moving))
    this.#allocateRegion(sibling, bitsFor(moving))
    this.#rehash(base, bits, child, bit, 0)
    this.#rehash(base, bits, sibling, bit, bit)
    this.#regions.free(base, bits)
    this.#onRehashed(child, sibling)
    this.#onRehashed(child, child)
    this.#onRehashed(root, root)
    return directory.childOf(hash)
  }

  #convertToDirectory(root: number): number {
    const child = this.createTable()
    this.#heads[child * 2] = this.#heads[root * 2]!
    this.#heads[child * 2 + 1] = this.#heads[root * 2 + 1]!
    this.#count[child] = this.#count[root]!
    const number = this.#freeDirectories.pop() ?? this.#directories.length
    this.#directories[number] = new Directory(child)
    this.#heads[root * 2] = number
    this.#heads[root * 2 + 1] = DIRECTORY
    this.#onRehashed(root, child)
    this.#onRehashed(root, root)
    return child
  }

  #dropDirectory(root: number): void {
    this.#freeDirectories.push(this.#heads[root * 2]!)
    this.#directories[this.#heads[root * 2]!] = undefined
  }

  /** Shrinks a table that a removal left nearly empty. */
  #shrink(table: number): void {
    const bits = this.#heads[table * 2 + 1]!
    if (table !== this.#root && this.#merge(this.#root, this.#hash)) return
    if (this.#count[table] !== 0) this.#resize(table, bits - 1)
    else {
      this.#regions.free(this.#heads[table * 2]!, bits)
      this.#heads[table * 2] = 0
      this.#heads[table * 2 + 1] = 0
      this.#onCleared(table)
    }
  }

  /** Merges the child that holds `hash` with its sibling while both are small; false if nothing was merged. */
  #merge(root: number, hash: number): boolean {
    const directory = this.#directoryOf(root)
    let isMerged = false
    for (;;) {
      const kept = directory.childOf(hash)
      const other = directory.siblingOf(hash)
      if (other === -1) break
      const count = this.#count[kept]! + this.#count[other]!
      if (count > MERGED_PAIRS_MAX) return isMerged
      const base = this.#heads[kept * 2]!
      const bits = this.#heads[kept * 2 + 1]!
      this.#allocateRegion(kept, bitsFor(count))
      this.#rehashAndFree(base, bits, kept)
      this.#rehashAndFree(this.#heads[other * 2]!, this.#heads[other * 2 + 1]!, kept)
      this.#onRehashed(kept, kept)
      this.#onRehashed(other, kept)
      this.#heads[other * 2] = 0
      this.dropTable(other)
      this.#count[kept] = count
      directory.merge(hash)
      this.#onRehashed(root, root)
      isMerged = true
    }
    if (directory.depthOf(hash) === 0) this.#collapseDirectory(root, directory.childOf(hash))
    return isMerged
  }

  /** Turns a directory with a single child into a plain table again. */
  #collapseDirectory(root: number, child: number): void {
    this.#dropDirectory(root)
    this.#heads[root * 2] = this.#heads[child * 2]!
    this.#heads[root * 2 + 1] = this.#heads[child * 2 + 1]!
    this.#onCleared(root)
    this.#onRehashed(child, root)
    this.#heads[child * 2] = 0
    this.dropTable(child)
  }

  #growTableList(): void {
    const capacity = this.#count.length * 2
    this.#heads = growTypedArray(this.#heads, new Uint32Array(capacity * 2))
    this.#count = growTypedArray(this.#count, new Uint32Array(capacity))
  }
}

/**
 * Extendible hashing directory: maps a hash to one of the child tables of a large table.
 *
 * The top `#bits` bits of a hash index into `#children`. A child that was split less often (lower depth) spans several
 * positions:
 *
 *   bits 2:  00 -> a   01 -> a   10 -> b   11 -> c        depths: a 1, b 2, c 2
 *
 * Splitting a child that has only one position doubles the directory. Merging halves it once no child needs the last
 * bit. The caller moves the pairs when it splits or merges children.
 */
export class Directory {
  #bits = 1
  #shift = 31
  #children: Uint32Array
  #depths = new Uint8Array(2)
  /** Number of children with a single position. */
  #singles = 0

  /** Starts with one child for all hashes. */
  constructor(child: number) {
    this.#children = Uint32Array.of(child, child)
  }

  childOf(hash: number): number {
    return this.#children[hash >>> this.#shift]!
  }

  /** Number of top bits that all hashes of this hash's child share. */
  depthOf(hash: number): number {
    return this.#depths[hash >>> this.#shift]!
  }

  /** The highest hash of this hash's child. */
  lastHashOf(hash: number): number {
    return (hash | (-1 >>> this.depthOf(hash))) >>> 0
  }

  /** The sibling: the child that differs only in the last bit of the depth. -1 if that half is split further, or at depth 0. */
  siblingOf(hash: number): number {
    const at = hash >>> this.#shift
    const depth = this.#depths[at]!
    if (depth === 0) return -1
    const other = at ^ (1 << (this.#bits - depth))
    return this.#depths[other] === depth ? this.#children[other]! : -1
  }

  /** Assigns the upper half of the child's hashes to `sibling`. */
  split(hash: number, sibling: number): void {
    const depth = this.depthOf(hash)
    if (depth === this.#bits) this.#double()
    const span = 1 << (this.#bits - depth)
    const at = hash >>> this.#shift
    const first = at - (at & (span - 1))
    this.#depths.fill(depth + 1, first, first + span)
    this.#children.fill(sibling, first + span / 2, first + span)
    if (depth + 1 === this.#bits) this.#singles += 2
  }

  /** Assigns the sibling's hashes to the child too. */
  merge(hash: number): void {
    const at = hash >>> this.#shift
    const depth = this.#depths[at]!
    const span = 1 << (this.#bits - depth + 1)
    const first = at - (at & (span - 1))
    this.#children.fill(this.#children[at]!, first, first + span)
    this.#depths.fill(depth - 1, first, first + span)
    if (depth !== this.#bits) return
    this.#singles -= 2
    while (this.#singles === 0 && this.#bits > 1) this.#halve()
  }

  /** To visit all children, start at 0 and advance with `nextPosition(at)` while below `positions`. */
  get positions(): number {
    return this.#children.length
  }
  childAt(at: number): number {
    return this.#children[at]!
  }
  /** The first position of this hash's child. */
  firstPositionOf(hash: number): number {
    return (hash & ~(-1 >>> this.depthOf(hash))) >>> this.#shift
  }
  nextPosition(at: number): number {
    return at + (1 << (this.#bits - this.#depths[at]!))
  }

  #double(): void {
    const children = new Uint32Array(this.#children.length * 2)
    const depths = new Uint8Array(children.length)
    for (let at = 0; at < children.length; at++) {
      children[at] = this.#children[at >>> 1]!
      depths[at] = this.#depths[at >>> 1]!
    }
    this.#children = children
    this.#depths = depths
    this.#setBits(this.#bits + 1)
    this.#singles = 0
  }

  #halve(): void {
    const children = new Uint32Array(this.#children.length / 2)
    const depths = new Uint8Array(children.length)
    this.#setBits(this.#bits - 1)
    for (let at = 0; at < children.length; at++) {
      children[at] = this.#children[at * 2]!
      depths[at] = this.#depths[at * 2]!
      if (depths[at] === this.#bits) this.#singles++
    }
    this.#children = children
    this.#depths = depths
  }

  #setBits(bits: number): void {
    this.#bits = bits
    this.#shift = 32 - bits
  }
}
