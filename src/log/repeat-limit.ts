/**
 * Repeat limit [Machine]: decides if a repeated event is logged now: the first time, and then once in ten minutes while it
 * continues. Older entries are forgotten.
 */
export const AGAIN_MS = 600_000
/** Beyond this number, new kinds are not logged until an old one is forgotten. */
export const KINDS_MAX = 256

export class RepeatLimit {
  readonly #loggedMs = new Map<string, number>()

  get count(): number {
    return this.#loggedMs.size
  }

  /** True: log it now. */
  noteIfDue(what: string, nowMs: number): boolean {
    const loggedMs = this.#loggedMs.get(what)
    if (loggedMs !== undefined && nowMs - loggedMs < AGAIN_MS) return false
    // The map is ordered by the time of logging, so the oldest entries come first.
    for (const [other, otherMs] of this.#loggedMs) {
      if (nowMs - otherMs < AGAIN_MS) break
      this.#loggedMs.delete(other)
    }
    if (this.#loggedMs.size >= KINDS_MAX) return false
    this.#loggedMs.set(what, nowMs)
    return true
  }
}
