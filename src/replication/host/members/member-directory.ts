/**
 * Tells the consensus core what gossip and the links know: which nodes should own the shards, and which members are gone.
 *
 * Gossip only states wishes here. A node that it has removed stays a voter until the shard's own consensus removes it, and a
 * node that has lost its gossip state keeps acting on the last one that it had.
 */
import { locationsOf, proximityOf } from '../../../membership/locations.ts'
import type { Descriptor } from '../../raft/descriptor.ts'
import type { Membership } from '../../raft/host.ts'
import { type Member, type NodeId, nodeOf } from '../../raft/member.ts'
import type { SlotSet } from '../../raft/slot-set.ts'
import { DesiredPlacement, type DesiredPlacementDeps } from './desired-placement.ts'
import { hasDisk, type MemberIdentities, remember } from './member-identities.ts'

/** Stands for the nodes that gossip has not told of yet. It has no link, so no forced election can be won. */
const UNKNOWN_NODES: NodeId = '?'

export interface DirectoryDeps extends DesiredPlacementDeps {
  readonly identities: MemberIdentities
  /** The node that now runs at this address, which may be this one. */
  idAt(address: string): NodeId | undefined
}

export class MemberDirectory implements Membership {
  readonly hasDisk = hasDisk
  readonly desired: DesiredPlacement
  readonly #deps: DirectoryDeps
  /** The nodes that were seen leaving or being forgotten. */
  readonly #reportedDepartures = new Set<NodeId>()
  /** The unreachable nodes that had already been replaced as voters when another voter departed. */
  readonly #abandoned = new Set<NodeId>()
  /** Derived by `refresh`. */
  #departedMembers: ReadonlySet<Member> = new Set()
  #dataNodes: readonly NodeId[] = [UNKNOWN_NODES]
  #needsSecondCopy = true

  constructor(deps: DirectoryDeps) {
    this.#deps = deps
    this.desired = new DesiredPlacement(deps, this)
  }

  /** The nodes that this node knows of, and that have neither left nor been forgotten. */
  get expectedNodes(): NodeId[] {
    const known = [
      ...this.#dataNodes,
      ...this.#formerNodes.filter((id) => !this.#abandoned.has(id)),
      ...this.#configuredMembers.map(nodeOf),
    ]
    return [...new Set(known)].filter((id) => id !== UNKNOWN_NODES && !this.hasDeparted(id))
  }

  get replicationFactor(): number {
    return this.#deps.members.replicationFactor
  }

  dataNodes(): readonly NodeId[] {
    return this.#dataNodes
  }

  desiredShards(): readonly SlotSet[] {
    return this.desired.slotSets
  }

  maySplit(descriptor: Descriptor): boolean {
    return this.desired.maySplit(descriptor)
  }

  mayMerge(): boolean {
    return this.desired.mayMerge
  }

  desiredOwners(descriptor: Descriptor): readonly NodeId[] {
    return this.desired.ownersOf(descriptor)
  }

  proximity(a: NodeId, b: NodeId): number {
    const pair = [a, b].flatMap((id) => this.#deps.members.agreed.get(id) ?? [])
    const [first, second] = locationsOf(pair)
    return second === undefined ? 0 : proximityOf(first!, second)
  }

  /** A node with a link is running, whatever gossip says about an earlier process of it. */
  hasDeparted(nodeId: NodeId): boolean {
    const { idAt, linkedMember, members, selfId } = this.#deps
    if (nodeId === selfId || linkedMember(nodeId) !== undefined) return false
    if (this.#reportedDepartures.has(nodeId)) return true
    const { state } = members.membership.generation.agreement
    const member = state.members.get(nodeId)
    const removal = member === undefined ? state.removals.get(nodeId) : undefined
    const address = (member ?? removal)?.address
    if (member?.status === 'exiting' || removal?.hasLeft === true || address === '') return true
    // Without a disk, nothing is left of a process whose address another one has taken.
    const mayHaveDisk =
      this.#deps.node.disk !== null ||
      this.#configuredMembers.some((each) => nodeOf(each) === nodeId && hasDisk(each))
    return address !== undefined && !mayHaveDisk && (idAt(address) ?? nodeId) !== nodeId
  }

  isGone(member: Member): boolean {
    return this.#deps.identities.isGone(member) || this.#departedMembers.has(member)
  }

  markGone(member: Member): void {
    this.#deps.identities.markGone(member)
  }

  /** Storage IDs have no order. But a link proves that its process runs, so no unknown predecessor can send anything later. */
  markPredecessorsGone(member: Member): void {
    for (const other of this.rivalsOf(member)) this.markGone(other)
  }

  /** The other members of the same node that a configuration names, and that are not known to be gone. */
  rivalsOf(member: Member): Member[] {
    const nodeId = nodeOf(member)
    return this.#configuredMembers.filter(
      (other) => other !== member && nodeOf(other) === nodeId && !this.#deps.identities.isGone(other),
    )
  }

  needsSecondCopy(): boolean {
    return this.#needsSecondCopy
  }

  /** With `everysec`, a crash ends the member. Keeping it as a voter would then only make a forced election wait for its node. */
  mayReturn(member: Member): boolean {
    return hasDisk(member) && this.#deps.node.config.text('appendfsync') === 'always'
  }

  isWithdrawn(nodeId: NodeId): boolean {
    return this.#deps.members.peerStatuses.isWithdrawn(nodeId)
  }

  isSlow(nodeId: NodeId): boolean {
    return this.#deps.members.peerStatuses.isSlow(nodeId)
  }

  acceptsLossOf(nodeId: NodeId): boolean {
    const hasNeverHeldData = this.#deps.members.membership.identity.stage === 'member'
    return hasNeverHeldData || this.#reportedDepartures.has(nodeId) || this.hasDeparted(nodeId)
  }

  onLinkUp(member: Member): void {
    this.#reportedDepartures.delete(nodeOf(member))
    this.#abandoned.delete(nodeOf(member))
  }

  /** The node has left, or the operator has forgotten it. Returns false if nothing depended on it. */
  onDeparture(nodeId: NodeId): boolean {
    const wasExpected = this.expectedNodes.includes(nodeId)
    remember(this.#reportedDepartures, nodeId)
    // An operator who gives up a voter accepts fewer copies, and need not also forget every node that failed before it.
    if (this.#configuredMembers.some((member) => nodeOf(member) === nodeId))
      for (const id of this.#formerNodes) remember(this.#abandoned, id)
    return wasExpected
  }

  forgetMesh(): void {
    this.#reportedDepartures.clear()
    this.#abandoned.clear()
    this.#dataNodes = [UNKNOWN_NODES]
    this.desired.forgetMesh()
  }

  /** Call before each tick of the core. */
  refresh(): void {
    const { members, selfId, shards } = this.#deps
    const { agreed } = members
    this.desired.refresh()
    if (agreed.size > 0) {
      // If the descriptors seem to be lost, a removed node may be the one that has them.
      const former = shards.sole?.state.configuration.voters.length === 0 ? this.#formerNodes : []
      this.#dataNodes = [...agreed.keys(), ...former].filter((id) => !this.hasDeparted(id))
    }
    this.#departedMembers = new Set(
      this.#configuredMembers.filter((member) => this.hasDeparted(nodeOf(member))),
    )
    const isStaying = (id: NodeId): boolean => id !== selfId && agreed.get(id)?.status !== 'leaving'
    const mayHaveOthers = this.#dataNodes.includes(UNKNOWN_NODES) || this.expectedNodes.some(isStaying)
    this.#needsSecondCopy = members.replicationFactor > 1 && mayHaveOthers
  }

  get #configuredMembers(): readonly Member[] {
    return this.#deps.shards.members
  }

  /** The nodes that gossip has removed because they were unreachable. */
  get #formerNodes(): NodeId[] {
    const { formerMembers } = this.#deps.members.membership.generation.agreement
    return formerMembers.filter(({ hasLeft }) => !hasLeft).map(({ id }) => id)
  }
}
