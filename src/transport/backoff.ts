/**
 * Backoff [Rule]: how long to wait before dialling a peer again. The wait doubles after every failure, up to a
 * limit. Half of it is random, so that nodes which lost the same peer do not all dial again at the same moment.
 */

export interface BackoffLimits {
  readonly firstMs: number
  readonly maxMs: number
}

/** `random` is a random number in 0 <= x < 1; `failuresCount` counts failed dials since the peer was last reached. */
export function backoffMs(failuresCount: number, limits: BackoffLimits, random: number): number {
  const wholeMs = Math.min(limits.maxMs, limits.firstMs * 2 ** Math.min(failuresCount, 30))
  return wholeMs / 2 + (random * wholeMs) / 2
}
