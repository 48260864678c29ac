/**
 * Tracks active suspicions and their timers, which send reminders to the suspect and finally declare it dead.
 *
 * Each suspicion has one timer, and a confirmation schedules an earlier one. A timer has no effect if its suspicion has
 * ended, been replaced or is not yet due. The number of suspicions is bounded by the member count.
 */
import type { SwimContext } from './context.ts'
import { confirmationsWanted, suspicionMinMs, suspicionMs } from './lifeguard.ts'

export interface SuspicionHooks {
  onReminder(id: string, accuserId: string, isFirst: boolean): void
  onExpired(id: string): void
}

export class Suspicions {
  readonly #context: SwimContext
  readonly #hooks: SuspicionHooks
  readonly #byId = new Map<string, Suspicion>()

  constructor(context: SwimContext, hooks: SuspicionHooks) {
    this.#context = context
    this.#hooks = hooks
  }

  get size(): number {
    return this.#byId.size
  }

  accuserOf(id: string): string | undefined {
    return this.#byId.get(id)?.accuserId
  }

  begin(id: string, accuserId: string): void {
    const { config, members, timers } = this.#context
    const count = members.aliveCount
    const { suspicionMs, suspicionMult } = config
    const scaledMs =
      suspicionMs > 0
        ? suspicionMinMs(1, count, suspicionMs)
        : suspicionMinMs(suspicionMult, count, config.probeIntervalMs)
    const minMs = Math.min(scaledMs, Math.max(config.suspicionMinMsMax, suspicionMs))
    const wanted = confirmationsWanted(suspicionMult, count)
    const maxMs = scaledMs * config.suspicionMaxMult
    const suspicion = new Suspicion(accuserId, wanted, minMs, maxMs, timers.nowMs())
    this.#byId.set(id, suspicion)
    this.#arm(id, suspicion)
  }

  /** True if this accuser is new and counts. */
  confirm(id: string, accuserId: string): boolean {
    const suspicion = this.#byId.get(id)
    if (suspicion === undefined || !suspicion.confirm(accuserId)) return false
    this.#arm(id, suspicion)
    return true
  }

  /** True if further confirmations would not shorten the timeout. */
  isConfirmed(id: string): boolean {
    return this.#byId.get(id)?.isConfirmed ?? true
  }

  /** The suspect has replied, perhaps through a relay, but its refutation has not arrived yet: restart the suspicion. */
  onReply(id: string): void {
    if (this.#byId.size > 0) this.#byId.get(id)?.restart(this.#context.timers.nowMs())
  }

  end(id: string): void {
    this.#byId.delete(id)
  }

  /** Extends all timeouts after this process was stalled for `byMs`. */
  extendAll(byMs: number): void {
    for (const suspicion of this.#byId.values()) suspicion.extend(byMs)
  }

  clear(): void {
    this.#byId.clear()
  }

  #arm(id: string, suspicion: Suspicion): void {
    const { timers, config } = this.#context
    const nowMs = timers.nowMs()
    const nextMs = Math.max(nowMs, suspicion.nextMs(config.pingTimeoutMs))
    if (nextMs >= suspicion.armedMs) return
    suspicion.armedMs = nextMs
    timers.after(nextMs - nowMs, () => this.#onTimer(id, suspicion))
  }

  #onTimer(id: string, suspicion: Suspicion): void {
    if (this.#byId.get(id) !== suspicion) return
    const { timers, config } = this.#context
    const nowMs = timers.nowMs()
    suspicion.armedMs = Number.POSITIVE_INFINITY
    if (nowMs >= suspicion.deadlineMs) {
      this.#hooks.onExpired(id)
      return
    }
    if (nowMs >= suspicion.nextMs(config.pingTimeoutMs)) {
      const isFirst = !suspicion.hasReminded
      suspicion.markReminded(nowMs, config.pingTimeoutMs)
      this.#hooks.onReminder(id, suspicion.accuserId, isFirst)
    }
    this.#arm(id, suspicion)
  }
}

/**
 * Number of times the suspicion is resent to the suspect before it expires, in case we missed its refutation. The first
 * reminder also starts a new probe.
 */
const REMINDER_COUNT = 6

/**
 * One suspicion and its dynamic timeout (Lifeguard 4.2).
 *
 * A single accuser may itself be unhealthy, so the timeout starts at its maximum. Each other member whose own probe
 * fails shortens it, down to the minimum. Each accuser counts once. `Suspicions` owns the timers.
 */
export class Suspicion {
  readonly accuserId: string
  readonly #wanted: number
  readonly #minMs: number
  readonly #maxMs: number
  #startMs: number
  readonly #confirmerIds: string[] = []
  #remindersLeft = REMINDER_COUNT
  /** The earliest time for which the owner has set a timer. */
  armedMs = Number.POSITIVE_INFINITY

  constructor(accuserId: string, confirmationsWanted: number, minMs: number, maxMs: number, nowMs: number) {
    this.accuserId = accuserId
    this.#wanted = confirmationsWanted
    this.#minMs = minMs
    this.#maxMs = maxMs
    this.#startMs = nowMs
  }

  get deadlineMs(): number {
    return this.#startMs + suspicionMs(this.#confirmerIds.length, this.#wanted, this.#minMs, this.#maxMs)
  }

  /**
   * When the next reminder is due, or the deadline if none are left. Reminders are `gapMs` apart and end before the
   * deadline.
   */
  nextMs(gapMs: number): number {
    return this.deadlineMs - this.#remindersLeft * gapMs
  }

  /** True once the first reminder has been sent. */
  get hasReminded(): boolean {
    return this.#remindersLeft < REMINDER_COUNT
  }

  /** Marks all due reminders as sent. If the timeout was shortened, this skips the overdue ones. */
  markReminded(nowMs: number, gapMs: number): void {
    while (this.#remindersLeft > 0 && this.nextMs(gapMs) <= nowMs) this.#remindersLeft--
  }

  get isConfirmed(): boolean {
    return this.#confirmerIds.length >= this.#wanted
  }

  /** True if this confirmation counts and should be broadcast. */
  confirm(accuserId: string): boolean {
    if (this.isConfirmed) return false
    if (accuserId === this.accuserId || this.#confirmerIds.includes(accuserId)) return false
    this.#confirmerIds.push(accuserId)
    return true
  }

  /** Restarts the timeout because the suspect replied. */
  restart(nowMs: number): void {
    this.#startMs = nowMs
    this.#remindersLeft = REMINDER_COUNT
  }

  /** Excludes time during which this process was stalled. */
  extend(byMs: number): void {
    this.#startMs += byMs
  }
}
