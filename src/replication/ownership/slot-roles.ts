/**
 * This node's role for each slot, stored as one byte per slot for the hot path.
 *
 *   ELSEWHERE    another node is the primary: forward
 *   SERVING      this node is the primary: run
 *   RECOVERING   this node is about to be the primary, or has paused as such: wait
 *   NO_PRIMARY   no primary is known: refuse
 *
 * The shards decide all of this (role-tracker.ts). The *owners* of a slot are the voters of its shard.
 */

import { assertionFailed } from '../../assertion.ts'
import { peersForMajority } from '../../placement/majority.ts'
import { TRANSITION_MS } from '../../scheduling/timings.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { SlotSet } from '../raft/slot-set.ts'
import { type Group, NO_MEMBER, NO_TABLE, OwnerLists, type OwnersTable } from './owners-table.ts'

export const ELSEWHERE = 0
export const SERVING = 1
export const RECOVERING = 2
export const NO_PRIMARY = 3

const NO_PEERS: readonly string[] = []

export interface MemberLiveness {
  /** Alive, ready, and linked or at least not refused: the node may be primary, and its replies count. */
  mayBePrimary(id: string): boolean
  /** Alive, though perhaps not ready: the node stores what it is sent. */
  mayHold(id: string): boolean
  /** The node stores nothing for now, because its disk is bad (disk/disk-failover.ts). */
  isWithdrawn?(id: string): boolean
}

/** What the consensus of a shard has decided for its slots (replication/host/roles/role-tracker.ts). */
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
  /** Member index of each slot's primary, or NO_MEMBER. */
  readonly primaries = new Uint16Array(SLOT_COUNT).fill(NO_MEMBER)
  readonly groupOf = new Uint16Array(SLOT_COUNT)
  /** Empty until the first call of `follow`. */
  shards: readonly ShardRole[] = []
  /** The nodes that are the primary of at least one shard. */
  primaryIds: readonly string[] = []
  /** Whether every slot has a primary. */
  hasAllPrimaries = false
  readonly #shardOf = new Uint16Array(SLOT_COUNT)
  readonly #isOwned = new Uint8Array(SLOT_COUNT)
  readonly counters = {
    updates: 0,
    changes: 0,
    primariesGained: 0,
    primariesLost: 0,
    lapses: 0,
    quorumsRegained: 0,
    recoveries: 0,
  }
  /**
   * Single-primary mode (`placement single-primary`): a transaction may use any slots, so the primary serves all of them or
   * none.
   */
  isSinglePrimary = true
  /** Increases whenever an owner, a primary, a role or the reachability of a quorum changes. */
  version = 0
  groups: readonly Group[] = []
  table: OwnersTable = NO_TABLE
  lists = new OwnerLists(NO_TABLE)
  /** Member index of the preferred primary, or -1. */
  preferred = -1
  /** Whether this node owns every slot, as it does when the node count does not exceed the replication factor. */
  ownsAll = false
  /** Whether some shard has no reachable quorum. If so, each command must check its own shard. */
  hasQuorumLoss = false
  /** A slot with the role RECOVERING, or -1. */
  recoveringSlot = -1
  /** Whether the writes of some shard must wait. */
  hasWritePause = false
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
    return this.groups.some(({ peerIds }) => peerIds.length > 0)
  }

  /** Whether some requests must not run although their slot is SERVING. */
  get isRestricted(): boolean {
    return this.hasQuorumLoss || this.hasWritePause
  }

  /** Sets the roles from the state of the shards. */
  follow(table: OwnersTable, shards: readonly ShardRole[], nowMs: number): void {
    for (const shard of shards) this.#noteChange(shard, nowMs)
    this.counters.updates++
    this.version++
    if (table !== this.table) this.#adopt(table)
    this.shards = shards
    for (const [number, { primaryId, role, slots }] of shards.entries()) {
      const primary = primaryId === undefined ? -1 : table.members.indexOf(primaryId)
      slots.fill(this.#shardOf, number)
      slots.fill(this.primaries, primary === -1 ? NO_MEMBER : primary)
      slots.fill(this.roles, primary === -1 ? NO_PRIMARY : role)
    }
    const primaryIds = shards.flatMap(({ slots }) => this.primaryId(slots.first) ?? [])
    this.primaryIds = [...new Set(primaryIds)]
    this.hasAllPrimaries =
      primaryIds.length === shards.length && !shards.some(({ role }) => role === NO_PRIMARY)
    this.recoveringSlot = shards.find(({ role }) => role === RECOVERING)?.slots.first ?? -1
    this.hasQuorumLoss = shards.some(({ isQuorumLost }) => isQuorumLost)
    this.hasWritePause = shards.some(({ isWritePaused }) => isWritePaused)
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
    if (hasMoved) counters.changes++
    if (hasMoved && this.primaryId(first) === this.#selfId) counters.primariesLost += size
    if (hasMoved && primaryId === this.#selfId) counters.primariesGained += size
    if (role === SERVING && this.roles[first] !== SERVING) counters.recoveries++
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

  /** Whether one command may use both slots. That takes the same primary and, because only a log entry is atomic, the same shard. */
  areTogether(slot: number, other: number): boolean {
    return this.primaries[slot] === this.primaries[other] && this.#shardOf[slot] === this.#shardOf[other]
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

  /** Is the node with this id believed alive and ready to serve slots? */
  mayBePrimary(id: string): boolean {
    return this.#liveness.mayBePrimary(id)
  }

  primaryId(slot: number): string | undefined {
    const primary = this.primaries[slot]!
    return primary === NO_MEMBER ? undefined : this.table.members[primary]
  }

  /** The number of slots that this node stores. */
  get ownedCount(): number {
    return this.#isOwned.reduce((sum, isOwned) => sum + isOwned, 0)
  }

  countWithRole(role: number): number {
    return this.shards.reduce(
      (sum, { slots }) => sum + (this.roles[slots.first] === role ? slots.size : 0),
      0,
    )
  }

  owns(slot: number): boolean {
    return this.#isOwned[slot] === 1
  }

  /** Slots with the same owners share one list. */
  ownersOf(slot: number): readonly string[] {
    return this.lists.of(slot)
  }

  /** The slot's other owners. Empty if there are none or this node is not an owner. Adjacent slots share one array. */
  peersOf(slot: number): readonly string[] {
    return this.groups[this.groupOf[slot]!]?.peerIds ?? NO_PEERS
  }

  /** The member's position among the slot's owners, or -1. */
  rankOf(slot: number, id: string): number {
    const { members, copies, owners } = this.table
    for (let rank = 0; rank < copies; rank++) {
      const owner = owners[slot * copies + rank]!
      if (owner !== NO_MEMBER && members[owner] === id) return rank
    }
    return -1
  }

  /** Groups slots by their other owners; slots that this node does not own are in a group without peers. */
  #adopt(table: OwnersTable): void {
    if (table.owners.length !== table.copies * SLOT_COUNT) assertionFailed('A placement covers all slots.')
    this.table = table
    this.lists = new OwnerLists(table)
    const { all } = this.lists
    const known = new Map<string, number>()
    const groups: Group[] = []
    const isOwned = all.map((owners) => owners.includes(this.#selfId))
    const groupOfList = all.map((owners, list) => {
      const others = isOwned[list] ? owners.filter((id) => id !== this.#selfId) : []
      const peers = others.map((id) => table.members.indexOf(id)).sort((a, b) => a - b)
      const peerIds = peers.map((peer) => table.members[peer]!)
      const name = peers.join()
      const group = known.get(name)
      if (group !== undefined) return group
      known.set(name, groups.length)
      // Dead owners count too, so a minority can never form a quorum.
      return groups.push({ peerIds, acksForQuorum: peersForMajority(peerIds.length) }) - 1
    })
    this.lists.forEachRange((start, end, list) => {
      this.groupOf.fill(groupOfList[list]!, start, end)
      this.#isOwned.fill(isOwned[list] ? 1 : 0, start, end)
    })
    this.ownsAll = !isOwned.includes(false)
    this.groups = groups
  }
}
