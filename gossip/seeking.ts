/**
 * Seeking [Machine]: what a node does while it is in no mesh. It asks every node it knows for a mesh, and founds one when
 * it is this node's turn.
 *
 * A member replies with the state of its mesh, and a node in no mesh says so. So a node soon knows if a mesh exists, and
 * seeds that start together need not wait for a timeout.
 */
import { expireRemovals, limitRemovals, type Removals, removalOf } from './agreement/merge.ts'
import type { MeshState, StateMember } from './agreement/mesh-state.ts'
import type { Life } from './life.ts'
import { compareAddresses } from './member.ts'
import type { MembershipTimings } from './membership-timings.ts'
import type { Address, Timing } from './ports.ts'
import type { MemberView } from './swim/members.ts'
import { isGone } from './swim/precedence.ts'

export interface SeekingPorts extends Pick<Timing, 'monotonicMs' | 'after'> {
  /** One machine may have several addresses: equal names are one place. */
  placeOf(address: Address): string
  /** When a member of any mesh was last heard that this node would join. */
  memberHeardMs(): number
  found(): void
}

/** What keeps a node out of a mesh. */
export interface Awaited {
  /** Members of its mesh. */
  readonly members: readonly Pick<StateMember, 'id' | 'address'>[]
  readonly seeds: readonly Address[]
  /** How many more nodes have to start. */
  readonly count: number
  /** A majority of the seeds is not enough for a new mesh. */
  readonly needsAllSeeds: boolean
}

export class Seeking {
  readonly founding: Founding
  /** A new mesh is founded only by at least so many nodes. */
  expectedCount = 1
  /** A new mesh is founded only when every seed is present. */
  needsAllSeeds = false
  readonly #ports: SeekingPorts
  readonly #timings: MembershipTimings
  #seeds: readonly Address[] = []

  constructor(ports: SeekingPorts, timings: MembershipTimings) {
    this.#ports = ports
    this.#timings = timings
    this.founding = new Founding(timings)
  }

  get seeds(): readonly Address[] {
    return this.#seeds
  }

  set seeds(seeds: readonly Address[]) {
    this.#seeds = [...new Set(seeds)]
  }

  /** All seeds except this node itself. */
  othersThan(self: Address): Address[] {
    const place = this.#ports.placeOf(self)
    return this.#seeds.filter((seed) => this.#ports.placeOf(seed) !== place)
  }

  silentSeeds({ swim }: Life): Address[] {
    const present = new Set<string>()
    for (const view of swim.members())
      if (isThere(view)) present.add(this.#ports.placeOf(view.record.address))
    return this.#seeds.filter((seed) => !present.has(this.#ports.placeOf(seed)))
  }

  /** Runs until this life is a member of a mesh, or is over. */
  begin(life: Life): void {
    this.founding.onLife(this.#ports.monotonicMs())
    const seek = (): void => {
      if (life.isOver || life.agreement.state.members.size > 0) return
      const { id } = life.swim.self
      const others = [...life.swim.members()].filter((one) => isThere(one) && one.record.id !== id)
      for (const { record } of others.slice(0, IDLE_MAX)) life.agreement.pull(record.address)
      this.foundIfDue(life)
      this.#ports.after(this.#timings.seekingMs, seek)
    }
    this.#ports.after(this.#timings.seekingMs, seek)
    // Clients wait for the first mesh, so found it as soon as allowed. Timers count whole milliseconds.
    for (const dueMs of [this.#timings.loneMs, this.#timings.seedsHeardMs])
      this.#ports.after(dueMs + 1, () => life.isOver || this.foundIfDue(life))
  }

  foundIfDue(life: Life): void {
    const { agreement } = life
    if (agreement.state.members.size > 0) return
    if (this.founding.isDue(this.#ports.monotonicMs(), this.#sightOf(life))) this.#ports.found()
  }

  awaited(life: Life): Awaited {
    const { agreement, swim } = life
    const { members } = agreement.state
    const known =
      members.size > 0
        ? [...members.values()].filter(({ status }) => status === 'up')
        : this.founding.founders
    const isAway = ({ id }: { id: string }): boolean => isGone(swim.get(id)?.liveness ?? 'dead')
    if (known.length > 0) return { members: known.filter(isAway), seeds: [], count: 0, needsAllSeeds: false }
    return {
      members: [],
      seeds: this.silentSeeds(life),
      count: Math.max(0, this.expectedCount - swim.aliveCount),
      needsAllSeeds: this.needsAllSeeds,
    }
  }

  /** Does this life wait to join a mesh in which no member is up any more? */
  isMeshOver(life: Life): boolean {
    const { agreement, swim } = life
    const lifeOf = ({ birth, id }: StateMember): Lived => {
      const view = swim.get(id)
      if (view !== undefined && view.record.birth > birth) return 'over'
      return view !== undefined && view.record.birth === birth && isThere(view) ? 'seen' : 'unseen'
    }
    return this.founding.isOver(this.#ports.monotonicMs(), agreement.state, lifeOf)
  }

  #sightOf({ swim }: Life): Sight {
    const { address, id } = swim.self
    const seeds = this.#seeds.length === 0 ? [address] : this.#seeds
    const places = new Set(seeds.map((seed) => this.#ports.placeOf(seed)))
    const alive = [...swim.members()].filter(isThere).map(({ record }) => record)
    const present = alive.filter((record) => places.has(this.#ports.placeOf(record.address)))
    present.sort((a, b) => compareAddresses(a.address, b.address))
    return {
      selfId: id,
      isFirstSeed: this.#ports.placeOf(seeds[0]!) === this.#ports.placeOf(address),
      aliveIds: alive.map((record) => record.id),
      seedIds: present.map((record) => record.id),
      seedsCount: places.size,
      expectedCount: this.expectedCount,
      needsAllSeeds: this.needsAllSeeds,
      memberHeardMs: this.#ports.memberHeardMs(),
    }
  }
}

function isThere({ liveness }: MemberView): boolean {
  return !isGone(liveness)
}

/** The nodes that a node in no mesh sees alive, itself included. */
export interface Sight {
  readonly selfId: string
  readonly isFirstSeed: boolean
  readonly aliveIds: readonly string[]
  /** The alive seeds, in the order of their addresses. */
  readonly seedIds: readonly string[]
  /** The number of all seeds, missing ones included. */
  readonly seedsCount: number
  readonly expectedCount: number
  readonly needsAllSeeds: boolean
  readonly memberHeardMs: number
}

/** So many nodes are asked for their mesh. If they all have none, the others are believed to have none either. */
const IDLE_MAX = 64

/** A node that has asked so often has heard of a mesh that the node before it has founded. */
const SEEKS_PER_TURN = 3

const NEVER = Number.NEGATIVE_INFINITY

/** What is known of the life (birth) of a member: `over` means that a later life of the same node was seen. */
type Lived = 'seen' | 'unseen' | 'over'

/**
 * Decides if a node that is in no mesh may found one now, and if the mesh it waits to join is dead.
 *
 * First start. An empty node cannot tell it from a restart, so only a group that no split can produce twice may found:
 * - All seeds are present and idle (in no mesh): the first by address founds the mesh.
 * - Some seeds are missing: wait longer, and a majority of the seeds must be present. With persistence (`needsAllSeeds`) that is
 *   not enough: a missing seed may be the only one whose disk still has the data.
 * - A name in DNS lists only the nodes that run now. So at least `expectedCount` nodes must be present (Consul).
 * - A node without other seeds founds alone, unless a member calls it first (calls.ts).
 * Nobody founds while a member of a mesh is heard, even a removed one: that node has the data.
 *
 * After this node was downed or removed: it may found a new mesh if it sees a majority of the members that were ever up in
 * its former mesh, and a majority of the members that were to survive. Then no such mesh exists any more, or this node
 * would have heard of it. The first seed is first, then the other nodes in the order of their ids, one at a time, so that
 * the next node hears of a mesh that was just founded.
 *
 * A mesh without any member that is up can admit nobody. Nodes that wait to join it forget it for good: they forget it at
 * different times, and would otherwise pass it on to each other for ever.
 */
export class Founding {
  readonly #timings: MembershipTimings
  /** The members that were ever up in the mesh that removed this node. */
  #founders: Map<string, StateMember> | undefined
  /** The founders that stayed up when this node was removed. */
  #survivors = new Set<string>()
  #waitingSinceMs = 0
  /** When too few nodes were last seen for a first mesh. */
  #tooFewMs = NEVER
  #desertedSinceMs = 0
  /** Last time at which each peer said that it is in no mesh. */
  readonly #idleMs = new Map<string, number>()
  /** The members of the last mesh that ended. */
  #ended: MeshState['members'] = new Map()

  constructor(timings: MembershipTimings) {
    this.#timings = timings
  }

  /** True if a founding by this node continues the mesh that has removed it. */
  get isRefounding(): boolean {
    return this.#founders !== undefined
  }

  get founders(): StateMember[] {
    return [...(this.#founders?.values() ?? [])]
  }

  /**
   * The removal records with which the mesh is founded again: all lives of its former members are over. A member that was frozen
   * meanwhile would otherwise be up in the new mesh without its admission, and give one side of a split a vote that the other
   * side does not count.
   */
  removalsAfter(former: MeshState, removedWallMs: number): Removals {
    const removals = new Map(expireRemovals(former.removals, removedWallMs))
    for (const founder of this.founders) removals.set(founder.id, removalOf(founder, removedWallMs))
    return limitRemovals(removals)
  }

  /** The node will not return. False: it was not waited for. */
  forget(id: string): boolean {
    this.#survivors.delete(id)
    return this.#founders?.delete(id) === true
  }

  forgetMesh(): void {
    this.#founders = undefined
    this.#ended = new Map()
  }

  onLife(nowMs: number): void {
    this.#idleMs.clear()
    this.#waitingSinceMs = nowMs
    this.#desertedSinceMs = nowMs
  }

  /** The peer `id` is in no mesh either. */
  onIdle(id: string, nowMs: number): void {
    this.#idleMs.delete(id)
    this.#idleMs.set(id, nowMs)
    if (this.#idleMs.size > IDLE_MAX) this.#idleMs.delete(this.#idleMs.keys().next().value!)
  }

  onGivenUp({ members }: MeshState): void {
    const all = [...members.values()]
    this.#founders = new Map(all.filter(({ upNumber }) => upNumber > 0).map((member) => [member.id, member]))
    this.#survivors = new Set(all.filter(({ status }) => status === 'up').map(({ id }) => id))
  }

  /** True if for too long no member was up (reachable or not), and no reachable member was on its way out. */
  isOver(nowMs: number, { members }: MeshState, lifeOf: (member: StateMember) => Lived): boolean {
    let isDeserted = members.size > 0
    for (const member of members.values()) {
      const { status } = member
      const isLeaving = status === 'leaving' || status === 'exiting'
      const life = lifeOf(member)
      if ((status === 'up' && life !== 'over') || (isLeaving && life === 'seen')) isDeserted = false
    }
    if (!isDeserted) this.#desertedSinceMs = nowMs
    const isOver = nowMs - this.#desertedSinceMs >= this.#timings.desertedMsMax
    if (isOver) this.#ended = members
    return isOver
  }

  /** Is this the mesh that ended? Not if a member has joined since, or has changed its status (except to down). */
  hasEnded({ members }: MeshState): boolean {
    if (this.#ended.size === 0) return false
    return [...members.values()].every(({ birth, id, status }) => {
      const last = this.#ended.get(id)
      return status === 'down' || (last?.birth === birth && last.status === status)
    })
  }

  isDue(nowMs: number, sight: Sight): boolean {
    const founders = this.#founders
    if (founders === undefined) return this.#isFirstDue(nowMs, sight)
    const { aliveIds, isFirstSeed, selfId } = sight
    const { refoundAfterMs, seedsHeardMs, seekingMs } = this.#timings
    const areEnough = isMajority(aliveIds, founders) && isMajority(aliveIds, this.#survivors)
    if (!areEnough) this.#waitingSinceMs = nowMs
    const aheadCount = aliveIds.filter((id) => id < selfId).length
    const waitedMs = nowMs - this.#waitingSinceMs
    // All have said that they are in no mesh, so there is none to wait for.
    const areAll = this.#areIdle(nowMs, sight) && this.founders.every(({ id }) => aliveIds.includes(id))
    if (areAll && waitedMs >= seedsHeardMs + SEEKS_PER_TURN * seekingMs * aheadCount) return true
    return waitedMs >= refoundAfterMs * (isFirstSeed ? 1 : 2 + aheadCount)
  }

  #areIdle(nowMs: number, { aliveIds, selfId }: Sight): boolean {
    // On a busy machine replies take longer, so an older reply counts too.
    const sinceMs = nowMs - this.#timings.seedTimeoutMs
    const idleCount = aliveIds.filter(
      (id) => id !== selfId && (this.#idleMs.get(id) ?? NEVER) >= sinceMs,
    ).length
    return idleCount >= Math.min(aliveIds.length - 1, IDLE_MAX)
  }

  /** Should this node found its first mesh now? */
  #isFirstDue(nowMs: number, sight: Sight): boolean {
    const { aliveIds, expectedCount, memberHeardMs, seedIds, seedsCount, selfId } = sight
    const { desertedMsMax, loneMs, seedsHeardMs, seedTimeoutMs, seekingMs } = this.#timings
    const place = seedIds.indexOf(selfId)
    const seedsNeeded = sight.needsAllSeeds ? seedsCount : (seedsCount >> 1) + 1
    const areEnough = seedIds.length >= seedsNeeded && aliveIds.length >= expectedCount
    if (place < 0 || !areEnough) this.#tooFewMs = nowMs
    if (place < 0 || !areEnough || nowMs - memberHeardMs < desertedMsMax) return false
    const waitedMs = nowMs - this.#waitingSinceMs
    if (seedsCount === 1) return waitedMs >= loneMs
    if (!this.#areIdle(nowMs, sight)) return false
    if (place === 0 && seedIds.length === seedsCount) return waitedMs >= seedsHeardMs
    // Seeds before this one get their turn first: if one of them has founded a mesh, this node has heard of it by then.
    // After a long wait for each other, all those turns have passed. So there are short turns too, from when enough are present.
    return (
      waitedMs >= seedTimeoutMs * (1 + place) && nowMs - this.#tooFewMs >= SEEKS_PER_TURN * seekingMs * place
    )
  }
}

/** An empty set always has its majority. */
function isMajority(ids: readonly string[], all: Pick<ReadonlySet<string>, 'size' | 'has'>): boolean {
  return all.size === 0 || ids.filter((id) => all.has(id)).length > all.size >> 1
}
