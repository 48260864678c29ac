/**
 * Implements leadership transfer (Raft thesis, 3.10), so that slots change primary without client errors. Before
 * claiming slots (starting an election for them), the new primary asks any node that may still be serving them to
 * yield:
 *
 *   new primary                  old primary
 *   yield -------------------->  stops serving the slots in which the new primary ranks higher
 *                                waits until its in-flight writes are committed
 *   claims the slots  <--------  done
 *
 * Without this, owners would elect the new primary and then reject the old primary's in-flight writes and ReadIndex
 * requests, and its clients would get -TIMEOUT. The claim therefore also waits for an old primary that is busy or
 * briefly stalled, since on resuming it runs the requests buffered in its sockets before learning of the change. It is
 * deposed without yielding (claims.ts) only if it becomes unreachable, or after YIELD_MS.
 */

import { assertionFailed } from '../../assertion.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerContext, StableWrites } from '../ownership/context.ts'
import { RECOVERING, SERVING } from '../ownership/slot-roles.ts'
import type { ReadIndex } from '../reads/read-index.ts'
import type { Batches } from '../writes/batches.ts'
import { Barrier } from '../writes/reply-barrier.ts'

export interface LeadershipTransferDeps extends OwnerContext {
  readonly leases: StableWrites
  readonly batches: Batches
  readonly readIndex: ReadIndex
  /** This peer has recovered all its slots, and may become a primary. */
  onReady(peerId: string): void
  /** The old primaries have finished with these slots, or do not reply: their owners can be queried. */
  onTakenOver(slots: readonly number[]): void
}

/** How long recovery waits for nodes other than the old primary, and for a node to learn of the ownership change. */
export const TAKE_OVER_MS = 500
/**
 * Time the old primary has to drain, not counting periods when a node is busy. Its writes have timed out by then
 * (batches.ts).
 */
const YIELD_MS = 2000
/** Delay before retrying a node that has not seen the ownership change yet. */
const RETRY_INTERVAL_MS = 20

export class LeadershipTransfer {
  readonly #deps: LeadershipTransferDeps
  /** Slots to be taken over, by the list of nodes that may still serve them. */
  readonly #slots = new Map<readonly string[], number[]>()
  /** Callbacks waiting on each node's in-flight yield request. */
  readonly #pending = new Map<string, (() => void)[]>()

  constructor(deps: LeadershipTransferDeps) {
    this.#deps = deps
    deps.handlers.bind('yield', (from, { correlation, fields }) => {
      const [fingerprint, isReady] = fields
      const { id } = from.peer
      // The sender reports its readiness ahead of gossip, so two nodes that become ready simultaneously do not both
      // claim a slot.
      if (isReady) this.#deps.onReady(id)
      if (fingerprint !== this.#deps.fingerprint()) return from.fail(correlation, 'placement differs')
      if (isReady) this.#yieldTo(id)
      const reply = (): void => from.reply(correlation, [])
      this.#drain(() => deps.leases.whenStable(reply))
    })
  }

  /** Queues a takeover of slots [start, end), which `servers` (possibly including this node) may still be serving. */
  takeOver(start: number, end: number, servers: readonly string[]): void {
    let slots = this.#slots.get(servers)
    if (slots === undefined) {
      this.#slots.set(servers, (slots = []))
      this.#deps.wake()
    }
    for (let slot = start; slot < end; slot++) slots.push(slot)
  }

  /**
   * Whether this old primary's reply is outstanding. An empty `id` means that the old primary is unknown, and matches
   * any ready node. One that is still catching up serves nothing, but could block all clients for as long as it is busy.
   */
  isYielding(id: string): boolean {
    if (id !== '') return this.#pending.has(id)
    for (const peerId of this.#pending.keys()) if (this.#deps.roles.mayBePrimary(peerId)) return true
    return false
  }

  /** Sends one yield request per node at the end of an event loop iteration. */
  flush(): void {
    if (this.#slots.size === 0) return
    const { isPeerAlive, roles, selfId } = this.#deps
    const placement = this.#deps.fingerprint()
    const groups = [...this.#slots]
    this.#slots.clear()
    for (const [servers, slots] of groups) {
      const ids = servers.filter((id) => id === selfId || isPeerAlive(id) || roles.isWithdrawn(id))
      let left = Math.max(1, ids.length)
      const onDone = (): void => {
        if (--left < 0) assertionFailed('Each old primary yields once.')
        // If ownership has changed again, recovery of these slots has already restarted.
        if (left === 0 && placement === this.#deps.fingerprint()) this.#deps.onTakenOver(slots)
      }
      if (ids.length === 0) onDone()
      for (const id of ids) this.#requestOnce(id, onDone)
    }
  }

  #requestOnce(id: string, done: () => void): void {
    const waiting = this.#pending.get(id)
    if (waiting !== undefined) return void waiting.push(done)
    if (id === this.#deps.selfId) return this.#drain(done)
    const callbacks = [done]
    this.#pending.set(id, callbacks)
    this.#request(id, TAKE_OVER_MS, () => {
      this.#pending.delete(id)
      for (const callback of callbacks) callback()
    })
  }

  /** Retries for up to `remainingMs` if the node refuses. */
  #request(id: string, remainingMs: number, done: () => void): void {
    const retry = (): void => this.#request(id, remainingMs - RETRY_INTERVAL_MS, done)
    const { clock, fingerprint, peers, roles, selfId } = this.#deps
    const fields = [fingerprint(), roles.mayBePrimary(selfId)] as const
    peers.request(id, verbs.yield, fields, EMPTY_BODY, YIELD_MS, (outcome) => {
      const hasRefused = outcome.kind === 'failed' && outcome.reason === 'refused'
      // A node that is not ready cannot be primary under any placement, so do not retry it.
      if (hasRefused && remainingMs > RETRY_INTERVAL_MS && roles.mayBePrimary(id))
        clock.after(RETRY_INTERVAL_MS, retry)
      else done()
    })
  }

  #yieldTo(id: string): void {
    const { roles } = this.#deps
    const slots: number[] = []
    roles.lists.forEachRange((start, end) => {
      if (!roles.acceptsFrom(start, id)) return
      for (let slot = start; slot < end; slot++)
        if (roles.roles[slot] === SERVING || roles.roles[slot] === RECOVERING) slots.push(slot)
    })
    if (slots.length > 0) this.#deps.onPreempted(slots)
  }

  /** Calls `done` once all of this primary's in-flight writes and reads have completed or failed. */
  #drain(done: () => void): void {
    const { batches, readIndex } = this.#deps
    const barrier = new Barrier(false, { onConfirmed: done, onUnconfirmed: done })
    batches.flush()
    batches.joinWaiting(barrier)
    readIndex.joinWaiting(barrier)
    barrier.seal()
  }
}
