/**
 * The SWIM and Lifeguard formulas for suspicion timeouts, retransmit limits and the local health score.
 *
 * The formulas are pure functions, so they can be tested against memberlist's test vectors.
 */

/** Lifeguard 4.2: the minimum suspicion timeout, reached when enough members confirm. */
export function suspicionMinMs(mult: number, memberCount: number, probeIntervalMs: number): number {
  return Math.floor(mult * Math.max(1, Math.log10(Math.max(1, memberCount))) * probeIntervalMs)
}

/** Confirmations that reduce a suspicion to its minimum; 0 if there are not enough other members to give them. */
export function confirmationsWanted(mult: number, memberCount: number): number {
  const wanted = Math.max(0, mult - 2)
  return memberCount - 2 < wanted ? 0 : wanted
}

/** The suspicion timeout after `count` of `wanted` confirmations. Decreases logarithmically from `maxMs` to `minMs`. */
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

/**
 * A relay (a member that pings on another's behalf) sends its nack early enough to arrive before the requester's
 * deadline (Lifeguard 4.1).
 */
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

/** Cap on the penalty for one lag event. The score drops by only one per successful probe, so a high score would linger. */
const LAG_DELTA_MAX = 2

/** One point per half ping timeout that this process was stalled, since acks were delayed locally during that time. */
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
