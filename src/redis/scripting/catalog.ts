/**
 * A last-writer-wins map from names to source text, replicated to every node. It holds the loaded scripts, the mesh-wide
 * directives, or the users from a file. The highest version of a name wins, and a flush removes everything up to its
 * version, so replicas converge once they have seen the same changes in any order. See also ordered-catalog.ts.
 */
import { createHash } from 'node:crypto'
import { Hlc } from '../../store/hybrid-logical-clock.ts'
import type { RegisteredFunction } from '../lua/redis/host.ts'

export interface CatalogEntry {
  readonly name: string
  readonly version: number
  /** Null for a tombstone. */
  readonly source: string | null
  readonly contents?: LibraryContents | undefined
}

/** The result of first running a function library's code. */
export interface LibraryContents {
  readonly functions: readonly Omit<RegisteredFunction, 'program'>[]
  /** Memory retained by its compiled code and values. */
  readonly keptBytes: number
}

interface StoredEntry extends CatalogEntry {
  /** The value of `changeCount` when this node stored the entry. */
  readonly change: number
  readonly hash: number
}

export const CATALOG_FULL =
  "OOM command not allowed when scripts or functions would use more than 'script-cache-limit'."
export const TOMBSTONES_MAX = 4096

/** Estimates the memory of a source text with its compiled code. */
export function memoryOf(source: string): number {
  return 2560 + 3 * source.length
}

export class Catalog {
  bytesMax = Number.POSITIVE_INFINITY
  /** The limit of a node with more memory, if that is higher. What it has accepted must not be lost here. */
  peerBytesMax = 0
  bytes = 0
  /** Number of sources refused because of the memory limit. */
  refusedCount = 0
  flushVersion = 0
  changeCount = 0
  clearCount = 0
  /** Change hook for persistence. */
  onChanged: () => void = () => {}
  /**
   * Returns the cluster-wide clock's time, which replaces wall-clock time in versions, or undefined while it is
   * unknown.
   */
  meshTimeMs: () => number | undefined = () => undefined
  /** Order-independent hash of all entries, used to compare replicas. */
  digest = 0
  readonly #entries = new Map<string, StoredEntry>()
  /** Oldest first. */
  readonly #tombstones = new Set<string>()
  readonly #clock = new Hlc()
  readonly #observer: CatalogObserver

  constructor(observer: CatalogObserver) {
    this.#observer = observer
  }

  changedSince(changeCount: number): CatalogEntry[] {
    return [...this.#entries.values()].filter(({ change }) => change > changeCount)
  }

  /** Returns false if adding `bytes` would exceed the limit. */
  tryReserve(bytes: number, bytesMax = this.bytesMax): boolean {
    if (bytes <= 0 || this.bytes + bytes <= bytesMax) return true
    this.refusedCount++
    return false
  }

  /** Applies a change from a local client. Returns the entry to replicate. */
  put(name: string, source: string | null, nowMs: number): CatalogEntry {
    const entry = { name, source, version: this.#nextVersion(nowMs) }
    this.#store(entry)
    return entry
  }

  flush(nowMs: number): void {
    this.mergeFlush(this.#nextVersion(nowMs))
  }

  /** Removes all entries and resets the flush version, as a restart would. */
  clear(nowMs: number): void {
    this.flush(nowMs)
    this.flushVersion = 0
    this.clearCount++
  }

  /**
   * Applies a change from another node. Returns false if it does not fit. The limit is doubled here, because concurrent
   * loads on several nodes can exceed it together.
   */
  merge(entry: CatalogEntry): boolean {
    const known = this.#entries.get(entry.name)
    if (!this.isNewer(entry)) return true
    if (!this.tryReserve(bytesOf(entry) - bytesOf(known), 2 * Math.max(this.bytesMax, this.peerBytesMax)))
      return false
    this.#clock.observe(entry.version)
    this.#store(entry)
    return true
  }

  /** Whether merging this entry would change the catalog. */
  isNewer(entry: CatalogEntry): boolean {
    const known = this.#entries.get(entry.name)
    return entry.version > this.flushVersion && (known === undefined || wins(entry, known))
  }

  mergeFlush(version: number): void {
    if (version <= this.flushVersion) return
    this.#clock.observe(version)
    this.flushVersion = version
    this.changeCount++
    for (const entry of this.#entries.values()) {
      if (entry.version > version) continue
      this.#remove(entry.name)
      this.#observer.onChanged(entry.name, null)
    }
    this.#observer.onFlushed?.()
    this.onChanged()
  }

  /** The highest version that this catalog has made or seen. */
  get lastVersion(): number {
    return this.#clock.last
  }

  #nextVersion(wallMs: number): number {
    return this.#clock.next(this.meshTimeMs() ?? wallMs, 0)
  }

  #store({ name, source, version }: CatalogEntry): void {
    this.#remove(name)
    const hash = createHash('sha1').update(`${name} ${version} ${source}`, 'latin1').digest().readUInt32LE(0)
    const entry = { name, source, version, hash, change: ++this.changeCount }
    this.#entries.set(name, entry)
    this.bytes += bytesOf(entry)
    this.digest = (this.digest ^ hash) >>> 0
    if (source === null) this.#tombstones.add(name)
    if (this.#tombstones.size > TOMBSTONES_MAX) this.#remove(this.#tombstones.values().next().value!)
    this.#observer.onChanged(name, source)
    this.onChanged()
  }

  #remove(name: string): void {
    const entry = this.#entries.get(name)
    if (entry === undefined) return
    this.#entries.delete(name)
    this.#tombstones.delete(name)
    this.bytes -= bytesOf(entry)
    this.digest = (this.digest ^ entry.hash) >>> 0
  }
}

export interface CatalogObserver {
  onChanged(name: string, source: string | null, contents?: LibraryContents): void
  onFlushed?(): void
}

export function bytesOf(entry: Omit<CatalogEntry, 'version'> | undefined): number {
  if (entry === undefined) return 0
  return entry.source === null ? entry.name.length : memoryOf(entry.source) + (entry.contents?.keptBytes ?? 0)
}

/** Two nodes can issue the same version. The source text breaks the tie, so that all nodes choose the same entry. */
function wins(entry: CatalogEntry, other: CatalogEntry): boolean {
  if (entry.version !== other.version) return entry.version > other.version
  return (entry.source ?? '') > (other.source ?? '')
}
