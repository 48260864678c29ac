/**
 * Reads the values that are encoded in a node's `roles`, such as `zone-a`. All nodes agree on the roles of a member, so
 * these values are equal everywhere.
 */
export const HOST_ROLE = 'host-'
export const ZONE_ROLE = 'zone-'
export const DC_ROLE = 'dc-'
export const GROUP_ROLE = 'group-'

export function roleValue(roles: readonly string[], prefix: string): string | undefined {
  return roles.find((role) => role.startsWith(prefix))?.slice(prefix.length)
}

/** The location by which clients choose a nearby replica: the zone, or else the data center. Empty if neither is set. */
export function availabilityZoneOf(roles: readonly string[]): string {
  return roleValue(roles, ZONE_ROLE) ?? roleValue(roles, DC_ROLE) ?? ''
}
