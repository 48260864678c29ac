/**
 * This node's role for each slot, stored as one byte per slot for the hot path.
 *
 *   ELSEWHERE    another node is the primary: forward
 *   SERVING      this node is the primary: run
 *   PENDING      this node is about to be the primary, or has paused as such: wait
 *   NO_PRIMARY   no primary is known: refuse
 *
 * The shards decide all of this (role-tracker.ts). The *owners* of a slot are the voters of its shard.
 */

import type { SlotSet } from '../../../raft/slot-set.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import { TRANSITION_MS } from '../../../runtime/scheduling/timings.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { NO_TABLE, OwnerLists, type OwnersTable } from './owners-table.ts'

export const ELSEWHERE = 0
export const SERVING = 1
export const PENDING = 2
export const NO_PRIMARY = 3

const NO_PEERS: readonly string[] = []

export interface MemberLiveness {
  /** Alive, caught up, and linked or at least not refused: the node is fit to be a primary. */
  mayBePrimary(id: string): boolean
  /** Alive, though perhaps not caught up: the node stores what it is sent. */
  mayHold(id: string): boolean
  /** The node stores nothing for now, because its disk is bad (disk/disk-failover.ts). */
  isWithdrawn?(id: string): boolean
}

/** What the consensus of a shard has decided for its slots (src/mesh/replication/roles/role-tracker.ts). */
export interface ShardRole {
  /** Empty if the shard of these slots is not known. */
  readonly id: string
  readonly slots: SlotSet
  readonly primaryId: string | undefined
  readonly role: number
  readonly isQuorumLost: boolean
  /** This primary serves reads, but writes must wait: for backpressure, or for the reason below. */
  readonly isWritePaused: boolean
  /** Too few voters have a whole copy to commit a write. */
  readonly lacksWriteQuorum: boolean
  /** Some voter cannot acknowledge writes, so level ALL fails. */
  readonly lacksVoter: boolean
}

/** Whether this node is the shard's primary and currently accepts writes. */
export function mayWrite({ isQuorumLost, isWritePaused, role }: ShardRole): boolean {
  return role === SERVING && !isQuorumLost && !isWritePaused
}

export class SlotRoles {
  readonly roles = new Uint8Array(SLOT_COUNT).fill(NO_PRIMARY)
  /** Empty until the first call of `follow`. */
  shards: readonly ShardRole[] = []
  /** The nodes that are the primary of at least one shard. */
  primaryIds: readonly string[] = []
  /** Whether every slot has a primary. */
  hasAllPrimaries = false
  /** The other owners of all slots that this node owns. */
  peerIds: readonly string[] = []
  /** The number of slots that this node stores. */
  ownedCount = 0
  readonly #shardOf = new Uint16Array(SLOT_COUNT)
  /** Parallel to `shards`. */
  #primaryIdsByShard: readonly (string | undefined)[] = []
  /** Parallel to `lists.all`: the other owners, or undefined if this node is no owner. */
  #peerIdsByList: readonly (readonly string[] | undefined)[] = []
  readonly counters = {
    /** Increases whenever an owner, a primary, a role or the reachability of a quorum changes. */
    updates: 0,
    primariesGained: 0,
    primariesLost: 0,
    lapses: 0,
    quorumsRegained: 0,
  }
  /**
   * Single-primary mode (`placement single-primary`): a transaction may use any slots, so the primary serves all of them or
   * none.
   */
  isSinglePrimary = true
  table: OwnersTable = NO_TABLE
  lists = new OwnerLists(NO_TABLE)
  /** The preferred primary, or empty. */
  preferredId = ''
  /** Whether this node owns every slot, as it does when the node count does not exceed the replication factor. */
  ownsAll = false
  /** Whether some shard has no reachable quorum. If so, each command must check its own shard. */
  hasQuorumLoss = false
  /** A slot with the role PENDING, or -1. */
  pendingSlot = -1
  /** Whether the writes of some shard must wait. */
  hasWritePause = false
  /** Whether some requests must not run although their slot is SERVING: `hasQuorumLoss` or `hasWritePause`. */
  isRestricted = false
  /** A node recently joined, left or became unreachable, so slots may soon change primary. */
  isInTransition = false
  #topologyChangedMs = Number.NEGATIVE_INFINITY
  readonly #selfId: string
  readonly #liveness: MemberLiveness

  constructor(selfId: string, liveness: MemberLiveness) {
    this.#selfId = selfId
    this.#liveness = liveness
  }

  /** Whether this node shares ownership of any slot with another node. */
  get hasPeers(): boolean {
    return this.peerIds.length > 0
  }

  /** Sets the roles from the state of the shards. */
  follow(table: OwnersTable, shards: readonly ShardRole[], nowMs: number): void {
    for (const shard of shards) this.#noteChange(shard, nowMs)
    this.counters.updates++
    if (table !== this.table) this.#adopt(table)
    this.shards = shards
    this.#primaryIdsByShard = shards.map(({ primaryId }) => table.members.find((id) => id === primaryId))
    for (const [index, { role, slots }] of shards.entries()) {
      slots.fill(this.#shardOf, index)
      slots.fill(this.roles, this.#primaryIdsByShard[index] === undefined ? NO_PRIMARY : role)
    }
    const primaryIds = this.#primaryIdsByShard.filter((id) => id !== undefined)
    this.primaryIds = [...new Set(primaryIds)]
    this.hasAllPrimaries =
      primaryIds.length === shards.length && !shards.some(({ role }) => role === NO_PRIMARY)
    this.pendingSlot = shards.find(({ role }) => role === PENDING)?.slots.first ?? -1
    this.hasQuorumLoss = shards.some(({ isQuorumLost }) => isQuorumLost)
    this.hasWritePause = shards.some(({ isWritePaused }) => isWritePaused)
    this.isRestricted = this.hasQuorumLoss || this.hasWritePause
  }

  #noteChange({ isQuorumLost, isWritePaused, primaryId, role, slots }: ShardRole, nowMs: number): void {
    const { counters } = this
    const { first, size } = slots
    const hasMoved = primaryId !== this.primaryId(first)
    const beginsWait =
      (isQuorumLost && !this.isQuorumLost(first)) || (isWritePaused && !this.isWritePaused(first))
    // A primary that is still missing after an election is no reason to keep requests waiting.
    if (role !== NO_PRIMARY && (hasMoved || role !== this.roles[first] || beginsWait))
      this.onTopologyChange(nowMs)
    if (hasMoved && this.primaryId(first) === this.#selfId) counters.primariesLost += size
    if (hasMoved && primaryId === this.#selfId) counters.primariesGained += size
    if (isQuorumLost !== this.isQuorumLost(first)) counters[isQuorumLost ? 'lapses' : 'quorumsRegained']++
  }

  /** The slot's index into `shards`. */
  shardIndexAt(slot: number): number {
    return this.#shardOf[slot]!
  }

  /** Undefined until the first call of `follow`. */
  shardAt(slot: number): ShardRole | undefined {
    return this.shards.length === 0 ? undefined : this.shards[this.#shardOf[slot]!]
  }

  /** Whether one command may use both slots. That takes the same shard, because only a log entry is atomic. */
  areTogether(slot: number, other: number): boolean {
    return this.#shardOf[slot] === this.#shardOf[other]
  }

  isWritePaused(slot: number): boolean {
    return this.hasWritePause && this.shardAt(slot)!.isWritePaused
  }

  lacksWriteQuorum(slot: number): boolean {
    return this.hasWritePause && this.shardAt(slot)!.lacksWriteQuorum
  }

  /** Ends the time in which requests wait for a primary. */
  checkTransition(nowMs: number): void {
    this.isInTransition = nowMs - this.#topologyChangedMs < TRANSITION_MS
  }

  /** Called when a node joins, leaves or becomes unreachable. */
  onTopologyChange(nowMs: number): void {
    this.#topologyChangedMs = nowMs
    this.isInTransition = true
  }

  /** Called when a request times out waiting for a primary. Later requests fail fast until the next topology change. */
  onWaitTimeout(): void {
    this.#topologyChangedMs = Number.NEGATIVE_INFINITY
    this.isInTransition = false
  }

  /** Does any node serve the slot, as far as this node knows? */
  isServed(slot: number): boolean {
    const role = this.roles[slot]
    return role === ELSEWHERE || (role === SERVING && !this.isQuorumLost(slot) && !this.isWritePaused(slot))
  }

  isQuorumLost(slot: number): boolean {
    return this.shardAt(slot)?.isQuorumLost === true
  }

  /** Can each of the slot's other owners be written to now? */
  hasAll(slot: number): boolean {
    return !this.shardAt(slot)?.lacksVoter && this.peersOf(slot).every((id) => this.#isWritable(id))
  }

  #isWritable(id: string): boolean {
    return this.#liveness.mayHold(id) && !this.isWithdrawn(id)
  }

  /** Whether the node is reachable, but takes no part in replication because of its disk. */
  isWithdrawn(id: string): boolean {
    return this.#liveness.isWithdrawn?.(id) === true && this.#liveness.mayHold(id)
  }

  /** Is the node with this id believed alive and caught up? */
  mayBePrimary(id: string): boolean {
    return this.#liveness.mayBePrimary(id)
  }

  primaryId(slot: number): string | undefined {
    return this.#primaryIdsByShard[this.#shardOf[slot]!]
  }

  countWithRole(role: number): number {
    return this.shards.reduce(
      (sum, { slots }) => sum + (this.roles[slots.first] === role ? slots.size : 0),
      0,
    )
  }

  owns(slot: number): boolean {
    return this.#peerIdsByList[this.lists.listIndexes[slot]!] !== undefined
  }

  /** Slots with the same owners share one list. */
  ownersOf(slot: number): readonly string[] {
    return this.lists.of(slot)
  }

  /** The slot's other owners. Empty if there are none or this node is not an owner. Adjacent slots share one array. */
  peersOf(slot: number): readonly string[] {
    return this.#peerIdsByList[this.lists.listIndexes[slot]!] ?? NO_PEERS
  }

  #adopt(table: OwnersTable): void {
    if (table.owners.length !== table.copies * SLOT_COUNT) assertionFailed('A placement covers all slots.')
    this.table = table
    this.lists = new OwnerLists(table)
    const others = table.members.filter((id) => id !== this.#selfId)
    this.#peerIdsByList = this.lists.all.map((owners) =>
      owners.includes(this.#selfId) ? others.filter((id) => owners.includes(id)) : undefined,
    )
    this.peerIds = [...new Set(this.#peerIdsByList.flatMap((peerIds) => peerIds ?? []))]
    this.ownedCount = 0
    this.lists.forEachRange((start, end) => {
      if (this.owns(start)) this.ownedCount += end - start
    })
    this.ownsAll = this.ownedCount === SLOT_COUNT
  }
}
