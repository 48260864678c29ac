/**
 * Determines the node address given to a client in CLUSTER SLOTS, SHARDS and NODES, in -MOVED, and in a leaving node's
 * MOVING notification.
 *
 * Nodes without a configured address listen on all addresses of their machine. A client that has reached one of them
 * can reach the others on that machine at the same address, whether loopback, LAN or VPN.
 */
import type { Session } from './session.ts'

export interface Announced {
  readonly host: string
  /**
   * Bitmask of ALL_IPV4 and ALL_IPV6 for a node on this machine that listens on all addresses. 0 if it listens only on
   * `host`.
   */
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

/** Returns the TLS or plaintext port, matching the client's connection, or 0 if the node has none. */
export function portOf(node: { readonly port: number; readonly tlsPort: number }, session: Session): number {
  return session.connection.isTls ? node.tlsPort : node.port
}

/** A link-local address is valid on one machine only. */
function isUsable(used: string, listensOnAll: number): boolean {
  const family = used.includes(':') ? ALL_IPV6 : ALL_IPV4
  return used !== '' && !/^fe80:/i.test(used) && (listensOnAll & family) !== 0
}

/** The host of `host:port`. Unwraps IPv4 addresses that are mapped to IPv6. A Unix socket counts as loopback. */
export function hostIn(address: string): string {
  if (address.startsWith('/')) return '127.0.0.1'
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
