/**
 * An in-process LRU cache of string values, invalidated by the server through CLIENT TRACKING.
 *
 * An entry is created when its read is sent and filled by the reply. An invalidation in between removes the entry, so
 * the possibly stale reply is not cached. When a tracking connection closes, its invalidations stop, so the whole cache
 * is cleared.
 *
 * Silence does not show that nothing has changed: this process may have been suspended, and its connections may be dead. A hit
 * therefore needs a recent *confirmation* from every tracking connection, which is the reply to a ping. Invalidations precede it. Hits
 * send these pings, so no timer is needed. All ages are measured by two clocks, because one of them stops during a suspension.
 */

import { elapsedMs, type Instant } from '../runtime/scheduling/instant.ts'
import { QueueMap } from '../runtime/scheduling/queue-map.ts'
import type { CommandArgs } from './request.ts'
import { TTL_NO_EXPIRY } from './wrap/store.ts'

export interface NearCacheLimits {
  readonly maxKeys: number
  readonly maxBytes: number
  readonly maxAgeMs: number
  readonly maxSilenceMs: number
}

export interface NearEntry {
  /** Undefined while the read is in flight. Null if the key does not exist. */
  value: Buffer | null | undefined
  /** When the read was sent. */
  readonly since: Instant
  /** As returned by PTTL. */
  ttlMs: number
}

export interface NearHit {
  /** It belongs to the cache. */
  readonly value: Buffer | null
  readonly ttlMs: number
}

/** A connection whose reads have filled the cache. */
export interface NearSource {
  ping(done: (isAnswered: boolean) => void): void
}

interface Confirmation {
  /** When the last answered ping was sent, or else the first read. */
  at: Instant
  isPinging: boolean
}

export class NearCache {
  readonly #limits: NearCacheLimits
  /** Least recently used first. */
  readonly #entries = new QueueMap<string, NearEntry>()
  readonly #confirmations = new Map<NearSource, Confirmation>()
  #bytes = 0

  constructor(limits: NearCacheLimits) {
    this.#limits = limits
  }

  /** Returns undefined on a miss. */
  get(key: string, now: Instant): NearHit | undefined {
    const entry = this.#entries.get(key)
    if (!this.#confirm(now) || entry?.value === undefined || this.#hasExpired(entry, now)) return undefined
    this.#entries.delete(key)
    this.#entries.set(key, entry)
    const { since, ttlMs, value } = entry
    return { value, ttlMs: ttlMs < 0 ? ttlMs : ttlMs - elapsedMs(since, now) }
  }

  /** Call before a connection sends a read for this cache. */
  addSource(source: NearSource, now: Instant): void {
    if (!this.#confirmations.has(source)) this.#confirmations.set(source, { at: now, isPinging: false })
  }

  /** Call when a connection will deliver no more invalidations. */
  removeSource(source: NearSource): void {
    if (this.#confirmations.delete(source)) this.invalidate(null)
  }

  /** Call before sending the read. Concurrent reads of a key share one entry. */
  expect(key: string, now: Instant): NearEntry {
    const known = this.#entries.get(key)
    if (known !== undefined && !this.#hasExpired(known, now)) return known
    const entry = { value: undefined, since: now, ttlMs: TTL_NO_EXPIRY }
    this.#remove(key)
    this.#entries.set(key, entry)
    this.#grow(key.length)
    return entry
  }

  fill(key: string, entry: NearEntry, { ttlMs, value }: NearHit): void {
    if (this.#entries.get(key) !== entry || entry.value !== undefined) return
    if (value !== null && value.length > this.#limits.maxBytes / 2) return this.#remove(key)
    // Copy to an unpooled buffer, because a slice would pin the whole underlying allocation.
    entry.value = value && Buffer.from(new Uint8Array(value).buffer)
    entry.ttlMs = ttlMs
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

  #hasExpired({ since, ttlMs }: NearEntry, now: Instant): boolean {
    const ageMs = elapsedMs(since, now)
    return ageMs >= this.#limits.maxAgeMs || (ttlMs >= 0 && ageMs >= ttlMs)
  }

  /** Returns whether all connections are confirmed, and pings those whose confirmation is half over. */
  #confirm(now: Instant): boolean {
    const { maxSilenceMs } = this.#limits
    let isConfirmed = true
    for (const [source, confirmation] of this.#confirmations) {
      const ageMs = elapsedMs(confirmation.at, now)
      isConfirmed &&= ageMs < maxSilenceMs
      if (ageMs < maxSilenceMs / 2 || confirmation.isPinging) continue
      confirmation.isPinging = true
      source.ping((isAnswered) => {
        confirmation.isPinging = false
        if (isAnswered) confirmation.at = now
      })
    }
    return isConfirmed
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
