/**
 * Reserves a position in a client's output for a reply that is produced asynchronously. `hold` also pauses the client
 * until then, for cases where later requests must not overtake this one.
 */
import { assertionFailed } from '../../runtime/assertion.ts'
import type { Session } from './session.ts'

/** Fills a placeholder without adding to the output. */
export const NOTHING = Buffer.alloc(0)

export class ReplyPlaceholder {
  readonly #session: Session
  readonly #placeholder: number
  readonly #isMuted: boolean
  readonly #request: number
  #isHolding = false
  #isFilled = false

  constructor(session: Session) {
    this.#session = session
    this.#isMuted = session.replyMode !== 'on'
    this.#request = session.requestCount
    this.#placeholder = session.connection.reserveReply()
  }

  /** Blocks further requests from this client until the reply is filled in. */
  hold(): void {
    if (this.#isHolding || this.#isFilled) return
    // A later request has already arrived. It may be parked, and unblocking in `fill` would let the next one displace
    // it.
    if (this.#session.requestCount !== this.#request) return
    this.#isHolding = true
    this.#session.isBlocked = true
    this.#session.connection.block()
  }

  /** `reply` is one buffer or a list of chunks. */
  fill(reply: Buffer | readonly Buffer[]): void {
    if (this.#isFilled) assertionFailed('Each request gets one reply.', { place: this.#placeholder })
    this.#isFilled = true
    const { connection } = this.#session
    if (this.#isMuted) connection.fillReply(this.#placeholder, NOTHING)
    else if (Buffer.isBuffer(reply)) connection.fillReply(this.#placeholder, reply)
    else connection.fillChunks(this.#placeholder, reply)
    if (!this.#isHolding) return
    this.#session.isBlocked = false
    connection.unblock()
  }
}
