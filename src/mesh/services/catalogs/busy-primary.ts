/**
 * In single-primary mode, extends a long script's -BUSY to the requests that other nodes would answer by themselves:
 * PING, and commands that are queued in a transaction.
 *
 * The primary's notice is only a hint, because a client may learn of the script's end before this node does. A request
 * is therefore held, and gets -BUSY only if the primary confirms it in a query that was sent after the request arrived.
 * Any other outcome, including a timeout, ends the state until the next notice.
 */

import type { NodeState } from '../../../redis/session/node-state.ts'
import type { RemoteScript } from '../../../redis/session/scripting.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { EMPTY_BODY } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'

export interface BusyPrimaryDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly node: NodeState
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly dispatch: { retryHeld(): void }
  wake(): void
}

const NOTICE_INTERVAL_MS = 500
const QUERY_DEADLINE_MS = 1000

export class BusyPrimary implements RemoteScript {
  readonly #deps: BusyPrimaryDeps
  #nextNoticeMs = 0
  #primaryId = ''
  /** The clients that wait for the next query. */
  #waiting = new Set<Session>()
  /** The clients that the query in flight covers, or null if there is none. */
  #covered: Set<Session> | null = null
  /** Set only while the covered requests are dispatched again. */
  #confirmedError: string | undefined

  constructor(deps: BusyPrimaryDeps) {
    const { handlers, node } = deps
    this.#deps = deps
    handlers.bind('script-busy', ({ peer }) => {
      if (!this.#isPrimary(peer.id)) return
      this.#primaryId = peer.id
      node.scripting.remote = this
    })
    handlers.bind('busy-error', (from, { correlation }) => {
      const { long } = node.scripting
      const error = long?.isBusy ? long.busyError : ''
      // The peer will forget the last notice, so the next script must be announced without delay.
      if (error === '') this.#nextNoticeMs = 0
      from.reply(correlation, [error], EMPTY_BODY)
    })
  }

  announce(): void {
    const { clock, pool, roles, wake } = this.#deps
    const nowMs = clock.monotonicMs()
    if (!roles.isSinglePrimary || nowMs < this.#nextNoticeMs) return
    this.#nextNoticeMs = nowMs + NOTICE_INTERVAL_MS
    for (const peerId of pool.upIds()) pool.send(peerId, verbs.scriptBusy, [], EMPTY_BODY)
    wake()
  }

  confirmBusy(session: Session): string | undefined {
    if (this.#covered?.has(session)) return this.#confirmedError
    // Earlier replies come first: one of them may be that of the script.
    if ((session.connection.firstOpenReply ?? -1) === -1) this.#waiting.add(session)
    this.poll()
    return undefined
  }

  /** Also called on every tick, so that the state ends without a client having to wait for it. */
  poll(): void {
    const { node, pool, wake } = this.#deps
    if (node.scripting.remote === null || this.#covered !== null) return
    const peerId = this.#primaryId
    this.#covered = this.#waiting
    this.#waiting = new Set()
    pool.request(peerId, verbs.busyError, [], EMPTY_BODY, QUERY_DEADLINE_MS, (outcome) =>
      this.#onOutcome(outcome.kind === 'reply' && this.#isPrimary(peerId) ? outcome.fields[0] : ''),
    )
    wake()
  }

  #onOutcome(error: string): void {
    const { dispatch, node, wake } = this.#deps
    if (error === '') node.scripting.remote = null
    else this.#confirmedError = error
    // The clients that are still held register again.
    this.#waiting.clear()
    dispatch.retryHeld()
    this.#confirmedError = undefined
    this.#covered = null
    if (this.#waiting.size > 0) this.poll()
    wake()
  }

  #isPrimary(peerId: string): boolean {
    const { roles } = this.#deps
    return roles.isSinglePrimary && roles.primaryId(0) === peerId
  }
}
