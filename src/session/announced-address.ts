/**
 * Announced address [Rule]: the address of a node as a client is told it: in CLUSTER SLOTS, SHARDS
 * and NODES, in -MOVED, and in the MOVING notice of a node that leaves.
 *
 * Nodes without a configured address listen on all addresses of their machine. A client that has reached one
 * of these nodes reaches the others on the same machine at the same address: loopback, local network or VPN.
 */
import type { Session } from './session.ts'

export interface Announced {
  readonly host: string
  /** Bits of ALL_IPV4 and ALL_IPV6 for a node on this machine that listens on all its addresses; 0: only at `host`. */
  readonly listensOnAll: number
}

export const ALL_IPV4 = 1
export const ALL_IPV6 = 2

/** The host at which the client of this session reaches the node. */
export function hostOf({ host, listensOnAll }: Announced, session: Session): string {
  if (host !== '' && listensOnAll === 0) return host
  const used = hostIn(session.connection.localAddress)
  return host === '' || isUsable(used, listensOnAll) ? used : host
}

/** The port for the kind of connection that this client has; 0: the node has none. */
export function portOf(node: { readonly port: number; readonly tlsPort: number }, session: Session): number {
  return session.connection.isTls ? node.tlsPort : node.port
}

/** A link-local address is valid on one machine only. */
function isUsable(used: string, listensOnAll: number): boolean {
  const family = used.includes(':') ? ALL_IPV6 : ALL_IPV4
  return used !== '' && !/^fe80:/i.test(used) && (listensOnAll & family) !== 0
}

/** The host of `host:port`. Unwraps IPv4 addresses that are mapped to IPv6. */
export function hostIn(address: string): string {
  const host = address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '')
  return host.startsWith('::ffff:') ? host.slice('::ffff:'.length) : host
}

/** The host if it is a name; an empty string if it is an address. */
export function hostnameOf(host: string): string {
  return /^[0-9.]+$/.test(host) || host.includes(':') ? '' : host
}

export function isLoopbackHost(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.')
}

export function listensOnAllOf(bindHosts: readonly string[]): number {
  if (bindHosts.includes('::')) return ALL_IPV4 | ALL_IPV6
  return bindHosts.includes('0.0.0.0') ? ALL_IPV4 : 0
}
