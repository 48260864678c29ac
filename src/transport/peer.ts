/**
 * Manages the links to one peer: when to dial, and which link carries new frames.
 *
 * There is one current link. When a preferred link comes up, the current one sends a goodbye, and the new link is
 * corked until the peer acknowledges it. Frames therefore arrive once and in order across the switch, and requests on
 * the old link get their replies there. The same mechanism renews a link after its dialer rotates keys.
 *
 * After a failed dial, nothing is queued until the peer is reached again, so callers fail fast.
 *
 * While the direct path fails, a relayed link is dialed beside it (relay/relays.ts). Renewal later replaces that link
 * with a direct, a shorter or a much faster one.
 */
import { Probation } from '../runtime/scheduling/probation.ts'
import { backoffMs } from './backoff.ts'
import type { Link } from './link.ts'
import type { CloseReason, LinkOwner, PeerIdentity, Refusal } from './link-ports.ts'
import { isPathFailure, type PoolLimits } from './pool-ports.ts'
import type { Route } from './relay/route.ts'
import { RouteSearch, type RouteSearchHost, type RouteTarget } from './relay/route-search.ts'
import type { Address } from './wires.ts'

/** What a peer needs of its pool. */
export interface PeerHost extends RouteSearchHost {
  readonly limits: PoolLimits
  /** Starts dialing `peer.address`. The peer owns the returned link. */
  dial(peer: Peer): Link
  /** Like `dial`, through relays. Returns undefined if the first of them is no longer a neighbor. */
  dialThrough(peer: Peer, hops: Route): Link | undefined
  /**
   * Called when a peer known only by address has identified itself. Returns true if no other peer had that ID and it
   * was assigned to this one.
   */
  onIdentified(peer: Peer, link: Link): boolean
  /** True if this link must be refused because another link to the peer exists. */
  isRedundant(link: Link, id: string): boolean
  onUp(peer: Peer, link: Link): void
  /** Called when `link` becomes the current link without the peer going down. */
  onReplaced(peer: Peer, link: Link): void
  onDown(peer: Peer, reason: CloseReason): void
  onUnreachable(peer: Peer, reason: CloseReason): void
  onLinkClosed(link: Link): void
}

/** The state of a link that carries no new frames, and waits for the end of its requests. */
interface Retirement {
  /** The corked link that waits for the reply to this one's goodbye. */
  successor?: Link | undefined
  /** The peer has been reported as down since, which accounts for any frames that this link loses. */
  isLossReported?: true
}

/** Time between two attempts to renew a link. The peer may not have the new key yet. */
const RENEW_MS = 1000
/** A direct dial that takes this long starts the search for a route. */
const DIAL_OVERDUE_MS = 300
/** For this long after a link has timed out, a relay is preferred: a faulty path may still complete handshakes. */
const PREFER_RELAY_MS = 1000
/** A route with a longer round trip is replaced by one that is at least twice as fast. */
const SLOW_ROUTE_MS = 300
/** The interval between the searches for a faster route. If the peer itself is slow, there is none. */
const SLOW_ROUTE_SEARCH_MS = 5000

export class Peer implements LinkOwner<Link>, RouteTarget {
  /** Empty until a peer that is known only by its address has identified itself. */
  id: string
  address: Address
  isMember: boolean
  /** An edge node is never dialed, and remains a peer only while it has a link. */
  isEdge = false
  /**
   * The ACL user that the peer's credential is limited to, if any. Retained after the current link closes, because a
   * retiring link may still deliver requests.
   */
  edgeUser: string | undefined = undefined
  /** When `isMember` last changed. */
  sinceMs: number
  /** The link for new frames: either up, or still connecting and queuing frames. */
  current: Link | undefined
  /** The relay next to the peer, if the last link that became current was relayed. */
  lastRelayId: string | undefined = undefined
  readonly routes: RouteSearch
  readonly #host: PeerHost
  /** An outgoing link that is connecting while another link is in use. */
  #pending: Link | undefined
  /** An outgoing relayed link that is connecting. No frames are queued on it. */
  #pendingRelayed: Link | undefined
  readonly #retiring: Map<Link, Retirement>
  #isUp: boolean
  #isWanted: boolean
  #failuresCount: number
  #mayDialAtMs: number
  #mayRenewAtMs = 0
  #mayRerouteAtMs = 0
  /** The time from which the direct path counts as broken, while the peer is down. */
  #needsRouteAtMs = Number.POSITIVE_INFINITY
  #prefersRelayUntilMs = Number.NEGATIVE_INFINITY
  /** The peer's serial number for the last current link that has closed. */
  #lostSerial = 0
  /** Delays the return from a relayed link to a direct path that keeps failing. */
  readonly #directPath = new Probation('flapping-path')

  constructor(host: PeerHost, id: string, address: Address, isMember: boolean) {
    this.id = id
    this.address = address
    this.isMember = isMember
    this.sinceMs = host.ports.monotonicMs()
    this.current = undefined
    this.routes = new RouteSearch(host, this)
    this.#host = host
    this.#pending = undefined
    this.#retiring = new Map()
    this.#isUp = false
    this.#isWanted = false
    this.#failuresCount = 0
    this.#mayDialAtMs = 0
  }

  get isUp(): boolean {
    return this.#isUp
  }

  #wasRelayed(): boolean {
    return this.lastRelayId !== undefined
  }

  /** No link of any kind is left, or about to be dialed. */
  get hasNoLinks(): boolean {
    if (this.#pendingRelayed !== undefined || this.routes.isWaiting) return false
    return this.current === undefined && this.#pending === undefined && this.#retiring.size === 0
  }

  /** Returns the link to send on, dialing if necessary, or undefined if the peer is unreachable. */
  link(): Link | undefined {
    const link = this.linkForQueuing()
    return this.#isUp || this.#failuresCount === 0 ? link : undefined
  }

  /** Like `link`, for frames that may be queued while an unreachable peer is redialed. */
  linkForQueuing(): Link | undefined {
    this.#isWanted = true
    if (this.current === undefined) this.#dialIfDue(this.#host.ports.monotonicMs())
    return this.current
  }

  onTick(nowMs: number): void {
    if (this.isMember && this.#isWanted && this.current === undefined) this.#dialIfDue(nowMs)
    const { current } = this
    if (!current?.isUp) {
      if (this.isMember || current !== undefined) this.#searchIfNeeded(nowMs)
    } else if (this.#retiring.size === 0 && !this.isEdge) {
      if (this.wantsRenewal(nowMs)) this.#renewDirectly(nowMs)
      if (current.isRelayed) this.#renewRoute(current, nowMs)
      else if (current.isSuspect) this.#searchIfNeeded(nowMs)
      else if (this.#pendingRelayed?.isStandby) this.#pendingRelayed.close('dropped')
    }
  }

  wantsRenewal(nowMs: number): boolean {
    const { current } = this
    if (!current?.isUp || this.#retiring.size > 0) return false
    return current.isRelayed ? this.#directPath.progressAt(nowMs) >= 1 : current.isOutdated
  }

  wantsRoute(relaysCount: number): boolean {
    if (!this.#isWanted || this.isEdge || this.#pendingRelayed !== undefined) return false
    if (this.current?.isSuspect) return true
    if (this.current?.isUp) return relaysCount < this.current.via.length && this.#retiring.size === 0
    return this.#host.ports.monotonicMs() >= this.#needsRouteAtMs
  }

  isFaster(hops: Route, elapsedMs: number): boolean {
    const { current } = this
    if (!current?.isUp || this.#pendingRelayed !== undefined || this.#retiring.size > 0) return false
    const isAlternative =
      hops.length - 1 === current.via.length && current.via.some((id, at) => id !== hops[at])
    return isAlternative && isSlow(current) && elapsedMs < current.roundTrip.smoothedMs / 2
  }

  onRoute(hops: Route): void {
    // The peer may just have come back. A direct dial then wins the race, because it needs fewer round trips.
    const prefersRelay = this.#host.ports.monotonicMs() < this.#prefersRelayUntilMs
    if (!prefersRelay && this.current === undefined && this.#pending === undefined) this.#dialDirectly()
    this.#dialThrough(hops)
  }

  #searchIfNeeded(nowMs: number): void {
    if (this.wantsRoute(1)) this.routes.poll(nowMs)
  }

  #dialThrough(hops: Route): void {
    const link = this.#host.dialThrough(this, hops)
    if (link === undefined) return
    // Tunnels take many round trips, so they are prepared while the direct link is still timing out.
    link.setStandby(this.current?.isSuspect === true)
    link.isRenewal = this.#isUp && !link.isStandby
    link.lostSerial = this.#lostSerial
    this.#pendingRelayed = link
  }

  /**
   * Moves a relayed link to a new key, away from a slow relay, or to a shorter route, which other nodes may need to stay
   * within the limit.
   */
  #renewRoute(current: Link, nowMs: number): void {
    if (this.#pendingRelayed !== undefined || nowMs < this.#mayRerouteAtMs) return
    this.#mayRerouteAtMs = nowMs + RENEW_MS
    if (current.isOutdated) this.#dialThrough([...current.via, this.id])
    else if (isSlow(current)) {
      this.#mayRerouteAtMs = nowMs + SLOW_ROUTE_SEARCH_MS
      this.routes.poll(nowMs)
    } else this.#searchIfNeeded(nowMs)
  }

  #renewDirectly(nowMs: number): void {
    if (this.#pending !== undefined || nowMs < this.#mayRenewAtMs) return
    this.#mayRenewAtMs = nowMs + RENEW_MS
    this.#pending = this.#host.dial(this)
    this.#pending.isRenewal = true
  }

  /** Closes all links immediately. */
  drop(): void {
    this.#isWanted = false
    for (const link of [...this.#retiring.keys()]) link.close('dropped')
    this.#pendingRelayed?.close('dropped')
    this.#pending?.close('dropped')
    this.current?.close('dropped')
  }

  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined {
    if (!link.isRenewal && this.#host.isRedundant(link, peer.id)) return 'identity'
    const { current } = this
    return current?.isUp && current.peer.generation > peer.generation ? 'identity' : undefined
  }

  onReady(link: Link): void {
    this.edgeUser = link.peer.edgeUser
    const { current } = this
    // The dialer expects a seamless switch, but this node has already lost the link that was to be renewed.
    if (link.isRenewal && !this.#isUp) return link.close('dropped')
    if (link === this.#pendingRelayed) this.#pendingRelayed = undefined
    if (this.id === '' && !this.#host.onIdentified(this, link)) {
      this.current = undefined
      this.#isWanted = false
      return
    }
    if (link === this.#pending) this.#pending = undefined
    if (current === undefined || current === link) {
      this.#activate(link)
    } else if (!current.isUp) {
      link.adopt(current)
      this.#pending = current
      this.#activate(link)
    } else if (isAbandoned(current, link)) {
      this.#replace(current, link)
    } else if (!supersedes(link, current, this.#host.selfId)) {
      this.#retiring.set(link, {})
      if (link.peer.generation < current.peer.generation) link.close('replaced')
      else link.retire()
    } else if (link.peer.generation > current.peer.generation || (this.isEdge && !link.isRenewal)) {
      // Except for renewal, an edge node redials only after abandoning its old link, so a goodbye would get no reply.
      this.#replace(current, link)
    } else {
      link.cork()
      this.#retiring.set(current, { successor: link })
      this.#setCurrent(link)
      current.retire()
      this.#host.onReplaced(this, link)
    }
  }

  onGoodbyeReply(link: Link): void {
    const retirement = this.#retiring.get(link)
    if (retirement === undefined) return
    retirement.successor?.uncork()
    retirement.successor = undefined
  }

  onClosed(link: Link, reason: CloseReason): void {
    this.#host.onLinkClosed(link)
    const isLost = this.#retiring.has(link) && !link.gracefulClose.isGoodbyeReceived
    const { isLossReported, successor } = this.#retiring.get(link) ?? {}
    this.#retiring.delete(link)
    // Frames may be lost with the link or in a relay, or were never sent. Closing the corked successor keeps later ones from arriving.
    if (isLost || link.isRelayed || link.isCorked) successor?.close('dropped')
    else successor?.uncork()
    if (link === this.#pendingRelayed) {
      this.#pendingRelayed = undefined
      if (reason !== 'dropped') this.routes.onRouteFailed(link.via)
    }
    if (link === this.#pending) this.#pending = undefined
    // If a link is lost mid-renewal, one side would see a switch and the other a disconnect. Make both see a disconnect.
    if (isLost && !isLossReported && this.current?.isRenewal) this.current.close('dropped')
    if (link !== this.current) return
    this.#onCurrentClosed(link, reason)
    // An edge node may be using a link that lost to this one. This node cannot dial it, so it must be made to redial.
    if (this.isEdge) for (const retiring of [...this.#retiring.keys()]) retiring.close('dropped')
  }

  #onCurrentClosed(link: Link, reason: CloseReason): void {
    const nowMs = this.#host.ports.monotonicMs()
    if (this.#pendingRelayed?.isRenewal) this.#pendingRelayed.close('dropped')
    if (this.#pending?.isRenewal) this.#pending.close('dropped')
    this.current = this.#pending
    this.#pending = undefined
    // After a silence timeout, queue nothing until the peer is reached again.
    if (!this.#isUp || reason === 'silent') this.#failuresCount++
    this.#waitBeforeDial(reason)
    if (this.#isUp) {
      this.#onLinkLost(link, reason, nowMs)
      this.#onDown(reason)
    } else {
      this.#needsRouteAtMs = isPathFailure(reason) ? nowMs : Number.POSITIVE_INFINITY
      // On a path that needed a relay, a refusal probably comes from a firewall, and the peer may be running.
      this.#host.onUnreachable(this, this.#wasRelayed() && isPathFailure(reason) ? 'unreachable' : reason)
    }
    this.#searchIfNeeded(nowMs)
  }

  #onLinkLost(link: Link, reason: CloseReason, nowMs: number): void {
    this.#lostSerial = link.peer.linkSerial
    this.routes.resetBackoff()
    if (link.isRelayed) this.routes.onRouteFailed(link.via)
    else {
      this.#directPath.onDemoted(nowMs)
      this.#directPath.onSymptom(nowMs)
    }
    // After a reset, a direct dial usually succeeds, so it gets the first try.
    this.#needsRouteAtMs = reason === 'silent' ? nowMs : nowMs + DIAL_OVERDUE_MS
    if (reason === 'silent') this.#prefersRelayUntilMs = nowMs + PREFER_RELAY_MS
    if (!this.#pendingRelayed?.isStandby) return
    this.#pendingRelayed.lostSerial = this.#lostSerial
    if (reason === 'silent') this.#pendingRelayed.setStandby(false)
    else this.#pendingRelayed.close('dropped')
  }

  /** Switches links without a goodbye, so the peer is reported as down in between. */
  #replace(current: Link, link: Link): void {
    current.close('replaced')
    this.#pending = this.current
    this.#activate(link)
  }

  #setCurrent(link: Link): void {
    if (this.#wasRelayed() && !link.isRelayed) this.#directPath.onReturned(this.#host.ports.monotonicMs())
    this.current = link
    this.lastRelayId = link.via.at(-1)
    this.#needsRouteAtMs = Number.POSITIVE_INFINITY
    this.#lostSerial = 0
    // A dial that has sent its hello must run to its end, because the peer may already be using that link.
    if (this.#pendingRelayed?.state === 'opening') this.#pendingRelayed.close('dropped')
    if (link.isRelayed && this.#pending?.state === 'opening') this.#pending.close('dropped')
  }

  #activate(link: Link): void {
    this.#setCurrent(link)
    this.#failuresCount = 0
    if (this.#isUp) return
    this.#isUp = true
    this.#host.onUp(this, link)
  }

  #onDown(reason: CloseReason): void {
    this.#isUp = false
    for (const retirement of this.#retiring.values()) retirement.isLossReported = true
    this.#host.onDown(this, reason)
  }

  #dialIfDue(nowMs: number): void {
    if (this.isEdge || (this.#pendingRelayed !== undefined && nowMs < this.#prefersRelayUntilMs)) return
    if (nowMs < this.#mayDialAtMs || this.#pending !== undefined) return
    this.#needsRouteAtMs = Math.min(this.#needsRouteAtMs, nowMs + DIAL_OVERDUE_MS)
    this.#dialDirectly()
  }

  #dialDirectly(): void {
    this.current = this.#host.dial(this)
    this.current.lostSerial = this.#lostSerial
  }

  /**
   * Retries quickly on a closed port. It usually means a restart, and the new process must discover its mesh before it
   * bootstraps a new one (gossip/beacons.ts).
   */
  #waitBeforeDial(reason: CloseReason): void {
    const { ports, limits } = this.#host
    const failuresCount = reason === 'refused' ? 1 : this.#failuresCount
    const waitMs = backoffMs(failuresCount, limits.backoff, ports.random())
    this.#mayDialAtMs = Math.max(this.#mayDialAtMs, ports.monotonicMs() + waitMs)
  }
}

/** The median would miss a throttled relay, which passes most pings in the moments when it runs. */
function isSlow(link: Link): boolean {
  return link.roundTrip.smoothedMs > SLOW_ROUTE_MS
}

/** True if the peer has dialed `link` on another path because it has lost `current`, which this node has yet to notice. */
function isAbandoned(current: Link, link: Link): boolean {
  if (link.direction === 'to' || !(link.isRelayed || current.isRelayed)) return false
  return link.lostSerial === current.serial && link.peer.generation === current.peer.generation
}

interface LinkCandidate {
  readonly via: Route
  /** `to` if this node dialed, `from` if the peer did. */
  readonly direction: 'to' | 'from'
  /** The local serial number of the link. */
  readonly serial: number
  readonly peer: { readonly id: string; readonly generation: number; readonly linkSerial: number }
  readonly gracefulClose: { readonly isGoodbyeReceived: boolean }
}

/**
 * Returns true if `candidate`, which has just come up, should replace `current`. Both ends must reach the same decision
 * without communicating:
 *
 * 1. A link to a newer generation of the peer wins.
 * 2. A link on which the peer has sent a goodbye loses.
 * 3. The link with fewer relays wins.
 * 4. If each side dialed one link, the one dialed by the node with the lower ID wins.
 * 5. If one side dialed both, the later dial wins.
 */
export function supersedes(candidate: LinkCandidate, current: LinkCandidate, selfId: string): boolean {
  if (candidate.peer.generation !== current.peer.generation)
    return candidate.peer.generation > current.peer.generation
  if (current.gracefulClose.isGoodbyeReceived) return true
  if (candidate.via.length !== current.via.length) return candidate.via.length < current.via.length
  const isOurs = candidate.direction === 'to'
  if (candidate.direction === current.direction) {
    // Compare the dialer's serial numbers. The order in which the links came up may differ between the two ends.
    return isOurs ? candidate.serial > current.serial : candidate.peer.linkSerial > current.peer.linkSerial
  }
  return isOurs === selfId < candidate.peer.id
}
