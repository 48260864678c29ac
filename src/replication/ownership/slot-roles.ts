/**
 * This node's role for each slot, stored as one byte per slot for the hot path.
 *
 *   ELSEWHERE    another node is the primary: forward
 *   SERVING      this node is the primary and has recovered the slot: run
 *   RECOVERING   this node is the primary but may have missed writes: recover first
 *   NO_PRIMARY    no owner can be primary: refuse
 *
 * The primary is the first owner in rank order that is considered alive and ready (Dynamo 4.6 has no primary; here it
 * serializes writes). A new primary starts out recovering. A primary serves only while it is in contact with a quorum
 * of owners. That is checked before serving each connection's requests, so a stalled process notices before it replies.
 *
 * In single-primary mode, a preferred primary ranks before all other owners (mesh/failover/failover.ts). In sharded
 * mode, slow owners rank after the others (mesh/failover/slow-owner.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import { peersForMajority } from '../../placement/majority.ts'
import type { SlotSet } from '../../shard/slot-set.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { RESUME_GRACE_MS } from '../../transport/pausable-clock.ts'
import { isUniform } from './columns.ts'
import { PRESENCE_INTERVAL_MS, TRANSITION_MS } from './failover-timing.ts'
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
  /** The node is the primary only of slots for which no faster owner can be. */
  isSlow?(id: string): boolean
  /** The node stores nothing for now, because its disk is bad (disk/disk-failover.ts). */
  isWithdrawn?(id: string): boolean
  /**
   * The node is still primary of its slots, but unreachable from here. Only edge (forwarding-only) nodes distinguish
   * this from a failure.
   */
  isUnreachable?(id: string): boolean
  /** Monotonic time at which the node was last seen. */
  lastSeenMs(id: string): number
}

export interface RoleEvents {
  /** These slots need recovery before they are served. The listener also handles the commands waiting on them. */
  onRecovering(slots: readonly number[]): void
  /** This node is no longer the primary of these slots. */
  onLost(slots: readonly number[]): void
}

/** What the consensus of a shard has decided for its slots (shard-host/role-tracker.ts). */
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
  /** Empty on the legacy core. */
  shards: readonly ShardRole[] = []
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
  isSinglePrimary: boolean
  /** Increases whenever an owner, a primary, a role or the reachability of a quorum changes. */
  version = 0
  groups: readonly Group[] = []
  table: OwnersTable = NO_TABLE
  lists = new OwnerLists(NO_TABLE)
  /** Member index of the preferred primary, or -1. */
  preferred = -1
  /** Whether this node owns every slot, as it does when the node count does not exceed the replication factor. */
  ownsAll = false
  /** Whether some group has no reachable quorum. If so, each command must check its own group. */
  hasQuorumLoss = false
  /** Whether the writes of some shard must wait. */
  hasWritePause = false
  /** A node recently joined, left or became unreachable, so slots may soon change primary. */
  isInTransition = false
  #topologyChangedMs = Number.NEGATIVE_INFINITY
  /** No slot below this one is recovering. */
  #recoveringFrom = 0
  #quorumLost = new Uint8Array(0)
  /** By member index, as of the last update. */
  #mayBePrimary: readonly boolean[] = []
  #isFastCandidate: readonly boolean[] = []
  #isUnreachable: readonly boolean[] = []
  #checkedMs = Number.NEGATIVE_INFINITY
  readonly #selfId: string
  readonly #liveness: MemberLiveness
  readonly #events: RoleEvents
  readonly #presenceMs: () => number

  /** `presenceMs` is the suspicion timeout: how long an owner counts as reachable after it was last seen. */
  constructor(
    selfId: string,
    liveness: MemberLiveness,
    events: RoleEvents,
    presenceMs: () => number,
    isSinglePrimary = false,
  ) {
    this.isSinglePrimary = isSinglePrimary
    this.#selfId = selfId
    this.#liveness = liveness
    this.#events = events
    this.#presenceMs = presenceMs
  }

  /** Whether this node shares ownership of any slot with another node. */
  get hasPeers(): boolean {
    return this.groups.some(({ peerIds }) => peerIds.length > 0)
  }

  /**
   * Recomputes roles after a change in placement, in preference or in which nodes can be primary. `preferredId` requires
   * that all slots have the same owners, and has no effect unless it is one of them.
   */
  update(table: OwnersTable, nowMs: number, preferredId = ''): void {
    this.counters.updates++
    // With new owners, each slot must be recovered again: the old owners' replies say nothing about the new ones.
    const hasNewOwners = table !== this.table
    if (hasNewOwners) this.#adopt(table)
    const { members } = table
    const mayBePrimary = members.map((id) => this.#liveness.mayBePrimary(id))
    this.#checkedMs = Number.NEGATIVE_INFINITY
    const isUnreachable = members.map((id) => this.#liveness.isUnreachable?.(id) === true)
    const isFastCandidate = members.map((id) => this.#isFastAndEligible(id))
    const isSame = (_id: string, member: number): boolean =>
      mayBePrimary[member] === this.#mayBePrimary[member] &&
      isFastCandidate[member] === this.#isFastCandidate[member] &&
      isUnreachable[member] === this.#isUnreachable[member]
    const preferred = members.indexOf(preferredId)
    if (!hasNewOwners && preferred === this.preferred && members.every(isSame))
      return this.checkQuorums(nowMs)
    this.version++
    this.preferred = preferred
    const isPreferredEligible = preferred !== -1 && isFastCandidate[preferred]
    this.#isUnreachable = isUnreachable
    this.#mayBePrimary = mayBePrimary
    this.#isFastCandidate = isFastCandidate
    this.onTopologyChange(nowMs)
    const self = members.indexOf(this.#selfId)
    let recovering: number[] = []
    const lost: number[] = []
    const { primaries, roles } = this
    const wasPrimary = roles.includes(SERVING) || roles.includes(RECOVERING)
    this.lists.forEachRange((start, end) => {
      const first = isPreferredEligible ? preferred : this.#firstCandidate(start)
      const primary = first === NO_MEMBER || isUnreachable[first] ? NO_MEMBER : first
      if (!hasNewOwners && primary === primaries[start]) return
      this.counters.changes++
      primaries.fill(primary, start, end)
      if (primary === self && end - start === SLOT_COUNT) recovering = Array.from(roles.keys())
      else if (primary === self) for (let slot = start; slot < end; slot++) recovering.push(slot)
      else if (wasPrimary) {
        for (let slot = start; slot < end; slot++)
          if (roles[slot] === SERVING || roles[slot] === RECOVERING) lost.push(slot)
      }
      roles.fill(primary === self ? RECOVERING : primary === NO_MEMBER ? NO_PRIMARY : ELSEWHERE, start, end)
    })
    this.#recoveringFrom = 0
    this.counters.primariesGained += recovering.length
    this.counters.primariesLost += lost.length
    this.checkQuorums(nowMs)
    if (lost.length > 0) this.#events.onLost(lost)
    if (recovering.length > 0) this.#events.onRecovering(recovering)
  }

  /** Whether some requests must not run although their slot is SERVING. */
  get isRestricted(): boolean {
    return this.hasQuorumLoss || this.hasWritePause
  }

  /** Sets the roles from the state of the shards. The Raft core calls this instead of `update`, and notifies the listeners itself. */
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
    this.#recoveringFrom = shards.some(({ role }) => role === RECOVERING) ? 0 : SLOT_COUNT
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

  /** Undefined on the legacy core. */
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

  #isFastAndEligible(id: string): boolean {
    return this.#liveness.mayBePrimary(id) && !this.#liveness.isSlow?.(id)
  }

  #firstCandidate(slot: number): number {
    const { copies, owners } = this.table
    const fast = firstPrimary(owners, slot * copies, copies, this.#isFastCandidate)
    return fast === NO_MEMBER ? firstPrimary(owners, slot * copies, copies, this.#mayBePrimary) : fast
  }

  /** Checks that a quorum of owners is still reachable. Called before serving a connection's requests. */
  checkQuorums(nowMs: number): void {
    if (nowMs - this.#checkedMs >= PRESENCE_INTERVAL_MS) this.#updateQuorumState(nowMs)
  }

  #updateQuorumState(nowMs: number): void {
    this.#checkedMs = nowMs
    const oldestMs = nowMs - this.#presenceMs()
    const recovered = new Set<number>()
    let hasQuorumLoss = false
    for (let group = 0; group < this.groups.length; group++) {
      const isQuorumLost = !this.#hasSeenQuorum(this.groups[group]!, oldestMs)
      if (isQuorumLost && this.#quorumLost[group] === 0) {
        this.counters.lapses++
        this.onTopologyChange(nowMs)
      }
      if (!isQuorumLost && this.#quorumLost[group] === 1) recovered.add(group)
      if (isQuorumLost !== (this.#quorumLost[group] === 1)) this.version++
      this.#quorumLost[group] = isQuorumLost ? 1 : 0
      hasQuorumLoss ||= isQuorumLost
    }
    this.hasQuorumLoss = hasQuorumLoss
    this.counters.quorumsRegained += recovered.size
    this.checkTransition(nowMs)
    // The unreachable owners may have followed another primary in the meantime.
    if (recovered.size > 0) this.recoverGroups(recovered)
  }

  /** Whether a quorum of the owners of every owned slot has been seen since `oldestMs`. */
  hasSeenQuorums(oldestMs: number): boolean {
    return !this.hasQuorumLoss && this.groups.every((group) => this.#hasSeenQuorum(group, oldestMs))
  }

  #hasSeenQuorum({ acksForQuorum, peerIds }: Group, oldestMs: number): boolean {
    let seen = 0
    for (const id of peerIds) if (this.#isWritable(id) && this.#liveness.lastSeenMs(id) >= oldestMs) seen++
    return seen >= acksForQuorum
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

  /** After a process stall, delays the next check so that pending input is read before any peer is considered silent. */
  onPause(nowMs: number): void {
    this.#checkedMs = nowMs + RESUME_GRACE_MS
  }

  /** Does any node serve the slot, as far as this node knows? */
  isServed(slot: number): boolean {
    const role = this.roles[slot]
    return role === ELSEWHERE || (role === SERVING && !this.isQuorumLost(slot) && !this.isWritePaused(slot))
  }

  isQuorumLost(slot: number): boolean {
    return this.shardAt(slot)?.isQuorumLost ?? this.#quorumLost[this.groupOf[slot]!] === 1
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

  /** Is one of the slot's other owners alive but not yet caught up? */
  hasCatchingUpOwner(slot: number): boolean {
    const peerIds = this.ownersOf(slot)
    return peerIds.some(
      (id) => id !== this.#selfId && this.#isWritable(id) && !this.#liveness.mayBePrimary(id),
    )
  }

  /** A slot that this node is still recovering, or -1. Cheap enough to call per request. */
  get recoveringSlot(): number {
    if (this.#recoveringFrom === SLOT_COUNT) return -1
    if (this.roles[this.#recoveringFrom] === RECOVERING) return this.#recoveringFrom
    const slot = this.roles.indexOf(RECOVERING, this.#recoveringFrom)
    this.#recoveringFrom = slot === -1 ? SLOT_COUNT : slot
    return slot
  }

  noteRecovered(slot: number): void {
    if (this.roles[slot] !== RECOVERING) return
    if (this.primaryId(slot) !== this.#selfId) assertionFailed('Only the primary serves a slot.', { slot })
    if (!this.owns(slot)) assertionFailed('A primary owns its slot.', { slot })
    if (slot < this.#recoveringFrom) assertionFailed('The search finds every recovering slot.', { slot })
    this.roles[slot] = SERVING
    this.version++
    this.counters.recoveries++
  }

  /** The slots must be distinct. */
  noteEachRecovered(slots: readonly number[]): void {
    const areUniform = slots.length === SLOT_COUNT && isUniform(this.roles) && isUniform(this.primaries)
    for (const slot of areUniform ? [0] : slots) this.noteRecovered(slot)
    if (areUniform) this.roles.fill(this.roles[0]!)
  }

  /** Recovers all replicated slots, which may have had another primary while this node was disconnected or stalled. */
  recoverAll(): void {
    this.#recoverWhere((slot) => this.peersOf(slot).length > 0)
  }

  /** Like `recoverAll`, for the slots of these indexes into `groups`. */
  recoverGroups(groups: ReadonlySet<number>): void {
    this.#recoverWhere((slot) => groups.has(this.groupOf[slot]!))
  }

  /** Recovers the slot again: an owner refused this node's writes, or voted in a higher term. */
  demote(slot: number): void {
    if (this.roles[slot] === SERVING) this.demoteEach([slot])
  }

  /** Bulk version of `demote`. */
  demoteEach(slots: readonly number[]): void {
    const isServing = (slot: number): boolean => this.roles[slot] === SERVING
    const served = (this.isSinglePrimary && slots.some(isServing) ? [...this.roles.keys()] : slots).filter(
      isServing,
    )
    for (const slot of served) this.roles[slot] = RECOVERING
    this.version++
    this.#recoveringFrom = 0
    if (served.length > 0) this.#events.onRecovering(served)
  }

  #recoverWhere(isAffected: (slot: number) => boolean): void {
    const slots: number[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (isAffected(slot)) slots.push(slot)
    this.demoteEach(slots)
  }

  primaryId(slot: number): string | undefined {
    const primary = this.primaries[slot]!
    return primary === NO_MEMBER ? undefined : this.table.members[primary]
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

  /**
   * Whether this sender's replicated writes to the slot may be applied. False while a higher-ranked owner is considered
   * able to be primary, so two primaries can never both reach a quorum.
   */
  acceptsFrom(slot: number, senderId: string): boolean {
    const { members, copies, owners } = this.table
    if (this.preferred !== -1 && !this.#liveness.isSlow?.(members[this.preferred]!)) {
      const preferredId = members[this.preferred]!
      if (preferredId === senderId) return true
      if (this.#liveness.mayBePrimary(preferredId)) return false
    }
    const isSenderSlow = this.#liveness.isSlow?.(senderId) === true
    if (isSenderSlow && this.ownersOf(slot).some((id) => this.#isFastAndEligible(id))) return false
    for (let rank = 0; rank < copies; rank++) {
      const owner = owners[slot * copies + rank]!
      if (owner === NO_MEMBER) return false
      const id = members[owner]!
      if (id === senderId) return true
      if (isSenderSlow ? this.#liveness.mayBePrimary(id) : this.#isFastAndEligible(id)) return false
    }
    return false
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
    this.#quorumLost = new Uint8Array(groups.length)
  }
}

function firstPrimary(
  owners: Uint16Array,
  at: number,
  copies: number,
  mayBePrimary: readonly boolean[],
): number {
  for (let rank = 0; rank < copies; rank++) {
    const owner = owners[at + rank]!
    if (owner !== NO_MEMBER && mayBePrimary[owner]) return owner
  }
  return NO_MEMBER
}
