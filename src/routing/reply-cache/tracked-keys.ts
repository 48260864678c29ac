/**
 * A primary's record of which nodes may have cached which keys. Keys are tracked by name across all databases, so that
 * absent keys are covered too. The first change consumes the record, so a fill causes at most one invalidation.
 *
 * Unlike the table of CLIENT TRACKING, this one is indexed by a seeded hash, so that a write does not have to convert
 * its key to a string. A collision invalidates the tracked key early, and reveals nothing about the other one.
 */
import { QueueMap } from '../../scheduling/queue-map.ts'
import { type HashSecret, hashOf } from '../../store/index/hash-slot.ts'

/** Heap memory of a record, without its name and readers. */
const KEY_BYTES = 168
const READER_BYTES = 8

export interface KeyReader {
  /** A reader that has ended stays in a record until that record changes. */
  readonly hasEnded: boolean
}

export interface TrackedKey<Reader> {
  readonly hash: number
  readonly name: string
  readers: readonly Reader[]
}

export class TrackedKeys<Reader extends KeyReader> {
  readonly limits = { bytesMax: 0 }
  readonly counters = { evicted: 0 }
  bytes = 0
  readonly #secret: HashSecret
  readonly #onInvalidated: (reader: Reader, name: string) => void
  readonly #byHash = new QueueMap<number, TrackedKey<Reader>>()

  constructor(secret: HashSecret, onInvalidated: (reader: Reader, name: string) => void) {
    this.#secret = secret
    this.#onInvalidated = onInvalidated
  }

  get count(): number {
    return this.#byHash.size
  }

  has(reader: Reader, bytes: Buffer, start: number, end: number): boolean {
    const key = this.#byHash.get(hashOf(this.#secret, bytes, start, end))
    return key?.name === bytes.toString('latin1', start, end) && key.readers.includes(reader)
  }

  add(reader: Reader, bytes: Buffer, start: number, end: number): void {
    const hash = hashOf(this.#secret, bytes, start, end)
    const name = bytes.toString('latin1', start, end)
    let key = this.#byHash.get(hash)
    if (key?.name === name) {
      if (key.readers.includes(reader)) return
      this.bytes -= sizeOf(key)
      // Unlike `push`, `concat` allocates no spare capacity.
      key.readers = key.readers.filter(({ hasEnded }) => !hasEnded).concat(reader)
    } else {
      if (key !== undefined) this.#invalidate(key)
      key = { hash, name, readers: [reader] }
      this.#byHash.set(hash, key)
    }
    this.bytes += sizeOf(key)
    while (this.bytes > this.limits.bytesMax) this.evict(this.#byHash.get(this.#byHash.nextToEvict())!)
  }

  onChanged(bytes: Buffer, start: number, end: number): void {
    if (this.count === 0) return
    const key = this.#byHash.get(hashOf(this.#secret, bytes, start, end))
    if (key !== undefined) this.#invalidate(key)
  }

  /** The readers would miss later changes, so they must drop the key. */
  evict(key: TrackedKey<Reader>): void {
    this.counters.evicted++
    this.#invalidate(key)
  }

  remove(key: TrackedKey<Reader>): void {
    this.#byHash.delete(key.hash)
    this.bytes -= sizeOf(key)
  }

  clear(): void {
    this.#byHash.clear()
    this.bytes = 0
  }

  #invalidate(key: TrackedKey<Reader>): void {
    this.remove(key)
    for (const reader of key.readers) if (!reader.hasEnded) this.#onInvalidated(reader, key.name)
  }
}

function sizeOf({ name, readers }: TrackedKey<unknown>): number {
  return KEY_BYTES + name.length + READER_BYTES * readers.length
}
