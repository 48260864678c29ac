/**
 * While replicas hold read leases, delays a pub/sub message until the preceding writes are visible, meaning that all
 * those replicas have them (granted-leases.ts). This matters because applications publish that a key has changed, and
 * the subscriber may then read it from any node.
 */

import { NOTHING } from '../../../redis/session/reply-placeholder.ts'
import type { Session, SessionConnection } from '../../../redis/session/session.ts'
import type { GrantedLeases } from '../../replication/leases/granted-leases.ts'

export class MessageGate {
  readonly #grantedLeases: Pick<GrantedLeases, 'isHolding' | 'whenVisible'>
  /** Subscribers that got a message in this event loop iteration, with the placeholder that holds it back. */
  #placeholders = new Map<SessionConnection, number>()

  constructor(grantedLeases: Pick<GrantedLeases, 'isHolding' | 'whenVisible'>) {
    this.#grantedLeases = grantedLeases
  }

  /**
   * Call before writing a message to a subscriber. A connection that is currently being served is the publisher, whose
   * reply is already held.
   */
  hold({ connection, writer }: Session): void {
    if (!this.#grantedLeases.isHolding || connection.isReplying || this.#placeholders.has(connection)) return
    const placeholders = this.#placeholders
    placeholders.set(connection, connection.reserveReply(writer.length))
    if (placeholders.size > 1) return
    this.#grantedLeases.whenVisible(() => {
      for (const [held, placeholder] of placeholders) held.fillReply(placeholder, NOTHING)
    })
  }

  /** Called at the end of each event loop iteration, so that later messages wait for later writes. */
  flush(): void {
    if (this.#placeholders.size > 0) this.#placeholders = new Map()
  }
}
