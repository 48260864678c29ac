/**
 * Routes a link through other nodes when the direct path between two nodes is broken.
 *
 * THE PROBLEM. Forwarding, replication, pub/sub and flushes assume that every pair of nodes has a link. Moving the
 * primary cannot replace a missing one: in a ring or a chain, no node reaches all others. A relay restores the full
 * graph inside the transport, so that the layers above need no second code path.
 *
 * THE RULES. A neighbor is a node to which a direct link is up.
 * 1. A node that cannot reach a peer queries its neighbors (route-search.ts). A neighbor pings the peer over its own
 *    link, direct or relayed, and then offers the route of that link. There is no routing table that could be stale.
 * 2. The origin fixes the whole route. It has at most seven relays and names no node twice, so it cannot loop.
 * 3. Each hop is a new connection between neighbors (tunnel.ts), with the usual handshake, whose proof covers the route.
 *    A relay splices two such connections (splice.ts). Frames inside the existing links would need their own flow
 *    control, and would delay the traffic of the quorum.
 * 4. The endpoints run TLS and the link handshake through the tunnels. Relays copy only ciphertext, and the origin has
 *    the permissions of its own key.
 * 5. A tunnel ends with the link between the same two neighbors, so a failed relay is detected as fast as any node.
 * 6. A link with fewer relays replaces one with more, without losing a frame. Both endpoints keep dialing the direct
 *    path (peer.ts), unless it has been flapping (scheduling/probation.ts). A slow route is likewise replaced by a fast one of
 *    the same length.
 * 7. Neither the end of a relayed link nor a refused dial after it shows that the peer's process has exited.
 * 8. An edge node dials the first hop at the address where it has reached that neighbor. If that is a load balancer
 *    (src/node/edge/seed-dialer.ts), any neighbor that gets the connection takes the place of the first relay.
 *
 * EXAMPLE. A firewall starts to drop the packets between A and C.
 *   A        closes its silent link to C.
 *   A -> B   "reach C?" B pings C, and replies "C".
 *   A -> B   a new connection with the route A, B, C. B opens one to C with the same route, and splices the two.
 *   A -> C   TLS and the handshake, through B. The hello names the link that A has closed, so C closes its end too.
 *   A -> C   a direct dial succeeds once the firewall is repaired. The relayed link drains, and B drops the splice.
 */
import type { BusyNotice } from '../busy-notice.ts'
import { isWithinShare } from '../credential-shares.ts'
import { Link } from '../link.ts'
import type { LinkContext } from '../link-context.ts'
import {
  type CloseReason,
  EMPTY_BODY,
  type FrameOf,
  type LinkOwner,
  NO_DEADLINE,
  type PeerChannel,
  type PeerIdentity,
  type Refusal,
} from '../link-ports.ts'
import { verbs } from '../verbs.ts'
import type { Address, Wire, WireEvents, WireLayer, Wires } from '../wires.ts'
import { isRoute, NO_ROUTE, type Route, withFirstRelay } from './route.ts'
import { Splice, type SpliceOwner } from './splice.ts'
import { Tunnel } from './tunnel.ts'

/** What the relays need of their pool. */
export interface RelayHost {
  readonly context: LinkContext
  /** The link to a peer if it is up. Never dials. */
  upLink(id: string): Link | undefined
  idAt(address: Address): string | undefined
  isMember(id: string): boolean
  /** Handles a connection that has arrived through relays. `hops` leads back to its origin. */
  accept(wire: Wire, remote: string, hops: Route): WireEvents
}

/** A splice without traffic for a whole interval is closed. Even an idle link pings several times as often. */
export const SWEEP_INTERVAL_MS = 60_000
/** How long a tunnel may outlive a link that its endpoint has closed. */
const DRAIN_MS = 50
/** The share of the splices and of the waiting queries that non-members, such as edge nodes, may use together. */
const NON_MEMBER_SHARE = 0.5

/** Two endpoints and one relay. */
const ROUTE_LENGTH_MIN = 3

/** The least time that a tunnel through a load balancer gets to reach a node. */
const BALANCER_TIMEOUT_MS = 500
/** One each for TCP, TLS and the challenge. */
const CHALLENGE_ROUND_TRIPS = 3

const UNENCRYPTED: WireLayer = {
  dial: (open, events) => open(events),
  accept: (wire, accept) => accept(wire),
}

export class Relays {
  readonly limits = { splicesCountMax: 512, perOriginMax: 64 }
  readonly counters = { bytesCopied: 0, refused: 0 }
  readonly #host: RelayHost
  readonly #selfId: string
  readonly #wires: Wires
  readonly #encryption: WireLayer
  readonly #splices = new Set<Splice>()
  /** Splices that are about to be closed, and when. */
  readonly #draining = new Map<Splice, number>()
  /** The handshakes of outgoing tunnels, and when each is abandoned if no node has answered. */
  readonly #dialing = new Map<Link, number>()
  /** The queries that wait for a ping on each link. */
  readonly #verifying = new Map<Link, ((isAlive: boolean) => void)[]>()
  readonly #spliceOwner: SpliceOwner = {
    onCopied: (bytes) => {
      this.counters.bytesCopied += bytes
    },
    onClosed: (splice) => {
      this.#splices.delete(splice)
      this.#draining.delete(splice)
    },
  }
  #nextSweepMs = 0

  constructor(host: RelayHost, wires: Wires, encryption = UNENCRYPTED) {
    this.#host = host
    this.#selfId = host.context.identity.id
    this.#wires = wires
    this.#encryption = encryption
    host.context.verbs.bind('reach', (from, frame) => this.#onReach(from, frame))
  }

  /** Number of links between other nodes that pass through this one. */
  get splicesCount(): number {
    return this.#splices.size
  }

  /** Whether the node is a neighbor that accepts connections. */
  canDial(id: string): boolean {
    return this.#neighbor(id)?.isEdge === false
  }

  /**
   * Opens a connection to the last of `hops` through the others. Requires `canDial` for the first. `onRerouted` receives
   * the actual relays if a load balancer has chosen another first one.
   */
  dial(hops: Route, events: WireEvents, onRerouted?: (via: Route) => void): Wire {
    return this.#encryption.dial((raw) => this.#dialNextHop([this.#selfId, ...hops], raw, onRerouted), events)
  }

  /** Decides on a tunnel that an authenticated peer requests. */
  refusalOf(requested: Route, peer: PeerIdentity): Refusal | undefined {
    const route = this.#actualRoute(requested, peer)
    const at = route.indexOf(this.#selfId)
    const isFromNeighbor = route[at - 1] === peer.id && this.#neighbor(peer.id)?.isEdge === peer.isEdge
    // An edge node never relays, so it cannot speak for another origin.
    if (route.length < ROUTE_LENGTH_MIN || !isFromNeighbor || (peer.isEdge && at !== 1)) return 'route'
    if (at === route.length - 1) return undefined
    return this.canDial(route[at + 1]!) && this.#admits(route[0]!) ? undefined : 'route'
  }

  /** Takes over the connection of an incoming tunnel that `refusalOf` has just accepted. */
  accept(handshake: Link): void {
    const route = this.#actualRoute(handshake.tunnelRoute, handshake.peer)
    const takeOver = (events: WireEvents): Wire => handshake.handOver(events)
    if (route.at(-1) !== this.#selfId) {
      const dial = (events: WireEvents): Wire => this.#dialNextHop(route, events)
      this.#splices.add(new Splice(route, this.#spliceOwner, takeOver, dial))
      return
    }
    const hops = route.slice(0, -1).reverse()
    const tunnel = new Tunnel(takeOver)
    tunnel.events = this.#encryption.accept(tunnel, (wire) => this.#host.accept(wire, handshake.remote, hops))
  }

  /** Passes a notice along the routes that include its sender, because its datagrams do not reach their far ends. */
  forwardBusyNotice({ generation, id, sentMs }: BusyNotice): void {
    const receivers = new Set<string>()
    for (const splice of this.#splices) {
      const { route } = splice
      if (!route.includes(id)) continue
      const at = route.indexOf(this.#selfId)
      splice.isActive = true
      receivers.add(route[route.indexOf(id) < at ? at + 1 : at - 1]!)
    }
    for (const receiver of receivers) {
      const link = this.#host.upLink(receiver)
      // Edge nodes get every notice anyway (edge-links.ts).
      if (link?.peer.isEdge === false) link.send(verbs.busyNotice, [id, generation, sentMs])
    }
  }

  onLinkDown(id: string, reason: CloseReason): void {
    for (const splice of this.#splices) {
      const { route } = splice
      const at = route.indexOf(this.#selfId)
      if (route[at - 1] !== id && route[at + 1] !== id) continue
      // The sockets of a killed process close in any order, and its last bytes may acknowledge a blocking pop.
      const mayHaveExited =
        (reason === 'closed' || reason === 'reset') && (route[0] === id || route.at(-1) === id)
      if (mayHaveExited) this.#draining.set(splice, this.#host.context.ports.monotonicMs() + DRAIN_MS)
      else splice.close()
    }
  }

  onTick(nowMs: number): void {
    for (const [handshake, abandonAtMs] of this.#dialing) {
      if (nowMs >= abandonAtMs && handshake.claimedId === undefined) handshake.close('deadline')
      else handshake.onTick(nowMs)
    }
    for (const [splice, closeAtMs] of this.#draining) if (nowMs >= closeAtMs) splice.close()
    if (nowMs < this.#nextSweepMs) return
    this.#nextSweepMs = nowMs + SWEEP_INTERVAL_MS
    for (const splice of this.#splices) {
      if (splice.isActive) splice.isActive = false
      else splice.close()
    }
  }

  #onReach(from: PeerChannel, { correlation, fields }: FrameOf<'reach'>): void {
    const [id, address] = fields
    const link = this.#host.upLink(id || (this.#host.idAt(address) ?? ''))
    if (link === undefined || link.peer.isEdge) return from.reply(correlation, [NO_ROUTE])
    const hops = [...link.via, link.peer.id]
    if (!isRoute([from.peer.id, this.#selfId, ...hops]) || !this.#admits(from.peer.id))
      return from.reply(correlation, [NO_ROUTE])
    // The link may have failed at the same moment as that of the origin.
    this.#verify(link, from.peer.id, (isAlive) => from.reply(correlation, [isAlive ? hops : NO_ROUTE]))
  }

  /** Concurrent queries share one ping, so that a flood of them cannot use up the link's capacity for requests. */
  #verify(link: Link, originId: string, callback: (isAlive: boolean) => void): void {
    const waiting = this.#verifying.get(link)
    if (waiting !== undefined) {
      const share = this.#host.isMember(originId) ? 1 : NON_MEMBER_SHARE
      if (waiting.length < share * this.limits.splicesCountMax) waiting.push(callback)
      else callback(false)
      return
    }
    const callbacks = [callback]
    this.#verifying.set(link, callbacks)
    link.request(verbs.ping, [], EMPTY_BODY, NO_DEADLINE, ({ kind }) => {
      this.#verifying.delete(link)
      for (const notify of callbacks) notify(kind === 'reply')
    })
  }

  #admits(originId: string): boolean {
    const { perOriginMax, splicesCountMax } = this.limits
    const edgeUser = this.#neighbor(originId)?.edgeUser
    let sameKeyCount = 0
    let ownCount = 0
    let nonMembersCount = 0
    for (const { route } of this.#splices) {
      if (route[0] === originId) ownCount++
      if (edgeUser !== undefined && this.#neighbor(route[0]!)?.edgeUser === edgeUser) sameKeyCount++
      if (!this.#host.isMember(route[0]!)) nonMembersCount++
    }
    const hasRoom =
      this.#host.isMember(originId) ||
      isWithinShare(sameKeyCount, NON_MEMBER_SHARE * splicesCountMax - nonMembersCount)
    if (hasRoom && ownCount < perOriginMax && this.#splices.size < splicesCountMax) return true
    this.counters.refused++
    return false
  }

  #actualRoute(requested: Route, peer: PeerIdentity): Route {
    return peer.isEdge && requested[0] === peer.id ? withFirstRelay(requested, this.#selfId) : requested
  }

  /** A balancer may choose a frozen node, which does not justify waiting for the usual deadline of a handshake. */
  #abandonAtMs(neighbor: Link): number {
    if (!neighbor.isThroughSeed || neighbor.roundTrip.sampleCount === 0) return Number.POSITIVE_INFINITY
    const timeoutMs = BALANCER_TIMEOUT_MS + CHALLENGE_ROUND_TRIPS * neighbor.roundTrip.timeoutMs
    return this.#host.context.ports.monotonicMs() + timeoutMs
  }

  #neighbor(id: string): PeerIdentity | undefined {
    const link = this.#host.upLink(id)
    return link === undefined || link.isRelayed ? undefined : link.peer
  }

  #dialNextHop(route: Route, events: WireEvents, onRerouted?: (via: Route) => void): Wire {
    const neighbor = this.#host.upLink(route[route.indexOf(this.#selfId) + 1]!)!
    const { isThroughSeed, peer } = neighbor
    const address = isThroughSeed ? neighbor.remote : peer.address
    const owner: LinkOwner<Link> = {
      refusalOf: () => undefined,
      onReady: (link) => {
        this.#dialing.delete(link)
        if (link.peer.id !== peer.id) onRerouted?.(withFirstRelay(route, link.peer.id).slice(1, -1))
        tunnel.onAccepted()
      },
      onGoodbyeReply() {},
      onClosed: (link) => void this.#dialing.delete(link),
    }
    const handshake = new Link(this.#host.context, owner, 'to', address, isThroughSeed ? '' : peer.id)
    handshake.tunnelRoute = route
    this.#dialing.set(handshake, this.#abandonAtMs(neighbor))
    const tunnel = new Tunnel((raw) => this.#wires.dial(address, raw), handshake)
    tunnel.events = events
    return tunnel
  }
}
