/**
 * Tracks early replies: replies to forwarded requests that the primary sends before the writes are committed.
 *
 *   coordinator -- forward --> primary -- effects, then replies "valid if batch n was applied" --> coordinator
 *
 * If the coordinator owns the slots, its copy and the primary's form a quorum. It then knows immediately that the
 * writes are committed, and can reply to the client without waiting for its acknowledgment to reach the primary. A
 * coordinator that could not apply the batch queries the outcome. Replies to committed writes are discarded here; the
 * others are kept for that query.
 */

import { assertionFailed } from '../../assertion.ts'
import { Numbered } from '../../transport/numbered.ts'
import type { RespondForwarded } from './forwarded-requests.ts'
import { NOTHING } from './merge-replies.ts'

/** Numbers start at the wall clock * 1000, above those used before a restart: no node sends that many early replies per ms. */
const PER_MS = 1000

export class EarlyReplies {
  readonly limits = { unconfirmedMax: 1024 }
  /** Early replies whose outcome is pending. The value is the responder for the coordinator's query, if one has arrived. */
  readonly #open = new Numbered<RespondForwarded | null>()
  /** Corrected replies for writes that failed to commit, oldest first. */
  readonly #unconfirmed = new Map<number, Buffer>()
  #last: number
  /** Outcomes up to this number have been discarded. */
  #purgedUpTo: number

  constructor(wallMs: number) {
    this.#last = Math.floor(wallMs) * PER_MS
    this.#purgedUpTo = this.#last
  }

  /** Registers an early reply and returns the number by which the coordinator can query its outcome. */
  open(): number {
    this.#open.add(++this.#last, null)
    return this.#last
  }

  /** Records the outcome. An empty `body` means the early replies were correct; undefined means the outcome is unknown. */
  complete(number: number, body: Buffer | undefined, length: number): void {
    const respond = this.#open.take(number)
    if (respond === undefined) assertionFailed('Early replies get one outcome.', { number })
    if (respond) return respond(body, length)
    if (body !== undefined && length === 0) return
    this.#unconfirmed.set(number, body === undefined ? NOTHING : Buffer.from(body.subarray(0, length)))
    if (this.#unconfirmed.size <= this.limits.unconfirmedMax) return
    const [oldest] = this.#unconfirmed.keys()
    this.#unconfirmed.delete(oldest!)
    this.#purgedUpTo = oldest!
  }

  /** Responds once the outcome is decided: empty body if the early replies were right, `undefined` if it is no longer known. */
  awaitOutcome(number: number, respond: RespondForwarded): void {
    if (this.#open.take(number) !== undefined) return this.#open.add(number, respond)
    const replies = this.#unconfirmed.get(number)
    if (replies !== undefined) respond(replies.length === 0 ? undefined : replies, replies.length)
    else if (number <= this.#purgedUpTo || number > this.#last) respond(undefined, 0)
    else respond(NOTHING, 0)
  }
}
