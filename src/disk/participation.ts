/**
 * Decides how far a node with a bad disk takes part in replication (disk-failover.ts).
 *
 * A node defers only to owners whose disks are strictly better, and regardless of what those with bad disks have
 * decided. Two nodes therefore never defer to each other, and equally bad disks change nothing.
 */

import { hasMajority } from '../raft/majority.ts'
import { DISK_CONDITIONS, type DiskCondition } from '../redis/session/disk.ts'

/** The node stores no writes and casts no votes. */
export const WITHDRAWN = 0
/** The node is a replica, but not a candidate for primary. */
export const REPLICA_ONLY = 1
export const UNRESTRICTED = 2
export type Participation = typeof WITHDRAWN | typeof REPLICA_ONLY | typeof UNRESTRICTED

export interface OwnersView {
  readonly selfId: string
  /** The distinct owner lists of the placement. */
  readonly lists: readonly (readonly string[])[]
  isReachable(id: string): boolean
  hasCaughtUp(id: string): boolean
  conditionOf(id: string): DiskCondition
}

export function participationOf(view: OwnersView, current: Participation): Participation {
  const { conditionOf, isReachable, hasCaughtUp, lists, selfId } = view
  const condition = conditionOf(selfId)
  const isBetter = (id: string): boolean => {
    const other = conditionOf(id)
    // A node that is still catching up may need this node's copy, unless that is unavailable anyway.
    if (other === 'ok' && !hasCaughtUp(id) && condition !== 'stalled') return false
    return isReachable(id) && DISK_CONDITIONS.indexOf(other) < DISK_CONDITIONS.indexOf(condition)
  }
  const isLastCandidate = (owners: readonly string[]): boolean =>
    !owners.some(isBetter) && owners.find((id) => isReachable(id) && conditionOf(id) === condition) === selfId

  const owned = lists.filter((owners) => owners.includes(selfId))
  // A standby compares itself with the owners. Slots without a reachable quorum are down whatever this node does.
  const relevant = (owned.length > 0 ? owned : lists).filter((owners) => hasMajority(owners, isReachable))
  if (relevant.length === 0) return current
  if (!relevant.some((owners) => owners.some(isBetter))) return UNRESTRICTED
  if (condition === 'stalled' || relevant.every((owners) => hasMajority(owners, isBetter))) return WITHDRAWN
  if (relevant.some(isLastCandidate)) return UNRESTRICTED
  // If every quorum needs this disk, moving the primary in either direction gains nothing.
  const isFailoverUseful = relevant.some((owners) => hasMajority(owners, isBetter))
  return isFailoverUseful || current !== UNRESTRICTED ? REPLICA_ONLY : UNRESTRICTED
}
