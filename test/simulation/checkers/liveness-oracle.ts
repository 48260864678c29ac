/*
 * Decides which slots each node must serve while faults last.
 *
 * The rule: a healthy node serves each slot for which it, a majority of the members and a quorum of healthy owners
 * reach each other over two-way links, through at most three healthy relays. Such a set of nodes is called a core here.
 * A connected majority of the voters must also serve, even if most members are unreachable.
 *
 * Links and health come from the fault injector, never from the nodes. Members and owners change during a run, and are
 * read from the nodes with these precautions:
 * - The last member list and owners of a removed node stay in force, so a mesh cannot pass by removing its members.
 * - During a change, the rule must hold for the old and the new members or owners. Old owners count until a quorum of
 *   the new ones, and all new ones in the core, have recovered the slot.
 * - An owner that restarted or was removed may lack writes. It counts once it has recovered the slot, or if all owners
 *   are in the core.
 */
import type { StateMember } from '../../../gossip/index.ts'
import { compareStamps } from '../../../src/raft/descriptor.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import { hexIdOf } from '../../../src/redis/session/hex-id.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'

const BROADCASTERS_MAX = 3
/** A set of nodes fits into 16 bits. */
const NUMBERS_BY_ID = new Map(Array.from({ length: 16 }, (_, number) => [hexIdOf(nameOf(number)), number]))

export interface GroundTruth {
  isHealthy(number: number): boolean
  hasLink(a: number, b: number): boolean
}

/** Node numbers as a bit set. */
type NodeSet = number

export class LivenessOracle {
  readonly #mesh: DataMesh
  readonly #truth: GroundTruth
  /** By node number: the members that the node knew when it was last one of them. */
  readonly #memberLists: (readonly StateMember[] | undefined)[] = []
  /** By slot: the current owners, and the earlier ones that may still be needed. */
  readonly #ownerSets = Array.from({ length: SLOT_COUNT }, () => new Set<NodeSet>())
  /** By slot: the nodes that must serve it. */
  readonly #servers = new Uint16Array(SLOT_COUNT)
  /** By slot: the nodes that restarted or were removed, and have not recovered it since. */
  readonly #lacking = new Uint16Array(SLOT_COUNT)
  #coreNodes: NodeSet = 0

  constructor(mesh: DataMesh, truth: GroundTruth) {
    this.#mesh = mesh
    this.#truth = truth
    this.update()
  }

  mustServe(number: number, slot: number): boolean {
    return has(this.#servers[slot]!, number)
  }

  /** Whether the node is connected to a majority of the members, and so must not be removed. */
  isInCore(number: number): boolean {
    return has(this.#coreNodes, number)
  }

  /** Call after each fault, and a few times per second. */
  update(): void {
    this.#observeMembers()
    const connectedSets = this.#connectedSets()
    const cores = connectedSets.filter((set) => this.#hasMajority(set))
    const minorities = connectedSets.filter((set) => !cores.includes(set))
    this.#coreNodes = cores.reduce((all, core) => all | core, 0)
    const observers = numbersOf(this.#coreNodes).filter((number) => this.#nodeAt(number).members.isUp)
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      this.#observeOwners(slot, observers)
      const ownerSets = [...this.#ownerSets[slot]!]
      const serving = cores.filter((core) => ownerSets.every((owners) => this.#hasQuorum(core, owners, slot)))
      this.#servers[slot] = serving.reduce((all, core) => all | core, this.#voterQuorumIn(minorities, slot))
    }
  }

  #nodeAt(number: number) {
    return this.#mesh.nodes[number]!.mesh
  }

  #observeMembers(): void {
    for (const [number, node] of this.#mesh.nodes.entries()) {
      if (node?.mesh.members.isUp) this.#memberLists[number] = [...node.mesh.members.agreed.values()]
      for (let slot = 0; slot < SLOT_COUNT; slot++) {
        if (!node?.mesh.members.isUp) this.#lacking[slot]! |= 1 << number
        else if (this.#hasRecovered(number, slot)) this.#lacking[slot]! &= ~(1 << number)
      }
    }
  }

  #observeOwners(slot: number, observers: readonly number[]): void {
    const current = new Set(observers.map((number) => setOf(this.#nodeAt(number).roles.ownersOf(slot))))
    const ownerSets = this.#ownerSets[slot]!
    for (const owners of current) ownerSets.add(owners)
    if (current.size !== 1 || ownerSets.size === 1) return
    const [owners] = current
    const inCore = numbersOf(owners! & this.#coreNodes)
    if (2 * inCore.length > sizeOf(owners!) && inCore.every((number) => this.#hasRecovered(number, slot)))
      this.#ownerSets[slot] = current
  }

  #hasRecovered(number: number, slot: number): boolean {
    return this.#nodeAt(number).replication.isComplete(slot)
  }

  #hasQuorum(core: NodeSet, owners: NodeSet, slot: number): boolean {
    if ((owners & core) === owners) return true
    return 2 * sizeOf(owners & core & ~this.#lacking[slot]!) > sizeOf(owners)
  }

  /** The whole voters of the newest configuration in one of these sets, if they are a quorum. */
  #voterQuorumIn(sets: readonly NodeSet[], slot: number): NodeSet {
    if (sets.length === 0) return 0
    const stateAt = (number: number) => this.#mesh.nodes[number]?.mesh.replication.host.shards.at(slot)?.state
    const [newest] = [...this.#mesh.nodes.keys()]
      .flatMap((number) => stateAt(number)?.descriptor ?? [])
      .sort((a, b) => b.epoch - a.epoch || compareStamps(b.configuration, a.configuration))
    if (newest === undefined || newest.configuration.awaitsSecondCopy) return 0
    const { voters } = newest.configuration
    const isWholeVoter = (number: number): boolean => {
      const state = stateAt(number)
      return state?.isWhole === true && state.log.lastIndex > 0 && voters.includes(state.host.self)
    }
    const isQuorum = (set: NodeSet): boolean => {
      const members = numbersOf(set)
        .filter(isWholeVoter)
        .map((number) => stateAt(number)!.host.self)
      return hasQuorum(newest.configuration, (voter) => members.includes(voter))
    }
    const connected = sets.find(isQuorum) ?? 0
    return numbersOf(connected)
      .filter((number) => isWholeVoter(number) && this.#canKnowUsers(number, connected))
      .reduce((set, number) => set | (1 << number), 0)
  }

  /** A restarted node admits no client until it has the users of nodes with most of all copies, not only of one shard. */
  #canKnowUsers(number: number, connected: NodeSet): boolean {
    const { mesh, node } = this.#mesh.nodes[number]!
    return node.state.users.isKnown || mesh.roles.lists.hasMostCopies((id) => (setOf([id]) & connected) !== 0)
  }

  /** Returns the maximal sets of healthy nodes that reach each other. */
  #connectedSets(): NodeSet[] {
    const healthy = [...this.#mesh.nodes.keys()].filter((number) => this.#truth.isHealthy(number))
    const reachable = new Map(healthy.map((number) => [number, this.#reachableFrom(number, healthy)]))
    const sets: NodeSet[] = []
    // A superset is the larger number, so it comes first.
    for (let set = (1 << this.#mesh.nodes.length) - 1; set > 0; set--) {
      if (sets.some((larger) => (larger & set) === set)) continue
      if (numbersOf(set).every((number) => ((reachable.get(number) ?? 0) & set) === set)) sets.push(set)
    }
    return sets
  }

  #reachableFrom(start: number, healthy: readonly number[]): NodeSet {
    let reached = 1 << start
    for (let relays = 0; relays <= BROADCASTERS_MAX; relays++) {
      for (const from of numbersOf(reached))
        for (const to of healthy) if (this.#truth.hasLink(from, to)) reached |= 1 << to
    }
    return reached
  }

  #hasMajority(set: NodeSet): boolean {
    const numbers = numbersOf(set)
    const members = numbers.filter((number) => this.#nodeAt(number).members.isUp)
    const lists = (members.length > 0 ? members : numbers)
      .map((number) => this.#memberLists[number])
      .filter((list) => list !== undefined)
    return lists.length > 0 && lists.every((list) => isMajorityOf(list, set))
  }
}

/** A member that is joining, leaving or down may or may not count, so it is only ever counted against the set. */
function isMajorityOf(members: readonly StateMember[], set: NodeSet): boolean {
  const inside = members.filter(({ id }) => has(set, numberOf(id)))
  return inside.filter(({ status }) => status === 'up').length > members.length - inside.length
}

function numberOf(id: string): number {
  return NUMBERS_BY_ID.get(id)!
}

function setOf(ids: readonly string[]): NodeSet {
  return ids.reduce((set, id) => set | (1 << numberOf(id)), 0)
}

function has(set: NodeSet, number: number): boolean {
  return (set & (1 << number)) !== 0
}

function numbersOf(set: NodeSet): number[] {
  const numbers: number[] = []
  for (let number = 0; set >> number !== 0; number++) if (has(set, number)) numbers.push(number)
  return numbers
}

function sizeOf(set: NodeSet): number {
  return numbersOf(set).length
}
