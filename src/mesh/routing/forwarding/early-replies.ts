/**
 * Tracks early replies: replies to forwarded requests that the primary sends before the writes are committed.
 *
 *   coordinator -- forward --> primary -- entry n, then replies "valid if entry n was applied" --> coordinator
 *
 * If the coordinator owns the slots, its copy and the primary's form a quorum. It then knows immediately that the
 * writes are committed, and can reply to the client without waiting for its acknowledgment to reach the primary. A
 * coordinator that could not apply the entry queries the outcome. Replies to committed writes are discarded here; the
 * others are kept for that query.
 */

import { NOTHING } from '../../../redis/session/reply-placeholder.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import { SequenceMap } from '../../../transport/sequence-map.ts'
import type { RespondForwarded } from './forwarded-requests.ts'

/** Numbers start at the wall clock * 1000, above those used before a restart: no node sends that many early replies per ms. */
const NUMBERS_PER_MS = 1000

export class EarlyReplies {
  readonly limits = { uncommittedMax: 1024 }
  /** Early replies whose outcome is pending. The value is the responder for the coordinator's query, if one has arrived. */
  readonly #pending = new SequenceMap<RespondForwarded | null>()
  /** Corrected replies for writes that failed to commit, oldest first. */
  readonly #uncommitted = new Map<number, Buffer>()
  #last: number
  /** Outcomes up to this number have been discarded. */
  #purgedUpTo: number

  constructor(wallMs: number) {
    this.#last = Math.floor(wallMs) * NUMBERS_PER_MS
    this.#purgedUpTo = this.#last
  }

  /** Registers an early reply and returns the number by which the coordinator can query its outcome. */
  open(): number {
    this.#pending.add(++this.#last, null)
    return this.#last
  }

  /** Records the outcome. An empty `body` means the early replies were correct; undefined means the outcome is unknown. */
  complete(number: number, body: Buffer | undefined, length: number): void {
    const respond = this.#pending.take(number)
    if (respond === undefined) assertionFailed('Early replies get one outcome.', { number })
    if (respond) return respond(body, length)
    if (body !== undefined && length === 0) return
    this.#uncommitted.set(number, body === undefined ? NOTHING : Buffer.from(body.subarray(0, length)))
    if (this.#uncommitted.size <= this.limits.uncommittedMax) return
    const [oldest] = this.#uncommitted.keys()
    this.#uncommitted.delete(oldest!)
    this.#purgedUpTo = oldest!
  }

  /** Responds once the outcome is decided: empty body if the early replies were right, `undefined` if it is no longer known. */
  awaitOutcome(number: number, respond: RespondForwarded): void {
    if (this.#pending.take(number) !== undefined) return this.#pending.add(number, respond)
    const replies = this.#uncommitted.get(number)
    if (replies !== undefined) respond(replies.length === 0 ? undefined : replies, replies.length)
    else if (number <= this.#purgedUpTo || number > this.#last) respond(undefined, 0)
    else respond(NOTHING, 0)
  }
}
