/**
 * Tells Raft what gossip and the links know: which nodes should own the shards, and which members are gone.
 *
 * Gossip only states wishes here. A node that it has removed stays a voter until the shard's own consensus removes it, and a
 * node that has lost its gossip state keeps acting on the last one that it had.
 *
 * Being *gone* is a permanent fact about a member (member-identities.ts), and has two sources: its successor has replied
 * (member-links.ts), or it was forgotten. A lost link or an intention to leave is neither, because the member may go on voting
 * behind a partition. A node has *departed* once it has no other members, and gossip no longer lists it.
 */

import type { Descriptor } from '../../../raft/descriptor.ts'
import type { Membership } from '../../../raft/host.ts'
import { type Member, type NodeId, nodeOf } from '../../../raft/member.ts'
import type { SlotSet } from '../../../raft/slot-set.ts'
import { setBounded } from '../../../runtime/scheduling/bounded-map.ts'
import { locationsOf, proximityOf } from '../../membership/locations.ts'
import { DesiredPlacement, type DesiredPlacementDeps } from './desired-placement.ts'
import { hasDisk, type MemberIdentities, RECORDS_MAX } from './member-identities.ts'

/** Stands for the nodes that gossip has not told of yet. It has no link, so no forced election can be won. */
const UNKNOWN_NODES: NodeId = '?'

export interface DirectoryDeps extends DesiredPlacementDeps {
  readonly identities: MemberIdentities
  /** The node that now runs at this address, which may be this one. */
  idAt(address: string): NodeId | undefined
  /** The address of this node, or of one that it has a link to. */
  addressOf(nodeId: NodeId): string | undefined
  roundTripMs(nodeId: NodeId): number
}

export class MemberDirectory implements Membership {
  readonly hasDisk = hasDisk
  readonly isGone: Membership['isGone']
  readonly desired: DesiredPlacement
  readonly #deps: DirectoryDeps
  /** The member that each node was at its last link, and where it ran. */
  readonly #lastLinks = new Map<NodeId, { readonly member: Member; readonly address: string | undefined }>()
  /** The unreachable nodes that had already been replaced as voters when another voter was forgotten. */
  #abandoned = new Set<NodeId>()
  /** Derived by `refresh`: the members without a disk or a link, by their addresses. */
  #silentMembers = new Map<string | undefined, Member[]>()
  #dataNodes: readonly NodeId[] = [UNKNOWN_NODES]
  #needsSecondCopy = true

  constructor(deps: DirectoryDeps) {
    this.#deps = deps
    this.isGone = deps.identities.isGone
    this.desired = new DesiredPlacement(deps, this)
  }

  /** The nodes that this node knows of, and that have not departed. */
  get expectedNodes(): NodeId[] {
    const known = new Set([
      ...this.#dataNodes,
      ...this.#formerNodes().filter((id) => !this.#abandoned.has(id)),
      ...this.#configuredMembers().map(nodeOf),
    ])
    return [...known].filter((id) => id !== UNKNOWN_NODES && !this.hasDeparted(id))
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

  hasDeparted(nodeId: NodeId): boolean {
    const { linkedMember, members, selfId } = this.#deps
    if (nodeId === selfId || linkedMember(nodeId) !== undefined || this.#dataNodes.includes(nodeId))
      return false
    const configured = this.#membersAt(nodeId)
    if (!configured.every((member) => this.isGone(member))) return false
    const isForgotten =
      configured.some((member) => this.isForgotten(member)) || this.#gossipAddressOf(nodeId) === ''
    return isForgotten || members.isLeaving(nodeId) || this.#isAddressTaken(nodeId)
  }

  /** The node's voters and learners, and the member of its last link, which may have become a voter behind a partition. */
  knownMembersAt(nodeId: NodeId): Member[] {
    const last = this.#lastLinks.get(nodeId)
    return [...new Set([...this.#membersAt(nodeId), ...(last === undefined ? [] : [last.member])])]
  }

  isForgotten(member: Member): boolean {
    return this.#deps.identities.isForgotten(member)
  }

  markForgotten(member: Member): void {
    this.#deps.identities.markForgotten(member)
  }

  markGone(member: Member): void {
    this.#deps.identities.markGone(member)
  }

  /** Storage IDs have no order. But a link proves that its process runs, so no unknown predecessor can send anything later. */
  markPredecessorsGone(member: Member): void {
    for (const other of this.rivalsOf(member)) this.markGone(other)
  }

  /** The voters and learners that cannot be running if this member is, and are not known to be gone. */
  rivalsOf(member: Member): Member[] {
    const nodeId = nodeOf(member)
    const address = this.#deps.addressOf(nodeId)
    const displaced = address === undefined ? [] : (this.#silentMembers.get(address) ?? [])
    return [...this.#membersAt(nodeId), ...displaced].filter(
      (other) => other !== member && !this.isGone(other),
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
    return this.#deps.members.peerStatuses.diskOf(nodeId).isWithdrawn
  }

  isSlow(nodeId: NodeId): boolean {
    return this.#deps.members.peerStatuses.isSlow(nodeId)
  }

  roundTripMs(nodeId: NodeId): number {
    return this.#deps.roundTripMs(nodeId)
  }

  hasHeldData(): boolean {
    return this.#deps.members.membership.identity.stage !== 'member'
  }

  mayDiscardHistory(): boolean {
    return this.#deps.node.config.number('forget-after') > 0
  }

  onLinkUp(member: Member): void {
    const nodeId = nodeOf(member)
    this.#abandoned.delete(nodeId)
    setBounded(this.#lastLinks, nodeId, { member, address: this.#deps.addressOf(nodeId) }, RECORDS_MAX)
  }

  /** Gossip cannot remove a node while this one has no member list. Returns false if it was not listed. */
  forgetNode(nodeId: NodeId): boolean {
    const wasListed = this.#dataNodes.includes(nodeId)
    this.#dataNodes = this.#dataNodes.filter((id) => id !== nodeId)
    // An operator who gives up a voter accepts fewer copies, and need not also forget every node that failed before it.
    if (this.#membersAt(nodeId).length > 0) this.#abandoned = new Set(this.#formerNodes())
    return wasListed
  }

  forgetMesh(): void {
    this.#abandoned.clear()
    this.#dataNodes = [UNKNOWN_NODES]
    this.desired.forgetMesh()
  }

  /** Call before each tick of Raft. */
  refresh(): void {
    const { linkedMember, members, selfId, shards } = this.#deps
    const { agreed } = members
    this.desired.refresh()
    if (agreed.size > 0) {
      // If the descriptors seem to be lost, a removed node may be the one that has them.
      const former = shards.sole?.state.configuration.voters.length === 0 ? this.#formerNodes() : []
      this.#dataNodes = [...agreed.keys(), ...former].filter((id) => !this.#isAddressTaken(id))
    }
    const isSilent = (member: Member): boolean =>
      nodeOf(member) !== selfId && linkedMember(nodeOf(member)) === undefined && !hasDisk(member)
    this.#silentMembers = Map.groupBy(this.#configuredMembers().filter(isSilent), (member) =>
      this.#addressOf(member),
    )
    const isStaying = (id: NodeId): boolean => id !== selfId && !members.isLeaving(id)
    const mayHaveOthers = this.#dataNodes.includes(UNKNOWN_NODES) || this.expectedNodes.some(isStaying)
    this.#needsSecondCopy = members.replicationFactor > 1 && mayHaveOthers
  }

  #configuredMembers(): readonly Member[] {
    return this.#deps.shards.members
  }

  /** The voters and learners at this node. */
  #membersAt(nodeId: NodeId): Member[] {
    return this.#configuredMembers().filter((member) => nodeOf(member) === nodeId)
  }

  /** Gossip's address may be that of an earlier process, so it serves only for a node that this one has never had a link to. */
  #addressOf(member: Member): string | undefined {
    const last = this.#lastLinks.get(nodeOf(member))
    if (last === undefined) return this.#gossipAddressOf(nodeOf(member))
    return last.member === member ? last.address : undefined
  }

  /** Empty if the node was forgotten. */
  #gossipAddressOf(nodeId: NodeId): string | undefined {
    const { members, removals } = this.#deps.members.membership.generation.agreement.state
    return (members.get(nodeId) ?? removals.get(nodeId))?.address
  }

  /** Without a disk, nothing is left of a process whose address another one has taken. */
  #isAddressTaken(nodeId: NodeId): boolean {
    const { idAt, linkedMember, node, selfId } = this.#deps
    if (nodeId === selfId || linkedMember(nodeId) !== undefined || node.disk !== null) return false
    const address = this.#lastLinks.get(nodeId)?.address ?? this.#gossipAddressOf(nodeId)
    const isTaken = address !== undefined && (idAt(address) ?? nodeId) !== nodeId
    return isTaken && !this.#membersAt(nodeId).some(hasDisk)
  }

  /** The nodes that gossip has removed because they were unreachable. */
  #formerNodes(): NodeId[] {
    const { formerMembers } = this.#deps.members.membership.generation.agreement
    return formerMembers.filter(({ hasLeft }) => !hasLeft).map(({ id }) => id)
  }
}
