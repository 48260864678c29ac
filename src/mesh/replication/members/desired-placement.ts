/**
 * Tells the primaries where their shards should be: how the slots are divided, who stores each shard, and who leads it.
 *
 * PROBLEM. The placement is a function of gossip's members, and gossip removes a node for a while whenever it restarts or is cut
 * off. Following each of these changes would copy gigabytes back and forth, and would do so while a copy is missing.
 *
 * RULES.
 *   1. A node that is not a member of the mesh keeps the last placement that it had. After a restart, that is wherever the copies
 *      are.
 *   2. A sharded mesh also keeps its placement while one of its nodes is running, but waits to be admitted again. That
 *      wait is limited, because the node may never be admitted, and others may fail, join or leave meanwhile.
 *   3. A shard that spans several desired shards keeps its members until it has been split. Otherwise a new owner would be sent
 *      all of its slots.
 *   4. If the placement has too few owners, nodes that are joining or away fill the gap.
 *   5. Shards are merged once the placement has been unchanged for a minute, because the next join would split them again. They
 *      are merged at once for single-primary mode, and while there are far too many.
 *   6. With `rebalance no`, a primary begins no move while its shard has all of its copies.
 *   7. A shard that has all of its copies is not split while more nodes wait to be admitted. Gossip admits a crowd in waves, and
 *      each wave would cut up the shards of the one before. That wait is limited too.
 *
 * EXAMPLE. One of nine nodes restarts. Gossip removes its old process, and admits the new one a second later. The ring of the
 * eight other nodes is never used: the two other members of its group simply sync the new process.
 */

import { type Configuration, type Descriptor, membersOf } from '../../../raft/descriptor.ts'
import type { Membership } from '../../../raft/host.ts'
import { type Member, type NodeId, nodeOf } from '../../../raft/member.ts'
import type { SlotSet } from '../../../raft/slot-set.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { MeshMembers } from '../../membership/members.ts'
import { compareFitness, type Fitness } from '../../membership/primary-ranking.ts'
import { weightOf } from '../../membership/settings.ts'
import type { ShardMap } from '../shard-map.ts'
import { DesiredShards } from './desired-shards.ts'

export interface DesiredPlacementDeps {
  readonly clock: MeshClock
  readonly node: NodeState
  readonly selfId: string
  readonly members: MeshMembers
  readonly shards: ShardMap
  linkedMember(nodeId: NodeId): Member | undefined
}

const JOINING: readonly string[] = ['joining', 'weakly-up']

export class DesiredPlacement {
  /** Rules 2, 5 and 7. */
  readonly limits = {
    readmissionMsMax: 30_000,
    nextWaveMsMax: 30_000,
    quietMs: 60_000,
    shardsPerDesiredMax: 3,
  }
  readonly #deps: DesiredPlacementDeps
  readonly #directory: Pick<Membership, 'hasDeparted' | 'isGone' | 'mayReturn'>
  /** Undefined until this node has been a member. */
  #desired: DesiredShards | undefined
  #changedMs = 0
  /** When no node was last waiting for its readmission. */
  #unheldMs = 0
  #actual: { readonly shards: unknown; readonly slotSets: readonly SlotSet[] } | undefined
  /** Both since the last `refresh`. */
  readonly #owners = new Map<Descriptor, readonly NodeId[]>()
  readonly #fitness = new Map<NodeId, Fitness>()

  constructor(
    deps: DesiredPlacementDeps,
    directory: Pick<Membership, 'hasDeparted' | 'isGone' | 'mayReturn'>,
  ) {
    this.#deps = deps
    this.#directory = directory
  }

  get slotSets(): readonly SlotSet[] {
    if (this.#desired !== undefined) return this.#desired.slotSets
    const { all } = this.#deps.shards
    if (this.#actual?.shards !== all)
      this.#actual = { shards: all, slotSets: all.map(({ descriptor }) => descriptor.slots) }
    return this.#actual.slotSets
  }

  /** Rule 7. */
  maySplit({ configuration: { voters } }: Descriptor): boolean {
    const { clock, members, selfId } = this.#deps
    if (clock.monotonicMs() - this.#changedMs >= this.limits.nextWaveMsMax) return true
    const isStaying = (id: NodeId): boolean =>
      members.agreed.get(id)?.status === 'up' && (id === selfId || this.#isRunning(id))
    const hasAllCopies = voters.map(nodeOf).filter(isStaying).length >= members.replicationFactor
    return !hasAllCopies || !members.reachableIds.some((id) => this.#isRejoining(id))
  }

  get mayMerge(): boolean {
    const { clock, shards } = this.#deps
    const { quietMs, shardsPerDesiredMax } = this.limits
    const { length } = this.slotSets
    if (shards.all.length <= length) return false
    const areTooMany = shards.all.length > shardsPerDesiredMax * length
    return length === 1 || areTooMany || clock.monotonicMs() - this.#changedMs >= quietMs
  }

  /** The owners for the first shard of a mesh, whose founder must be a member. */
  get foundingOwners(): NodeId[] {
    return this.#rank(this.#complete(this.#desired!.ownersAt(0), undefined), undefined)
  }

  /** Starts with the preferred primary. */
  ownersOf(descriptor: Descriptor): readonly NodeId[] {
    let owners = this.#owners.get(descriptor)
    if (owners === undefined) this.#owners.set(descriptor, (owners = this.#computeOwners(descriptor)))
    return owners
  }

  /** Call before each tick of Raft. */
  refresh(): void {
    const { clock, members, selfId } = this.#deps
    this.#owners.clear()
    this.#fitness.clear()
    const isPlaced = members.isUp || members.agreed.get(selfId)?.status === 'leaving'
    const nowMs = clock.monotonicMs()
    const awaitsReadmission = this.#awaitsReadmission()
    if (!isPlaced || !awaitsReadmission) this.#unheldMs = nowMs
    const isHeld = awaitsReadmission && nowMs - this.#unheldMs < this.limits.readmissionMsMax
    if (!isPlaced || isHeld || members.placement === this.#desired?.placement) return
    this.#desired = DesiredShards.of(members.placement)
    this.#changedMs = nowMs
  }

  forgetMesh(): void {
    this.#desired = undefined
    this.#owners.clear()
  }

  /** Rule 2. */
  #awaitsReadmission(): boolean {
    const { members, shards } = this.#deps
    if (shards.all.length <= 1) return false
    const known = [...(this.#desired?.placement.members ?? []), ...shards.members.map(nodeOf)]
    return [...new Set(known)].some((id) => this.#isRejoining(id) && !members.isExcluded(id))
  }

  #computeOwners({ configuration, slots }: Descriptor): NodeId[] {
    const { node, selfId, shards } = this.#deps
    const desired = this.#desired
    if (desired === undefined) {
      if (node.disk === null) return []
      const nodeIds = membersOf(configuration).map(nodeOf)
      return this.#rank([...new Set([...nodeIds, selfId])], configuration)
    }
    if (this.#isMovePaused(configuration)) return this.#rank(configuration.voters.map(nodeOf), configuration)
    const placed = desired.ownersOf(slots)
    if (placed === undefined)
      return this.#rank(this.#ownersUntilSplit(desired, slots, configuration), configuration)
    // Shards are merged by their common primary, so only a sole shard may keep the one that it has.
    const keepsPrimary = desired.slotSets.length === 1 && shards.sole !== undefined
    return this.#rank(this.#complete(placed, configuration), keepsPrimary ? configuration : undefined)
  }

  /** Rule 6. */
  #isMovePaused({ learners, voters }: Configuration): boolean {
    const { linkedMember, members, node, selfId } = this.#deps
    if (node.config.is('rebalance') || learners.length > 0) return false
    const isPresent = (voter: Member): boolean =>
      members.agreed.has(nodeOf(voter)) && (nodeOf(voter) === selfId || linkedMember(nodeOf(voter)) === voter)
    return voters.length === members.replicationFactor && voters.every(isPresent)
  }

  /** Rule 3. A shard that waits for a second copy cannot split without it. */
  #ownersUntilSplit(desired: DesiredShards, slots: SlotSet, configuration: Configuration): NodeId[] {
    const { awaitsSecondCopy, learners, voters } = configuration
    const nodeIds = [
      ...voters.map(nodeOf),
      ...learners.map(nodeOf).filter((id) => desired.countOwnedBy(id, slots) > 0),
    ].filter((id) => !this.#directory.hasDeparted(id))
    if (!awaitsSecondCopy) return [...new Set(nodeIds)]
    const running = desired.placement.members.filter((id) => this.#deps.linkedMember(id) !== undefined)
    const preferred = desired.ownersAt(slots.first).filter((id) => running.includes(id))
    const kept = nodeIds.filter((id) => running.includes(id) || voters.some((voter) => nodeOf(voter) === id))
    return [...new Set([...kept, ...preferred, ...running])].slice(0, this.#deps.members.replicationFactor)
  }

  /**
   * Rule 4. Gossip admits nobody while a member is unreachable, but that is when a missing copy is most urgent. And a node that it
   * has removed in a partition needs a while to rejoin, during which its copy must not be thrown away. A silent voter that may
   * return with its disk keeps its place until another node can take it.
   */
  #complete(placed: readonly NodeId[], configuration: Configuration | undefined): readonly NodeId[] {
    const { members, selfId } = this.#deps
    const { agreed, replicationFactor } = members
    if (placed.length >= replicationFactor) return placed
    const joining = [...agreed.values()].filter(
      ({ id, roles, status }) => JOINING.includes(status) && weightOf(roles) > 0 && this.#isRunning(id),
    )
    // By rule 1, `placed` may be older than the readmission of a member.
    const isReadmitted = (id: NodeId): boolean => members.placement.numberOf(id) >= 0 && this.#isRunning(id)
    const rejoining = (configuration ? membersOf(configuration) : [])
      .map(nodeOf)
      .filter((id) => this.#isRejoining(id) || isReadmitted(id))
    const voters = configuration?.voters ?? []
    // If a voter leaves, the others could not commit with a silent one in its place.
    const isShrinking = voters.some((voter) => agreed.get(nodeOf(voter))?.status === 'leaving')
    const away = voters
      .filter((voter) => this.#directory.mayReturn(voter) && !this.#directory.isGone(voter) && !isShrinking)
      .map(nodeOf)
      .filter((id) => id !== selfId && !this.#isRunning(id) && !members.isLeaving(id))
    const candidates = new Set([...placed, ...rejoining, ...joining.map(({ id }) => id).sort(), ...away])
    return [...candidates].slice(0, replicationFactor)
  }

  #isRunning(id: NodeId): boolean {
    const { linkedMember, members } = this.#deps
    return linkedMember(id) !== undefined || members.peerStatuses.get(id)?.isAlive === true
  }

  #isRejoining(id: NodeId): boolean {
    const { members } = this.#deps
    return members.agreed.get(id)?.status !== 'up' && !members.isLeaving(id) && this.#isRunning(id)
  }

  /** Every move of the primary pauses clients, so among equals, the primary of `kept` stays. */
  #rank(owners: readonly NodeId[], kept: Configuration | undefined): NodeId[] {
    const primaryId = kept?.primary ? nodeOf(kept.primary) : undefined
    return owners.toSorted(
      (a, b) =>
        compareFitness(this.#fitnessOf(a), this.#fitnessOf(b)) ||
        Number(b === primaryId) - Number(a === primaryId),
    )
  }

  #fitnessOf(id: NodeId): Fitness {
    let fitness = this.#fitness.get(id)
    if (fitness === undefined) this.#fitness.set(id, (fitness = this.#deps.members.fitnessOf(id)))
    return fitness
  }
}
