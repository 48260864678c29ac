/**
 * Balance [Rule]: finds the factors at which every member has its fair share of slots, or nearly.
 *
 * A member with too many slots gets a larger factor and seems farther away; a member with too few gets a smaller one. A
 * member within the bound drifts back to 1, the pure ring. The factors hold for the whole circle and are computed from
 * 1 every time. So the result depends on the members alone, and changes little when they change little; a load limit on
 * each arc would cascade instead. Steps shrink. In the end only members still beyond the bound are adjusted, so that
 * the jitter of the others (a piece changes hands as a whole) cannot keep pushing them out again. It uses only
 * multiplications and divisions, which every machine rounds alike.
 */
const COMMON_ROUNDS = 16
/** After this many rounds, the best round counts. */
const ROUNDS_MAX = 64
/** Rounds with full steps; later steps get smaller and smaller. */
const FULL_ROUNDS = 8
const STEP = 0.7
const LAST_STEP = 0.25
const FACTOR_CHANGE_MAX = 1.25
const FACTOR_MAX = 64
/** Loads are whole slots: a difference of one is always accepted. */
const SLACK_SLOTS = 1

export interface Scales {
  /** By member: slots it should have. */
  readonly shares: Float64Array
  /** By member: slots it has; `weigh` computes them for the factors given. */
  readonly loads: Float64Array
  weigh(factors: Float64Array): void
  /** By member: by what fraction its load falls when its factor grows by a small fraction. */
  readonly slopes: Float64Array
  /** The aim, and what is good enough to stop: fractions of the share above or below it. */
  readonly aim: number
  readonly bound: number
}

/** Returns once `loads` holds the best distribution found. */
export function balance(scales: Scales): Float64Array {
  const { loads } = scales
  const factors = new Float64Array(loads.length).fill(1)
  const best = new Float64Array(factors)
  let bestExcess = Infinity
  for (let round = 0; round < ROUNDS_MAX; round++) {
    scales.weigh(factors)
    const excess = worstExcess(scales)
    if (excess < bestExcess) {
      bestExcess = excess
      best.set(factors)
    }
    if (excess === 0 || (round >= COMMON_ROUNDS && excess <= scales.bound)) break
    if (round < FULL_ROUNDS) adjust(scales, factors, STEP)
    else if (round < COMMON_ROUNDS) adjust(scales, factors, (STEP * FULL_ROUNDS) / round)
    else touchUp(scales, factors)
  }
  scales.weigh(best)
  return best
}

function worstExcess({ shares, loads }: Scales): number {
  let worst = 0
  for (let member = 0; member < loads.length; member++) {
    const offSlots = Math.abs(loads[member]! - shares[member]!)
    if (offSlots > SLACK_SLOTS) worst = Math.max(worst, offSlots / shares[member]!)
  }
  return worst
}

function adjust(scales: Scales, factors: Float64Array, step: number): void {
  for (let member = 0; member < factors.length; member++) {
    factors[member] = nextFactor(scales, member, factors[member]!, step, scales.aim)
  }
}

function touchUp(scales: Scales, factors: Float64Array): void {
  const aim = (scales.aim + scales.bound) / 2
  for (let member = 0; member < factors.length; member++) {
    const share = scales.shares[member]!
    const isWithin = Math.abs(scales.loads[member]! - share) <= Math.max(SLACK_SLOTS, share * scales.bound)
    if (!isWithin) factors[member] = nextFactor(scales, member, factors[member]!, LAST_STEP, aim)
  }
}

/** The factor of a member above the aim grows beyond 1, that of one below it shrinks under 1, all others tend to 1. */
function nextFactor(scales: Scales, member: number, factor: number, step: number, aim: number): number {
  const excess = scales.loads[member]! / scales.shares[member]! - 1
  const stepHere = step / scales.slopes[member]!
  const toUpperEdge = factor * changeBy(stepHere * (excess - aim))
  const toLowerEdge = factor * changeBy(stepHere * (excess + aim))
  const next = toUpperEdge > 1 ? toUpperEdge : toLowerEdge < 1 ? toLowerEdge : 1
  return Math.min(FACTOR_MAX, Math.max(1 / FACTOR_MAX, next))
}

function changeBy(part: number): number {
  return Math.min(FACTOR_CHANGE_MAX, Math.max(1 / FACTOR_CHANGE_MAX, 1 + part))
}
