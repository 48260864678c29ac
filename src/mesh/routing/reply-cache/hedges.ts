/**
 * Makes the cache effective on a connection that many callers share.
 *
 * A hit must not overtake its client's earlier requests. If such a read were simply forwarded, it would force the next
 * read to be forwarded too, and a busy connection would never hit again. A hedged read is therefore forwarded, but
 * served from the cache as soon as the earlier replies have arrived, provided that its entries are still valid.
 *
 * They must be the entries that the read found on arrival. A newer one could show a write that follows in the pipeline.
 */
import type { SessionConnection } from '../../../redis/session/session.ts'
import type { Fill } from './fill.ts'

/** Beyond this much unread output, the forwarded reads serve the client, because they are subject to flow control. */
const QUEUED_BYTES_MAX = 2 ** 20

export interface Hedge {
  readonly fill: Fill
  readonly placeholder: number
  readonly proofAfterMs: number
  /** Of the key that missed, or else of the last key. For the statistics. */
  readonly prefix: string
}

export interface HedgePorts {
  /** Whether the hedge's entries may be served now. */
  isValid(hedge: Hedge): boolean
  cachedReplyOf(fill: Fill): Buffer
  onEnded(hedge: Hedge, isHit: boolean): void
}

export class Hedges {
  readonly #ports: HedgePorts
  /** In request order. Each hedge has a forwarded request, so the limits of forwarding apply. */
  readonly #byConnection = new Map<SessionConnection, Hedge[]>()

  constructor(ports: HedgePorts) {
    this.#ports = ports
  }

  get isEmpty(): boolean {
    return this.#byConnection.size === 0
  }

  add(hedge: Hedge): void {
    const { connection } = hedge.fill
    const queue = this.#byConnection.get(connection)
    if (queue === undefined) this.#byConnection.set(connection, [hedge])
    else queue.push(hedge)
  }

  forget(connection: SessionConnection): void {
    this.#byConnection.delete(connection)
  }

  /** Serves the hedges that no longer have an open request before them. */
  resolve(): void {
    for (const connection of this.#byConnection.keys()) this.resolveFor(connection)
  }

  resolveFor(connection: SessionConnection): void {
    const queue = this.#byConnection.get(connection)
    if (queue === undefined) return
    let count = 0
    while (count < queue.length && this.#tryEnd(queue[count]!)) count++
    if (count === queue.length) this.#byConnection.delete(connection)
    else if (count > 0) queue.splice(0, count)
  }

  #tryEnd(hedge: Hedge): boolean {
    const { fill, placeholder } = hedge
    const { connection } = fill
    if (!fill.hasReplied && connection.firstOpenReply !== placeholder) return false
    const isHit = !fill.hasReplied && connection.queuedBytes < QUEUED_BYTES_MAX && this.#ports.isValid(hedge)
    if (isHit) fill.fillReply(placeholder, this.#ports.cachedReplyOf(fill))
    this.#ports.onEnded(hedge, isHit)
    return true
  }
}
