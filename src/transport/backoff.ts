/**
 * Capped exponential backoff for redialing a peer. Half of the delay is random jitter, so nodes that lost the same peer
 * do not all redial at the same time.
 */

export interface BackoffLimits {
  readonly firstMs: number
  readonly maxMs: number
}

/** `random` is a random number in 0 <= x < 1; `failuresCount` counts failed dials since the peer was last reached. */
export function backoffMs(failuresCount: number, limits: BackoffLimits, random: number): number {
  const baseMs = Math.min(limits.maxMs, limits.firstMs * 2 ** Math.min(failuresCount, 30))
  return baseMs / 2 + (random * baseMs) / 2
}
