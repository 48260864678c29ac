/**
 * Manages the links to one peer: when to dial, and which link carries new frames.
 *
 * There is one current link. When a preferred link comes up, the current one sends a goodbye, and the new link is
 * corked until the peer acknowledges it. Frames therefore arrive once and in order across the switch, and requests on
 * the old link get their replies there. The same mechanism renews a link after its dialer rotates keys.
 *
 * After a failed dial, nothing is queued until the peer is reached again, so callers fail fast.
 */
import { backoffMs } from './backoff.ts'
import type { Link } from './link.ts'
import type { CloseReason, GoodbyeReason, LinkOwner, PeerIdentity, Refusal } from './link-ports.ts'
import type { PoolLimits } from './pool-ports.ts'
import type { Address, MeshPorts } from './wires.ts'

/** What a peer needs of its pool. */
export interface PeerHost {
  readonly selfId: string
  readonly limits: PoolLimits
  readonly ports: MeshPorts
  /** Starts dialing `peer.address`. The peer owns the returned link. */
  dial(peer: Peer): Link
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

/** Time between two attempts to renew a link. The peer may not have the new key yet. */
const RENEW_MS = 1000

export class Peer implements LinkOwner<Link> {
  /** Empty until a peer that is known only by its address has identified itself. */
  id: string
  address: Address
  isMember: boolean
  /** An edge node (a proxy that stores no data) is never dialed, and remains a peer only while it has a link. */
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
  readonly #host: PeerHost
  /** An outgoing link that is connecting while another link is in use. */
  #pending: Link | undefined
  /** Maps each retiring link to the corked link waiting on it. */
  readonly #retiring: Map<Link, Link | undefined>
  #isUp: boolean
  #isWanted: boolean
  #failuresCount: number
  #mayDialAtMs: number
  #mayRenewAtMs = 0

  constructor(host: PeerHost, id: string, address: Address, isMember: boolean) {
    this.id = id
    this.address = address
    this.isMember = isMember
    this.sinceMs = host.ports.monotonicMs()
    this.current = undefined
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

  /** No link of any kind is left. */
  get hasNoLinks(): boolean {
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
    const isSettled = this.#isUp && this.#pending === undefined && this.#retiring.size === 0
    if (!isSettled || !this.current?.isOutdated || nowMs < this.#mayRenewAtMs) return
    this.#mayRenewAtMs = nowMs + RENEW_MS
    this.#pending = this.#host.dial(this)
    this.#pending.isRenewal = true
  }

  /** Closes all links immediately. */
  drop(): void {
    this.#isWanted = false
    for (const link of [...this.#retiring.keys()]) link.close('dropped')
    this.#pending?.close('dropped')
    this.current?.close('dropped')
  }

  /** Stops issuing requests and lets in-flight ones finish. */
  leave(): void {
    const { current } = this
    this.#isWanted = false
    this.#mayDialAtMs = Number.POSITIVE_INFINITY
    this.#pending?.close('dropped')
    if (current?.isUp) this.#retire(current, 'leaving')
    else current?.close('dropped')
  }

  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined {
    if (!link.isRenewal && this.#host.isRedundant(link, peer.id)) return 'identity'
    const { current } = this
    return current?.isUp && current.peer.generation > peer.generation ? 'identity' : undefined
  }

  onReady(link: Link): void {
    this.edgeUser = link.peer.edgeUser
    const { current } = this
    if (this.id === '' && !this.#host.onIdentified(this, link)) {
      this.current = undefined
      return
    }
    if (link === this.#pending) this.#pending = undefined
    if (current === undefined || current === link) {
      this.#activate(link)
    } else if (!current.isUp) {
      link.adopt(current)
      this.#pending = current
      this.#activate(link)
    } else if (!supersedes(link, current, this.#host.selfId)) {
      this.#retiring.set(link, undefined)
      if (link.peer.generation < current.peer.generation) link.close('replaced')
      else link.retire('duplicate')
    } else if (link.peer.generation > current.peer.generation || (this.isEdge && !link.isRenewal)) {
      // Except for renewal, an edge node redials only after abandoning its old link, so a goodbye would get no reply.
      current.close('replaced')
      this.#pending = this.current
      this.#activate(link)
    } else {
      link.cork()
      this.#retiring.set(current, link)
      this.current = link
      current.retire('duplicate')
      this.#host.onReplaced(this, link)
    }
  }

  onGoodbye(link: Link, reason: GoodbyeReason): void {
    if (reason !== 'leaving') return
    const { ports, limits } = this.#host
    this.#mayDialAtMs = ports.monotonicMs() + limits.backoff.maxMs
    if (link === this.current) this.#retire(link, 'leaving')
    else link.retire('leaving')
  }

  onGoodbyeReply(link: Link): void {
    if (this.#retiring.has(link)) {
      this.#retiring.get(link)?.uncork()
      this.#retiring.set(link, undefined)
    }
  }

  onClosed(link: Link, reason: CloseReason): void {
    this.#host.onLinkClosed(link)
    // If a link is lost mid-renewal, one side would see a switch and the other a disconnect. Make both see a
    // disconnect.
    const isLost = this.#retiring.has(link) && !link.gracefulClose.isGoodbyeReceived
    this.#retiring.get(link)?.uncork()
    this.#retiring.delete(link)
    if (link === this.#pending) this.#pending = undefined
    if (isLost && this.current?.isRenewal) this.current.close('dropped')
    if (link !== this.current) return
    if (this.#pending?.isRenewal) this.#pending.close('dropped')
    this.current = this.#pending
    this.#pending = undefined
    // After a silence timeout, queue nothing until the peer is reached again.
    if (!this.#isUp || reason === 'silent') this.#failuresCount++
    this.#waitBeforeDial(reason)
    if (this.#isUp) this.#onDown(reason)
    else this.#host.onUnreachable(this, reason)
  }

  #activate(link: Link): void {
    this.current = link
    this.#failuresCount = 0
    if (this.#isUp) return
    this.#isUp = true
    this.#host.onUp(this, link)
  }

  #retire(current: Link, reason: GoodbyeReason): void {
    this.#retiring.set(current, undefined)
    this.current = undefined
    current.retire(reason)
    this.#onDown('retired')
  }

  #onDown(reason: CloseReason): void {
    this.#isUp = false
    this.#host.onDown(this, reason)
  }

  #dialIfDue(nowMs: number): void {
    if (this.isEdge) return
    if (nowMs >= this.#mayDialAtMs && this.#pending === undefined) this.current = this.#host.dial(this)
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

interface LinkCandidate {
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
 * 3. If each side dialed one link, the one dialed by the node with the lower ID wins.
 * 4. If one side dialed both, the later dial wins.
 */
export function supersedes(candidate: LinkCandidate, current: LinkCandidate, selfId: string): boolean {
  if (candidate.peer.generation !== current.peer.generation)
    return candidate.peer.generation > current.peer.generation
  if (current.gracefulClose.isGoodbyeReceived) return true
  const isOurs = candidate.direction === 'to'
  if (candidate.direction === current.direction) {
    // Compare the dialer's serial numbers. The order in which the links came up may differ between the two ends.
    return isOurs ? candidate.serial > current.serial : candidate.peer.linkSerial > current.peer.linkSerial
  }
  return isOurs === selfId < candidate.peer.id
}
