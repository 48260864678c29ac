/**
 * Holds back a node's requests while the mesh agrees on the version of a flush.
 *
 * A flush deletes by version, and the highest version of any node wins. Suppose that the primary clears its copy at
 * version 10 and then runs a transaction with versions 11 and 12, while a replica picks 11. The flush would remove half
 * of the transaction. No choice of version avoids the problem, because a write above it may have read a value below it.
 * So a node runs no requests from the drain until it knows the final version: every earlier write is below that version,
 * and every later one is above it, whatever the clocks say.
 *
 * A hold expires, because a frozen node must not stop the others. The flush then still removes every earlier write, but
 * may remove only some of the concurrent ones. Holding for longer would not close this gap: a stalled node clears its
 * copy at a version of its own, and recovery spreads that version even if the coordinator has given up. Closing it would
 * take a flush that each slot's primary replicates like a write, under its term.
 */
import type { RoutingDeps } from '../forwarding/routing-deps.ts'

/** Per phase. The longest phase takes two round trips and a disk sync. */
const HOLD_MS = 500

export class FlushHolds {
  readonly #deps: RoutingDeps
  /** The number of each coordinator's latest hold. A coordinator's own hold keeps it from starting a second flush. */
  readonly #byCoordinator = new Map<string, number>()
  #lastHoldNumber = 0

  constructor(deps: RoutingDeps) {
    this.#deps = deps
  }

  /** Starts or renews a hold. */
  hold(coordinatorId: string): void {
    const holdNumber = ++this.#lastHoldNumber
    this.#byCoordinator.set(coordinatorId, holdNumber)
    this.#deps.parking.hold()
    this.#deps.clock.after(HOLD_MS, () => {
      if (this.#byCoordinator.get(coordinatorId) === holdNumber) this.release(coordinatorId)
    })
  }

  /** Lets requests that were just released run first. Otherwise back-to-back flushes would starve them. */
  afterReleased(run: () => void): void {
    const { node, parking } = this.#deps
    if (parking.isHoldEnding) this.#deps.soon(() => node.pause.run('request', run))
    else run()
  }

  release(coordinatorId: string): void {
    if (this.#byCoordinator.delete(coordinatorId) && this.#byCoordinator.size === 0)
      this.#deps.parking.endHold()
  }
}
