/**
 * Client conversation [Machine]: receives the requests of one client connection, and begins and ends the turns of all parts
 * that work on the reply. It is a class because object literals made for each connection would differ in shape, and every
 * request would pay for slower member lookups.
 */
import type { Args, Conversation, RequestScan } from '../../resp/index.ts'
import type { Dispatch } from '../commands/dispatch.ts'
import type { Executor } from '../commands/execute.ts'
import type { AnswerTimer } from '../session/answer-timer.ts'
import type { NodeState } from '../session/node-state.ts'
import type { Session } from '../session/session.ts'
import type { LookAhead } from '../store/index/look-ahead.ts'

export class ClientConversation implements Conversation {
  readonly #session: Session
  readonly #state: NodeState
  readonly #ahead: LookAhead
  readonly #dispatch: Dispatch
  readonly #executor: Executor
  readonly #timer: AnswerTimer

  constructor(
    session: Session,
    state: NodeState,
    ahead: LookAhead,
    dispatch: Dispatch,
    executor: Executor,
    timer: AnswerTimer,
  ) {
    this.#session = session
    this.#state = state
    this.#ahead = ahead
    this.#dispatch = dispatch
    this.#executor = executor
    this.#timer = timer
  }

  get isAuthenticated(): boolean {
    return this.#session.isAuthenticated
  }

  onTurnStart(nowMs: number): void {
    this.#state.idleMode.end()
    this.#session.lastActiveMs = nowMs
    this.#timer.onTurnStart()
    this.#executor.firstUs = 0
    this.#executor.beginTurn(nowMs)
    this.#state.router?.onTurnStart()
    this.#session.maySuspend = true
  }

  onTurnEnd(): void {
    this.#session.maySuspend = false
    this.#executor.endTurn()
    this.#ahead.forget()
    this.#state.router?.onTurnEnd(this.#session)
    this.#timer.onTurnEnd(this.#executor.firstUs, this.#executor.lastUs)
  }

  onAhead(scan: RequestScan): void {
    this.#ahead.expect(scan)
  }

  onRequest(args: Args): void {
    this.#dispatch.onRequest(this.#session, args)
  }

  onDrain(): void {
    this.#state.channels.slow.onDrain(this.#session)
  }

  onClose(): void {
    const state = this.#state
    const session = this.#session
    session.tracer?.onClose?.()
    state.clients.remove(session)
    state.channels.forget(session)
    state.watches.unwatch(session)
    state.waiters.forget(session)
    state.monitors.remove(session)
    state.router?.forget(session)
  }
}
