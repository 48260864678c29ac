/**
 * Leadership transfer [Machine]: slots change their primary without an error for any client (Raft thesis, 3.10). Before a new
 * primary claims slots, it asks the nodes that may still serve them to yield:
 *
 *   new primary                  old primary
 *   yield -------------------->  stops serving the slots for which the new primary has the better rank
 *                                waits until a quorum has confirmed the writes it has begun
 *   claims the slots  <--------  done
 *
 * Without this, owners would promise the slots to the new primary while effects and votes of the old primary are on their
 * way, and then reject them. Their clients would get -TIMEOUT. So the claim waits for an old primary that is busy or stands still
 * for a moment: when it goes on, it runs the requests in its sockets before it learns of the change. The claim alone deposes it
 * (claims.ts) only if it falls silent, or after YIELD_MS.
 */

import { assertionFailed } from '../../assertion.ts'
import { nothing } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerContext, StableWrites } from '../ownership/context.ts'
import { RECOVERING, SERVING } from '../ownership/slot-roles.ts'
import type { ReadIndex } from '../reads/read-index.ts'
import type { Batches } from '../writes/batches.ts'
import { Barrier } from '../writes/reply-barrier.ts'

export interface TransferOfLeadershipParts extends OwnerContext {
  readonly leases: StableWrites
  readonly batches: Batches
  readonly readIndex: ReadIndex
  /** This peer has complete copies of all its slots, and may become a primary. */
  onReady(peerId: string): void
  /** The old primaries have finished with these slots, or do not reply: their owners can be queried. */
  onTakenOver(slots: readonly number[]): void
}

/** So long a recovery waits for nodes other than the old primary, and for a node to hear of the change of owners. */
export const TAKE_OVER_MS = 500
/** Time the old primary has to finish while no node is busy. Its writes have failed by then (batches.ts). */
const YIELD_MS = 2000
/** Pause before a node is asked again that has not heard of the change of owners yet. */
const AGAIN_MS = 20

export class LeadershipTransfer {
  readonly #parts: TransferOfLeadershipParts
  /** Slots to be taken over, by the list of nodes that may still serve them. */
  readonly #slots = new Map<readonly string[], number[]>()
  /** Nodes with a yield request under way, each with its callbacks. */
  readonly #pending = new Map<string, (() => void)[]>()

  constructor(parts: TransferOfLeadershipParts) {
    this.#parts = parts
    parts.handlers.bind('yield', (from, { correlation, fields }) => {
      const { id } = from.peer
      // The sender reports itself ready before gossip does: two nodes that become ready at once do not both claim a slot.
      if (fields[1] === true) this.#parts.onReady(id)
      if (fields[0] !== this.#parts.fingerprint()) return from.fail(correlation, 'placement differs')
      if (fields[1] === true) this.#yieldTo(id)
      const answer = (): void => from.answer(correlation, [])
      this.#finish(() => parts.leases.whenStable(answer))
    })
  }

  /** This node is about to query the owners of slots that `servers`, perhaps with this node among them, may still serve. */
  takeOver(start: number, end: number, servers: readonly string[]): void {
    let slots = this.#slots.get(servers)
    if (slots === undefined) {
      this.#slots.set(servers, (slots = []))
      this.#parts.wake()
    }
    for (let slot = start; slot < end; slot++) slots.push(slot)
  }

  /** Is the reply of this old primary still awaited? Empty: the old primary is unknown, and may be any node. */
  isYielding(id: string): boolean {
    return id === '' ? this.#pending.size > 0 : this.#pending.has(id)
  }

  /** At the end of a round of the event loop: asks each of those nodes once. */
  flush(): void {
    if (this.#slots.size === 0) return
    const placement = this.#parts.fingerprint()
    const groups = [...this.#slots]
    this.#slots.clear()
    for (const [servers, slots] of groups) {
      const ids = servers.filter((id) => id === this.#parts.selfId || this.#parts.mayAnswer(id))
      let left = Math.max(1, ids.length)
      const onDone = (): void => {
        if (--left < 0) assertionFailed('Each old primary yields once.')
        // After another change of owners, the recovery of these slots has begun anew.
        if (left === 0 && placement === this.#parts.fingerprint()) this.#parts.onTakenOver(slots)
      }
      if (ids.length === 0) onDone()
      for (const id of ids) this.#requestOnce(id, onDone)
    }
  }

  #requestOnce(id: string, done: () => void): void {
    const waiting = this.#pending.get(id)
    if (waiting !== undefined) return void waiting.push(done)
    if (id === this.#parts.selfId) return this.#finish(done)
    const all = [done]
    this.#pending.set(id, all)
    this.#request(id, TAKE_OVER_MS, () => {
      this.#pending.delete(id)
      for (const one of all) one()
    })
  }

  /** `leftMs`: for so long a node that refuses is asked again. */
  #request(id: string, leftMs: number, done: () => void): void {
    const again = (): void => this.#request(id, leftMs - AGAIN_MS, done)
    const { clock, fingerprint, peers, roles, selfId } = this.#parts
    const fields = [fingerprint(), roles.mayBePrimary(selfId)]
    peers.request(id, verbs.yield, fields, nothing, YIELD_MS, (outcome) => {
      const hasRefused = outcome.kind === 'failed' && outcome.reason === 'refused'
      // A node that is not ready is no primary, whichever placement it knows: do not ask it again.
      if (hasRefused && leftMs > AGAIN_MS && roles.mayBePrimary(id)) clock.after(AGAIN_MS, again)
      else done()
    })
  }

  #yieldTo(id: string): void {
    const { roles } = this.#parts
    const slots: number[] = []
    roles.lists.forEachRange((start, end) => {
      if (!roles.acceptsFrom(start, id)) return
      for (let slot = start; slot < end; slot++)
        if (roles.roles[slot] === SERVING || roles.roles[slot] === RECOVERING) slots.push(slot)
    })
    if (slots.length > 0) this.#parts.onOutclaimed(slots)
  }

  /** Calls `done` once every write and read that this primary has begun is confirmed or has failed. */
  #finish(done: () => void): void {
    const { batches, readIndex } = this.#parts
    const barrier = new Barrier(false, { onConfirmed: done, onUnconfirmed: done })
    batches.flush()
    batches.joinWaiting(barrier)
    readIndex.joinWaiting(barrier)
    barrier.seal()
  }
}
