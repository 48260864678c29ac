/*
 * Decides from the simulator's global view whether a mesh must resume after an outage. It watches only which voters
 * the nodes act on, and shares no code or state with the elections.
 */
import type { DataMesh } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'

export type Expectation = 'resume' | 'wait' | 'either'

/** Distinct sets of node ids, keyed by their sorted text. */
type NodeSets = Map<string, readonly string[]>

/** Returns a predicate that tells whether a majority of a set of voters is present. */
function majorityAmong(present: readonly string[]): (ids: readonly string[]) => boolean {
  return (ids) => 2 * ids.filter((id) => present.includes(id)).length > ids.length
}

export class MajorityOracle {
  readonly #mesh: DataMesh
  /** Every set that a member has seen since the mesh was last settled. */
  readonly #ownerSets: NodeSets = new Map()
  #settledCount = 0
  /** Revises the expectation for the latest outage. */
  #onPlacement: ((node: DataNode) => void) | undefined

  constructor(mesh: DataMesh) {
    this.#mesh = mesh
    const { onStart } = mesh
    mesh.onStart = (node) => {
      onStart?.(node)
      this.#watch(node)
    }
    for (const node of mesh.up) this.#watch(node)
  }

  /** Whether nothing has changed since the mesh last settled, and every slot has three or five owners. */
  get isSteady(): boolean {
    const sets = [...this.#ownerSets.values()]
    return (
      this.#ownerSets.size === this.#settledCount && sets.every(({ length }) => length === 3 || length === 5)
    )
  }

  /** Whether every running node knows of a shard in which at least half of the voters are not running. */
  get hasLostMajority(): boolean {
    const { up } = this.#mesh
    const hasMajority = majorityAmong(up.map(({ mesh }) => mesh.settings.id))
    return up.every(({ mesh }) => mesh.roles.lists.all.some((ids) => ids.length > 0 && !hasMajority(ids)))
  }

  /** Call when the mesh has been stable for a while. Earlier owners no longer matter then. */
  onSettled(): void {
    this.#ownerSets.clear()
    for (const node of this.#mesh.up) this.#record(node)
    this.#settledCount = this.#ownerSets.size
  }

  /**
   * Call at the moment of the outage, with the nodes that will be running with intact disks afterward. Those that were leaving
   * may or may not have stored their departure, which ends their membership at a restart.
   *
   * Until a survivor reacts to the outage, it may still complete a change, such as admitting a node that has just lost
   * power. Those new owners need a majority too, so the returned function gives the latest expectation.
   */
  expect(
    intactIds: readonly string[],
    missingIds: readonly string[],
    leavingIds: readonly string[],
  ): () => Expectation {
    const hasMajority = majorityAmong(intactIds.filter((id) => !leavingIds.includes(id)))
    const survivors = new Set(this.#mesh.up)
    let expectation = this.#expectationOf(hasMajority, missingIds)
    if (expectation !== this.#expectationOf(majorityAmong(intactIds), missingIds)) expectation = 'either'
    this.#onPlacement = (node) => {
      const sets = [node.mesh.placement.members, ...node.mesh.roles.lists.all]
      if (
        expectation === 'resume' &&
        survivors.has(node) &&
        sets.some((ids) => ids.length > 0 && !hasMajority(ids))
      )
        expectation = 'either'
    }
    return () => expectation
  }

  #expectationOf(
    hasMajority: (ids: readonly string[]) => boolean,
    missingIds: readonly string[],
  ): Expectation {
    const ownerSets = [...this.#ownerSets.values()]
    if (ownerSets.every(hasMajority)) return 'resume'
    const isBlocked = ownerSets.some((ids) => !hasMajority(ids) && ids.some((id) => missingIds.includes(id)))
    return this.isSteady && isBlocked ? 'wait' : 'either'
  }

  #watch(node: DataNode): void {
    const { roles } = node.mesh
    const follow = roles.follow.bind(roles)
    roles.follow = (...args) => {
      follow(...args)
      this.#record(node)
      this.#onPlacement?.(node)
    }
  }

  #record({ mesh }: DataNode): void {
    for (const ids of mesh.roles.lists.all)
      if (ids.length > 0) this.#ownerSets.set(ids.toSorted().join(), ids)
  }
}
