/**
 * Indexes the parked frames by the clients that have requests left in them.
 *
 * A request that waits for its slot also delays the rest of its frame. If the frame is `GET a, SET b 1` and the slot of
 * `a` is pending, then `SET b 2` in the next frame could run immediately, and would later be overwritten.
 */
import type { Session } from '../../../redis/session/session.ts'
import { Forwarded } from './forwarded-requests.ts'

const INTERNAL_CLIENT = 0

export class ParkedFrames {
  /** For each client number, in order of arrival. Different coordinators may use the same number. */
  readonly #byClient = new Map<number, Set<Session>>()
  readonly #clientsOf = new Map<Session, ReadonlySet<number>>()

  /** Does nothing if the session is not that of a frame. */
  add(session: Session): void {
    if (!(session.connection instanceof Forwarded) || this.#clientsOf.has(session)) return
    const clients = session.connection.remainingClients()
    clients.delete(INTERNAL_CLIENT)
    this.#clientsOf.set(session, clients)
    for (const client of clients) {
      this.#byClient.getOrInsert(client, new Set()).add(session)
    }
  }

  delete(session: Session): void {
    const clients = this.#clientsOf.get(session)
    if (clients === undefined) return
    this.#clientsOf.delete(session)
    for (const client of clients) {
      const frames = this.#byClient.get(client)!
      frames.delete(session)
      if (frames.size === 0) this.#byClient.delete(client)
    }
  }

  /** Returns the oldest frame that arrived before this one and has requests of the same client. */
  predecessorOf(session: Session): Session | undefined {
    const frames = this.#byClient.get(session.clientNumber)
    if (frames === undefined) return undefined
    for (const frame of frames) {
      if (frame === session) break
      if (frame.connection.remoteAddress === session.connection.remoteAddress) return frame
    }
    return undefined
  }
}
