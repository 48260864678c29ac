/**
 * Determines whether a remote address belongs to this machine: loopback, or any local interface address, which local
 * processes may also connect from. This is safe because the kernel drops external packets with a local source address.
 */
import { isIPv4 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { performance } from 'node:perf_hooks'
import { type Address, splitAddress } from '../../gossip/index.ts'
import { covers } from '../config/bind.ts'

/** Interfaces can change, but listing them costs as much as all other processing of a datagram, so the list is cached. */
const MISS_TTL_MS = 1000
/** Cache lifetime when the address is in the list. */
const HIT_TTL_MS = 10_000

let addresses: ReadonlySet<string> = new Set()
let readMs = Number.NEGATIVE_INFINITY

export function isLoopback(address: string): boolean {
  const plain = normalizeAddress(address)
  return plain === '::1' || plain.startsWith('127.')
}

export function isOwnAddress(address: string): boolean {
  if (isLoopback(address)) return true
  const plain = normalizeAddress(address)
  const nowMs = performance.now()
  if (nowMs - readMs >= (addresses.has(plain) ? HIT_TTL_MS : MISS_TTL_MS)) {
    try {
      const interfaces = Object.values(networkInterfaces()).flatMap((entry) => entry ?? [])
      addresses = new Set(interfaces.map((entry) => entry.address))
      readMs = nowMs
    } catch {
      // Listing the interfaces needs a file descriptor, and the connection being checked may have taken the last one.
    }
  }
  return addresses.has(plain)
}

interface BusListener {
  /** The advertised host. */
  readonly host: string
  readonly busPort: number
  readonly bindHosts: readonly string[]
}

/** Gives all addresses of one node on this machine the same name, so that a node recognizes itself among its seeds. */
export function canonicalAddress(address: Address, self: BusListener): string {
  const { host, port } = splitAddress(address)
  if (host === self.host) return `here:${port}`
  const isNeighbor = port === self.busPort && leavesToOthers(self.bindHosts, host)
  return isOwnAddress(host) && !isNeighbor ? `here:${port}` : address
}

/**
 * Whether another node may listen on this local address, with the same port. It must be of the same kind as one that this
 * node is bound to, because the node's own name can also resolve to loopback or to the other IP version.
 */
function leavesToOthers(bindHosts: readonly string[], host: string): boolean {
  if (bindHosts.some((bound) => covers(bound, host))) return false
  return bindHosts.some((bound) => isIPv4(bound) === isIPv4(host) && isLoopback(bound) === isLoopback(host))
}

/** Unwraps IPv4 addresses that are mapped to IPv6, and removes the zone of a link-local address. */
function normalizeAddress(address: string): string {
  const plain = address.startsWith('::ffff:') ? address.slice(7) : address
  const zoneAt = plain.indexOf('%')
  return zoneAt === -1 ? plain : plain.slice(0, zoneAt)
}
