/**
 * Reply placeholder [Machine]: reserves the place of a client's reply while the reply is being gathered. `hold` stops the
 * client's next requests until then, where they must not overtake this one.
 */
import { assertionFailed } from '../assertion.ts'
import type { Session } from './session.ts'

const NOTHING = Buffer.alloc(0)

export class ReplyPlaceholder {
  readonly #session: Session
  readonly #place: number
  readonly #isMuted: boolean
  readonly #request: number
  #isHolding = false
  #isFilled = false

  constructor(session: Session) {
    this.#session = session
    this.#isMuted = session.replyMode !== 'on'
    this.#request = session.requestCount
    this.#place = session.connection.reserveReply()
  }

  /** No further request of this client runs before the reply is there. */
  hold(): void {
    if (this.#isHolding || this.#isFilled) return
    // Too late: a later request has arrived. It may be parked, and `fill` would let the next one take its place.
    if (this.#session.requestCount !== this.#request) return
    this.#isHolding = true
    this.#session.isBlocked = true
    this.#session.connection.block()
  }

  /** `reply`: in one buffer, or in pieces. */
  fill(reply: Buffer | readonly Buffer[]): void {
    if (this.#isFilled) assertionFailed('Each request gets one reply.', { place: this.#place })
    this.#isFilled = true
    const { connection } = this.#session
    if (this.#isMuted) connection.fillReply(this.#place, NOTHING)
    else if (Buffer.isBuffer(reply)) connection.fillReply(this.#place, reply)
    else connection.fillPieces(this.#place, reply)
    if (!this.#isHolding) return
    this.#session.isBlocked = false
    connection.unblock()
  }
}
