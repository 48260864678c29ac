/**
 * A map from names to source text that only one primary changes at a time. The users and the function libraries are stored in
 * one each. Copies are never merged: the one with the higher position replaces the other as a whole, so every copy is the
 * result of one sequence of changes. catalogs/ordered-changes.ts has the rules.
 */
import { bytesOf, type CatalogEntry, type CatalogObserver, type LibraryContents } from './catalog.ts'

/** Identifies one primary. Terms are comparable only within a shard, for which the second number stands. */
export type PrimaryTerm = readonly [epoch: number, shard: number, term: number]
/** Compared from left to right. The era changes only if the epochs of the mesh have gone back, or may have. */
export type CatalogPosition = readonly [era: number, ...PrimaryTerm, index: number]

export interface CatalogUpdate {
  readonly position: CatalogPosition
  /** The index after which these entries have changed, in the same term. Zero if they are the whole catalog. */
  readonly sinceIndex: number
  readonly entries: readonly CatalogEntry[]
}

const ORIGIN: CatalogPosition = [0, 0, 0, 0, 0]
export const TOMBSTONES_MAX = 1024

export class OrderedCatalog {
  /** Checked only by the primary. What it has accepted, every node stores. */
  bytesMax = Number.POSITIVE_INFINITY
  tombstonesMax = TOMBSTONES_MAX
  bytes = 0
  /** Number of sources refused because of the memory limit. */
  refusedCount = 0
  /** Replaced by every change. */
  position = ORIGIN
  /** Change hook for persistence. */
  onChanged: () => void = () => {}
  /** The version of an entry is the index of the change that wrote it. */
  readonly #entries = new Map<string, CatalogEntry>()
  readonly #tombstones = new Set<string>()
  /** The entries and tombstones tell what has changed since this index, but not since an earlier one. */
  #completeSinceIndex = 0
  readonly #observer: CatalogObserver

  constructor(observer: CatalogObserver = { onChanged() {} }) {
    this.#observer = observer
  }

  get era(): number {
    return this.position[0]
  }

  /** Includes the tombstones. */
  entries(): CatalogEntry[] {
    return [...this.#entries.values()]
  }

  /** Returns false if adding `bytes` would exceed the limit. */
  tryReserve(bytes: number): boolean {
    if (bytes <= 0 || this.bytes + bytes <= this.bytesMax) return true
    this.refusedCount++
    return false
  }

  /** True if a primary with a later term than this one has made the last change. */
  isAheadOf(term: PrimaryTerm): boolean {
    return compare(this.position.slice(1), term) > 0
  }

  /** Called by a primary before it makes a change. From then on, the copies of its predecessors cannot replace this one. */
  claim(term: PrimaryTerm): void {
    const order = compare(this.position.slice(1), term)
    if (order > 0) this.beginEra(term)
    else if (order < 0) this.#moveTo([this.era, ...term, this.#index() + 1])
  }

  /** Makes this copy replace all others of its era, whatever their terms. */
  beginEra(term: PrimaryTerm): void {
    this.#moveTo([this.era + 1, ...term, this.#index() + 1])
  }

  put(name: string, source: string | null, contents?: LibraryContents): void {
    this.#moveTo(this.#nextPosition())
    this.#store({ name, source, contents, version: this.#index() })
  }

  flush(): void {
    this.replace(this.#nextPosition(), [])
  }

  /** Forgets the position too, as a restart would. */
  clear(): void {
    this.replace(ORIGIN, [])
  }

  /** What a copy needs that has reached this position, or an unknown one. */
  updateFrom(known: CatalogPosition | undefined): CatalogUpdate {
    const { position } = this
    const isInReach =
      known !== undefined && isSameTerm(known, position) && known[4] >= this.#completeSinceIndex
    const sinceIndex = isInReach && known[4] <= this.#index() ? known[4] : 0
    const entries = this.entries().filter(({ version }) => sinceIndex === 0 || version > sinceIndex)
    return { position, sinceIndex, entries }
  }

  /** Ignores an update that is not newer. Returns false if it builds on changes that this copy lacks. */
  apply({ entries, position, sinceIndex }: CatalogUpdate): boolean {
    if (compare(position, this.position) <= 0) return true
    if (sinceIndex === 0) this.replace(position, entries)
    else if (!isSameTerm(position, this.position) || sinceIndex > this.#index()) return false
    else {
      this.#moveTo(position)
      for (const entry of entries) this.#adopt(entry)
    }
    return true
  }

  replace(position: CatalogPosition, entries: readonly CatalogEntry[]): void {
    this.#moveTo(position)
    this.#completeSinceIndex = this.#index()
    const names = new Set(entries.map(({ name }) => name))
    for (const name of this.#entries.keys()) {
      if (names.has(name)) continue
      this.#remove(name)
      this.#observer.onChanged(name, null)
    }
    for (const entry of entries) this.#adopt(entry)
  }

  #index(): number {
    return this.position[4]
  }

  #nextPosition(): CatalogPosition {
    const [era, epoch, shard, term, index] = this.position
    return [era, epoch, shard, term, index + 1]
  }

  #moveTo(position: CatalogPosition): void {
    this.position = position
    this.onChanged()
  }

  /** The observer is not told of an unchanged entry, so that a library stays loaded. */
  #adopt(entry: CatalogEntry): void {
    const known = this.#entries.get(entry.name)
    if (known?.source !== entry.source || known.version !== entry.version) this.#store(entry)
  }

  #store(entry: CatalogEntry): void {
    this.#remove(entry.name)
    this.#entries.set(entry.name, entry)
    this.bytes += bytesOf(entry)
    if (entry.source === null) this.#tombstones.add(entry.name)
    if (this.#tombstones.size > this.tombstonesMax) {
      for (const name of this.#tombstones) this.#remove(name)
      this.#completeSinceIndex = this.#index()
    }
    this.#observer.onChanged(entry.name, entry.source, entry.contents)
  }

  #remove(name: string): void {
    this.bytes -= bytesOf(this.#entries.get(name))
    this.#entries.delete(name)
    this.#tombstones.delete(name)
  }
}

/** Compares two positions, or as many of their leading numbers as `b` has. */
export function compare(a: readonly number[], b: readonly number[]): number {
  const at = b.findIndex((number, i) => number !== a[i])
  return at === -1 ? 0 : a[at]! - b[at]!
}

function isSameTerm(a: CatalogPosition, b: CatalogPosition): boolean {
  return compare(a, b.slice(0, 4)) === 0
}
