/**
 * Answers routing's questions about this node's copy and term from the state of the shard.
 */
import type { ReadableCopies, ReceivedWrites, Terms } from '../replication/ports.ts'
import type { RoleTracker } from './role-tracker.ts'
import type { ShardHost } from './shard-host.ts'

export class ReplicaView implements ReadableCopies, ReceivedWrites, Terms {
  readonly counters: ReceivedWrites['counters']
  readonly batchOf: Float64Array
  readonly #selfId: string
  readonly #host: ShardHost
  readonly #roles: RoleTracker

  constructor(selfId: string, host: ShardHost, roles: RoleTracker) {
    this.#selfId = selfId
    this.#host = host
    this.#roles = roles
    this.counters = host.store.counters
    this.batchOf = host.store.batchOf
  }

  /** An empty copy at position 0 is whole too, but says nothing about any key. */
  get isReadable(): boolean {
    const state = this.#host.shard?.state
    return state?.isIntact === true && state.log.lastIndex > 0
  }

  /** Entries are applied atomically, so a readable copy never shows a part of a transaction. */
  admitRead(): boolean {
    return this.isReadable
  }

  termOf(): number {
    return this.#host.shard?.state.term ?? 0
  }

  holderOf(): string {
    return this.#host.shard?.primary ? this.#selfId : (this.#roles.followedId ?? '')
  }

  /** A member that has forgotten its votes is a new member. */
  isInformed(): boolean {
    return true
  }

  allSlotsTermOf(peerId: string): number {
    return this.#roles.followedId === peerId ? this.termOf() : 0
  }

  /** Entries of earlier terms do not count, because the primary's log may have others at the same indexes. */
  receivedUpTo(primaryId: string): number {
    if (this.#roles.followedId !== primaryId) return 0
    const { isIntact, log, term } = this.#host.shard!.state
    return isIntact && log.last.term === term ? log.lastIndex : 0
  }

  hasApplied(primaryId: string, index: number): boolean {
    return this.receivedUpTo(primaryId) >= index
  }
}
