/**
 * Mesh members [Machine]: the members of the mesh, what this node believes of each, and the slot owners that follow:
 * membership, peer statuses and placement.
 *
 * Ownership follows from agreed membership, so it is equal on all nodes. The choice of the primary follows from what this
 * node itself believes of its peers.
 */

import {
  type GossipEvent,
  type GossipPorts,
  type LeasePort,
  type MemberStatus,
  Membership,
  type StateMember,
} from '../../gossip/index.ts'
import { differingDirectives } from '../config/index.ts'
import { KnownPlacements } from '../placement/known-placements.ts'
import { Placement } from '../placement/placement.ts'
import { type Plan, planOf } from '../placement/plan.ts'
import { Decommission } from '../replication/rebalance/decommission.ts'
import { encodeNodeMeta, type NodeMeta, PeerStatuses } from '../routing/peer-status.ts'
import type { Pause } from '../scheduling/pause.ts'
import { hostOf } from '../session/announced-address.ts'
import type { Session } from '../session/session.ts'
import type { ListedMember, MemberList } from './edge/member-list.ts'
import { dcOf, gossipLabel, type MeshSettings, priorityOf, weightOf, zoneOf } from './settings.ts'

export interface MembersPorts extends GossipPorts {
  /** Gossip goes on during a long script, but its events change no owners before the script has ended. */
  readonly pause: Pause
  /** Used by the split-brain strategy that needs a lease. */
  readonly lease?: LeasePort | undefined
  /** See MembershipOptions. */
  readonly placeOf?: (address: string) => string
}

export interface MembersHooks {
  /** `canDialChanged`: the peers or their addresses have changed, not only their statuses. */
  onChanged(canDialChanged: boolean): void
  /** A peer has other values of directives that must be equal on all nodes. Called once for each change. */
  onDiffering(name: string, directives: readonly string[]): void
  /** The slot owners change; `plan` says which slots have to move. */
  onPlaced(plan: Plan): void
  /** The peer was evicted for good: drop all state kept for it. */
  onGone(id: string): void
  /** The member left in good order and has handed over its data. */
  onExited(id: string): void
  /** The mesh removed this node, which joins again as a new member. */
  onOut(): void
  /** An expected heartbeat has not arrived. */
  onHeartbeatMissed(): void
  /** When the last frame of the peer arrived. */
  linkHeardMs(id: string): number
  /** Id of the node at this address, if that node can open gossip sealed for it alone. */
  gossipReceiverAt(address: string): string | undefined
  clientPort(): number
  isThisMachine(host: string): boolean
  /** Slots that this node no longer owns but has not handed over yet. */
  pendingCount(): number
}

/** Shared by all nodes of one process. */
const placements = new KnownPlacements()

export class MeshMembers {
  readonly membership: Membership
  readonly peerStatuses: PeerStatuses
  placement = new Placement([], 0, new Uint16Array(0))
  /** True once this node has caught up: it may be a primary, and its votes count. */
  isReady = false
  readonly decommission: Decommission
  /** How often this node suspected a peer or took one for dead, and how many members left or were removed. */
  readonly counters = { suspected: 0, dead: 0, removed: 0 }
  readonly #settings: MeshSettings
  readonly #hooks: MembersHooks
  /** Marks of the peers whose marks differed from ours, so that each difference is reported once. */
  readonly #marksSeen = new Map<string, string>()
  /** The agreed members at the last tick. */
  #membersSeen: unknown
  /** On an edge node, whose gossip never starts: the members as a data node has listed them. */
  #followed: MemberList | undefined

  constructor(settings: MeshSettings, address: string, ports: MembersPorts, hooks: MembersHooks) {
    this.#settings = settings
    this.#hooks = hooks
    const { gossipKeys, id, membership, roles } = settings
    this.membership = new Membership(
      { id, address, roles, meta: this.#nodeMeta() },
      {
        cluster: gossipLabel(settings),
        keys: gossipKeys,
        lease: ports.lease,
        receiverAt: (peerAddress) => hooks.gossipReceiverAt(peerAddress),
        onHeartbeatMissed: () => hooks.onHeartbeatMissed(),
        ...(ports.placeOf && { placeOf: ports.placeOf }),
        ...membership,
      },
      ports,
    )
    this.peerStatuses = new PeerStatuses(
      id,
      () => this.isReady,
      (peerId) => this.#heardMs(peerId),
    )
    this.decommission = new Decommission({
      monotonicMs: ports.monotonicMs,
      leave: () => this.membership.leave(true),
      go: () => this.membership.go(),
      isOwner: () => this.placement.numberOf(id) >= 0,
      pendingCount: () => hooks.pendingCount(),
    })
    this.membership.events.subscribe((event) => ports.pause.run('data', () => this.#onGossip(event)))
  }

  get agreed(): ReadonlyMap<string, StateMember> {
    return (this.#followed ?? this.membership.life.agreement.state).members
  }

  get replicationFactor(): number {
    return (this.#followed ?? this.#settings).replicationFactor
  }

  /** The members for edge nodes; none while this node is no member itself. */
  listed(): ListedMember[] {
    const { membership, peerStatuses } = this
    if ((membership.life.agreement.status ?? 'down') === 'down') return []
    return [...this.agreed.values()].map((member) => {
      const { id } = member
      const record = id === this.#settings.id ? membership.self : peerStatuses.get(id)?.record
      const belief = { mayHold: peerStatuses.mayHold(id), mayBePrimary: peerStatuses.mayBePrimary(id) }
      return { incarnation: 0, meta: new Uint8Array(0), ...member, ...record, roles: member.roles, ...belief }
    })
  }

  /** On an edge node this takes the place of all gossip events. */
  follow(list: MemberList): void {
    for (const id of this.agreed.keys()) if (!list.members.has(id)) this.#forget(id)
    this.#followed = list
    for (const member of list.members.values()) this.peerStatuses.onGossip(member, member.mayHold)
    this.#onAgreed()
  }

  #forget(id: string): void {
    this.peerStatuses.forget(id)
    this.#marksSeen.delete(id)
    this.#hooks.onGone(id)
  }

  get isUp(): boolean {
    return this.#followed !== undefined || this.membership.life.agreement.status === 'up'
  }

  /**
   * True if this node is the only owner of every slot. Missing effects do not prove that: a node without slots sends none
   * either, and neither does the owner of an only copy.
   */
  get isAlone(): boolean {
    const { members } = this.placement
    return this.isReady && this.isUp && members.length === 1 && members[0] === this.#settings.id
  }

  get hasOthers(): boolean {
    return [...this.agreed.keys()].some((id) => id !== this.#settings.id)
  }

  onTick(nowMs: number): void {
    this.decommission.onTick(nowMs)
    const { members } = this.membership.life.agreement.state
    // With `together` ages decide the owners, and no event tells when a merge of two states changes an age.
    if (this.#settings.isTogether && members !== this.#membersSeen) this.#placeIfChanged()
    this.#membersSeen = members
  }

  #placeIfChanged(): void {
    if (this.#placementOf('up').fingerprint !== this.placement.fingerprint) this.#onAgreed()
  }

  /** Announces that this node has caught up with the owners of its slots. False: it is not a member yet. */
  becomeReady(): boolean {
    if (this.isReady || !this.isUp) return this.isReady
    this.isReady = true
    if (!this.#settings.isEdge) this.membership.updateSelf({ meta: this.#nodeMeta() })
    this.#hooks.onChanged(false)
    return true
  }

  /** The address `host:port` at which clients reach the node. */
  clientAddressOf(id: string, session: Session): string | undefined {
    const nodeMeta = this.peerStatuses.get(id)?.nodeMeta
    if (nodeMeta === undefined || nodeMeta.clientPort === 0) return undefined
    const { host } = nodeMeta
    return `${hostOf({ host, listensOnAll: this.listensOnAll(nodeMeta) }, session)}:${nodeMeta.clientPort}`
  }

  /** 0 for a node on another machine, whose addresses are not those of this machine. */
  listensOnAll({ host, listensOnAll = 0 }: NodeMeta): number {
    return listensOnAll !== 0 && this.#hooks.isThisMachine(host) ? listensOnAll : 0
  }

  /** Peers in reach that store what they are sent. */
  get reachableIds(): string[] {
    return [...this.peerStatuses.all()].map(({ id }) => id).filter((id) => this.peerStatuses.mayHold(id))
  }

  get isAnyAway(): boolean {
    return [...this.peerStatuses.all()].some(({ id }) => !this.peerStatuses.mayBePrimary(id))
  }

  /** When the last heartbeat of the peer arrived. */
  beatMs(id: string): number {
    return this.membership.heartbeats?.peer(id)?.heardMs ?? Number.NEGATIVE_INFINITY
  }

  /** When the peer was last heard, by a heartbeat or by any frame on its link. */
  #heardMs(id: string): number {
    return Math.max(this.beatMs(id), this.#hooks.linkHeardMs(id))
  }

  #nodeMeta(): Buffer {
    const { client, httpPort, marks, name } = this.#settings
    return encodeNodeMeta({
      clientPort: this.#hooks.clientPort(),
      httpPort,
      isReady: this.isReady,
      host: client.host,
      name,
      marks,
      listensOnAll: client.listensOnAll,
      hostname: client.hostname === client.host ? '' : client.hostname,
    })
  }

  #compareSettings(id: string): void {
    const { marks, name } = this.peerStatuses.get(id)!.nodeMeta
    if (marks === undefined || marks === (this.#marksSeen.get(id) ?? this.#settings.marks)) return
    this.#marksSeen.set(id, marks)
    const directives = differingDirectives(this.#settings.marks, marks)
    if (directives.length > 0) this.#hooks.onDiffering(name || id, directives)
  }

  #onGossip(event: GossipEvent): void {
    if (event.type === 'peer_suspect') this.counters.suspected++
    else if (event.type === 'peer_dead') this.counters.dead++
    else if (event.type === 'member_removed') this.counters.removed++
    switch (event.type) {
      case 'peer_joined':
      case 'peer_alive':
      case 'peer_updated':
        this.peerStatuses.onGossip(event.record!, true)
        this.#compareSettings(event.id)
        return this.#hooks.onChanged(true)
      case 'peer_suspect':
      case 'peer_dead':
      case 'peer_left':
        if (event.record !== undefined)
          this.peerStatuses.onGossip(event.record, event.type === 'peer_suspect')
        return this.#hooks.onChanged(false)
      case 'peer_evicted':
        this.#forget(event.id)
        return this.#hooks.onChanged(true)
      case 'member_joined':
        // The new member will soon own slots. Compute that placement now, so that requests wait less at the change.
        this.#placementOf('up', 'joining')
        // A member of a build without long slot ranges ends them for all nodes.
        return this.#placeIfChanged()
      case 'member_up':
      case 'member_left':
      case 'member_downed':
        return this.#onAgreed()
      case 'member_exited':
        this.#onAgreed()
        return this.#hooks.onExited(event.member.id)
      case 'member_removed':
        this.#onAgreed()
        if (event.previous === 'exiting') this.#hooks.onExited(event.member.id)
        return
      case 'self_downed':
      case 'self_removed':
        this.isReady = false
        this.#hooks.onOut()
        return this.#onAgreed()
      case 'self_reborn':
        this.membership.updateSelf({ meta: this.#nodeMeta() })
        return this.#onAgreed()
      default:
    }
  }

  /** The placement of all members with one of these statuses. */
  #placementOf(...statuses: readonly MemberStatus[]): Placement {
    const { self } = this.membership
    // A leaving member owns no slots: it hands over its data before it goes. Nor does this node own those of its former
    // process: it must be admitted first, or nodes that removed it and nodes that missed the removal would both count it.
    const owning = [...this.agreed.values()].filter(({ birth, id, status }) => {
      return statuses.includes(status) && (id !== self.id || birth === self.birth)
    })
    const { isTogether } = this.#settings
    const { replicationFactor } = this
    if (isTogether) owning.sort((a, b) => a.upNumber - b.upNumber || (a.id < b.id ? -1 : 1))
    const members = owning.map(({ id, roles }) => ({
      id,
      weight: weightOf(roles),
      priority: priorityOf(roles),
      zone: zoneOf(roles),
      dc: dcOf(roles),
    }))
    return placements.of(members, {
      replicationFactor,
      isTogether,
      keyGroups: this.#settings.keyGroups,
    })
  }

  /** The agreed members have changed, and with them perhaps the slot owners. */
  #onAgreed(): void {
    const placement = this.#placementOf('up')
    if (placement.fingerprint !== this.placement.fingerprint) {
      this.#hooks.onPlaced(planOf(this.placement, placement))
      this.placement = placement
    }
    // A node without slots has nothing to catch up with.
    if (placement.numberOf(this.#settings.id) === -1 && placement.copies > 0) this.becomeReady()
    this.#hooks.onChanged(true)
  }
}
