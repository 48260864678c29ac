/**
 * Computes each member's fair share: the average number of copies per slot that it should hold. Shares are proportional
 * to weight, except that no member holds two copies of a slot and copies are spread evenly over failure domains.
 * Any excess over a limit is redistributed to the other members by weight (water-filling).
 */
import { evenLevel, type Topology } from './topology.ts'

const BISECTION_STEPS = 100

/** Returns the shares, indexed by member number. They sum to `copies`. */
export function fairShares(topology: Topology, copies: number): Float64Array {
  const shares = new Float64Array(topology.ids.length)
  const members = [...topology.ids.keys()]
  const levels = [topology.dcOf, topology.zoneOf, topology.hostOf, members]
  const divide = (group: readonly number[], share: number, depth: number): void => {
    const parts = groupBy(group, levels[depth]!)
    const partShares = evenShares(topology, parts, share)
    for (const [at, part] of parts.entries()) {
      if (part.length === 1) shares[part[0]!] = partShares[at]!
      else divide(part, partShares[at]!, depth + 1)
    }
  }
  divide(members, copies, 0)
  return shares
}

function groupBy(members: readonly number[], domainOf: ArrayLike<number>): number[][] {
  return [...Map.groupBy(members, (member) => domainOf[member]).values()]
}

/**
 * Divides `count` copies of a slot among evenly filled groups of members. For a fractional count, the limits are
 * interpolated between the adjacent integers.
 */
function evenShares(topology: Topology, groups: readonly number[][], count: number): Float64Array {
  const whole = Math.floor(count)
  const fraction = count - whole
  const below = copyLimits(topology, groups, whole)
  const above = copyLimits(topology, groups, whole + 1)
  const low = below.map(({ min }, at) => interpolate(min, above[at]!.min, fraction))
  const high = below.map(({ max }, at) => interpolate(max, above[at]!.max, fraction))
  const weights = groups.map((group) => group.reduce((sum, member) => sum + topology.weights[member]!, 0))
  return sharesByWeight(weights, low, high, count)
}

/**
 * Returns how many of `count` copies each group can get. All groups are filled to just below the even level, and the
 * remaining copies go first to the groups whose hosts would be the least crowded. For example, of two zones with one and
 * two hosts, the second always gets the third copy.
 */
function copyLimits(
  topology: Topology,
  groups: readonly number[][],
  count: number,
): { min: number; max: number }[] {
  const sizesOf = (parts: readonly number[][]): number[] => parts.map(({ length }) => length)
  const level = evenLevel(sizesOf(groups), count)
  if (level === 0) return groups.map(() => ({ min: 0, max: 0 }))
  const filled = groups.map(({ length }) => Math.min(length, level - 1))
  const remainingCount = count - filled.reduce((sum, copies) => sum + copies, 0)
  const hostLevels = groups.map((group) =>
    group.length < level ? Infinity : evenLevel(sizesOf(groupBy(group, topology.hostOf)), level),
  )
  const cutoff = hostLevels
    .filter(Number.isFinite)
    .sort((a, b) => a - b)
    .slice(0, remainingCount)
    .at(-1)!
  return hostLevels.map((hostLevel, at) => ({
    min: filled[at]! + Number(hostLevel < cutoff),
    max: filled[at]! + Number(hostLevel <= cutoff),
  }))
}

function interpolate(a: number, b: number, fraction: number): number {
  return a * (1 - fraction) + b * fraction
}

/** Divides `total` by weight, with every share within its limits. */
export function sharesByWeight(
  weights: ArrayLike<number>,
  low: ArrayLike<number>,
  high: ArrayLike<number>,
  total: number,
): Float64Array {
  const shares = new Float64Array(weights.length)
  let below = 0
  let above = 0
  for (let at = 0; at < shares.length; at++) above = Math.max(above, high[at]! / weights[at]!)
  for (let step = 0; step < BISECTION_STEPS; step++) {
    const factor = (below + above) / 2
    let sum = 0
    for (let at = 0; at < shares.length; at++) {
      sum += Math.min(high[at]!, Math.max(low[at]!, factor * weights[at]!))
    }
    if (sum < total) below = factor
    else above = factor
  }
  for (let at = 0; at < shares.length; at++) {
    shares[at] = Math.min(high[at]!, Math.max(low[at]!, above * weights[at]!))
  }
  return shares
}
