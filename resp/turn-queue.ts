/**
 * Schedules connections round-robin when they exhaust their turn (a bounded batch of requests), and flushes output at
 * the end of each event loop iteration.
 *
 * One waiting connection runs between network polls, so a pipeline of a million commands delays other clients by at
 * most one turn. A connection awaiting replies from other nodes is briefly corked (its output is held back), so that a
 * pipeline's replies go out in one write. A client that keeps sending meanwhile is not corked, because its replies may never be
 * complete, and each would wait for the timeout. Timers are injected: `wake` schedules `onWake`, and `wakeSoon` schedules
 * `onCorkTimeout`.
 */

import type { Schedulable, TurnScheduler } from './connection.ts'

/**
 * Every connection with unflushed output holds a pooled buffer, so a message to thousands of clients is flushed in
 * batches.
 */
const dirtyMax = 256

export class TurnQueue<Conn extends Schedulable> implements TurnScheduler {
  readonly #wake: () => void
  readonly #wakeSoon: (() => void) | null
  #isWakeScheduled: boolean
  #isCorkTimerArmed: boolean
  #waiting: Conn[]
  #next: number
  #dirty: Conn[]
  /** Connections corked until their replies are complete or the timeout fires. Some may already have been flushed. */
  #corked: Conn[]
  #lastSenderId: number

  /** `wakeSoon` bounds how long output is corked and must call back within 1-2 ms. Without it, output is never corked. */
  constructor(wake: () => void, wakeSoon: (() => void) | null = null) {
    this.#wake = wake
    this.#wakeSoon = wakeSoon
    this.#isWakeScheduled = false
    this.#isCorkTimerArmed = false
    this.#waiting = []
    this.#next = 0
    this.#dirty = []
    this.#corked = []
    this.#lastSenderId = -1
  }

  /**
   * Call when a client connects or sends. Returns true if the previous such event was also this client's. It is then probably the only
   * active one, and waiting for the end of the iteration would only delay its replies.
   */
  noteSender({ id }: Conn): boolean {
    const isOnlySender = id === this.#lastSenderId
    this.#lastSenderId = id
    return isOnlySender
  }

  later(connection: Conn): void {
    this.#waiting.push(connection)
    this.#schedule()
  }

  dirty(connection: Conn): void {
    this.#dirty.push(connection)
    if (this.#dirty.length >= dirtyMax) this.flush()
    else this.#schedule()
  }

  /** Callback for `wake`. Returns the next connection to run, if any. */
  onWake(): Conn | undefined {
    this.#isWakeScheduled = false
    const connection = this.#waiting[this.#next]
    if (connection === undefined) return undefined
    this.#next++
    if (this.#next === this.#waiting.length) {
      this.#waiting = []
      this.#next = 0
    } else {
      if (this.#next >= 1024) {
        this.#waiting = this.#waiting.slice(this.#next)
        this.#next = 0
      }
      this.#schedule()
    }
    return connection
  }

  /** Sends output written outside of requests. A connection in the middle of a reply sends its output itself. */
  flush(): void {
    while (this.#dirty.length > 0) {
      const connection = this.#dirty.pop()!
      connection.isDirty = false
      if (connection.isRunning) continue
      const { pending } = connection
      if (this.#wakeSoon === null || pending.openCount === 0 || connection.isStreaming) this.#send(connection)
      else if (pending.hasReleasable) this.#cork(connection)
    }
  }

  /** Callback for `wakeSoon`. Flushes the connections that are still corked. */
  onCorkTimeout(): void {
    this.#isCorkTimerArmed = false
    const corked = this.#corked
    this.#corked = []
    for (const connection of corked) if (connection.isCorked && !connection.isRunning) this.#send(connection)
  }

  #send(connection: Conn): void {
    connection.isCorked = false
    connection.flush()
  }

  #cork(connection: Conn): void {
    if (connection.isCorked) return
    connection.isCorked = true
    this.#corked.push(connection)
    if (this.#isCorkTimerArmed) return
    this.#isCorkTimerArmed = true
    this.#wakeSoon!()
  }

  #schedule(): void {
    if (this.#isWakeScheduled) return
    this.#isWakeScheduled = true
    this.#wake()
  }
}
