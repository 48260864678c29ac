/**
 * A primary's record of which nodes may have cached which keys. Keys are tracked by name across all databases, so that
 * absent keys are covered too. There is one record for each scope (scopes.ts). The first change consumes it, so the number of
 * invalidations is bounded by that of the fills.
 *
 * Unlike the table of CLIENT TRACKING, this one is indexed by a seeded hash, so that a write does not have to convert
 * its key to a string. A collision invalidates the tracked key early, and reveals nothing about the other one.
 */
import type { Args } from '../../../../resp/index.ts'
import type { ChangedFields } from '../../../redis/session/tracking.ts'
import { maySeeDatabase, type User } from '../../../redis/users/user.ts'
import { QueueMap } from '../../../runtime/scheduling/queue-map.ts'
import { type HashSecret, hashOf } from '../../../store/index/hash-slot.ts'
import { ALL_FIELDS, allFieldsHashOf, fieldHashOf, ONE_FIELD, type Scope, WHOLE_KEY } from './scopes.ts'

/** Heap memory of a record, without its name and readers. */
const KEY_BYTES = 184
const READER_BYTES = 8

export interface KeyReader {
  /** A reader that has ended stays in a record until that record changes. */
  readonly hasEnded: boolean
  /** A confined user is not told when a key of the same name changes in the database of another. */
  readonly user: User
}

export interface Invalidation {
  readonly name: string
  readonly scope: Scope
  /** Empty unless the scope is ONE_FIELD. */
  readonly field: string
}

export interface TrackedKey<Reader> extends Invalidation {
  readonly hash: number
  readers: readonly Reader[]
}

export class TrackedKeys<Reader extends KeyReader> {
  readonly limits = { bytesMax: 0 }
  readonly counters = { evicted: 0 }
  bytes = 0
  readonly #secret: HashSecret
  readonly #onInvalidated: (reader: Reader, invalidation: Invalidation) => void
  readonly #byHash = new QueueMap<number, TrackedKey<Reader>>()

  constructor(secret: HashSecret, onInvalidated: (reader: Reader, invalidation: Invalidation) => void) {
    this.#secret = secret
    this.#onInvalidated = onInvalidated
  }

  get count(): number {
    return this.#byHash.size
  }

  /** Whether the reader may have any reply about the key. */
  has(reader: Reader, bytes: Buffer, start: number, end: number): boolean {
    const hash = hashOf(this.#secret, bytes, start, end)
    const name = bytes.toString('latin1', start, end)
    return [hash, allFieldsHashOf(hash)].some((scopeHash) => {
      const key = this.#byHash.get(scopeHash)
      return key?.name === name && key.readers.includes(reader)
    })
  }

  add(reader: Reader, bytes: Buffer, start: number, end: number): void {
    const hash = hashOf(this.#secret, bytes, start, end)
    this.#add(reader, hash, bytes.toString('latin1', start, end), WHOLE_KEY, '')
  }

  /** For a request whose arguments are a key and its fields. */
  addFields(reader: Reader, args: Args): void {
    const { bytes, ends, starts } = args
    const hash = hashOf(this.#secret, bytes, starts[1]!, ends[1]!)
    const name = args.text(1)
    this.#add(reader, allFieldsHashOf(hash), name, ALL_FIELDS, '')
    for (let at = 2; at < args.count; at++) {
      const fieldHash = fieldHashOf(this.#secret, hash, bytes, starts[at]!, ends[at]!)
      this.#add(reader, fieldHash, name, ONE_FIELD, args.text(at))
    }
  }

  /** Records of single fields outlive a change of the whole key. That costs at most one needless invalidation each. */
  onChanged(database: number, bytes: Buffer, start: number, end: number, fields: ChangedFields | null): void {
    if (this.count === 0) return
    const hash = hashOf(this.#secret, bytes, start, end)
    this.#invalidateAt(database, hash)
    if (fields === null) this.#invalidateAt(database, allFieldsHashOf(hash))
    else if (this.#byHash.get(allFieldsHashOf(hash)) !== undefined)
      this.onFieldsChanged(database, hash, fields)
  }

  onFieldsChanged(database: number, keyHash: number, { args, first, step }: ChangedFields): void {
    for (let at = first; at < args.count; at += step)
      this.#invalidateAt(
        database,
        fieldHashOf(this.#secret, keyHash, args.bytes, args.starts[at]!, args.ends[at]!),
      )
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

  #add(reader: Reader, hash: number, name: string, scope: Scope, field: string): void {
    let key = this.#byHash.get(hash)
    if (key?.name === name && key.scope === scope && key.field === field) {
      if (key.readers.includes(reader)) return
      this.bytes -= sizeOf(key)
      // Unlike `push`, `concat` allocates no spare capacity.
      key.readers = key.readers.filter(({ hasEnded }) => !hasEnded).concat(reader)
    } else {
      if (key !== undefined) this.#invalidate(key)
      key = { hash, name, scope, field, readers: [reader] }
      this.#byHash.set(hash, key)
    }
    this.bytes += sizeOf(key)
    while (this.bytes > this.limits.bytesMax) this.evict(this.#byHash.get(this.#byHash.nextToEvict())!)
  }

  #invalidateAt(database: number, hash: number): void {
    const key = this.#byHash.get(hash)
    if (key === undefined) return
    this.remove(key)
    for (const reader of key.readers) {
      if (reader.hasEnded) continue
      if (maySeeDatabase(reader.user, database)) this.#onInvalidated(reader, key)
      else this.#add(reader, hash, key.name, key.scope, key.field)
    }
  }

  #invalidate(key: TrackedKey<Reader>): void {
    this.remove(key)
    for (const reader of key.readers) if (!reader.hasEnded) this.#onInvalidated(reader, key)
  }
}

function sizeOf({ field, name, readers }: TrackedKey<unknown>): number {
  return KEY_BYTES + name.length + field.length + READER_BYTES * readers.length
}
