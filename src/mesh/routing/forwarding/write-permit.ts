/**
 * A write permit as the primary sees it: the conditions under which a forwarded write may still start (fencing.ts).
 */
import { LinkFencing, NO_GENERATION } from '../../../transport/link-fencing.ts'

export class WritePermit {
  /**
   * The fencing token: this node's generation counter, which rises whenever it begins to serve slots, as last seen by the
   * coordinator.
   */
  generation = NO_GENERATION
  #deadlineMs = 0
  /** The fencing state of the link on which the request arrived. */
  #link = new LinkFencing()

  /** `deadlineMs` is a time on the monotonic clock of this node. */
  set(link: LinkFencing, generation: number, deadlineMs: number): this {
    this.#link = link
    this.generation = generation
    this.#deadlineMs = deadlineMs
    return this
  }

  /** Returns false if the deadline has passed, the link has closed, or the coordinator has revoked its permits. */
  isValidAt(nowMs: number): boolean {
    return nowMs < this.#deadlineMs && this.generation >= this.#link.minGeneration
  }
}

/** Admits no write. */
export const NO_PERMIT = new WritePermit()

/** For requests that this node sends to itself. It waits for their replies without a timeout, so it never gives them up. */
export const LOCAL_PERMIT = new WritePermit().set(
  new LinkFencing(),
  Number.POSITIVE_INFINITY,
  Number.POSITIVE_INFINITY,
)
