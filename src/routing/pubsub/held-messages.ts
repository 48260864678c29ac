/**
 * Held messages [Machine]: while replicas hold leases, a message waits until the writes before it are stable (granted-leases.ts).
 * Applications publish that a key has changed, and the subscriber reads the key at any node.
 */
import type { StableWrites } from '../../replication/ownership/context.ts'
import type { Session, SessionConnection } from '../../session/session.ts'
import { NOTHING } from '../forwarding/merge-replies.ts'

export class HeldMessages {
  readonly #leases: StableWrites
  /** The subscribers that have got a message in this round, and the place before it. */
  #places = new Map<SessionConnection, number>()

  constructor(leases: StableWrites) {
    this.#leases = leases
  }

  /** A message is about to be written to this subscriber. One that is being answered has published it, and its reply waits. */
  hold({ connection, writer }: Session): void {
    if (!this.#leases.isHolding || connection.isAnswering || this.#places.has(connection)) return
    const places = this.#places
    places.set(connection, connection.reserveReply(writer.length))
    if (places.size > 1) return
    this.#leases.whenStable(() => {
      for (const [held, place] of places) held.fillReply(place, NOTHING)
    })
  }

  /** The round has ended: later messages wait for later writes. */
  flush(): void {
    if (this.#places.size > 0) this.#places = new Map()
  }
}
