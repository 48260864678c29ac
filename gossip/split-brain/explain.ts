/**
 * Produces a human-readable explanation of what the split-brain resolver would decide now, why, and when.
 *
 * It calls the same functions as the resolver, so the text always matches the real decision. It has no side effects and
 * works on any node with any settings.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import { memberDc } from '../datacenter.ts'
import { atomrSidesOf } from './atomr-sides.ts'
import { isPartitioned } from './decide.ts'
import type { Decision } from './decision.ts'
import { indirectlyConnected } from './indirect.ts'
import { dependsOnLaggingMembers, laggingMembers } from './lagging-members.ts'
import { decideConservatively } from './lost-observers.ts'
import { AS_KNOWN, isCounted, partitionOf } from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'
import type { Deadlines } from './stability.ts'
import { findStrategy } from './strategies.ts'
import type { PartitionView, ViewedMember } from './view.ts'

/** Longer lists are truncated. */
export const NAMES_SHOWN_MAX = 20

export function explain(
  view: PartitionView,
  settings: SplitBrainSettings,
  nowMs: number,
  deadlines?: Deadlines,
): string {
  const self = view.members.find((member) => member.id === view.selfId)
  if (self === undefined) return `${view.selfId} is not a member, so it takes part in no decision.`
  const lines = [
    `Strategy ${settings.strategy}, ${settings.compat === 'atomr' ? "atomr's" : "Pekko's"} rules: ` +
      findStrategy(settings.strategy)!.summary,
    ...(settings.compat === 'atomr' ? atomrCounts(view, settings) : pekkoCounts(view, self, settings)),
  ]
  if (!isPartitioned(view, settings)) {
    lines.push('Decision: nothing to decide, all counted members are reachable.')
    return lines.join('\n')
  }
  const decision = decideConservatively(view, settings)
  lines.push(...decisionLines(decision))
  if (settings.compat === 'pekko' && dependsOnLaggingMembers(view, self, settings, decision)) {
    lines.push(
      `Waiting for: ${formatList(laggingMembers(view, self))}, reachable, whose view has not arrived yet.`,
    )
  }
  if (deadlines !== undefined) lines.push(...timeLines(deadlines, nowMs))
  return lines.join('\n')
}

function pekkoCounts(view: PartitionView, self: ViewedMember, settings: SplitBrainSettings): string[] {
  const partition = partitionOf(view, settings.role)!
  const dc = memberDc(self)
  const reachable: string[] = []
  const unreachable: string[] = []
  const excluded: string[] = []
  for (const member of view.members) {
    const why = whyNotCounted(member, dc, settings.role)
    if (why !== undefined) excluded.push(`${member.id} (${why})`)
    else if (partition.unreachable.has(member.id)) unreachable.push(nameOf(member, settings))
    else reachable.push(nameOf(member, settings))
  }
  const scope = `data center ${dc}${settings.role === undefined ? '' : `, role ${settings.role}`}`
  return [
    `Seen by ${view.selfId}, which counts ${reachable.length + unreachable.length} members of ${scope}.`,
    `Reachable (${reachable.length}): ${formatList(reachable)}`,
    `Unreachable (${unreachable.length}): ${formatList(unreachable)}`,
    `Not counted (${excluded.length}): ${formatList(excluded)}`,
    `Indirectly connected: ${formatList([...indirectlyConnected(partition)])}`,
  ]
}

function whyNotCounted(member: ViewedMember, dc: string, role: string | undefined): string | undefined {
  const own = memberDc(member)
  if (own !== dc) return `data center ${own}`
  if (isCounted(member, role, AS_KNOWN)) return undefined
  const suffix = member.isReachable ? '' : ', unreachable'
  return isCounted(member, undefined, AS_KNOWN) ? `without role ${role}` : member.status + suffix
}

function atomrCounts(view: PartitionView, settings: SplitBrainSettings): string[] {
  const { reachable, unreachable } = atomrSidesOf(view)
  const name = (member: { id: string; status: string; upNumber: number }) =>
    `${nameOf(member, settings)}${member.status === 'up' ? '' : ` (${member.status})`}`
  const excluded = view.members
    .filter((member) => member.status === 'down')
    .map((member) => `${member.id} (down)`)
  return [
    `Seen by ${view.selfId}, of ${view.members.length} members.`,
    `Reachable (${reachable.length}): ${formatList(reachable.map(name))}`,
    `Unreachable (${unreachable.length}): ${formatList(unreachable.map(name))}`,
    `Not counted (${excluded.length}): ${formatList(excluded)}`,
  ]
}

/** With keep-oldest the age is shown too. */
function nameOf(member: { id: string; upNumber: number }, settings: SplitBrainSettings): string {
  return settings.strategy === 'keep-oldest' ? `${member.id} #${member.upNumber}` : member.id
}

function decisionLines(decision: Decision): string[] {
  const { action, ids, reason, lease } = decision
  const down = ids.length === 0 ? 'no member goes down' : `${ids.length} go down: ${formatList(ids)}`
  if (lease === undefined) return [`Decision: ${action}, ${down}.`, `Why: ${reason}.`]
  const wait = lease.delayMs === 0 ? 'immediately' : `after ${seconds(lease.delayMs)}`
  const { denied } = lease
  return [
    `Decision: request the lease ${wait}; if granted ${action}, ${down}.`,
    `If denied: ${denied.action}, ${denied.ids.length} go down: ${formatList(denied.ids)}.`,
    `Why: ${reason}.`,
  ]
}

function timeLines({ decidesAtMs, downsAllAtMs }: Deadlines, nowMs: number): string[] {
  const lines: string[] = []
  if (decidesAtMs !== undefined) {
    const leftMs = decidesAtMs - nowMs
    lines.push(
      leftMs > 0
        ? `Time: the decision is due in ${seconds(leftMs)}, unless something changes first.`
        : 'Time: the decision is due.',
    )
  }
  if (downsAllAtMs !== undefined) {
    const leftMs = Math.max(0, downsAllAtMs - nowMs)
    lines.push(
      `Instability limit: all members go down if the partition is still undecided in ${seconds(leftMs)}.`,
    )
  }
  return lines
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}

function formatList(names: readonly string[]): string {
  if (names.length === 0) return 'none'
  const shown = names.slice(0, NAMES_SHOWN_MAX).join(', ')
  return names.length > NAMES_SHOWN_MAX ? `${shown} and ${names.length - NAMES_SHOWN_MAX} more` : shown
}
