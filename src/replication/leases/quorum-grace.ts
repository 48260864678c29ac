/**
 * Computes how long a primary is safe from being replaced: until too few of the other owners' grace periods remain to
 * block an election (read-lease.ts).
 */
import type { Group } from '../ownership/owners-table.ts'

/** The grace periods that peers have granted to this node (transport/failure-detector.ts). */
export interface GracePeriods {
  /** Changes whenever a peer grants one. */
  readonly graceSerial: number
  /** Monotonic time until which the peer will not declare this node failed. */
  graceUntilMs(peerId: string): number
  renewGrace(peerId: string): void
  discardGrace(): void
}

export function quorumGraceUntilMs({ acksForQuorum, peerIds }: Group, periods: GracePeriods): number {
  if (acksForQuorum === 0) return Number.POSITIVE_INFINITY
  const latestFirst = Float64Array.from(peerIds, (id) => periods.graceUntilMs(id))
    .sort()
    .reverse()
  return latestFirst[acksForQuorum - 1]!
}
