/**
 * Schedules connections round-robin when they exhaust their turn, and flushes output at the end of each event loop
 * iteration.
 *
 * One waiting connection runs between network polls, so a pipeline of a million commands delays other clients by at
 * most one turn. A connection awaiting replies from other nodes is briefly corked, so that a pipeline's replies go out
 * in one write. Timers are injected: `wake` schedules `onWake`, and `wakeSoon` schedules `onCorkTimeout`.
 */

import type { Turns, TurnTaker } from './connection.ts'

/** Every dirty connection holds a slab, so a message to thousands of clients is flushed in batches. */
const dirtyMax = 256

export class TurnQueue<Taker extends TurnTaker> implements Turns {
  readonly #wake: () => void
  readonly #wakeSoon: (() => void) | null
  #isAwaited: boolean
  #isMomentAwaited: boolean
  #waiting: Taker[]
  #next: number
  #dirty: Taker[]
  /** Connections corked until their replies are complete or the timeout fires. Some may already have been flushed. */
  #keeping: Taker[]

  /** `wakeSoon` bounds how long output is corked and must call back within 1-2 ms. Without it, output is never corked. */
  constructor(wake: () => void, wakeSoon: (() => void) | null = null) {
    this.#wake = wake
    this.#wakeSoon = wakeSoon
    this.#isAwaited = false
    this.#isMomentAwaited = false
    this.#waiting = []
    this.#next = 0
    this.#dirty = []
    this.#keeping = []
  }

  later(connection: Taker): void {
    this.#waiting.push(connection)
    this.#schedule()
  }

  dirty(connection: Taker): void {
    this.#dirty.push(connection)
    if (this.#dirty.length >= dirtyMax) this.flush()
    else this.#schedule()
  }

  /** Callback for `wake`. Returns the next connection to run, if any. */
  onWake(): Taker | undefined {
    this.#isAwaited = false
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
      if (this.#wakeSoon === null || pending.openCount === 0) this.#send(connection)
      else if (pending.hasReleasable) this.#keep(connection)
    }
  }

  /** Callback for `wakeSoon`. Flushes the connections that are still corked. */
  onMoment(): void {
    this.#isMomentAwaited = false
    const keeping = this.#keeping
    this.#keeping = []
    for (const connection of keeping)
      if (connection.isKeeping && !connection.isRunning) this.#send(connection)
  }

  #send(connection: Taker): void {
    connection.isKeeping = false
    connection.flush()
  }

  #keep(connection: Taker): void {
    if (connection.isKeeping) return
    connection.isKeeping = true
    this.#keeping.push(connection)
    if (this.#isMomentAwaited) return
    this.#isMomentAwaited = true
    this.#wakeSoon!()
  }

  #schedule(): void {
    if (this.#isAwaited) return
    this.#isAwaited = true
    this.#wake()
  }
}
