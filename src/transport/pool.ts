/**
 * A node's pool of links, indexed by peer. Membership (gossip) determines the peers, and each is dialed on demand.
 * Sending to an unreachable peer fails immediately.
 *
 * A node that dials in and completes the handshake also becomes a peer. If it is not a member, it is kept for a limited
 * time so that it can join. Edge nodes are a separate category: they are known only by ID and have their own limit.
 */
import type { Buffer } from 'node:buffer'
import { splitAddress } from '../../gossip/index.ts'
import { ConnectionLimiter } from './connection-limiter.ts'
import { isWithinShare } from './credential-shares.ts'
import { meshFields } from './handshake.ts'
import { Link } from './link.ts'
import { LinkContext, type LinkContextOptions } from './link-context.ts'
import {
  type CallbackOf,
  type CloseReason,
  EMPTY_BODY,
  type LinkOwner,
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
import { type RelayHost, Relays } from './relay/relays.ts'
import { NO_ROUTE, type Route } from './relay/route.ts'
import type { FieldsOf } from './verb-spec.ts'
import { type VerbSpec, verbs } from './verbs.ts'
import type { Address, MeshPorts, Wire, WireEvents, WireLayer, Wires } from './wires.ts'

export interface PoolOptions extends LinkContextOptions {
  readonly wires: Wires
  /** Encrypts relayed links end to end. Must be set if `wires` encrypts. */
  readonly relayEncryption?: WireLayer | undefined
  readonly events: PoolEvents
  readonly limits?: Partial<PoolLimits>
}

/** No-op listener for a rejected connection. */
const NOOP_EVENTS: WireEvents = { onOpen() {}, onBytes() {}, onDrain() {}, onClosed() {} }

export class Pool implements PeerHost, RelayHost, LinkOwner<Link> {
  readonly context: LinkContext
  readonly selfId: string
  readonly limits: PoolLimits
  readonly ports: MeshPorts
  readonly relays: Relays
  readonly counters = { dials: 0, accepted: 0, rejected: 0, dialsFailed: 0, edgesRefused: 0 }
  /** False while the node is loading its data from disk. */
  isAccepting = true
  readonly #wires: Wires
  readonly #events: PoolEvents
  readonly #peers: Map<string, Peer>
  readonly #byAddress: Map<Address, Peer>
  readonly #links: Set<Link>
  /** Accepted links whose peers have not identified themselves yet. */
  readonly handshakes: ConnectionLimiter<Link>
  #isClosed: boolean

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
    this.handshakes = new ConnectionLimiter(
      this.limits.handshakes,
      (link) => link.deadline.isIdle(ports.monotonicMs()),
      (link) => link.close('capacity'),
    )
    this.#isClosed = false
    this.relays = new Relays(this, options.wires, options.relayEncryption)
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

  /** Handles an incoming connection and returns its event listener. If it is relayed, `hops` leads back to its origin. */
  accept(wire: Wire, remote: string, hops = NO_ROUTE): WireEvents {
    // Relayed handshakes must not use up the share of the relay's own connections.
    const host = hops.length > 0 ? `via ${hops[0]}` : splitAddress(remote).host
    const canAccept = this.isAccepting && !this.#isClosed && this.#links.size < this.limits.linksCountMax
    if (!canAccept || !this.handshakes.tryAdmit(host, () => this.#isKnownHost(host))) {
      this.counters.rejected++
      wire.close()
      return NOOP_EVENTS
    }
    this.counters.accepted++
    const link = new Link(this.context, this, 'from', remote, hops.at(-1))
    link.via = hops.slice(0, -1)
    this.#links.add(link)
    this.handshakes.add(link, host)
    link.start(wire)
    return link
  }

  /** Returns the link to a peer if it is up. Otherwise starts dialing, for later calls. */
  to(id: string): Link | undefined {
    const link = this.#linkTo(id)
    return link?.isUp ? link : undefined
  }

  /** The nodes that relay the link to a peer, nearest first. Empty if the link is direct or down. */
  viaOf(id: string): Route {
    return this.upLink(id)?.via ?? NO_ROUTE
  }

  isMember(id: string): boolean {
    return this.#peers.get(id)?.isMember === true
  }

  isUp(id: string): boolean {
    return this.#peers.get(id)?.isUp ?? false
  }

  /** The peers that are up, including edge nodes. */
  upIds(): string[] {
    return [...this.#peers.keys()].filter((id) => this.isUp(id))
  }

  /**
   * The ACL user of the peer's edge key, a credential limited to that user's permissions. Undefined both for trusted
   * and for unknown peers, so use `isTrusted` for access checks.
   */
  edgeUserOf(id: string): string | undefined {
    return this.#peers.get(id)?.edgeUser
  }

  /** True for this node and for peers that authenticated with more than an edge key. Unknown peers are not trusted. */
  isTrusted(id: string): boolean {
    const peer = this.#peers.get(id)
    return peer === undefined ? id === this.selfId : peer.edgeUser === undefined
  }

  /** The id of the peer at this address, if its link is up. */
  idAt(address: Address): string | undefined {
    const link = this.#byAddress.get(address)?.current
    return link?.isUp ? link.peer.id : undefined
  }

  /** Health stats of the link to a peer, or undefined if none is up. */
  linkHealth(
    id: string,
  ): Pick<Link, 'circuit' | 'replyLatencyMs' | 'roundTrip' | 'queuedBytes' | 'peer'> | undefined {
    return this.upLink(id)
  }

  /** The round trip to a distant peer (distance.ts). 0 if the peer is nearby or has no link. */
  distanceMs(id: string): number {
    return this.upLink(id)?.distanceMs ?? 0
  }

  /** Like `to`, but never dials. */
  upLink(id: string): Link | undefined {
    const link = this.#peers.get(id)?.current
    return link?.isUp ? link : undefined
  }

  /** The relay next to the peer, if the link to it was relayed and is down. */
  formerRelayTo(id: string): string | undefined {
    return this.upLink(id) === undefined ? this.#peers.get(id)?.lastRelayId : undefined
  }

  /** Monotonic time until which the peer will not declare this node failed (failure-detector.ts). */
  graceUntilMs(id: string): number {
    return this.upLink(id)?.pings.graceUntilMs ?? Number.NEGATIVE_INFINITY
  }

  renewGrace(id: string): void {
    this.upLink(id)?.ping()
  }

  discardGrace(): void {
    for (const link of this.#links) link.pings.discardGrace()
  }

  /** Number of links whose peer is alive but not replying. */
  get openCircuitsCount(): number {
    let count = 0
    for (const link of this.#links) if (link.isUp && link.circuit !== 'closed') count++
    return count
  }

  /** Returns true if the frame was queued, on a link that is up or being dialed for the first time. */
  send<Spec extends VerbSpec>(
    id: string,
    verb: Spec,
    fields: FieldsOf<Spec>,
    body = EMPTY_BODY,
    start = 0,
    end = body.length,
  ): boolean {
    const link = this.#linkTo(id)
    if (link !== undefined) return link.send(verb, fields, body, start, end)
    this.context.counters.framesDropped++
    return false
  }

  /** `callback` is called exactly once, no earlier than the next flush. */
  request<Spec extends VerbSpec>(
    id: string,
    verb: Spec,
    fields: FieldsOf<Spec>,
    body: Buffer,
    deadlineMs: number,
    callback: CallbackOf<Spec>,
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
  sendToAddress<Spec extends VerbSpec>(
    address: Address,
    verb: Spec,
    fields: FieldsOf<Spec>,
    body = EMPTY_BODY,
    start = 0,
    end = body.length,
  ): boolean {
    const link = this.linkToAddress(address)
    if (link !== undefined) return link.send(verb, fields, body, start, end)
    this.context.counters.framesDropped++
    return false
  }

  /** Returns the link to the node at this address, dialing if necessary. */
  linkToAddress(address: Address): Link | undefined {
    const peer = this.#byAddress.get(address) ?? this.#addPeerAt(address)
    return this.#isClosed ? undefined : peer?.linkForQueuing()
  }

  /**
   * Dials an address that may lead to any node, such as that of a load balancer. The link comes up only if that node has
   * none yet or, with `isRenewal`, has one that should be replaced.
   */
  dialAny(address: Address, isRenewal: boolean): Link | undefined {
    if (this.#isClosed) return undefined
    const owner: LinkOwner<Link> = {
      refusalOf: (link, peer) => (this.#hasUseFor(link, peer.id) ? this.refusalOf(link, peer) : 'identity'),
      onReady: (link) => this.onReady(link),
      onGoodbyeReply() {},
      onClosed: (link) => this.onLinkClosed(link),
    }
    this.counters.dials++
    const link = new Link(this.context, owner, 'to', address)
    link.isRenewal = isRenewal
    this.#links.add(link)
    link.start(this.#wires.dial(address, link))
    return link
  }

  #hasUseFor(link: Link, id: string): boolean {
    if (!link.isRenewal) return !this.isRedundant(link, id)
    const isRenewing = this.#links
      .values()
      .some((other) => other !== link && !other.isUp && other.claimedId === id)
    return this.wantsRenewal(id) && !isRenewing
  }

  /** Whether a new direct link should replace the one in use, because that is relayed or has an outdated key. */
  wantsRenewal(id: string): boolean {
    return this.#peers.get(id)?.wantsRenewal(this.ports.monotonicMs()) === true
  }

  /** Dials only to find out whether the node at this address has the same ID as this one. The link never comes up. */
  probe(address: Address): Link {
    const owner = {
      refusalOf: () => 'capacity' as const,
      onReady() {},
      onGoodbyeReply() {},
      onClosed() {},
    }
    const link = new Link(this.context, owner, 'to', address)
    link.start(this.#wires.dial(address, link))
    return link
  }

  /** The peer is alive, though it cannot reply right now. */
  onPeerActivity(id: string): void {
    const nowMs = this.ports.monotonicMs()
    for (const link of this.#links) {
      if (link.peer.id === id) link.onPeerActivity(nowMs)
      else if (link.via.includes(id)) link.onRelayBusy(nowMs)
    }
  }

  onTick(nowMs: number): void {
    this.context.isProbing = false
    for (const link of [...this.#links]) link.onTick(nowMs)
    this.#updateSlowestRoundTrip()
    this.relays.onTick(nowMs)
    for (const peer of [...this.#allPeers()]) {
      if (!this.#isClosed) peer.onTick(nowMs)
      if (peer.isMember) continue
      if (peer.hasNoLinks || (!peer.isEdge && nowMs - peer.sinceMs >= this.limits.nonMemberTtlMs))
        this.#remove(peer)
    }
    this.flush()
  }

  #updateSlowestRoundTrip(): void {
    let slowestMs = 0
    for (const { peer, roundTrip } of this.#links)
      if (!peer.isEdge) slowestMs = Math.max(slowestMs, roundTrip.timeoutMs)
    if (slowestMs > 0) this.context.slowestRoundTripMs = slowestMs
  }

  /** Delivers deferred request failures and writes all queued output. */
  flush(): void {
    this.context.flush()
  }

  /** Closes all links immediately and permanently. */
  close(): void {
    this.#isClosed = true
    this.closeLinks()
  }

  /** Closes all links. Peers are redialed on demand. */
  closeLinks(): void {
    for (const link of [...this.#links]) link.close('dropped')
    this.flush()
  }

  /**
   * Notifies peers that this node now has a mesh. Includes links still in their handshake, which may already have
   * reported none.
   */
  announceMesh(): void {
    for (const link of this.#links)
      link.send(verbs.mesh, meshFields(this.context.meshes.describeTo(link.peer)))
  }

  /** Skips edge nodes, which can be numerous. They get the token with their next frame. */
  announceFencingToken(): void {
    for (const link of this.#links) if (!link.peer.isEdge) link.sendFencingToken()
  }

  /** The number of links to this peer that are up. Two overlap while one replaces the other. */
  linkCountTo(id: string): number {
    let count = 0
    for (const link of this.#links) if (link.isUp && link.peer.id === id) count++
    return count
  }

  /** The links to this peer that are up, including a retiring one. */
  linksTo(id: string): Link[] {
    return [...this.#links].filter((link) => link.isUp && link.peer.id === id)
  }

  /** All links that are up, for CLUSTER LINKS. */
  describe(): LinkDescription[] {
    const descriptions: LinkDescription[] = []
    for (const link of this.#links) {
      if (!link.isUp) continue
      const { direction, via, createdMs, queuedBytes, allocatedBytes, waitingCount } = link
      const { id, address } = link.peer
      descriptions.push({ id, address, direction, via, createdMs, queuedBytes, allocatedBytes, waitingCount })
    }
    return descriptions
  }

  get bufferedBytes(): number {
    let bytes = 0
    for (const link of this.#links) bytes += link.bufferedBytes
    return bytes
  }

  // LinkOwner implementation, for incoming links that have not completed their handshake.

  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined {
    // A tunnel inside a tunnel would evade the limit on relays.
    if (link.tunnelRoute.length > 0)
      return link.isRelayed ? 'route' : this.relays.refusalOf(link.tunnelRoute, peer)
    const known = this.#peers.get(peer.id)
    if (peer.isEdge && !this.#hasRoomForEdge(link, peer)) {
      this.counters.edgesRefused++
      return 'capacity'
    }
    if (known !== undefined) return known.isEdge === peer.isEdge ? known.refusalOf(link, peer) : 'identity'
    return !peer.isEdge && this.nonMembersCount >= this.limits.nonMembersCountMax ? 'capacity' : undefined
  }

  /** An edge key gets only a share of the edge nodes. Likewise for links, because one node can keep many retiring. */
  #hasRoomForEdge(link: Link, { edgeUser, id }: PeerIdentity): boolean {
    const hasRoom = (entries: readonly Pick<PeerIdentity, 'edgeUser'>[], countMax: number): boolean => {
      const held = entries.filter((entry) => edgeUser !== undefined && entry.edgeUser === edgeUser)
      return isWithinShare(held.length, countMax - entries.length)
    }
    const { edgesCountMax, linksCountMax } = this.limits
    const edges = [...this.#peers.values()].filter(({ isEdge }) => isEdge)
    const linked = [...this.#links].filter((other) => other !== link).map(({ peer }) => peer)
    return (this.#peers.has(id) || hasRoom(edges, edgesCountMax)) && hasRoom(linked, linksCountMax)
  }

  onReady(link: Link): void {
    if (link.tunnelRoute.length > 0) {
      this.onClosed(link)
      return this.relays.accept(link)
    }
    const { id, address } = link.peer
    // Several links may have been admitted at the same moment.
    if (!this.#peers.has(id) && this.refusalOf(link, link.peer) !== undefined) {
      this.context.counters.refusals.capacity++
      link.close('capacity')
      return
    }
    this.handshakes.remove(link)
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

  onGoodbyeReply(): void {}

  onClosed(link: Link): void {
    this.handshakes.remove(link)
    this.#links.delete(link)
  }

  // PeerHost implementation.

  dial(peer: Peer): Link {
    this.counters.dials++
    const link = new Link(this.context, peer, 'to', peer.address, peer.id)
    this.#links.add(link)
    link.start(this.#wires.dial(peer.address, link))
    return link
  }

  dialThrough(peer: Peer, hops: Route): Link | undefined {
    if (this.#isClosed || !this.relays.canDial(hops[0]!)) return undefined
    const link = new Link(this.context, peer, 'to', peer.address, hops.at(-1))
    link.via = hops.slice(0, -1)
    this.#links.add(link)
    const onRerouted = (via: Route): void => {
      link.via = via
    }
    link.start(this.relays.dial(hops, link, onRerouted))
    return link
  }

  neighbors(): Link[] {
    return [...this.#peers.keys()].filter((id) => this.relays.canDial(id)).map((id) => this.upLink(id)!)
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

  /**
   * An edge node may dial the same node both as a seed and as a member. That node would close the first link in favor
   * of the second.
   */
  isRedundant(link: Link, id: string): boolean {
    if (!this.context.identity.isEdge) return false
    return this.#links.values().some((other) => other !== link && other.claimedId === id)
  }

  onUp(peer: Peer, link: Link): void {
    if (!peer.isEdge) for (const other of this.#peers.values()) other.routes.resetBackoff()
    this.#events.onLinkUp(peer.id, link)
  }

  onReplaced(peer: Peer, link: Link): void {
    this.#events.onLinkReplaced?.(peer.id, link)
  }

  onDown(peer: Peer, reason: CloseReason): void {
    this.#events.onLinkDown(peer.id, isLoss(reason), reason)
    this.relays.onLinkDown(peer.id, reason)
    for (const link of [...this.#links])
      if (link.via[0] === peer.id) link.close(this.#isClosed ? 'dropped' : 'silent')
  }

  onUnreachable(peer: Peer, reason: CloseReason): void {
    this.counters.dialsFailed++
    this.#events.onUnreachable(peer.address, peer.id, isRefusal(reason))
  }

  onLinkClosed(link: Link): void {
    this.#links.delete(link)
  }

  #linkTo(id: string): Link | undefined {
    return this.#isClosed ? undefined : this.#peers.get(id)?.link()
  }

  #admit(id: string, address: Address): Peer {
    const peer = new Peer(this, id, address, false)
    this.#peers.set(id, peer)
    return peer
  }

  /** Adds a peer known only by address. Returns undefined if there are too many non-members. */
  #addPeerAt(address: Address): Peer | undefined {
    if (this.#isClosed || this.nonMembersCount >= this.limits.nonMembersCountMax) return undefined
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

  /** True if a member, seed or other peer has an address on this host. */
  #isKnownHost(host: string): boolean {
    for (const address of this.#byAddress.keys()) if (splitAddress(address).host === host) return true
    return false
  }

  /** Peers with an id first, then those known only by their address. */
  *#allPeers(): Iterable<Peer> {
    yield* this.#peers.values()
    for (const peer of this.#byAddress.values()) if (peer.id === '') yield peer
  }

  /** Number of peers that are neither members nor edge nodes. */
  get nonMembersCount(): number {
    let count = 0
    for (const peer of this.#allPeers()) if (!peer.isMember && !peer.isEdge) count++
    return count
  }
}
