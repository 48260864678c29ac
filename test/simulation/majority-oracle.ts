/*
 * Decides from the simulator's global view whether a mesh must resume after an outage. It watches only which members
 * and owners the nodes act on, and shares no code or state with src/disk/majority-rule.ts. On the Raft core, the owners
 * are the voters, and the members do not matter.
 */
import type { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'

export type Expectation = 'resume' | 'wait' | 'either'

/** Distinct sets of node ids, keyed by their sorted text. */
type NodeSets = Map<string, readonly string[]>

/** The members that the node has not given up on, each with its generation. */
function generationsOf({ mesh }: DataNode): string[] {
  const members = [...mesh.members.agreed.values()].filter(({ status }) => status !== 'down')
  return members.map(({ generation, id }) => `${id} ${generation}`)
}

export class MajorityOracle {
  readonly #mesh: DataMesh
  /** Every set that a member has seen since the mesh was last settled. */
  readonly #memberSets: NodeSets = new Map()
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
    return this.#setCount === this.#settledCount && sets.every(({ length }) => length === 3 || length === 5)
  }

  get #setCount(): number {
    return this.#memberSets.size + this.#ownerSets.size
  }

  /** Call when the mesh has been stable for a while. Earlier owners no longer matter then. */
  onSettled(): void {
    this.#memberSets.clear()
    this.#ownerSets.clear()
    for (const node of this.#mesh.up) this.#record(node)
    this.#settledCount = this.#setCount
  }

  /**
   * Call at the moment of the outage, with the nodes that will be running with intact disks afterward. Those that were leaving
   * may or may not have stored their departure, which on the Raft core ends their membership at a restart.
   *
   * Until a survivor reacts to the outage, it may still complete a change, such as admitting a node that has just lost
   * power. Those new owners need a majority too, so the returned function gives the latest expectation.
   */
  expect(
    intactIds: readonly string[],
    missingIds: readonly string[],
    leavingIds: readonly string[],
  ): () => Expectation {
    const majorityAmong = (present: readonly string[]) => (ids: readonly string[]) =>
      2 * ids.filter((id) => present.includes(id)).length > ids.length
    const hasMajority = majorityAmong(
      intactIds.filter((id) => this.#mesh.core !== 'raft' || !leavingIds.includes(id)),
    )
    const generationsAtOutage = new Map(this.#mesh.up.map((node) => [node, generationsOf(node)]))
    let expectation = this.#expectationOf(hasMajority, missingIds)
    if (expectation !== this.#expectationOf(majorityAmong(intactIds), missingIds)) expectation = 'either'
    this.#onPlacement = (node) => {
      const current = generationsOf(node)
      const isUnaware = generationsAtOutage.get(node)?.every((generation) => current.includes(generation))
      const sets = [node.mesh.placement.members, ...node.mesh.roles.lists.all]
      const mayChange = isUnaware || (node.mesh.raft !== undefined && generationsAtOutage.has(node))
      if (expectation === 'resume' && mayChange && sets.some((ids) => ids.length > 0 && !hasMajority(ids)))
        expectation = 'either'
    }
    return () => expectation
  }

  #expectationOf(
    hasMajority: (ids: readonly string[]) => boolean,
    missingIds: readonly string[],
  ): Expectation {
    const ownerSets = [...this.#ownerSets.values()]
    if ([...this.#memberSets.values(), ...ownerSets].every(hasMajority)) return 'resume'
    const isBlocked = ownerSets.some((ids) => !hasMajority(ids) && ids.some((id) => missingIds.includes(id)))
    return this.isSteady && isBlocked ? 'wait' : 'either'
  }

  #watch(node: DataNode): void {
    const { roles } = node.mesh
    const [update, follow] = [roles.update.bind(roles), roles.follow.bind(roles)]
    const onChanged = (): void => {
      this.#record(node)
      this.#onPlacement?.(node)
    }
    roles.update = (...args) => {
      update(...args)
      onChanged()
    }
    roles.follow = (...args) => {
      follow(...args)
      onChanged()
    }
  }

  #record({ mesh }: DataNode): void {
    const add = (sets: NodeSets, ids: readonly string[]): void => {
      if (ids.length > 0) sets.set(ids.toSorted().join(), ids)
    }
    for (const ids of mesh.roles.lists.all) add(this.#ownerSets, ids)
    if (mesh.raft !== undefined) return
    const members = [...mesh.members.agreed.values()].filter(({ upNumber }) => upNumber > 0)
    add(
      this.#memberSets,
      members.map(({ id }) => id),
    )
    add(this.#memberSets, mesh.placement.members)
  }
}
