/**
 * Answer timer [Machine]: measures how long one client waits for its replies. Of requests that
 * arrive together the last one is timed: its reply leaves when all of them are answered. While a
 * reply is pending, no other request of this client is timed.
 *
 *   turn begins -> its last request is GET, SET or DEL -> no reply is pending         -> counted
 *                                                      -> a reply waits for others    -> counted when that reply has left
 *                                                      -> the request itself waits    -> checked again after it has run
 */
import type { Connection } from '../../resp/index.ts'
import { type AnswerTimes, TIMED_COMMANDS } from './answer-times.ts'
import type { Session } from './session.ts'

export class AnswerTimer {
  readonly #session: Session
  readonly #connection: Connection
  readonly #times: AnswerTimes
  readonly #nowUs: () => number
  #startUs = 0
  /** Number of requests before this turn. */
  #requestsBefore = 0
  /** The timed command as an index into TIMED_COMMANDS, or -1. */
  #kind = -1
  #isParked = false

  constructor(session: Session, connection: Connection, times: AnswerTimes, nowUs: () => number) {
    this.#session = session
    this.#connection = connection
    this.#times = times
    this.#nowUs = nowUs
  }

  onTurnStart(): void {
    this.#requestsBefore = this.#session.requestCount
  }

  /** Clock readings in microseconds: when the first request ran on this node (0: none did), and when the last one had run. */
  onTurnEnd(firstUs: number, lastUs: number): void {
    const session = this.#session
    if (this.#kind >= 0 || session.requestCount === this.#requestsBefore) return
    // Queued commands (MULTI) are answered at once; with CLIENT REPLY OFF there is no reply.
    if (session.transaction !== null || session.replyMode !== 'on') return
    this.#kind = TIMED_COMMANDS.indexOf(session.lastCommand)
    if (this.#kind < 0) return
    const isHere = firstUs !== 0
    this.#startUs = isHere ? firstUs : this.#nowUs()
    this.#expect(isHere ? lastUs : this.#startUs)
  }

  /** Output was written outside a turn, perhaps by a request that had to wait. */
  onDirty(): void {
    if (this.#isParked) this.#expect(this.#nowUs())
  }

  onReply(): void {
    this.#note(this.#nowUs())
  }

  #note(nowUs: number): void {
    this.#times.add(this.#kind, nowUs - this.#startUs)
    this.#kind = -1
  }

  #expect(nowUs: number): void {
    const { isBlocked, pending } = this.#connection
    this.#isParked = isBlocked
    if (isBlocked) return
    if (pending.openCount === 0) this.#note(nowUs)
    else pending.notifyOnReply(this)
  }
}
