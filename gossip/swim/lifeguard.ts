/**
 * Lifeguard [Rule]: the formulas of SWIM and Lifeguard: suspicion times, retransmissions and the health score.
 *
 * Every formula is a pure function of the number of members, so that memberlist's own tables of values serve as tests.
 */

/** Lifeguard 4.2: the shortest time of a suspicion, when enough members confirm it. */
export function suspicionMinMs(mult: number, memberCount: number, probeIntervalMs: number): number {
  return Math.floor(mult * Math.max(1, Math.log10(Math.max(1, memberCount))) * probeIntervalMs)
}

/** Confirmations that reduce a suspicion to its minimum; 0 if there are not enough other members to give them. */
export function confirmationsWanted(mult: number, memberCount: number): number {
  const wanted = Math.max(0, mult - 2)
  return memberCount - 2 < wanted ? 0 : wanted
}

/** The total time of a suspicion with `count` of the `wanted` confirmations: falls from max to min. */
export function suspicionMs(count: number, wanted: number, minMs: number, maxMs: number): number {
  if (wanted < 1) return minMs
  const share = Math.log(count + 1) / Math.log(wanted + 1)
  return Math.max(minMs, Math.floor(maxMs - share * (maxMs - minMs)))
}

/** How often each member sends one broadcast, so that it reaches all members with high probability (SWIM 4.1). */
export function transmitsMax(mult: number, memberCount: number): number {
  return mult * Math.ceil(Math.log10(memberCount + 1))
}

/** With more members than this, digests are compared less often. */
const PUSH_PULL_SCALE_FROM = 32

export function pushPullScale(memberCount: number): number {
  if (memberCount <= PUSH_PULL_SCALE_FROM) return 1
  return Math.ceil(Math.log2(memberCount) - Math.log2(PUSH_PULL_SCALE_FROM)) + 1
}

/** A relay sends its nack before the requester's own deadline, the way back included (Lifeguard 4.1). */
const NACK_SHARE = 0.8

export function nackAfterMs(pingTimeoutMs: number): number {
  return Math.floor(NACK_SHARE * pingTimeoutMs)
}

/**
 * A failed probe may be our own fault: each relay that sent no nack adds a point to the health score, and so does a failure
 * without any relay.
 */
export function failedProbeDelta(relayCount: number, nacksReceived: number): number {
  return relayCount === 0 ? 1 : relayCount - nacksReceived
}

/** Limit for one lag: the score falls by only one per answered probe, so a high score would slow this node down for long. */
const LAG_DELTA_MAX = 2

/** One point per half ping timeout during which this process did not run: acks in that time are late by our own fault. */
export function lagDelta(lagMs: number, pingTimeoutMs: number): number {
  return Math.min(LAG_DELTA_MAX, Math.floor(Math.max(0, lagMs) / (pingTimeoutMs / 2)))
}

/**
 * The local health score of Lifeguard; 0 is healthy.
 *
 * Answered probes lower the score. Failed probes without a nack from the relays, refutations and event loop lag raise it.
 * The score stretches the probe interval, so that an overloaded node suspects others more slowly.
 */
export class Awareness {
  score = 0

  /** Stays between 0 and `scoresMax - 1`. */
  add(delta: number, scoresMax: number): void {
    this.score = Math.max(0, Math.min(scoresMax - 1, this.score + delta))
  }

  scale(intervalMs: number): number {
    return intervalMs * (this.score + 1)
  }
}
