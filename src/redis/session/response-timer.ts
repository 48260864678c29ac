/**
 * Measures one client's response times. In a pipeline only the last request is timed, since its reply is sent after all
 * the others. While that reply is pending, no other request from this client is timed.
 *
 * If its last request is GET, SET or DEL:
 * - with no reply pending, the time is recorded immediately
 * - with a reply pending, it is recorded when that reply is sent
 * - if the request itself is parked, the check is repeated after it has run
 */
import type { Connection } from '../../../resp/index.ts'
import { type ResponseTimes, TIMED_COMMANDS } from '../stats/response-times.ts'
import type { Session } from './session.ts'

export class ResponseTimer {
  readonly #session: Session
  readonly #connection: Connection
  readonly #times: ResponseTimes
  readonly #nowUs: () => number
  #startUs = 0
  /** Number of requests before this turn. */
  #requestsBefore = 0
  /** The timed command as an index into TIMED_COMMANDS, or -1. */
  #kind = -1
  #isParked = false

  constructor(session: Session, connection: Connection, times: ResponseTimes, nowUs: () => number) {
    this.#session = session
    this.#connection = connection
    this.#times = times
    this.#nowUs = nowUs
  }

  onTurnStart(): void {
    this.#requestsBefore = this.#session.requestCount
  }

  /** `firstUs` is when the first request ran on this node (0 if none did), and `lastUs` is when the last one finished. */
  onTurnEnd(firstUs: number, lastUs: number): void {
    const session = this.#session
    if (this.#kind >= 0 || session.requestCount === this.#requestsBefore) return
    // Commands queued in MULTI get an immediate reply, and with CLIENT REPLY OFF there is none.
    if (session.transaction !== null || session.replyMode !== 'on') return
    this.#kind = TIMED_COMMANDS.indexOf(session.lastCommand)
    if (this.#kind < 0) return
    const ranLocally = firstUs !== 0
    this.#startUs = ranLocally ? firstUs : this.#nowUs()
    this.#recordOrWait(ranLocally ? lastUs : this.#startUs)
  }

  /** Output was written outside a turn, perhaps by a request that had to wait. */
  onDirty(): void {
    if (this.#isParked) this.#recordOrWait(this.#nowUs())
  }

  onReply(): void {
    this.#record(this.#nowUs())
  }

  #record(nowUs: number): void {
    this.#times.add(this.#kind, nowUs - this.#startUs)
    this.#kind = -1
  }

  #recordOrWait(nowUs: number): void {
    const { isBlocked, pending } = this.#connection
    this.#isParked = isBlocked
    if (isBlocked) return
    if (pending.openCount === 0) this.#record(nowUs)
    else pending.notifyOnReply(this)
  }
}
