/**
 * Counts why reads were not served from a reply cache, by key prefix. The counts cover the last one to two minutes, so that they show
 * the effect of a change.
 */

/** What each reason means, and what helps. */
export const MISS_REASONS = {
  cold: 'the reply was not cached yet',
  invalidated: 'the key or field had changed',
  expired: 'the key or field had expired',
  evicted: 'the cache is full (raise reply-cache-size)',
  unconfirmed: 'the primary had not confirmed the cache in time (raise max-staleness)',
  queued: 'other requests of the connection were still open (use a connection pool)',
  uncacheable: 'the command or its reply cannot be cached, as with scripts',
  bypassed: 'the connection reads above level ONE or watches keys',
} as const
export type MissReason = keyof typeof MISS_REASONS

export interface MissCount {
  readonly prefix: string
  readonly reason: MissReason
  readonly reads: number
}

const MISS_COUNTS_LISTED = 8
/** Further prefixes are counted under OTHER_PREFIXES. */
export const MISS_PREFIXES_MAX = 256
const OTHER_PREFIXES = '*'
const WINDOW_MS = 60_000

type Window = Map<string, Partial<Record<MissReason, number>>>

export class MissReasons {
  #current: Window = new Map()
  #previous: Window = new Map()
  #windowEndMs = 0

  add(prefix: string, reason: MissReason): void {
    const window = this.#current
    const name = window.size < MISS_PREFIXES_MAX || window.has(prefix) ? prefix : OTHER_PREFIXES
    const counts = window.get(name) ?? {}
    counts[reason] = (counts[reason] ?? 0) + 1
    window.set(name, counts)
  }

  onTick(nowMs: number): void {
    if (nowMs < this.#windowEndMs) return
    this.#windowEndMs = nowMs + WINDOW_MS
    this.#previous = this.#current
    this.#current = new Map()
  }

  largest(): MissCount[] {
    const counts = [...this.#previous, ...this.#current].flatMap(([prefix, byReason]) =>
      Object.entries(byReason).map(([reason, reads]) => ({ prefix, reason: reason as MissReason, reads })),
    )
    return largestMissCounts(counts)
  }
}

/** Adds up the counts with the same prefix and reason, and returns the largest first. */
export function largestMissCounts(counts: readonly MissCount[]): MissCount[] {
  const sums = new Map<string, MissCount>()
  for (const { prefix, reads, reason } of counts) {
    const name = `${reason} ${prefix}`
    sums.set(name, { prefix, reason, reads: reads + (sums.get(name)?.reads ?? 0) })
  }
  return [...sums.values()].sort((a, b) => b.reads - a.reads).slice(0, MISS_COUNTS_LISTED)
}

/** Adds the texts that the web UI and `hypercache doctor` show. */
export function explainMisses(count: MissCount): MissCount & { keys: string; explanation: string } {
  const { prefix, reason } = count
  const keys =
    prefix === '' ? 'keys without a prefix' : prefix === OTHER_PREFIXES ? 'other keys' : `${prefix}*`
  return { ...count, keys, explanation: MISS_REASONS[reason] }
}
