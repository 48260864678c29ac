/**
 * Derives the failure domains of the members from their roles and addresses. Both are part of the agreed state, so all
 * nodes get the same result.
 */
import { type StateMember, splitAddress } from '../../../gossip/index.ts'
import { HOST_ROLE, roleValue, ZONE_ROLE } from '../../config/roles.ts'
import { isLoopbackHost } from '../../redis/session/announced-address.ts'
import { dcOf } from './settings.ts'

/** The zone and the data center are empty if no role names them. */
export interface MemberLocation {
  readonly host: string
  readonly zone: string
  readonly dc: string
}

const LOCALHOST = ['127.0.0.1', '::1', 'localhost']

export function locationsOf(members: readonly Pick<StateMember, 'address' | 'roles'>[]): MemberLocation[] {
  const addresses = members.map(({ address }) => splitAddress(address).host)
  const sharedHost = sharedLocalHost(addresses)
  return members.map(({ roles }, at) => ({
    host: roleValue(roles, HOST_ROLE) || (sharedHost ?? addresses[at]!),
    zone: roleValue(roles, ZONE_ROLE) ?? '',
    dc: dcOf(roles),
  }))
}

/**
 * Recognizes one machine under several addresses: `hypercache mesh` advertises localhost, but a node that is added by
 * hand advertises the network interface. Other loopback addresses, such as 127.0.0.2, are chosen to imitate hosts.
 */
function sharedLocalHost(addresses: readonly string[]): string | undefined {
  const others = [...new Set(addresses)].filter((address) => !LOCALHOST.includes(address))
  if (others.length > 1 || others.some(isLoopbackHost)) return undefined
  return LOCALHOST.find((address) => addresses.includes(address))
}

/** 3 for one host, 2 for one zone, 1 for one data center, and otherwise 0. */
export function proximityOf(a: MemberLocation, b: MemberLocation): number {
  if (a.host === b.host) return 3
  if (a.dc !== b.dc) return 0
  return a.zone === b.zone ? 2 : 1
}
