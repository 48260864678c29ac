/**
 * Computes each member's fair share: the average number of copies per slot that it should hold. Shares are proportional
 * to weight, except that no member holds two copies of a slot and copies are spread evenly over zones and data centers.
 * Any excess over a limit is redistributed to the other members by weight (water-filling).
 */
import { evenLevel, type Topology, zonesOfDc } from './topology.ts'

const BISECTION_STEPS = 100

/** Returns the shares, indexed by member number. They sum to `copies`. */
export function fairShares(topology: Topology, copies: number): Float64Array {
  const shares = new Float64Array(topology.ids.length)
  const numbers = [...topology.ids.keys()]
  const dcs = [...topology.dcSizes.keys()]
  const dcWeights = dcs.map((dc) => weightOf(topology, (member) => topology.dcOf[member] === dc))
  const dcShares = evenShares(topology.dcSizes, dcWeights, copies)
  for (const dc of dcs) {
    const zones = zonesOfDc(topology, dc)
    const zoneSizes = zones.map((zone) => topology.zoneSizes[zone]!)
    const zoneWeights = zones.map((zone) => weightOf(topology, (member) => topology.zoneOf[member] === zone))
    const zoneShares = evenShares(zoneSizes, zoneWeights, dcShares[dc]!)
    for (const [at, zone] of zones.entries()) {
      const members = numbers.filter((member) => topology.zoneOf[member] === zone)
      const weights = members.map((member) => topology.weights[member]!)
      const ones = members.map(() => 1)
      const memberShares = evenShares(ones, weights, zoneShares[at]!)
      for (const [index, member] of members.entries()) shares[member] = memberShares[index]!
    }
  }
  return shares
}

function weightOf(topology: Topology, isCounted: (member: number) => boolean): number {
  let sum = 0
  for (let member = 0; member < topology.weights.length; member++) {
    if (isCounted(member)) sum += topology.weights[member]!
  }
  return sum
}

/**
 * Divides `count` copies of a slot among evenly filled groups. For a fractional count, the limits are interpolated
 * between the adjacent integers.
 */
function evenShares(sizes: readonly number[], weights: readonly number[], count: number): Float64Array {
  const whole = Math.floor(count)
  const fraction = count - whole
  const level = evenLevel(sizes, whole)
  const levelAbove = evenLevel(sizes, whole + 1)
  const low = sizes.map((size) =>
    interpolate(Math.min(size, level - 1), Math.min(size, levelAbove - 1), fraction),
  )
  const high = sizes.map((size) => interpolate(Math.min(size, level), Math.min(size, levelAbove), fraction))
  return sharesByWeight(weights, low, high, count)
}

function interpolate(a: number, b: number, fraction: number): number {
  return Math.max(0, a) * (1 - fraction) + Math.max(0, b) * fraction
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
