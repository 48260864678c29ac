/**
 * Answers routing's questions about this node's copies and terms from the state of the shards: whom it follows,
 * and what it has received from that node.
 */

import type { Shard } from '../../../raft/shard.ts'
import type { RoleTracker } from '../roles/role-tracker.ts'
import type { ShardHost } from '../shard-host.ts'

export class ReplicaView {
  readonly counters: { readonly applied: number }
  /** For each slot, the index of the last entry that has changed it. */
  readonly lastChangeIndexes: Float64Array
  readonly #selfId: string
  readonly #host: ShardHost
  readonly #roles: RoleTracker

  constructor(selfId: string, host: ShardHost, roles: RoleTracker) {
    this.#selfId = selfId
    this.#host = host
    this.#roles = roles
    this.counters = host.store.counters
    this.lastChangeIndexes = host.store.lastChangeIndexes
  }

  /** Whether this node's copy is complete, and so may serve reads. */
  isReadable(slot: number): boolean {
    const shard = this.#host.shards.at(slot)
    return shard !== undefined && hasReadableCopy(shard)
  }

  termOf(slot: number): number {
    return this.#host.shards.at(slot)?.state.term ?? 0
  }

  /** The primary whose term this node has accepted, or empty if there is none. */
  primaryOf(slot: number): string {
    return this.#host.shards.at(slot)?.primary ? this.#selfId : (this.#roles.routeAt(slot).followedId ?? '')
  }

  /** Entries of earlier terms do not count, because the primary's log may have others at the same indexes. */
  receivedUpTo(primaryId: string): number {
    if (!this.followsInAllSlots(primaryId)) return 0
    const { isWhole, log, term } = this.#host.shards.sole!.state
    return isWhole && log.last.term === term ? log.lastIndex : 0
  }

  /** Whether this replica has applied everything from the primary up to this index, and has not voted for another since. */
  hasApplied(primaryId: string, index: number): boolean {
    return this.receivedUpTo(primaryId) >= index
  }

  /** Whether this node follows the peer in all slots. */
  followsInAllSlots(peerId: string): boolean {
    return this.#host.shards.sole !== undefined && this.#roles.routeAt(0).followedId === peerId
  }
}

/** An empty copy at position 0 is whole too, but says nothing about any key. */
export function hasReadableCopy({ state }: Shard): boolean {
  return state.isWhole && state.log.lastIndex > 0
}
