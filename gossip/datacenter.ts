/**
 * Data center helpers for placement, heartbeats and gossip. A member's data center is given by its `dc-<name>` role,
 * since member records have no location field.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */

export const DC_ROLE_PREFIX = 'dc-'
export const DEFAULT_DC = 'default'

export interface HasRoles {
  readonly roles: readonly string[]
}

/** The name in the first `dc-` role; `default` without one. */
export function memberDc(member: HasRoles): string {
  if (member.roles.length === 0) return DEFAULT_DC
  const role = member.roles.find((name) => name.startsWith(DC_ROLE_PREFIX))
  return role === undefined ? DEFAULT_DC : role.slice(DC_ROLE_PREFIX.length)
}

export function isSameDc(a: HasRoles, b: HasRoles): boolean {
  return memberDc(a) === memberDc(b)
}

export interface PartitionByDc<M> {
  readonly inDc: readonly M[]
  readonly crossDc: readonly M[]
}

export function partitionByDc<M extends HasRoles>(members: readonly M[], local: HasRoles): PartitionByDc<M> {
  const inDc: M[] = []
  const crossDc: M[] = []
  for (const member of members) (isSameDc(member, local) ? inDc : crossDc).push(member)
  return { inDc, crossDc }
}

export interface CrossDcSettings {
  /** Longer than within a data center, because the link is slow and shared. */
  readonly heartbeatMs: number
  /** How long a peer in another data center may be silent before it is suspected. */
  readonly acceptablePauseMs: number
  /** How many members of each side monitor the other side. */
  readonly monitoredCount: number
  /** Fraction of gossip sent to other data centers. */
  readonly gossipProbability: number
}

/** Pekko's multi-data-center defaults. atomr uses 5 s and 30 s for the two durations. */
export const CROSS_DC_DEFAULTS: CrossDcSettings = {
  heartbeatMs: 3000,
  acceptablePauseMs: 10_000,
  monitoredCount: 5,
  gossipProbability: 0.2,
}

export function heartbeatIntervalFor(
  local: HasRoles,
  peer: HasRoles,
  localMs: number,
  cross: Pick<CrossDcSettings, 'heartbeatMs'>,
): number {
  return isSameDc(local, peer) ? localMs : cross.heartbeatMs
}
