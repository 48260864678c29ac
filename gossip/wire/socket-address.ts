/**
 * Converts between mesh addresses (`host:port`, with IPv6 hosts in brackets) and socket addresses.
 *
 * IPv4-mapped IPv6 addresses are normalized to IPv4, so addresses can be compared as strings. Host names are not
 * resolved here.
 */
import type { Address } from '../ports.ts'

export interface Endpoint {
  /** An IP address or host name, without brackets. */
  readonly host: string
  readonly port: number
}

const MAPPED_IPV4 = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i
const IPV4 = /^\d+\.\d+\.\d+\.\d+$/

export function joinAddress(host: string, port: number): Address {
  const plain = MAPPED_IPV4.exec(host)?.[1] ?? host
  return plain.includes(':') ? `[${plain}]:${port}` : `${plain}:${port}`
}

export function splitAddress(address: Address): Endpoint {
  const colonAt = address.lastIndexOf(':')
  const host = address.slice(0, colonAt)
  const isBracketed = host.startsWith('[') && host.endsWith(']')
  return { host: isBracketed ? host.slice(1, -1) : host, port: Number(address.slice(colonAt + 1)) }
}

export function isIpv6Literal(host: string): boolean {
  return host.includes(':')
}

export function isLiteral(host: string): boolean {
  return IPV4.test(host) || isIpv6Literal(host)
}

/**
 * The address for replies to a peer that connected from `remoteHost` and says that it listens on `claimed`. That is
 * `claimed` if the peer came from that host, or if a member is known there; otherwise the claimed port on `remoteHost`.
 */
export function replyAddress(
  claimed: Address,
  remoteHost: string,
  isKnownAddress: (address: Address) => boolean,
): Address {
  const { host, port } = splitAddress(claimed)
  const proven = joinAddress(remoteHost, port)
  return joinAddress(host, port) === proven || isKnownAddress(claimed) ? claimed : proven
}
