/**
 * A numeric representation of the members that hold data, sorted by id, with their failure domains. A slot's copies are
 * spread evenly across data centers, then across the zones of each, and then across the hosts of each zone.
 *
 * `evenLevel` computes the resulting fill level. With 3 copies and zones of 1, 1 and 10 members, the level is 1: one
 * copy per zone. With 5 copies it is 3, and each zone gets between min(2, members) and min(3, members) copies.
 */
import type { PlacementMember } from './placement.ts'
import { sortKeyOfPriority } from './priority.ts'

export interface Topology {
  readonly ids: readonly string[]
  /** Indexed by member number. Undefined without replica groups. */
  readonly groups: readonly string[] | undefined
  readonly weights: Float64Array
  /** Indexed by member number. The owner with the lowest value ranks first. */
  readonly priorities: Float64Array
  /** Indexed by member number. */
  readonly hostOf: Uint16Array
  readonly zoneOf: Uint16Array
  readonly dcOf: Uint16Array
  /** Zone and member count of each host. */
  readonly hostZones: readonly number[]
  readonly hostSizes: readonly number[]
  /** Data center and member count of each zone. */
  readonly zoneDcs: readonly number[]
  readonly zoneSizes: readonly number[]
  readonly dcSizes: readonly number[]
  /** True if failure domains do not restrict the choice of owners. */
  readonly isFlat: boolean
}

/** A member's number has to fit 16 bits, and the highest value means no member. */
const MEMBERS_MAX = 65535

export function topologyOf(allMembers: readonly PlacementMember[]): Topology {
  for (const { id, weight } of allMembers) {
    if (!(weight >= 0 && weight < Infinity))
      throw new Error(`the weight of ${id} is not a non-negative number`)
  }
  const members = allMembers.filter(({ weight }) => weight > 0).sort((a, b) => (a.id < b.id ? -1 : 1))
  if (members.length > MEMBERS_MAX) throw new Error(`more than ${MEMBERS_MAX} members hold data`)
  // A host that all members share cannot be avoided, so it is ignored.
  const isSingleHost = members.every(({ host }) => host === members[0]!.host)
  const hosts = new Map<string, number>()
  const zones = new Map<string, number>()
  const dcs = new Map<string, number>()
  const hostOf = new Uint16Array(members.length)
  const zoneOf = new Uint16Array(members.length)
  const dcOf = new Uint16Array(members.length)
  const hostZones: number[] = []
  const hostSizes: number[] = []
  const zoneDcs: number[] = []
  const zoneSizes: number[] = []
  const dcSizes: number[] = []
  for (const [number, { id, host = id, zone, dc }] of members.entries()) {
    if (number > 0 && members[number - 1]!.id === id) throw new Error(`two members are named ${id}`)
    const dcNumber = numberFor(dcs, dc)
    const zoneNumber = numberFor(zones, `${dcNumber} ${zone}`)
    const hostNumber = numberFor(hosts, `${zoneNumber} ${isSingleHost ? id : host}`)
    dcOf[number] = dcNumber
    zoneOf[number] = zoneNumber
    hostOf[number] = hostNumber
    hostZones[hostNumber] = zoneNumber
    hostSizes[hostNumber] = (hostSizes[hostNumber] ?? 0) + 1
    zoneDcs[zoneNumber] = dcNumber
    zoneSizes[zoneNumber] = (zoneSizes[zoneNumber] ?? 0) + 1
    dcSizes[dcNumber] = (dcSizes[dcNumber] ?? 0) + 1
  }
  const weights = Float64Array.from(members, ({ weight }) => weight)
  const priorities = Float64Array.from(members, ({ priority = 1 }) => sortKeyOfPriority(priority))
  return {
    ids: members.map(({ id }) => id),
    groups: members[0]?.group === undefined ? undefined : members.map(({ group }) => group!),
    weights,
    priorities,
    hostOf,
    zoneOf,
    dcOf,
    hostZones,
    hostSizes,
    zoneDcs,
    zoneSizes,
    dcSizes,
    isFlat: zones.size === 1 && hosts.size === members.length,
  }
}

function numberFor(numbers: Map<string, number>, name: string): number {
  const known = numbers.get(name)
  if (known !== undefined) return known
  numbers.set(name, numbers.size)
  return numbers.size - 1
}

export function zonesOfDc(topology: Topology, dc: number): number[] {
  return topology.zoneDcs.flatMap((zoneDc, zone) => (zoneDc === dc ? [zone] : []))
}

/** More than the copies of a slot, so that one copy in a domain outweighs any number in the domains below it. */
const SCORE_BASE = 8

/** Scores a member by the copies of a slot that its domains already have. The next copy goes to the lowest score. */
export function crowdingScore(dcCopies: number, zoneCopies: number, hostCopies: number): number {
  return (dcCopies * SCORE_BASE + zoneCopies) * SCORE_BASE + hostCopies
}

/** Returns the lowest level to which the groups must be filled, each capped at its size, to fit `count` copies. */
export function evenLevel(sizes: readonly number[], count: number): number {
  let level = 0
  let placed = 0
  while (placed < count) {
    let openGroups = 0
    for (const size of sizes) if (size > level) openGroups++
    if (openGroups === 0) return level
    placed += openGroups
    level++
  }
  return level
}
