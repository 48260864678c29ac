/**
 * Types at the boundary of the link pool: limits, events and link descriptions. Membership (gossip) determines who the
 * peers are; the pool reports which of them are reachable.
 */
import type { BackoffLimits } from './backoff.ts'
import type { ConnectionLimiterLimits } from './connection-limiter.ts'
import type { Link } from './link.ts'
import type { CloseReason } from './link-ports.ts'
import type { Route } from './relay/route.ts'
import type { Address } from './wires.ts'

export interface MeshMember {
  readonly id: string
  readonly address: Address
}

export interface PoolEvents {
  /**
   * The peer, member or not, is reachable. `link.peer.generation` distinguishes a restarted peer from its previous
   * process.
   */
  onLinkUp(id: string, link: Link): void
  /** Another link has taken over without a gap: no frame was lost. */
  onLinkReplaced?(id: string, link: Link): void
  /**
   * No link to the peer remains. `isLost` means no reply can be expected: the peer timed out, or the connection was
   * refused or reset.
   */
  onLinkDown(id: string, isLost: boolean, reason: CloseReason): void
  /** A dial has failed, and the frames queued for it are lost. The id is empty when only the address was known. */
  onUnreachable(address: Address, id: string, wasRefused: boolean): void
}

export interface PoolLimits {
  readonly backoff: BackoffLimits
  /** Limit on the total number of links. Beyond it, incoming connections are refused. */
  readonly linksCountMax: number
  /** Accepted links whose peers have not identified themselves yet. */
  readonly handshakes: ConnectionLimiterLimits
  /**
   * Peers outside the membership: nodes that want to join, and nodes that do not know yet that they were removed. Edge
   * nodes are limited separately.
   */
  readonly nonMembersCountMax: number
  readonly edgesCountMax: number
  /** How long a peer outside the membership keeps its links. */
  readonly nonMemberTtlMs: number
}

export function defaultPoolLimits(): PoolLimits {
  return {
    backoff: { firstMs: 50, maxMs: 2000 },
    linksCountMax: 2048,
    handshakes: { countMax: 128, perHostMax: 32, knownCountMax: 32 },
    nonMembersCountMax: 128,
    edgesCountMax: 1024,
    nonMemberTtlMs: 60000,
  }
}

export interface LinkDescription {
  readonly id: string
  readonly address: Address
  readonly direction: 'to' | 'from'
  /** The nodes that relay the link, nearest first. */
  readonly via: Route
  readonly createdMs: number
  readonly queuedBytes: number
  readonly allocatedBytes: number
  readonly waitingCount: number
}

/** True if the other end refused or reset the connection, or is the wrong node (`identity`) or in another `mesh`. */
export function isRefusal(reason: CloseReason): boolean {
  return reason === 'refused' || reason === 'reset' || reason === 'identity' || reason === 'mesh'
}

/** True if the network may be the cause, so that another path may work. */
export function isPathFailure(reason: CloseReason): boolean {
  return ['silent', 'deadline', 'refused', 'reset', 'unreachable', 'closed', 'damaged'].includes(reason)
}

/** Requests to this peer cannot succeed until it has been reached again. `silent` is a link timeout. */
export function isLoss(reason: CloseReason): boolean {
  return reason === 'silent' || isRefusal(reason)
}
