/**
 * Implements mesh discovery and bootstrap. A node without a mesh queries every node it knows, and bootstraps a new mesh
 * if none exists and it is next in the bootstrap order.
 *
 * Members reply with their mesh state and other nodes reply that they have none. A node therefore learns quickly
 * whether a mesh exists, and seeds that start together need not wait for a timeout.
 */
import { expireRemovals, limitRemovals, type Removals, removalOf } from './agreement/merge.ts'
import type { MeshState, StateMember } from './agreement/mesh-state.ts'
import type { Generation } from './generation.ts'
import { compareAddresses } from './member.ts'
import type { MembershipTimings } from './membership-timings.ts'
import type { Address, Timing } from './ports.ts'
import type { MemberView } from './swim/members.ts'
import { isDeadOrLeft } from './swim/precedence.ts'

export interface DiscoveryPorts extends Pick<Timing, 'monotonicMs' | 'after'> {
  /** Maps an address to a canonical name, so that several addresses of one machine compare equal. */
  canonicalAddress(address: Address): string
  /** When a member of a mesh that this node would join was last seen. */
  memberSeenMs(): number
  leadsMesh(): boolean
  bootstrap(): void
}

/** What a node is waiting for before it can join or bootstrap a mesh. */
export interface BootstrapWait {
  /** Unreachable members of its mesh. */
  readonly members: readonly Pick<StateMember, 'id' | 'address'>[]
  readonly seeds: readonly Address[]
  /** How many more nodes have to start. */
  readonly count: number
  /** A majority of the seeds is not enough for a new mesh. */
  readonly needsAllSeeds: boolean
}

export class Discovery {
  readonly bootstrap: BootstrapPolicy
  /** Minimum number of nodes needed to bootstrap a mesh. */
  expectedCount = 1
  /** Bootstrap only when every seed is present. */
  needsAllSeeds = false
  readonly #ports: DiscoveryPorts
  readonly #timings: MembershipTimings
  #seeds: readonly Address[] = []

  constructor(ports: DiscoveryPorts, timings: MembershipTimings) {
    this.#ports = ports
    this.#timings = timings
    this.bootstrap = new BootstrapPolicy(timings)
  }

  get seeds(): readonly Address[] {
    return this.#seeds
  }

  set seeds(seeds: readonly Address[]) {
    this.#seeds = [...new Set(seeds)]
  }

  /** All seeds except this node itself. */
  seedsExcept(self: Address): Address[] {
    const canonicalSelf = this.#ports.canonicalAddress(self)
    return this.#seeds.filter((seed) => this.#ports.canonicalAddress(seed) !== canonicalSelf)
  }

  silentSeeds({ swim }: Generation): Address[] {
    const present = new Set<string>()
    for (const view of swim.members())
      if (isPresent(view)) present.add(this.#ports.canonicalAddress(view.record.address))
    return this.#seeds.filter((seed) => !present.has(this.#ports.canonicalAddress(seed)))
  }

  /** Runs until this generation has a mesh state or ends. */
  begin(generation: Generation): void {
    this.bootstrap.onNewGeneration(this.#ports.monotonicMs())
    const poll = (): void => {
      if (generation.isOver || generation.agreement.state.members.size > 0) return
      const { id } = generation.swim.self
      const others = [...generation.swim.members()].filter(
        (member) => isPresent(member) && member.record.id !== id,
      )
      for (const { record } of others.slice(0, QUERIED_PEERS_MAX)) generation.agreement.pull(record.address)
      this.bootstrapIfDue(generation)
      this.#ports.after(this.#timings.discoveryMs, poll)
    }
    this.#ports.after(this.#timings.discoveryMs, poll)
    // Clients are waiting, so bootstrap as early as allowed. Add 1 ms because timers have millisecond resolution.
    for (const dueMs of [this.#timings.soloBootstrapMs, this.#timings.seedsSeenMs])
      this.#ports.after(dueMs + 1, () => generation.isOver || this.bootstrapIfDue(generation))
  }

  bootstrapIfDue(generation: Generation): void {
    const { agreement } = generation
    if (agreement.state.members.size > 0) return
    if (this.bootstrap.isDue(this.#ports.monotonicMs(), this.#viewOf(generation))) this.#ports.bootstrap()
  }

  awaited(generation: Generation): BootstrapWait {
    const { agreement, swim } = generation
    const { members } = agreement.state
    const known =
      members.size > 0
        ? [...members.values()].filter(({ status }) => status === 'up')
        : this.bootstrap.formerMembers
    const isMissing = ({ id }: { id: string }): boolean => isDeadOrLeft(swim.get(id)?.liveness ?? 'dead')
    if (known.length > 0)
      return { members: known.filter(isMissing), seeds: [], count: 0, needsAllSeeds: false }
    return {
      members: [],
      seeds: this.silentSeeds(generation),
      count: Math.max(0, this.expectedCount - swim.aliveCount),
      needsAllSeeds: this.needsAllSeeds,
    }
  }

  /**
   * True if this generation is waiting to join a mesh that no longer has any up members. A node that leads the mesh does not
   * wait for those that it cannot reach, because it may form the member list again without them.
   */
  isMeshDead({ agreement, swim }: Generation): boolean {
    const isLeading = !agreement.isMember && this.#ports.leadsMesh()
    const statusOfAbsent = isLeading ? 'over' : 'unseen'
    const generationStatusOf = ({ generation, id }: StateMember): GenerationStatus => {
      const view = swim.get(id)
      if (view !== undefined && view.record.generation > generation) return 'over'
      return view !== undefined && view.record.generation === generation && isPresent(view)
        ? 'seen'
        : statusOfAbsent
    }
    return this.bootstrap.isOver(this.#ports.monotonicMs(), agreement.state, generationStatusOf, isLeading)
  }

  #viewOf({ swim }: Generation): DiscoveryView {
    const { address, id } = swim.self
    const seeds = this.#seeds.length === 0 ? [address] : this.#seeds
    const canonicalSeeds = new Set(seeds.map((seed) => this.#ports.canonicalAddress(seed)))
    const alive = [...swim.members()].filter(isPresent).map(({ record }) => record)
    const present = alive.filter((record) => canonicalSeeds.has(this.#ports.canonicalAddress(record.address)))
    present.sort((a, b) => compareAddresses(a.address, b.address))
    return {
      selfId: id,
      isFirstSeed: this.#ports.canonicalAddress(seeds[0]!) === this.#ports.canonicalAddress(address),
      aliveIds: alive.map((record) => record.id),
      seedIds: present.map((record) => record.id),
      seedsCount: canonicalSeeds.size,
      expectedCount: this.expectedCount,
      needsAllSeeds: this.needsAllSeeds,
      memberSeenMs: this.#ports.memberSeenMs(),
      leadsMesh: this.#ports.leadsMesh(),
    }
  }
}

function isPresent({ liveness }: MemberView): boolean {
  return !isDeadOrLeft(liveness)
}

/** The live nodes known to a node without a mesh, including itself. */
export interface DiscoveryView {
  readonly selfId: string
  readonly isFirstSeed: boolean
  readonly aliveIds: readonly string[]
  /** The live seeds, sorted by address. */
  readonly seedIds: readonly string[]
  /** Total number of seeds, including missing ones. */
  readonly seedsCount: number
  readonly expectedCount: number
  readonly needsAllSeeds: boolean
  readonly memberSeenMs: number
  /** See `MembershipOptions.leadsMesh`. */
  readonly leadsMesh?: boolean
}

/** Maximum number of nodes to query. If none of them has a mesh, the others are assumed to have none either. */
const QUERIED_PEERS_MAX = 64

/** Enough query rounds to discover a mesh bootstrapped by the previous node in the bootstrap order. */
const POLLS_PER_TURN = 3

const NEVER = Number.NEGATIVE_INFINITY

/** What is known about a member's generation. `seen`: alive. `unseen`: unknown or dead. `over`: it has restarted. */
type GenerationStatus = 'seen' | 'unseen' | 'over'

/**
 * Decides whether a node without a mesh may bootstrap one, and whether the mesh it is waiting to join is dead.
 *
 * An empty node cannot distinguish a first start from a restart, so only a group that cannot exist on both sides of a
 * partition may bootstrap:
 * - If all seeds are present and none is in a mesh, the one with the lowest address bootstraps.
 * - If seeds are missing, the wait is longer and a majority must be present. With persistence (`needsAllSeeds`) a
 *   majority is not enough, because a missing seed may have the only disk that still holds the data.
 * - DNS lists only running nodes, so at least `expectedCount` nodes must be present (as in Consul).
 * - A node with no other seeds bootstraps alone, unless a member's beacon reaches it first (beacons.ts).
 *
 * No node bootstraps while it is receiving packets from a mesh member, even a removed one, because that member has the
 * data.
 *
 * A downed or removed node may bootstrap again if it sees a majority of the members that were ever up in its former
 * mesh, and a majority of those expected to survive. If that mesh still existed, the node would then have discovered
 * it. Nodes take turns, the first seed first and the others in id order, so that each has time to discover a mesh that
 * was just bootstrapped. A node that leads the mesh needs no majority, and has an early turn of its own.
 *
 * A mesh with no up members cannot admit any node. Nodes waiting to join it reject its state permanently: they time out
 * at different moments and would otherwise gossip it back to each other forever.
 */
export class BootstrapPolicy {
  /** The order of the members before this node restarted. Placements depend on it, so the new member list keeps it. */
  oldestIds: readonly string[] = []
  readonly #timings: MembershipTimings
  /** The members that were ever up in the mesh that removed this node. */
  #formerMembers: Map<string, StateMember> | undefined
  /** The former members that were still up when this node was removed. */
  #survivors = new Set<string>()
  #waitingSinceMs = 0
  /** The last time there were too few nodes for an initial bootstrap. */
  #tooFewMs = NEVER
  #abandonedSinceMs = 0
  /** When each peer last reported that it has no mesh. */
  readonly #noMeshReportedMs = new Map<string, number>()
  /** The members of the last mesh that ended. */
  #ended: MeshState['members'] = new Map()

  constructor(timings: MembershipTimings) {
    this.#timings = timings
  }

  /** True if bootstrapping would re-create the mesh that removed this node. */
  get isRebootstrap(): boolean {
    return this.#formerMembers !== undefined
  }

  get formerMembers(): StateMember[] {
    return [...(this.#formerMembers?.values() ?? [])]
  }

  /**
   * Returns the removal records for re-bootstrapping, which end the generations of all former members. Otherwise a
   * member that was stalled in the meantime would be up in the new mesh without being admitted, and would give one side
   * of a partition a vote that the other side does not count.
   */
  removalsAfter(former: MeshState, removedWallMs: number): Removals {
    const removals = new Map(expireRemovals(former.removals, removedWallMs))
    for (const member of this.formerMembers) removals.set(member.id, removalOf(member, removedWallMs))
    return limitRemovals(removals)
  }

  /** Stops waiting for a node that will not return. Returns false if it was not a former member. */
  forget(id: string): boolean {
    this.#survivors.delete(id)
    return this.#formerMembers?.delete(id) === true
  }

  forgetMesh(): void {
    this.#formerMembers = undefined
    this.#ended = new Map()
  }

  onNewGeneration(nowMs: number): void {
    this.#noMeshReportedMs.clear()
    this.#waitingSinceMs = nowMs
    this.#abandonedSinceMs = nowMs
  }

  /** Records that a peer has no mesh either. */
  onPeerWithoutMesh(id: string, nowMs: number): void {
    this.#noMeshReportedMs.delete(id)
    this.#noMeshReportedMs.set(id, nowMs)
    if (this.#noMeshReportedMs.size > QUERIED_PEERS_MAX)
      this.#noMeshReportedMs.delete(this.#noMeshReportedMs.keys().next().value!)
  }

  /** Takes the members that this node has stored for those of a mesh that has removed it. */
  restore(members: readonly StateMember[]): void {
    this.onSelfRemoved({ members: new Map(members.map((member) => [member.id, member])) })
    this.oldestIds = members.toSorted((a, b) => a.upNumber - b.upNumber).map(({ id }) => id)
  }

  onSelfRemoved({ members }: Pick<MeshState, 'members'>): void {
    this.oldestIds = []
    const all = [...members.values()]
    this.#formerMembers = new Map(
      all.filter(({ upNumber }) => upNumber > 0).map((member) => [member.id, member]),
    )
    this.#survivors = new Set(all.filter(({ status }) => status === 'up').map(({ id }) => id))
  }

  /** True if, for long enough, no member has been up (reachable or not) and no reachable member has been leaving. */
  isOver(
    nowMs: number,
    { members }: MeshState,
    generationStatusOf: (member: StateMember) => GenerationStatus,
    leadsMesh = false,
  ): boolean {
    let isAbandoned = members.size > 0
    for (const member of members.values()) {
      const { status } = member
      const isLeaving = status === 'leaving' || status === 'exiting'
      const generation = generationStatusOf(member)
      if ((status === 'up' && generation !== 'over') || (isLeaving && generation === 'seen'))
        isAbandoned = false
    }
    if (!isAbandoned) this.#abandonedSinceMs = nowMs
    const { abandonedMsMax, leaderWaitMs } = this.#timings
    const isOver = nowMs - this.#abandonedSinceMs >= (leadsMesh ? leaderWaitMs : abandonedMsMax)
    if (isOver) this.#ended = members
    return isOver
  }

  /** True if this is the abandoned mesh: no member has since joined or changed status, other than to down. */
  hasEnded({ members }: MeshState): boolean {
    if (this.#ended.size === 0) return false
    return members.values().every(({ generation, id, status }) => {
      const last = this.#ended.get(id)
      return status === 'down' || (last?.generation === generation && last.status === status)
    })
  }

  isDue(nowMs: number, view: DiscoveryView): boolean {
    const formerMembers = this.#formerMembers
    if (formerMembers === undefined) return this.#isInitialBootstrapDue(nowMs, view)
    const { aliveIds, isFirstSeed, selfId } = view
    const { leaderWaitMs, rebootstrapAfterMs, seedsSeenMs, discoveryMs } = this.#timings
    const areEnough =
      view.leadsMesh || (isMajority(aliveIds, formerMembers) && isMajority(aliveIds, this.#survivors))
    if (!areEnough) this.#waitingSinceMs = nowMs
    const aheadCount = aliveIds.filter((id) => id < selfId).length
    const waitedMs = nowMs - this.#waitingSinceMs
    // If all former members are present and report no mesh, there is no mesh to wait for.
    const allReportNoMesh =
      this.#allReportNoMesh(nowMs, view) && this.formerMembers.every(({ id }) => aliveIds.includes(id))
    if (allReportNoMesh && waitedMs >= seedsSeenMs + POLLS_PER_TURN * discoveryMs * aheadCount) return true
    // After a restart from disk, the missing members are probably starting too, and removing them would move their data.
    const leaderTurnMs = leaderWaitMs + (this.oldestIds.length > 0 ? rebootstrapAfterMs : 0)
    if (view.leadsMesh && !allReportNoMesh && waitedMs >= leaderTurnMs) return true
    return waitedMs >= rebootstrapAfterMs * (isFirstSeed ? 1 : 2 + aheadCount)
  }

  #allReportNoMesh(nowMs: number, { aliveIds, selfId }: DiscoveryView): boolean {
    // On a busy machine replies take longer, so an older reply counts too.
    const sinceMs = nowMs - this.#timings.seedTimeoutMs
    const noMeshCount = aliveIds.filter(
      (id) => id !== selfId && (this.#noMeshReportedMs.get(id) ?? NEVER) >= sinceMs,
    ).length
    return noMeshCount >= Math.min(aliveIds.length - 1, QUERIED_PEERS_MAX)
  }

  /** True if this node should perform the initial bootstrap now. */
  #isInitialBootstrapDue(nowMs: number, view: DiscoveryView): boolean {
    const { aliveIds, expectedCount, memberSeenMs, seedIds, seedsCount, selfId } = view
    const { abandonedMsMax, soloBootstrapMs, seedsSeenMs, seedTimeoutMs, discoveryMs } = this.#timings
    const seedRank = seedIds.indexOf(selfId)
    const seedsNeeded = view.needsAllSeeds ? seedsCount : (seedsCount >> 1) + 1
    const areEnough = seedIds.length >= seedsNeeded && aliveIds.length >= expectedCount
    if (seedRank < 0 || !areEnough) this.#tooFewMs = nowMs
    if (seedRank < 0 || !areEnough || nowMs - memberSeenMs < abandonedMsMax) return false
    const waitedMs = nowMs - this.#waitingSinceMs
    if (seedsCount === 1) return waitedMs >= soloBootstrapMs
    if (!this.#allReportNoMesh(nowMs, view)) return false
    if (seedRank === 0 && seedIds.length === seedsCount) return waitedMs >= seedsSeenMs
    // Give earlier seeds their turn first, with enough time to discover a mesh they bootstrap. If the nodes waited a
    // long time for each other, all those turns have already expired, so also stagger by short turns from the moment
    // enough nodes are present.
    return (
      waitedMs >= seedTimeoutMs * (1 + seedRank) &&
      nowMs - this.#tooFewMs >= POLLS_PER_TURN * discoveryMs * seedRank
    )
  }
}

/** Vacuously true if `all` is empty. */
function isMajority(ids: readonly string[], all: Pick<ReadonlySet<string>, 'size' | 'has'>): boolean {
  return all.size === 0 || ids.filter((id) => all.has(id)).length > all.size >> 1
}
