/**
 * Keeps the data of a primary within the memory of its smallest voter or learner.
 *
 * PROBLEM. A full cache is as large as its primary allows. A node with less memory could never finish its sync, and as a voter
 * without a copy it would keep the next primary from committing anything.
 *
 * RULES.
 *   1. Every node announces its `maxmemory`. A primary evicts as if its own were that of the smallest member that it has a link to.
 *      It never refuses a write for that reason.
 *   2. If the member stores only some of the primary's slots, the limit is scaled by their share of the data. What the member gets
 *      from several primaries together is limited by its requests for evictions (writes/remote-eviction.ts).
 *   3. A member that has no copy yet, and could not even hold the keys that cannot be evicted, sets no limit.
 *   4. The sync of a member waits while the primary is evicting for it, because it would only run out of memory.
 *   5. A learner may be promoted before its sync only if its data is known to fit (raft/primary/reconfiguration.ts).
 *
 * EXAMPLE. A, B and C have 64 MB each, and are full. C restarts with 32 MB, and becomes a learner. A evicts half of the keys in the
 * background, and then promotes and syncs C.
 */

import { membersOf } from '../../../raft/descriptor.ts'
import type { MemberMemory } from '../../../raft/host.ts'
import { type NodeId, nodeOf } from '../../../raft/member.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { formatMegabytes } from '../../../runtime/log/memory-messages.ts'
import { Census } from '../../../store/eviction/census.ts'
import { type Eviction, TOLERATED_RATIO } from '../../../store/eviction/eviction.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { FIXED_BYTES } from '../../../store/keyspace.ts'
import type { Announcements, Topic } from '../../../transport/announcements.ts'
import type { MeshMembers } from '../../membership/members.ts'
import type { ShardMap } from '../shard-map.ts'

export interface MemoryLimitsDeps {
  readonly announcements: Announcements
  readonly node: NodeState
  readonly selfId: string
  readonly space: Keyspace
  readonly eviction: Eviction
  readonly members: MeshMembers
  readonly shards: ShardMap
}

const UNLIMITED = Number.POSITIVE_INFINITY
/** A few milliseconds of work. */
const CENSUS_KEYS_PER_TICK = 16_384
const CENSUS_PAUSE_MS = 2000

export class MemoryLimits implements MemberMemory {
  readonly #deps: MemoryLimitsDeps
  readonly #topic: Topic<'memory'>
  /** The `maxmemory` of each linked node. */
  readonly #announced = new Map<NodeId, number>()
  /** The last complete census, and the one in progress. They exist only while a limit depends on them. */
  #census: Census | undefined
  #nextCensus: Census | undefined
  #censusDueMs = 0
  /** The `maxmemory` of the node that the last warning named. */
  #reportedBytes = UNLIMITED
  /** How many keys this node had evicted at the last tick. */
  #evictedCount = 0

  constructor(deps: MemoryLimitsDeps) {
    this.#deps = deps
    this.#topic = deps.announcements.register('memory', {
      describe: () => [Math.min(deps.eviction.settings.maxmemoryBytes, Number.MAX_SAFE_INTEGER)],
      onChange: (peerId, values) => {
        if (values === undefined) this.#announced.delete(peerId)
        else this.#announced.set(peerId, values[0] || UNLIMITED)
      },
    })
  }

  hasRoom(nodeId: NodeId): boolean {
    const { selfId, space } = this.#deps
    const maxmemory = this.#announced.get(nodeId)
    if (maxmemory === undefined) return false
    // Of the slots that this node does not store, it can only assume that they are like its own.
    const ratio = slotCountOf(this.#shardsOf(nodeId)) / slotCountOf(this.#shardsOf(selfId))
    const neededBytes = FIXED_BYTES + (space.usedBytes() - FIXED_BYTES) * ratio
    return neededBytes <= maxmemory * TOLERATED_RATIO && !this.isMakingRoom(nodeId)
  }

  isMakingRoom(nodeId: NodeId): boolean {
    const { eviction, space } = this.#deps
    const usedBytes = space.usedBytes() / TOLERATED_RATIO
    if (!this.#isSmaller(nodeId) || usedBytes <= this.#announced.get(nodeId)!) return false
    if (this.#census === undefined && this.#needsCensus(nodeId)) return true
    return usedBytes > this.#limitFor(nodeId) && eviction.canEvict
  }

  /**
   * Whether the node stores the same keys as this one, and has memory for them once it has applied the log. If it has at least as
   * much as this one, the local limit sees to that. Deleted collections do not count, so they are freed as far as necessary.
   */
  willHaveRoom(nodeId: NodeId): boolean {
    const { eviction, shards } = this.#deps
    const maxmemory = this.#announced.get(nodeId)
    if (shards.sole === undefined || maxmemory === undefined) return false
    return maxmemory >= eviction.limitBytes || eviction.tryFreeDeleted(maxmemory)
  }

  onTick(nowMs: number): void {
    const { eviction, shards, space } = this.#deps
    this.#topic.announce()
    const smaller = [...new Set(shards.followers.map(({ nodeId }) => nodeId))].filter((id) =>
      this.#isSmaller(id),
    )
    if (smaller.some((id) => this.#needsCensus(id))) this.#continueCensus(nowMs)
    else this.#census = this.#nextCensus = undefined
    const limits = smaller.map((id) => this.#limitFor(id))
    const limitBytes = Math.min(...limits)
    eviction.limitTo(limitBytes)
    const hasEvicted = space.stats.evicted > this.#evictedCount
    this.#evictedCount = space.stats.evicted
    if (limitBytes === UNLIMITED) this.#reportedBytes = UNLIMITED
    // Each write evicts down to the limit, so a tick may never find the usage above it. If it is close, the limit was the reason.
    else if (hasEvicted && space.usedBytes() * TOLERATED_RATIO > limitBytes)
      this.#warn(smaller[limits.indexOf(limitBytes)]!)
  }

  /** Whether the node has less memory than this one, and this one may evict. */
  #isSmaller(nodeId: NodeId): boolean {
    const { eviction } = this.#deps
    const maxmemory = this.#announced.get(nodeId) ?? UNLIMITED
    return maxmemory < eviction.limitBytes && eviction.mayEvict
  }

  /** The usage of this node at which the smaller node is full. */
  #limitFor(nodeId: NodeId): number {
    const { selfId } = this.#deps
    const maxmemory = this.#announced.get(nodeId)!
    const roomBytes = maxmemory - FIXED_BYTES
    if (roomBytes <= 0) return this.#hasCopy(nodeId) ? maxmemory : UNLIMITED
    if (!this.#needsCensus(nodeId)) return maxmemory
    const census = this.#census
    if (census === undefined) return UNLIMITED
    const shards = this.#shardsOf(nodeId)
    if (sumOf(census.unevictableBytes, shards) > roomBytes && !this.#hasCopy(nodeId)) return UNLIMITED
    const sharedBytes = sumOf(census.bytes, shards)
    if (sharedBytes === 0) return UNLIMITED
    return FIXED_BYTES + roomBytes * Math.max(1, sumOf(census.bytes, this.#shardsOf(selfId)) / sharedBytes)
  }

  /** Rules 2 and 3, which matter only once the data comes near the node's limit. */
  #needsCensus(nodeId: NodeId): boolean {
    const { eviction, selfId, space } = this.#deps
    const maxmemory = this.#announced.get(nodeId)!
    if (space.usedBytes() < maxmemory / 2 || maxmemory <= FIXED_BYTES) return false
    const shards = this.#shardsOf(nodeId)
    const storesAll = this.#shardsOf(selfId).every((shard) => shards.includes(shard))
    return !storesAll || (eviction.keepsSomeKeys && !this.#hasCopy(nodeId))
  }

  #continueCensus(nowMs: number): void {
    if (this.#census !== undefined && nowMs < this.#censusDueMs) return
    const census = (this.#nextCensus ??= new Census(this.#deps.space, this.#deps.eviction))
    if (!census.step(CENSUS_KEYS_PER_TICK)) return
    this.#census = census
    this.#nextCensus = undefined
    this.#censusDueMs = nowMs + CENSUS_PAUSE_MS
  }

  #hasCopy(nodeId: NodeId): boolean {
    return this.#deps.shards.followers.some(
      (progress) => progress.nodeId === nodeId && progress.isReplicating,
    )
  }

  /** The shards of which the node is a voter or learner. */
  #shardsOf(nodeId: NodeId): Shard[] {
    return this.#deps.shards.all.filter(({ state }) =>
      membersOf(state.configuration).some((member) => nodeOf(member) === nodeId),
    )
  }

  #warn(nodeId: NodeId): void {
    const maxmemory = this.#announced.get(nodeId)!
    if (maxmemory === this.#reportedBytes) return
    this.#reportedBytes = maxmemory
    this.#deps.node.log.warning(
      `a replica has less memory (maxmemory ${formatMegabytes(maxmemory)}), so keys are evicted to fit it: give all nodes the same maxmemory`,
      { replica: this.#deps.members.agreed.get(nodeId)?.address ?? nodeId, maxmemory },
    )
  }
}

function slotCountOf(shards: readonly Shard[]): number {
  return shards.reduce((sum, { descriptor }) => sum + descriptor.slots.size, 0)
}

function sumOf(bytesBySlot: Float64Array, shards: readonly Shard[]): number {
  let sum = 0
  for (const { end, start } of shards.flatMap(({ descriptor }) => descriptor.slots.ranges))
    for (let slot = start; slot < end; slot++) sum += bytesBySlot[slot]!
  return sum
}
