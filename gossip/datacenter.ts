/**
 * Data centres [Rule]: a member with the role `dc-<name>` is in the data centre of that name. Placement, heartbeats and
 * gossip ask here, because a member record has no other field for its location.
 */

export const DC_ROLE_PREFIX = 'dc-'
export const DEFAULT_DC = 'default'

export interface HasRoles {
  readonly roles: readonly string[]
}

/** The name in the first `dc-` role; `default` without one. */
export function memberDc(member: HasRoles): string {
  if (member.roles.length === 0) return DEFAULT_DC
  const role = member.roles.find((one) => one.startsWith(DC_ROLE_PREFIX))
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
  /** Slower than inside a data centre, because the link is long and shared. */
  readonly heartbeatMs: number
  /** Silence across data centres that does not raise suspicion yet. */
  readonly acceptablePauseMs: number
  /** How many members of each side monitor the other side. */
  readonly monitoredCount: number
  /** The share of all gossip that goes to another data centre. */
  readonly gossipProbability: number
}

/** Pekko's reference values (its multi-data-center section). atomr has 5 s and 30 s for the two times. */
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
