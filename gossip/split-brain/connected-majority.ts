/**
 * Keeps a majority of mutually reachable members up in two cases where Pekko's rules down it (`protectsMajority`).
 *
 * Problem: Pekko must never run two copies of a singleton, so it downs every member that is in doubt. For an
 * application whose writes need a quorum anyway, that turns one bad machine into an outage.
 *
 * Rules:
 * 1. If members report each other as unreachable, Pekko downs both ends of each report. Here only one end is set aside:
 *    first the members that have not seen the current version, then those involved in the most reports. The strategy
 *    then decides as if they were the other side of a clean partition. If the rest would lose, Pekko's rule applies.
 * 2. If reachability keeps changing, Pekko downs all members. Here the strategy decides about the members that have
 *    been absent for the whole stability period, and ignores those that come and go.
 *
 * In both cases, a decision counts only members that have seen the current version (lagging-members.ts).
 *
 * Example: of A to E, D freezes, and E follows six seconds later. That restarts the stability period, so the
 * instability limit passes first. Instead of all five going down, A, B and C down D, and a little later E.
 */
import type { ReachabilityRecord } from '../agreement/mesh-state.ts'
import type { Partition } from './partition.ts'
import type { PartitionView } from './view.ts'

/** Rule 1: returns a clean partition whose reachable members have no reports about each other. */
export function asCleanPartition(partition: Partition): Partition {
  const unreachable = new Set([...partition.unreachable].filter((id) => !partition.seen.has(id)))
  const isOpen = ({ observerId, subjectId }: ReachabilityRecord): boolean =>
    !unreachable.has(observerId) && !unreachable.has(subjectId)
  for (let open = partition.records.filter(isOpen); open.length > 0; open = open.filter(isOpen))
    unreachable.add(mostInvolved(open))
  return { ...partition, unreachable, records: [] }
}

/** All members must make the same choice, so a tie goes to a subject before an observer, and then to the highest id. */
function mostInvolved(records: readonly ReachabilityRecord[]): string {
  const counts = new Map<string, number>()
  for (const { observerId, subjectId } of records)
    for (const id of [observerId, subjectId]) counts.set(id, (counts.get(id) ?? 0) + 1)
  const subjects = new Set(records.map(({ subjectId }) => subjectId))
  const compare = (a: string, b: string): number =>
    counts.get(a)! - counts.get(b)! || Number(subjects.has(a)) - Number(subjects.has(b)) || (a < b ? -1 : 1)
  return counts.keys().reduce((most, id) => (compare(id, most) > 0 ? id : most))
}

/** Rule 2: tracks since when each member has been unreachable without seeing any version. */
export class Absences {
  #sinceMs = new Map<string, number>()

  onView({ members, seen }: PartitionView, nowMs: number): void {
    const absent = members.filter(({ id, isReachable }) => !isReachable && !seen.has(id))
    this.#sinceMs = new Map(absent.map(({ id }) => [id, this.#sinceMs.get(id) ?? nowMs]))
  }

  /** Returns the view in which only the members that have been absent since `sinceMs` are unreachable. */
  lastingView(view: PartitionView, sinceMs: number): PartitionView {
    const members = view.members.map((member) => ({
      ...member,
      isReachable: (this.#sinceMs.get(member.id) ?? Number.POSITIVE_INFINITY) > sinceMs,
    }))
    return { ...view, members, records: [] }
  }
}
