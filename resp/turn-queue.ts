/**
 * Turn queue [Machine]: schedules connections: those that used up their turn wait for the next one, those with output wait
 * for the end of the round.
 *
 * One waiting connection runs between two polls of the network, so a pipeline of a million commands delays other clients by
 * one turn at most. A connection with pending replies from other nodes holds its output back for a moment, so that the
 * replies of a pipeline leave in one write. There are no timers here: `wake` requests a call of `onWake`, `wakeSoon` a call
 * of `onMoment`.
 */

import type { Turns, TurnTaker } from './connection.ts'

/** Every dirty connection holds a slab, so a message to thousands of clients is sent in groups. */
const dirtyMax = 256

export class TurnQueue<Taker extends TurnTaker> implements Turns {
  readonly #wake: () => void
  readonly #wakeSoon: (() => void) | null
  #isAwaited: boolean
  #isMomentAwaited: boolean
  #waiting: Taker[]
  #next: number
  #dirty: Taker[]
  /** Connections that hold output back until it is complete or the moment has passed; some are done already. */
  #keeping: Taker[]

  /** `wakeSoon` must call back within a millisecond or two, the longest time that output is held back; without it, none is. */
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

  /** Called as requested by `wake`: returns the next connection, if any. */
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

  /** Called as requested by `wakeSoon`: sends the output that is still held back. */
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
