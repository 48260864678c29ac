/**
 * Rate-limits a repeated log event to its first occurrence and then once every ten minutes.
 */
export const REPEAT_INTERVAL_MS = 600_000
/** Beyond this many keys, new ones are not logged until an old one expires. */
export const KINDS_MAX = 256

export class RepeatLimit {
  readonly #loggedMs = new Map<string, number>()

  get count(): number {
    return this.#loggedMs.size
  }

  /** Returns true, and records the time, if the event should be logged now. */
  shouldLog(key: string, nowMs: number): boolean {
    const loggedMs = this.#loggedMs.get(key)
    if (loggedMs !== undefined && nowMs - loggedMs < REPEAT_INTERVAL_MS) return false
    // The map is ordered by the time of logging, so the oldest entries come first.
    for (const [other, otherMs] of this.#loggedMs) {
      if (nowMs - otherMs < REPEAT_INTERVAL_MS) break
      this.#loggedMs.delete(other)
    }
    if (this.#loggedMs.size >= KINDS_MAX) return false
    this.#loggedMs.set(key, nowMs)
    return true
  }
}
