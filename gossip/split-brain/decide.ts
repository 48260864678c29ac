/**
 * Computes a split-brain decision from a partition view: which members to down, and why.
 *
 * The strategy returns an outcome, which this file resolves to member ids. Indirectly connected members (reachable from
 * only part of the mesh) are downed first, and the strategy is then run again on the remainder. If that still contains
 * indirectly connected members, all members are downed. resolver.ts handles deadlines, leadership and the lease.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import type { MemberStatus, StateMember } from '../agreement/mesh-state.ts'
import { memberDc } from '../datacenter.ts'
import { atomrSidesOf } from './atomr-sides.ts'
import { asCleanPartition } from './connected-majority.ts'
import { type Decision, type DowningAction, NO_PARTITION, type Outcome } from './decision.ts'
import { hasCleanPartition, indirectlyConnected, withoutIndirectRecords } from './indirect.ts'
import { isDownable, type Partition, partitionOf } from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'
import { findStrategy, type StrategySpec } from './strategies.ts'
import type { PartitionView } from './view.ts'

export function decide(view: PartitionView, settings: SplitBrainSettings): Decision {
  const strategy = findStrategy(settings.strategy)!
  if (settings.compat === 'atomr') {
    const sides = atomrSidesOf(view)
    if (sides.unreachable.length === 0) return NO_PARTITION
    return decisionOf(strategy.decideAtomr(sides, settings), (action) => atomrIds(view, action))
  }
  const partition = partitionOf(view, settings.role)
  if (partition === undefined || !hasUnreachableMembers(partition)) return NO_PARTITION
  const outcome = strategy.decide(partition, settings)
  if (settings.protectsMajority && outcome.action === 'down-indirectly-connected') {
    const clean = asCleanPartition(partition)
    const { action, reason } = strategy.decide(clean, settings)
    if (action === 'down-unreachable')
      return { action, reason, ids: idsFor(clean, action, strategy, settings)! }
  }
  const ids = idsFor(partition, outcome.action, strategy, settings)
  if (ids === undefined) {
    const reason = 'some members are still indirectly connected after the others were excluded'
    return { action: 'down-all', ids: selectIds(partition, () => true), reason }
  }
  return decisionOf(outcome, (action) =>
    action === outcome.action ? ids : idsFor(partition, action, strategy, settings)!,
  )
}

/**
 * Predicts which members the survivors would down if the given ones crashed at once. Each data center decides for
 * itself. A lease counts as granted, because crashed members do not compete for it.
 */
export function downedAfterCrash(
  all: readonly StateMember[],
  crashedIds: ReadonlySet<string>,
  settings: SplitBrainSettings,
): Set<string> {
  const members = all.map((member) => ({ ...member, isReachable: !crashedIds.has(member.id) }))
  const survivors = members.filter(({ isReachable }) => isReachable)
  const seen = new Set(survivors.map(({ id }) => id))
  const decisionByDc = new Map<string, Decision>()
  const downed = new Set<string>()
  for (const survivor of survivors) {
    const dc = memberDc(survivor)
    const { action } = decisionByDc.getOrInsertComputed(dc, () =>
      decide({ selfId: survivor.id, members, records: [], seen }, settings),
    )
    if (action === 'down-self') downed.add(survivor.id)
  }
  for (const { ids } of decisionByDc.values()) for (const id of ids) downed.add(id)
  return downed
}

/** Downs the whole data center (with atomr, the whole mesh). Used when a partition stays unstable for too long. */
export function decideDownAll(view: PartitionView, settings: SplitBrainSettings, reason: string): Decision {
  if (settings.compat === 'atomr') return { action: 'down-all', ids: atomrIds(view, 'down-all'), reason }
  const partition = partitionOf(view, settings.role)!
  const ids = selectIds(partition, () => true)
  return { action: 'down-all', ids, reason }
}

/** True if any member that counts under the configured rules is unreachable. */
export function isPartitioned(view: PartitionView, settings: SplitBrainSettings): boolean {
  if (view.members.every((member) => member.isReachable)) return false
  if (settings.compat === 'atomr') return atomrSidesOf(view).unreachable.length > 0
  const self = view.members.find((member) => member.id === view.selfId)
  if (self === undefined) return false
  const dc = memberDc(self)
  return view.members.some(
    (member) =>
      !member.isReachable && member !== self && needsDecision(member.status) && memberDc(member) === dc,
  )
}

function hasUnreachableMembers({ members, unreachable }: Partition): boolean {
  return (
    unreachable.size > 0 && members.some(({ id, status }) => needsDecision(status) && unreachable.has(id))
  )
}

/** Members that are already down need no decision. */
function needsDecision(status: MemberStatus): boolean {
  return status !== 'down' && status !== 'removed'
}

function decisionOf(outcome: Outcome, idsOf: (action: DowningAction) => readonly string[]): Decision {
  const { action, reason, lease } = outcome
  const decision = { action, ids: idsOf(action), reason }
  if (lease === undefined) return decision
  const denied = {
    action: lease.whenDenied,
    ids: idsOf(lease.whenDenied),
    reason: `the lease was denied (${reason})`,
  }
  return { ...decision, lease: { delayMs: lease.delayMs, denied } }
}

/** Undefined if the remaining members still contain indirectly connected ones. */
function idsFor(
  partition: Partition,
  action: DowningAction,
  strategy: StrategySpec,
  settings: SplitBrainSettings,
): readonly string[] | undefined {
  const { unreachable } = partition
  switch (action) {
    case 'stay':
      return []
    case 'down-self':
      return [partition.selfId]
    case 'down-all':
      return selectIds(partition, () => true)
    case 'down-unreachable':
      return selectIds(partition, (id) => unreachable.has(id))
    case 'down-reachable':
      return selectIds(partition, (id) => !unreachable.has(id))
    case 'down-reachable-and-indirectly-connected': {
      const indirect = indirectlyConnected(partition)
      return selectIds(partition, (id) => indirect.has(id) || !unreachable.has(id))
    }
    case 'down-indirectly-connected': {
      const indirect = indirectlyConnected(partition)
      const rest = hasCleanPartition(partition)
        ? idsOfRest(withoutIndirectRecords(partition), strategy, settings)
        : []
      if (rest === undefined) return undefined
      const others = new Set(rest)
      return selectIds(partition, (id) => indirect.has(id) || others.has(id))
    }
  }
}

function idsOfRest(
  rest: Partition,
  strategy: StrategySpec,
  settings: SplitBrainSettings,
): readonly string[] | undefined {
  const { action } = strategy.decide(rest, settings)
  return action === 'down-indirectly-connected' ? undefined : idsFor(rest, action, strategy, settings)
}

/** Returns ids in view order but with this node last, because it may stop as soon as it is downed. */
function selectIds(partition: Partition, isChosen: (id: string) => boolean): readonly string[] {
  const ids: string[] = []
  let isSelfChosen = false
  for (const member of partition.members) {
    if (!isDownable(member) || !isChosen(member.id)) continue
    if (member.id === partition.selfId) isSelfChosen = true
    else ids.push(member.id)
  }
  if (isSelfChosen) ids.push(partition.selfId)
  return ids
}

function atomrIds(view: PartitionView, action: DowningAction): readonly string[] {
  switch (action) {
    case 'down-self':
      return [view.selfId]
    case 'down-all':
      return selfLast(
        view.members.map((member) => member.id),
        view.selfId,
      )
    case 'down-unreachable': {
      const ids = atomrSidesOf(view).unreachable.map((member) => member.id)
      return selfLast(ids, view.selfId)
    }
    default:
      return []
  }
}

function selfLast(ids: readonly string[], selfId: string): readonly string[] {
  return ids.includes(selfId) ? [...ids.filter((id) => id !== selfId), selfId] : ids
}
