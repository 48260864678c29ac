/** Validation of options, for both clients. */
import type { CacheOptions, CommandOptions, SetOptions, WrapOptions } from './api.ts'
import { CacheError } from './cache-error.ts'

/** Node.js fires timers with a longer delay immediately. */
const DELAY_MS_MAX = 2 ** 31 - 1
/** One list for all methods, so that an application can give the same object to several of them. */
const CALL_OPTIONS = new Set<keyof (CommandOptions & SetOptions & WrapOptions)>([
  ...(['consistency', 'timeoutMs', 'idempotent', 'bytes', 'codec'] as const),
  ...(['ttlMs', 'onlyIf', 'staleMs', 'leaseMs', 'waitMs'] as const),
  ...(['tags', 'waitUntil', 'awaitRefresh', 'fallback'] as const),
])
export const CACHE_OPTIONS = ['codec', 'namespace', 'timeoutMs', 'waitUntil', 'onError'] as const

/**
 * Refuses unknown options. Silently ignoring other libraries' `set(key, value, 60)` or `{ ttl: 60 }` would drop the
 * TTL.
 */
export function checkOptions(options: unknown, known: ReadonlySet<string> = CALL_OPTIONS): void {
  if (options === undefined) return
  if (typeof options !== 'object' || options === null)
    throw new CacheError(
      `INVALID options must be an object, not ${options === null ? null : `a ${typeof options}`}`,
    )
  for (const name in options) {
    if (!known.has(name))
      throw new CacheError(`INVALID unknown option ${name}: valid options are ${[...known].join(', ')}`)
  }
}

/** Validates a positive number and rounds it up, since jittered durations are rarely integers. */
export function positive(name: string, value: number): number {
  if (typeof value === 'number' && value > 0 && value <= Number.MAX_SAFE_INTEGER) return Math.ceil(value)
  throw new CacheError(`INVALID ${name} must be a finite number above 0, not ${value}`)
}

export function delay(name: string, ms: number): number {
  return Math.min(positive(name, ms), DELAY_MS_MAX)
}

export function checkType(name: string, value: unknown, type: 'boolean' | 'function'): void {
  if (value !== undefined && typeof value !== type) throw new CacheError(`INVALID ${name} must be a ${type}`)
}

/** Validates the options that both clients have, except for the codec. */
export function cacheSettingsOf({ namespace = '', onError, timeoutMs = 10_000, waitUntil }: CacheOptions) {
  checkType('onError', onError, 'function')
  checkType('waitUntil', waitUntil, 'function')
  // Braces would replace the hash tags that keep related keys in one slot.
  if (typeof namespace !== 'string' || /[{}]/.test(namespace))
    throw new CacheError("INVALID namespace must be a string without braces, such as 'shop:'")
  return { namespace, onError: onError ?? (() => {}), timeoutMs: delay('timeoutMs', timeoutMs), waitUntil }
}
