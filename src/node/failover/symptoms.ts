/**
 * The signs that a node would serve badly as a primary. These functions judge the present moment and keep no state.
 * automatic-failover.ts decides whether a symptom has lasted long enough, and what to do about it.
 */
import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import { comparePriorities } from '../../mesh/placement/priority.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { majorityOf } from '../../raft/majority.ts'
import type { Pool } from '../../transport/pool.ts'
import type { CommitTimes } from './commit-times.ts'
import { SIGNIFICANT_DIFFERENCE_MS } from './failover.ts'

export interface SymptomDeps {
  readonly members: MeshMembers
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly selfId: string
}

/**
 * What an owner sees in its own links:
 * - cut-off: it has a slow link, but no links to a majority. Its relayed handshakes time out, so the majority has
 *   replaced it, while its neighbors would keep sending it their requests.
 * - slow-links: most of the owners that it reaches are slow to reach. It would block elections without ever serving.
 * - slow-quorum: it has more slow links than a quorum can spare, or any while it is still copying slots. Fast links
 *   to a majority are not enough, because each slot has its own quorum.
 */
export type LinkSymptom = 'cut-off' | 'slow-links' | 'slow-quorum'

/**
 * What a replica sees in the reports of the primary (commit-times.ts):
 * - slow: its commit time is much longer than the replica's would be.
 * - stalled: it does not serve or its writes do not commit, whatever the cause.
 */
export type PrimarySymptom = 'slow' | 'stalled'

/** A forwarded request can take four round trips, and times out after a few seconds. */
const ROUND_TRIP_MS_MAX = 500
/** A commit time that not even an operator's choice justifies. */
export const EXCESSIVE_COMMIT_MS = 250
/** A replica with a longer commit time would do no better than a stalled primary. */
const USABLE_COMMIT_MS = 1000

export function reachesMajority({ pool, roles }: SymptomDeps): boolean {
  const { members } = roles.table
  let reachedCount = 1
  for (const id of members) if (pool.upLink(id) !== undefined) reachedCount++
  return reachedCount >= majorityOf(members.length)
}

/** This node must be an owner. In single-primary mode, commit times are a better measure of slow links. */
export function linkSymptomOf(deps: SymptomDeps): LinkSymptom | undefined {
  const { replication, peerStatuses, pool, roles } = deps
  if (!reachesMajority(deps)) {
    const hasSlowLink = pool.neighbors().some(({ roundTrip }) => roundTrip.latestMs > ROUND_TRIP_MS_MAX)
    return hasSlowLink ? 'cut-off' : undefined
  }
  if (roles.isSinglePrimary) return undefined

  const { copies, members } = roles.table
  let reachedCount = 1
  let slowCount = 0
  // Slow links to nodes that have not announced that they are slow themselves.
  let unexplainedCount = 0
  for (const id of members) {
    const link = pool.upLink(id)
    if (link === undefined) continue
    reachedCount++
    if (link.roundTrip.latestMs <= ROUND_TRIP_MS_MAX) continue
    slowCount++
    if (!peerStatuses.isSlow(id)) unexplainedCount++
  }
  // If absent owners counted, one slow link would make all remaining nodes slow, and the ranking would not tell them apart.
  if (reachedCount - slowCount < majorityOf(reachedCount)) return 'slow-links'
  // Both ends see a single slow link alike, so demoting them would gain nothing.
  const spareCount = replication.missingCount > 0 ? 0 : Math.max(1, copies - majorityOf(copies))
  return unexplainedCount > spareCount ? 'slow-quorum' : undefined
}

/**
 * `noiseMs` widens the margin by this node's own scheduling delay, which keeps the role in place when all machines are
 * throttled or contended.
 */
export function primarySymptomOf(
  deps: SymptomDeps,
  times: CommitTimes,
  primaryId: string,
  noiseMs: number,
): PrimarySymptom | undefined {
  const primary = times.of(primaryId)
  if (primary === undefined) return undefined
  if (primary.isStalled) return times.own.commitMs < USABLE_COMMIT_MS ? 'stalled' : undefined
  // The usual case, which needs no estimate of this node's own time.
  if (primary.commitMs <= SIGNIFICANT_DIFFERENCE_MS) return undefined
  const limitMs = 2 * times.own.commitMs + SIGNIFICANT_DIFFERENCE_MS + noiseMs
  if (primary.commitMs <= limitMs) return undefined
  const isOnlyDistant = primary.commitMs <= EXCESSIVE_COMMIT_MS && primary.localMs <= limitMs
  // The clients may be next to the primary that an operator chose.
  return isOnlyDistant && isChosenByOperator(deps, primaryId) ? undefined : 'slow'
}

function isChosenByOperator({ members, selfId }: SymptomDeps, primaryId: string): boolean {
  const { preference } = members
  if (preference?.id === primaryId && preference.reason === 'manual') return true
  return comparePriorities(members.fitnessOf(primaryId).priority, members.fitnessOf(selfId).priority) < 0
}
