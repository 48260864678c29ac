/*
 * Compact text notation for partition views, plus settings helpers, for the split-brain tests.
 *
 * In `a b c/leaving | d e/joining#0`, the first member can reach the members left of the bar but not those to its
 * right.
 */
import type { MemberStatus, MeshState, ReachabilityRecord } from '../../../gossip/agreement/mesh-state.ts'
import { decide } from '../../../gossip/split-brain/decide.ts'
import type { Decision } from '../../../gossip/split-brain/decision.ts'
import {
  ATOMR_DEFAULTS,
  PEKKO_DEFAULTS,
  type SplitBrainSettings,
} from '../../../gossip/split-brain/settings.ts'
import type { PartitionView, ViewedMember } from '../../../gossip/split-brain/view.ts'

const STATUSES: readonly MemberStatus[] = [
  'joining',
  'weakly-up',
  'up',
  'leaving',
  'exiting',
  'down',
  'removed',
]

/**
 * Parses one member: `id`, then any number of `/status` or `/role`, then `#upNumber`. The status defaults to up. The
 * up-number defaults to the position in the line, or 0 if the member has never been up. The address is `id:7000`.
 */
export function memberOf(text: string, position: number, isReachable: boolean): ViewedMember {
  const [tokens = '', number] = text.split('#')
  const [id = '', ...rest] = tokens.split('/')
  const status = STATUSES.find((one) => rest.includes(one)) ?? 'up'
  const roles = rest.filter((token) => token !== status).sort()
  const isNotYetUp = status === 'joining' || status === 'weakly-up'
  const upNumber = number === undefined ? (isNotYetUp ? 0 : position) : Number(number)
  return { id, generation: 1, address: `${id}:7000`, roles, status, upNumber, isReachable }
}

/**
 * Parses `reachable | unreachable`. The first member makes the decision, and every reachable member reports all those
 * on the right as unreachable.
 */
export function viewOfText(text: string): PartitionView {
  const [reachable = '', unreachable = ''] = text.split('|')
  const members: ViewedMember[] = []
  for (const token of reachable.trim().split(/\s+/).filter(Boolean)) {
    members.push(memberOf(token, members.length + 1, true))
  }
  const observers = members.map((member) => member.id)
  const records: ReachabilityRecord[] = []
  for (const token of unreachable.trim().split(/\s+/).filter(Boolean)) {
    const member = memberOf(token, members.length + 1, false)
    members.push(member)
    for (const observerId of observers) records.push(unreachableRecord(observerId, member.id))
  }
  return { selfId: members[0]?.id ?? 'nobody', members, records, seen: new Set(observers) }
}

export function unreachableRecord(observerId: string, subjectId: string): ReachabilityRecord {
  return { observerId, subjectId, status: 'unreachable', version: 1 }
}

/** All members in one line, with their links given separately: `a>b` means that a reports b as unreachable. */
export function viewOfLinks(line: string, links: string, seen: string): PartitionView {
  const records = links
    .split(/\s+/)
    .filter(Boolean)
    .map((link) => unreachableRecord(link.split('>')[0]!, link.split('>')[1]!))
  const tokens = line.split(/\s+/).filter(Boolean)
  const selfId = tokens[0]!.split(/[/#]/)[0]!
  const members = tokens.map((token, index) => {
    const id = token.split(/[/#]/)[0]!
    const isUnreachable = id !== selfId && records.some((record) => record.subjectId === id)
    return memberOf(token, index + 1, !isUnreachable)
  })
  return { selfId, members, records, seen: new Set(seen.split(/\s+/).filter(Boolean)) }
}

export function stateOf(view: PartitionView): MeshState {
  const members = view.members.map(({ isReachable: _, ...member }) => [member.id, member] as const)
  return {
    members: new Map(members),
    removals: new Map(),
    settings: new Map(),
    reachability: view.records,
    version: new Map(),
    seen: view.seen,
  }
}

export function pekko(settings: Partial<SplitBrainSettings>): SplitBrainSettings {
  return { ...PEKKO_DEFAULTS, stableAfterMs: 20_000, ...settings }
}

export function atomr(settings: Partial<SplitBrainSettings>): SplitBrainSettings {
  return { ...ATOMR_DEFAULTS, ...settings }
}

/** Formats the decision as `action ids`, or with a lease as `ask after ms, action ids, else action ids`. */
export function decisionText(text: string | PartitionView, settings: SplitBrainSettings): string {
  return formatDecision(decide(typeof text === 'string' ? viewOfText(text) : text, settings))
}

export function formatDecision(decision: Decision | undefined): string {
  if (decision === undefined) return 'nothing'
  const tokens = [decision.action, ...decision.ids].join(' ')
  const { lease } = decision
  return lease === undefined
    ? tokens
    : `ask after ${lease.delayMs}, ${tokens}, else ${[lease.denied.action, ...lease.denied.ids].join(' ')}`
}
