/**
 * Prevents stale records from unreachable observers from keeping a minority alive.
 *
 * A reachability row lists the members that one node, its observer, cannot reach. It remains until its observer updates
 * it, and updates from a partitioned observer never arrive. If a second partition occurs before the rows from the first
 * are cleared, the minority sees the majority's members as indirectly connected (reachable from only part of the mesh).
 * It would down them all and survive, while the majority correctly survives too.
 *
 * So if this side would survive by downing indirectly connected members, decide again without the rows of lost
 * observers: those that a reachable member cannot reach and that have not seen this version. If that decision downs
 * this side, use it. Pekko trusts these rows. The cost of ignoring them is that both sides go down if the members on
 * the other side really cannot reach each other, which this side cannot know.
 */
import { decide } from './decide.ts'
import type { Decision } from './decision.ts'
import type { SplitBrainSettings } from './settings.ts'
import type { PartitionView } from './view.ts'

/** Like `decide`, but never lets a side survive because of records that their observers can no longer correct. */
export function decideConservatively(view: PartitionView, settings: SplitBrainSettings): Decision {
  const decision = decide(view, settings)
  if (settings.compat !== 'pekko' || !survivesByDowningIndirect(view, decision)) return decision
  const lost = lostObservers(view)
  const records = view.records.filter((record) => !lost.has(record.observerId))
  if (records.length === view.records.length) return decision
  const cautious = decide({ ...view, records }, settings)
  if (!cautious.ids.includes(view.selfId)) return decision
  return {
    ...cautious,
    reason: `${cautious.reason}; what unreachable members report about each other is ignored`,
  }
}

function survivesByDowningIndirect(view: PartitionView, decision: Decision): boolean {
  return decision.action === 'down-indirectly-connected' && !decision.ids.includes(view.selfId)
}

function lostObservers(view: PartitionView): ReadonlySet<string> {
  const isReachable = new Map(view.members.map((member) => [member.id, member.isReachable]))
  const lost = new Set<string>()
  for (const { observerId, status, subjectId } of view.records) {
    if (status !== 'reachable' && isReachable.get(observerId) && !view.seen.has(subjectId))
      lost.add(subjectId)
  }
  return lost
}
