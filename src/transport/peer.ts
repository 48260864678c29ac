/**
 * Peer [Machine]: one peer and the links to it: when to dial, and which link new frames take.
 *
 * There is one current link. When a better link comes up, the current one says goodbye. The new
 * link is corked until the peer has replied to that goodbye. So all frames arrive once and in order
 * across the change, and requests on the old link are answered there. After a failed dial nothing
 * is queued until the peer is reached again: callers learn at once that the peer is unreachable.
 *
 * The same change renews a link when its dialler has a new first key.
 */
import { backoffMs } from './backoff.ts'
import type { Link } from './link.ts'
import type { CloseReason, FarewellReason, LinkOwner, PeerIdentity, Refusal } from './link-ports.ts'
import type { PoolLimits } from './pool-ports.ts'
import type { Address, MeshPorts } from './wires.ts'

/** What a peer needs of its pool. */
export interface PeerHost {
  readonly selfId: string
  readonly limits: PoolLimits
  readonly ports: MeshPorts
  /** A new link on its way to `peer.address`, owned by the peer. */
  dial(peer: Peer): Link
  /** A peer known only by its address has identified itself. True: no other peer has that id, so this one takes it. */
  onIdentified(peer: Peer, link: Link): boolean
  /** True if this link to the peer must not come up beside another one. */
  isSurplus(link: Link, id: string): boolean
  onUp(peer: Peer, link: Link): void
  /** New frames take this link from now on. The peer was up all the time. */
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
  /** An edge node is never dialled, and is a peer for as long as it has a link. */
  isEdge = false
  /** It stays when the current link has gone, because a retiring link may still bring requests. */
  edgeUser: string | undefined = undefined
  /** Since when the peer is, or is not, a member. */
  sinceMs: number
  /** The link for new frames: up, or being dialled and queueing frames. */
  current: Link | undefined
  readonly #host: PeerHost
  /** Our dial, while another link is in use. */
  #pending: Link | undefined
  /** Links that said goodbye, each with the corked link that waits for its end. */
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
  get isAlone(): boolean {
    return this.current === undefined && this.#pending === undefined && this.#retiring.size === 0
  }

  /** The link for a frame to send now, dialled if necessary; undefined: the peer is unreachable. */
  link(): Link | undefined {
    const link = this.linkForWaiting()
    return this.#isUp || this.#failuresCount === 0 ? link : undefined
  }

  /** The same for frames that may wait while an unreachable peer is dialled again. */
  linkForWaiting(): Link | undefined {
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

  /** Closes all links at once. */
  drop(): void {
    this.#isWanted = false
    for (const link of [...this.#retiring.keys()]) link.close('dropped')
    this.#pending?.close('dropped')
    this.current?.close('dropped')
  }

  /** Starts no new requests, and lets open requests finish. */
  leave(): void {
    const { current } = this
    this.#isWanted = false
    this.#mayDialAtMs = Number.POSITIVE_INFINITY
    this.#pending?.close('dropped')
    if (current?.isUp) this.#retire(current, 'leaving')
    else current?.close('dropped')
  }

  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined {
    if (!link.isRenewal && this.#host.isSurplus(link, peer.id)) return 'identity'
    const { current } = this
    return current?.isUp && current.peer.birth > peer.birth ? 'identity' : undefined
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
      this.#serve(link)
    } else if (!current.isUp) {
      link.adopt(current)
      this.#pending = current
      this.#serve(link)
    } else if (!supersedes(link, current, this.#host.selfId)) {
      this.#retiring.set(link, undefined)
      if (link.peer.birth < current.peer.birth) link.close('replaced')
      else link.retire('duplicate')
    } else if (link.peer.birth > current.peer.birth || (this.isEdge && !link.isRenewal)) {
      // Otherwise an edge node dials again only when it has given up its link, so no goodbye would be answered there.
      current.close('replaced')
      this.#pending = this.current
      this.#serve(link)
    } else {
      link.cork()
      this.#retiring.set(current, link)
      this.current = link
      current.retire('duplicate')
      this.#host.onReplaced(this, link)
    }
  }

  onGoodbye(link: Link, reason: FarewellReason): void {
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
    // If a link is lost in the middle of its renewal, one side would see a change and the other an end. So both see an end.
    const isLost = this.#retiring.has(link) && !link.farewell.isHeard
    this.#retiring.get(link)?.uncork()
    this.#retiring.delete(link)
    if (link === this.#pending) this.#pending = undefined
    if (isLost && this.current?.isRenewal) this.current.close('dropped')
    if (link !== this.current) return
    if (this.#pending?.isRenewal) this.#pending.close('dropped')
    this.current = this.#pending
    this.#pending = undefined
    // After silence, queue nothing until the peer has been heard again.
    if (!this.#isUp || reason === 'silent') this.#failuresCount++
    this.#waitBeforeDial(reason)
    if (this.#isUp) this.#onDown(reason)
    else this.#host.onUnreachable(this, reason)
  }

  #serve(link: Link): void {
    this.current = link
    this.#failuresCount = 0
    if (this.#isUp) return
    this.#isUp = true
    this.#host.onUp(this, link)
  }

  #retire(current: Link, reason: FarewellReason): void {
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

  /** A closed port mostly means a restart, and the new process must hear of its mesh before it founds one (gossip/calls.ts). */
  #waitBeforeDial(reason: CloseReason): void {
    const { ports, limits } = this.#host
    const failuresCount = reason === 'refused' ? 1 : this.#failuresCount
    const waitMs = backoffMs(failuresCount, limits.backoff, ports.random())
    this.#mayDialAtMs = Math.max(this.#mayDialAtMs, ports.monotonicMs() + waitMs)
  }
}

interface Rival {
  /** Who dialled: this node (`to`) or the peer (`from`). */
  readonly direction: 'to' | 'from'
  /** This node's number of the link. */
  readonly serial: number
  readonly peer: { readonly id: string; readonly birth: number; readonly linkSerial: number }
  readonly farewell: { readonly isHeard: boolean }
}

/**
 * Which of two links to the same peer is kept. Both ends must choose the same link without an exchange. A link to a later process
 * of the peer wins. A link on which the peer has said goodbye loses. If both sides dialled, the dial of the node with the lower
 * id wins. If the same side dialled twice, its later dial wins. Does `fresh`, which has just come up, replace `current`?
 */
export function supersedes(fresh: Rival, current: Rival, selfId: string): boolean {
  if (fresh.peer.birth !== current.peer.birth) return fresh.peer.birth > current.peer.birth
  if (current.farewell.isHeard) return true
  const isOurs = fresh.direction === 'to'
  if (fresh.direction === current.direction) {
    // Compare the dialler's numbers, not which link came up last: that may differ between the two ends.
    return isOurs ? fresh.serial > current.serial : fresh.peer.linkSerial > current.peer.linkSerial
  }
  return isOurs === selfId < fresh.peer.id
}
