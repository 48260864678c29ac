/**
 * Asks [Machine]: the requests of one link that wait for a reply. An ask is a request to a peer that expects a reply.
 *
 * Its number is unique among all links of a node, so an ask can move to another link together with its frame.
 * Deadlines are checked on ticks, and only when the earliest one may have passed. So no ask needs a timer of its own.
 */
import type { Answered } from './link-ports.ts'
import type { VerbRow } from './verbs.ts'

export interface Ask {
  readonly correlation: number
  readonly verb: VerbRow
  readonly bytes: number
  readonly sentAtMs: number
  /** A point in time; Infinity: wait as long as the link lives. Measured by the client clock if the verb `isPatient`. */
  readonly deadlineAtMs: number
  readonly answered: Answered
}

/** Numbers of asks: 1 to 2^32 - 1, then again from 1. */
export class Correlations {
  #last: number

  constructor(last = 0) {
    this.#last = last
  }

  next(): number {
    this.#last = this.#last === 0xffffffff ? 1 : this.#last + 1
    return this.#last
  }
}

/** Was `number` given out after `other`? Numbers wrap around, so the one that is less far ahead of the other is the later one. */
export function isAfter(number: number, other: number): boolean {
  return ((number - other) | 0) > 0
}

export class Asks {
  bytes: number
  readonly #waiting: Map<number, Ask>
  /** No deadline is earlier than this. */
  #earliestAtMs: number

  constructor() {
    this.bytes = 0
    this.#waiting = new Map()
    this.#earliestAtMs = Number.POSITIVE_INFINITY
  }

  get count(): number {
    return this.#waiting.size
  }

  has(correlation: number): boolean {
    return this.#waiting.has(correlation)
  }

  add(ask: Ask): void {
    this.#waiting.set(ask.correlation, ask)
    this.bytes += ask.bytes
    if (ask.deadlineAtMs < this.#earliestAtMs) this.#earliestAtMs = ask.deadlineAtMs
  }

  take(correlation: number): Ask | undefined {
    const ask = this.#waiting.get(correlation)
    if (ask === undefined) return undefined
    this.#waiting.delete(correlation)
    this.bytes -= ask.bytes
    return ask
  }

  /** Removes the asks whose deadline has passed. */
  takeExpired(nowMs: number, patientMs: number, into: (ask: Ask) => void): void {
    // The client clock (`patientMs`) is never ahead of the monotonic clock.
    if (nowMs < this.#earliestAtMs) return
    let earliestAtMs = Number.POSITIVE_INFINITY
    for (const ask of this.#waiting.values()) {
      if (ask.deadlineAtMs <= (ask.verb.isPatient === true ? patientMs : nowMs)) {
        this.take(ask.correlation)
        into(ask)
      } else if (ask.deadlineAtMs < earliestAtMs) {
        earliestAtMs = ask.deadlineAtMs
      }
    }
    this.#earliestAtMs = earliestAtMs
  }

  takeAll(into: (ask: Ask) => void): void {
    for (const ask of this.#waiting.values()) into(ask)
    this.#waiting.clear()
    this.bytes = 0
    this.#earliestAtMs = Number.POSITIVE_INFINITY
  }
}
