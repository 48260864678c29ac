/**
 * Pool [Machine]: the links of a node, by peer. Membership (gossip) says who the peers are, and a peer is dialled
 * when there is a frame for it. A node that dials in and passes the handshake is a peer too: a member, or a stranger
 * for a limited time, because nodes that want to join must be heard. Sending to an unreachable peer fails at once.
 * Edge nodes are neither: they are known by their id alone, and have a limit of their own.
 */
import type { Buffer } from 'node:buffer'
import { type MeshIdentity, splitAddress } from '../../gossip/index.ts'
import { ConnectionPlaces } from './connection-places.ts'
import { meshFields } from './handshake.ts'
import { Link } from './link.ts'
import { LinkContext, type LinkContextOptions } from './link-context.ts'
import {
  type Callback,
  type CloseReason,
  type LinkOwner,
  nothing,
  type PeerIdentity,
  type Refusal,
} from './link-ports.ts'
import { Peer, type PeerHost } from './peer.ts'
import {
  defaultPoolLimits,
  isLoss,
  isRefusal,
  type LinkDescription,
  type MeshMember,
  type PoolEvents,
  type PoolLimits,
} from './pool-ports.ts'
import { type VerbRow, verbs } from './verbs.ts'
import type { Address, MeshPorts, Wire, WireEvents, Wires } from './wires.ts'

export interface PoolOptions extends LinkContextOptions {
  readonly wires: Wires
  readonly events: PoolEvents
  readonly limits?: Partial<PoolLimits>
}

/** Events for a wire that is not accepted. */
const deaf: WireEvents = { onOpen() {}, onBytes() {}, onDrain() {}, onClosed() {} }

export class Pool implements PeerHost, LinkOwner<Link> {
  readonly context: LinkContext
  readonly selfId: string
  readonly limits: PoolLimits
  readonly ports: MeshPorts
  readonly counters = { dials: 0, accepted: 0, turnedDown: 0, dialsFailed: 0, edgesRefused: 0 }
  /** False while the node loads its disk. */
  isAccepting = true
  readonly #wires: Wires
  readonly #events: PoolEvents
  readonly #peers: Map<string, Peer>
  readonly #byAddress: Map<Address, Peer>
  readonly #links: Set<Link>
  /** Accepted links whose peers have not identified themselves yet. */
  readonly greetings: ConnectionPlaces<Link>
  #isLeaving: boolean

  constructor(options: PoolOptions) {
    const { identity, ports } = options
    this.context = new LinkContext(options)
    this.selfId = identity.id
    this.limits = { ...defaultPoolLimits(), ...options.limits }
    this.ports = ports
    this.#wires = options.wires
    this.#events = options.events
    this.#peers = new Map()
    this.#byAddress = new Map()
    this.#links = new Set()
    this.greetings = new ConnectionPlaces(
      this.limits.greetings,
      (link) => link.deadline.isIdle(ports.monotonicMs()),
      (link) => link.close('capacity'),
    )
    this.#isLeaving = false
  }

  get linksCount(): number {
    return this.#links.size
  }

  /** The membership has changed to these peers. A peer that is no longer a member loses its links. */
  onMembers(members: readonly MeshMember[]): void {
    const remaining = new Set<string>()
    for (const { id, address } of members) {
      if (id === this.selfId) continue
      remaining.add(id)
      const peer = this.#peers.get(id) ?? this.#admit(id, address)
      if (!peer.isMember) peer.sinceMs = this.ports.monotonicMs()
      peer.isMember = true
      if (peer.address !== address) this.#forgetAddress(peer)
      peer.address = address
      this.#byAddress.set(address, peer)
    }
    for (const peer of [...this.#peers.values()]) {
      if (peer.isMember && !remaining.has(peer.id)) this.#remove(peer)
    }
  }

  /** Another node has dialled us. Returns the listener for the wire. */
  accept(wire: Wire, remote: string): WireEvents {
    const host = splitAddress(remote).host
    const hasRoom = this.isAccepting && !this.#isLeaving && this.#links.size < this.limits.linksCountMax
    if (!hasRoom || !this.greetings.makeRoomFor(host, () => this.#knows(host))) {
      this.counters.turnedDown++
      wire.close()
      return deaf
    }
    this.counters.accepted++
    const link = new Link(this.context, this, 'from', remote)
    this.#links.add(link)
    this.greetings.take(link, host)
    link.start(wire)
    return link
  }

  /** The link to a peer if it is up right now; otherwise the peer is dialled for later calls. */
  to(id: string): Link | undefined {
    const link = this.#linkTo(id)
    return link?.isUp ? link : undefined
  }

  isUp(id: string): boolean {
    return this.#peers.get(id)?.isUp ?? false
  }

  /** The ACL user of the peer's edge key. Undefined: it has none, or it is not known. So decide access by `isTrusted`. */
  edgeUserOf(id: string): string | undefined {
    return this.#peers.get(id)?.edgeUser
  }

  /** True for this node, and for a peer that has proved more than an edge key. A peer that is no longer known is not trusted. */
  isTrusted(id: string): boolean {
    const peer = this.#peers.get(id)
    return peer === undefined ? id === this.selfId : peer.edgeUser === undefined
  }

  /** The id of the peer at this address, if its link is up. */
  idAt(address: Address): string | undefined {
    const link = this.#byAddress.get(address)?.current
    return link?.isUp ? link.peer.id : undefined
  }

  /** How well the peer replies; undefined: no link to it is up. */
  linkHealth(id: string): Pick<Link, 'circuit' | 'answerMs' | 'queuedBytes' | 'peer'> | undefined {
    const link = this.#peers.get(id)?.current
    return link?.isUp ? link : undefined
  }

  /** Peers that are alive but do not reply. */
  get openCircuitsCount(): number {
    let count = 0
    for (const link of this.#links) if (link.isUp && link.circuit !== 'closed') count++
    return count
  }

  /** False: not sent. True: queued on a link that is up or being dialled for the first time. */
  send(
    id: string,
    verb: VerbRow,
    fields: readonly unknown[],
    body = nothing,
    start = 0,
    end = body.length,
  ): boolean {
    const link = this.#linkTo(id)
    if (link !== undefined) return link.send(verb, fields, body, start, end)
    this.context.counters.framesDropped++
    return false
  }

  /** `callback` is called exactly once, at the end of this turn at the earliest. */
  request(
    id: string,
    verb: VerbRow,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start = 0,
    end = body.length,
  ): void {
    const link = this.#linkTo(id)
    if (link === undefined) this.context.fail(callback, 'closed', 'the peer is unreachable')
    else link.request(verb, fields, body, deadlineMs, callback, start, end)
  }

  /**
   * For callers that know only the address of a peer. A failed dial is reported by `onUnreachable`; a success is not reported.
   */
  sendToAddress(
    address: Address,
    verb: VerbRow,
    fields: readonly unknown[],
    body = nothing,
    start = 0,
    end = body.length,
  ): boolean {
    const link = this.meet(address)
    if (link !== undefined) return link.send(verb, fields, body, start, end)
    this.context.counters.framesDropped++
    return false
  }

  /** The link to the node at this address, dialled if necessary. */
  meet(address: Address): Link | undefined {
    const peer = this.#byAddress.get(address) ?? this.#meetAt(address)
    return this.#isLeaving ? undefined : peer?.linkForWaiting()
  }

  /** A link that only finds out whether the node at this address has the same id. It never comes up. */
  probe(address: Address): Link {
    const owner = {
      refusalOf: () => 'capacity' as const,
      onReady() {},
      onGoodbye() {},
      onGoodbyeReply() {},
      onClosed() {},
    }
    const link = new Link(this.context, owner, 'to', address)
    link.start(this.#wires.dial(address, link))
    return link
  }

  /** The peer is alive, though it cannot reply right now. */
  onSignOfLife(id: string): void {
    for (const link of this.#links) if (link.peer.id === id) link.onSignOfLife(this.ports.monotonicMs())
  }

  onTick(nowMs: number): void {
    for (const link of [...this.#links]) link.onTick(nowMs)
    for (const peer of [...this.#allPeers()]) {
      if (!this.#isLeaving) peer.onTick(nowMs)
      if (peer.isMember) continue
      if (peer.isAlone || (!peer.isEdge && nowMs - peer.sinceMs >= this.limits.strangerMs)) this.#remove(peer)
    }
    this.flush()
  }

  /** Called at the end of a turn. */
  flush(): void {
    this.context.flush()
  }

  /** Says goodbye to all peers and starts nothing new; `linksCount` is 0 when all open requests have ended. */
  leave(): void {
    this.#isLeaving = true
    for (const peer of [...this.#allPeers()]) peer.leave()
    for (const link of [...this.#links]) if (!link.isUp) link.close('dropped')
    this.flush()
  }

  /** Closes all links at once. */
  close(): void {
    this.#isLeaving = true
    this.closeLinks()
  }

  /** Peers are dialled again when there are frames for them. */
  closeLinks(): void {
    for (const link of [...this.#links]) link.close('dropped')
    this.flush()
  }

  /** This node had no mesh, and has one now. A link in its handshake may have said otherwise, so it is told too. */
  announceMesh(identity: MeshIdentity): void {
    for (const link of this.#links) link.send(verbs.mesh, meshFields({ ...identity, demand: 'none' }))
  }

  announceEpoch(epoch: LinkContext['epoch']): void {
    this.context.epoch = epoch
    for (const link of this.#links) link.sendEpoch()
  }

  /** Edge nodes can be many, so they get the token with their next frame. */
  announceFencingToken(): void {
    for (const link of this.#links) if (!link.peer.isEdge) link.sendFencingToken()
  }

  /** The number of links to this peer that are up. Two overlap while one replaces the other. */
  linkCountTo(id: string): number {
    let count = 0
    for (const link of this.#links) if (link.isUp && link.peer.id === id) count++
    return count
  }

  /** All links that are up, for CLUSTER LINKS. */
  describe(): LinkDescription[] {
    const rows: LinkDescription[] = []
    for (const link of this.#links) {
      if (!link.isUp) continue
      const { direction, createdMs, queuedBytes, allocatedBytes, waitingCount } = link
      const { id, address } = link.peer
      rows.push({ id, address, direction, createdMs, queuedBytes, allocatedBytes, waitingCount })
    }
    return rows
  }

  // The pool as link owner: for accepted links, until their peers have identified themselves.

  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined {
    const known = this.#peers.get(peer.id)
    if (known !== undefined) return known.isEdge === peer.isEdge ? known.refusalOf(link, peer) : 'identity'
    if (!peer.isEdge) return this.strangersCount >= this.limits.strangersCountMax ? 'capacity' : undefined
    if ([...this.#peers.values()].filter(({ isEdge }) => isEdge).length < this.limits.edgesCountMax)
      return undefined
    this.counters.edgesRefused++
    return 'capacity'
  }

  onReady(link: Link): void {
    const { id, address } = link.peer
    // Several links may have been admitted at the same moment.
    if (!this.#peers.has(id) && this.refusalOf(link, link.peer) !== undefined) {
      this.context.counters.refusals.capacity++
      link.close('capacity')
      return
    }
    this.greetings.leave(link)
    const peer = this.#peers.get(id) ?? this.#admit(id, address)
    peer.isEdge = link.peer.isEdge === true
    if (!peer.isMember && !peer.isEdge) {
      this.#forgetAddress(peer)
      peer.address = address
      this.#byAddress.set(address, peer)
    }
    link.owner = peer
    peer.onReady(link)
  }

  onGoodbye(): void {}

  onGoodbyeReply(): void {}

  onClosed(link: Link): void {
    this.greetings.leave(link)
    this.#links.delete(link)
  }

  // The pool as host of its peers.

  dial(peer: Peer): Link {
    this.counters.dials++
    const link = new Link(this.context, peer, 'to', peer.address, peer.id)
    this.#links.add(link)
    link.start(this.#wires.dial(peer.address, link))
    return link
  }

  onIdentified(peer: Peer, link: Link): boolean {
    const { id } = link.peer
    const known = this.#peers.get(id)
    if (known === undefined) {
      peer.id = id
      this.#peers.set(id, peer)
      return true
    }
    this.#byAddress.set(peer.address, known)
    link.owner = known
    known.onReady(link)
    return false
  }

  /** An edge node may dial one node as a seed and as a member. That node would close the first link for the second. */
  isSurplus(link: Link, id: string): boolean {
    if (!this.context.identity.isEdge) return false
    return [...this.#links].some((other) => other !== link && other.namedId === id)
  }

  onUp(peer: Peer, link: Link): void {
    this.#events.onLinkUp(peer.id, link)
  }

  onReplaced(peer: Peer, link: Link): void {
    this.#events.onLinkReplaced?.(peer.id, link)
  }

  onDown(peer: Peer, reason: CloseReason): void {
    this.#events.onLinkDown(peer.id, isLoss(reason))
  }

  onUnreachable(peer: Peer, reason: CloseReason): void {
    this.counters.dialsFailed++
    this.#events.onUnreachable(peer.address, peer.id, isRefusal(reason))
  }

  onLinkClosed(link: Link): void {
    this.#links.delete(link)
  }

  #linkTo(id: string): Link | undefined {
    return this.#isLeaving ? undefined : this.#peers.get(id)?.link()
  }

  #admit(id: string, address: Address): Peer {
    const peer = new Peer(this, id, address, false)
    this.#peers.set(id, peer)
    return peer
  }

  /** A peer of which only the address is known; undefined when there are too many strangers. */
  #meetAt(address: Address): Peer | undefined {
    if (this.#isLeaving || this.strangersCount >= this.limits.strangersCountMax) return undefined
    const peer = new Peer(this, '', address, false)
    this.#byAddress.set(address, peer)
    return peer
  }

  #remove(peer: Peer): void {
    peer.isMember = false
    if (this.#peers.get(peer.id) === peer) this.#peers.delete(peer.id)
    // A seed address may lead to the peer too.
    for (const [address, known] of this.#byAddress) if (known === peer) this.#byAddress.delete(address)
    peer.drop()
  }

  #forgetAddress(peer: Peer): void {
    if (this.#byAddress.get(peer.address) === peer) this.#byAddress.delete(peer.address)
  }

  /** Is there a known address at this host: a member, a seed or another peer? */
  #knows(host: string): boolean {
    for (const address of this.#byAddress.keys()) if (splitAddress(address).host === host) return true
    return false
  }

  /** Peers with an id first, then those known only by their address. */
  *#allPeers(): Iterable<Peer> {
    yield* this.#peers.values()
    for (const peer of this.#byAddress.values()) if (peer.id === '') yield peer
  }

  /** Peers outside the membership. */
  get strangersCount(): number {
    let count = 0
    for (const peer of this.#allPeers()) if (!peer.isMember && !peer.isEdge) count++
    return count
  }
}
