/**
 * Slow subscribers [Machine]: subscribers that have not read the long messages sent to them. The node stops
 * reading from a publisher of long messages until these subscribers have caught up, on this node and on others.
 *
 * A long message costs its publisher one request, but costs the node one write for each
 * subscriber, without waiting for the subscriber. So a fast publisher would fill the subscribers'
 * output up to the limit of class `pubsub`, and healthy clients would be disconnected.
 *
 * A publisher waits for a subscriber at most WAIT_MS_MAX from the moment the subscriber fell
 * behind. After that the output limit applies to the subscriber, as in Redis.
 */
import type { Session } from './session.ts'

/** The soft limit of `pubsub`, which allows this many unread bytes for a minute. */
export const BEHIND_BYTES = 8 * 2 ** 20
export const WAIT_MS_MAX = 1000

export class SlowListeners {
  /** When each subscriber fell behind; NaN until the next tick. */
  readonly #behind = new Map<Session, number>()
  #waiting: (() => void)[] = []
  #areAwaited = false

  /** A long message was written to this session. */
  onWritten(session: Session): void {
    if (session.connection.queuedBytes < BEHIND_BYTES || this.#behind.has(session)) return
    this.#behind.set(session, Number.NaN)
    this.#areAwaited = true
  }

  /** The kernel has taken output of this session. */
  onDrain(session: Session): void {
    if (this.#behind.size > 0 && session.connection.queuedBytes < BEHIND_BYTES / 2) this.forget(session)
  }

  /** The session has closed or caught up. */
  forget(session: Session): void {
    if (this.#behind.delete(session)) this.#judge()
  }

  onTick(nowMs: number): void {
    if (this.#behind.size === 0) return
    for (const [session, sinceMs] of this.#behind) {
      if (Number.isNaN(sinceMs)) this.#behind.set(session, nowMs)
      else if (nowMs - sinceMs >= WAIT_MS_MAX) this.#behind.set(session, Number.NEGATIVE_INFINITY)
    }
    this.#judge()
  }

  /** Stops reading from a publisher until all slow subscribers have caught up or used up their time. */
  holdBack(publisher: Session): void {
    if (!this.#areAwaited) return
    publisher.connection.hold()
    this.whenCaughtUp(() => publisher.connection.release())
  }

  /** Calls `done`, now or later, when publishers need not wait for any subscriber. */
  whenCaughtUp(done: () => void): void {
    if (this.#areAwaited) this.#waiting.push(done)
    else done()
  }

  #judge(): void {
    this.#areAwaited = false
    for (const sinceMs of this.#behind.values()) {
      if (sinceMs !== Number.NEGATIVE_INFINITY) this.#areAwaited = true
    }
    if (this.#areAwaited) return
    const waiting = this.#waiting
    this.#waiting = []
    for (const done of waiting) done()
  }
}
