/** Validates the arguments of `wrap` and of the invalidations, and applies the defaults. */
import type { WaitUntil, WrapOptions } from '../api.ts'
import { CacheError } from '../cache-error.ts'
import type { ValueCodec } from '../codecs.ts'
import { checkType, delay, positive } from '../options.ts'
import type { StoreOptions } from './store.ts'
import { TAGS_MAX } from './tags.ts'

export interface WrapPlan {
  readonly key: string
  readonly compute: () => unknown
  readonly codec: ValueCodec
  readonly request: StoreOptions
  /** Sorted, and without duplicates. */
  readonly tags: readonly string[]
  /** The entry's TTL, including the stale window. 0 means no expiry. */
  readonly totalTtlMs: number
  readonly staleMs: number
  readonly leaseMs: number
  readonly waitMs: number
  readonly hasFallback: boolean
  readonly awaitsRefresh: boolean
  readonly waitUntil: WaitUntil | undefined
}

/** Long enough for most failovers, and short enough for a user who is waiting. */
export const FALLBACK_TIMEOUT_MS = 1000

export function planOf(
  key: string,
  compute: () => unknown,
  codec: ValueCodec,
  options: WrapOptions,
): WrapPlan {
  const { awaitRefresh, consistency, fallback, leaseMs = 5000, staleMs = 0, ttlMs, waitUntil } = options
  if (typeof compute !== 'function') throw new CacheError('INVALID compute must be a function')
  if (staleMs !== 0 && ttlMs === undefined) throw new CacheError('INVALID staleMs needs ttlMs')
  checkType('awaitRefresh', awaitRefresh, 'boolean')
  checkType('fallback', fallback, 'boolean')
  checkType('waitUntil', waitUntil, 'function')
  const tags = tagsOf(options.tags ?? [])
  if (tags.length > TAGS_MAX) throw new CacheError(`INVALID an entry can have at most ${TAGS_MAX} tags`)
  const wholeStaleMs = staleMs === 0 ? 0 : positive('staleMs', staleMs)
  return {
    key: checkKey(key),
    compute,
    codec,
    request: { consistency, timeoutMs: options.timeoutMs ?? (fallback ? FALLBACK_TIMEOUT_MS : undefined) },
    tags,
    totalTtlMs: ttlMs === undefined ? 0 : positive('ttlMs', ttlMs) + wholeStaleMs,
    staleMs: wholeStaleMs,
    leaseMs: delay('leaseMs', leaseMs),
    waitMs: delay('waitMs', options.waitMs ?? 60_000),
    hasFallback: fallback === true,
    awaitsRefresh: awaitRefresh === true,
    waitUntil,
  }
}

/** The key becomes a hash tag, which must not be empty. */
export function checkKey(key: string): string {
  if (typeof key === 'string' && key !== '' && !key.startsWith('}')) return key
  throw new CacheError('INVALID the key of wrap must be a string that is not empty and does not begin with }')
}

export function tagsOf(tags: readonly string[]): string[] {
  if (Array.isArray(tags) && tags.every((tag) => typeof tag === 'string')) return [...new Set(tags)].sort()
  throw new CacheError('INVALID tags must be a list of strings')
}
