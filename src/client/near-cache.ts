/**
 * An in-process LRU cache of `get` results, invalidated by the server through CLIENT TRACKING.
 *
 * An entry is created when its read is sent and filled by the reply. An invalidation in between removes the entry, so
 * the possibly stale reply is not cached. When a tracking connection closes, its invalidations stop, so the whole cache
 * is cleared.
 */

import { QueueMap } from '../scheduling/queue-map.ts'
import type { CommandArgs } from './request.ts'

export interface NearCacheLimits {
  readonly maxKeys: number
  readonly maxBytes: number
  /** Bounds staleness: a stalled node sends no invalidations and takes several seconds to detect. */
  readonly maxAgeMs: number
}

export interface NearEntry {
  /** Undefined while the read is in flight. Null if the key does not exist. */
  value: Buffer | null | undefined
  readonly untilMs: number
}

export class NearCache {
  readonly #limits: NearCacheLimits
  /** Least recently used first. */
  readonly #entries = new QueueMap<string, NearEntry>()
  #bytes = 0

  constructor(limits: NearCacheLimits) {
    this.#limits = limits
  }

  /** Returns undefined on a miss. The returned buffer belongs to the cache. */
  get(key: string, nowMs: number): Buffer | null | undefined {
    const entry = this.#entries.get(key)
    if (entry?.value === undefined || nowMs >= entry.untilMs) return undefined
    this.#entries.delete(key)
    this.#entries.set(key, entry)
    return entry.value
  }

  /** Call before sending the read. Concurrent reads of a key share one entry. */
  expect(key: string, nowMs: number): NearEntry {
    const known = this.#entries.get(key)
    if (known !== undefined && nowMs < known.untilMs) return known
    const entry = { value: undefined, untilMs: nowMs + this.#limits.maxAgeMs }
    this.#remove(key)
    this.#entries.set(key, entry)
    this.#grow(key.length)
    return entry
  }

  fill(key: string, entry: NearEntry, value: Buffer | null): void {
    if (this.#entries.get(key) !== entry || entry.value !== undefined) return
    if (value !== null && value.length > this.#limits.maxBytes / 2) return this.#remove(key)
    // Copy to an unpooled buffer, because a slice would pin the whole underlying allocation.
    entry.value = value && Buffer.from(new Uint8Array(value).buffer)
    this.#grow(value?.length ?? 0)
  }

  /** Applies the payload of an invalidation message: a list of keys, or null for all keys. */
  invalidate(names: unknown): void {
    if (Array.isArray(names)) for (const name of names) this.#remove(String(name))
    else {
      this.#entries.clear()
      this.#bytes = 0
    }
  }

  /** Invalidates locally, because the write may use a different connection than the read did. Any argument may be a key. */
  onWrite(commands: readonly CommandArgs[]): void {
    for (const args of commands) for (const arg of args) if (typeof arg === 'string') this.#remove(arg)
  }

  #remove(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#entries.delete(key)
    this.#bytes -= key.length + (entry.value?.length ?? 0)
  }

  #grow(byteCount: number): void {
    this.#bytes += byteCount
    while (this.#bytes > this.#limits.maxBytes || this.#entries.size > this.#limits.maxKeys)
      this.#remove(this.#entries.nextToEvict())
  }
}
