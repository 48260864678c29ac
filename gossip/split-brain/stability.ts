/**
 * Tracks how long a partition has been stable or unstable.
 *
 * If the sides decide while membership is still changing, they may reach different decisions. As in Pekko, the deadline
 * therefore restarts whenever a member becomes up, exits or changes reachability. A second, longer deadline, measured
 * from the first change, covers partitions that never stabilize. atomr uses only the time since the partition was first
 * seen.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import { memberDc } from '../datacenter.ts'
import { isPartitioned } from './decide.ts'
import type { SplitBrainSettings } from './settings.ts'
import type { PartitionView, ViewedMember } from './view.ts'

/** Gossip takes longer to reach all members of a larger mesh. */
const STABLE_AFTER_BY_SIZE: readonly (readonly [countMax: number, stableAfterMs: number])[] = [
  [5, 7000],
  [10, 10_000],
  [20, 13_000],
  [50, 17_000],
  [100, 20_000],
  [Number.POSITIVE_INFINITY, 30_000],
]

const UNSTABLE_MS_MIN = 4000

export function stableAfterFor(memberCount: number, settings: SplitBrainSettings): number {
  if (settings.stableAfterMs !== undefined) return settings.stableAfterMs
  return STABLE_AFTER_BY_SIZE.find(([countMax]) => memberCount <= countMax)![1]
}

/** 0: no limit. */
export function unstableLimitFor(stableAfterMs: number, settings: SplitBrainSettings): number {
  const { downAllWhenUnstableMs } = settings
  if (downAllWhenUnstableMs !== 'derived') return downAllWhenUnstableMs
  return Math.max(UNSTABLE_MS_MIN, (stableAfterMs * 3) / 4)
}

export interface Deadlines {
  /** When the strategy decides, if nothing changes before; undefined while no member is unreachable. */
  readonly decidesAtMs: number | undefined
  /** When all members go down if the partition is still unstable. */
  readonly downsAllAtMs: number | undefined
}

export class StabilityTracker {
  /** True if any counted member is unreachable. */
  isPartitioned: boolean
  /** Number of members that count under these rules; it determines the deadline. */
  memberCount: number
  /** The last change that restarted the deadline. */
  changedMs: number
  /** When the current partition began, if there is one. */
  partitionedSinceMs: number | undefined
  /** Changes of reachability since all members were last reachable. */
  reachabilityChanges: number

  private firstChangeMs: number
  private latestChangeMs: number
  private known: readonly ViewedMember[]
  private members: readonly ViewedMember[] | undefined
  private hasSeenView: boolean

  constructor() {
    this.isPartitioned = false
    this.memberCount = 0
    this.changedMs = 0
    this.partitionedSinceMs = undefined
    this.reachabilityChanges = 0
    this.firstChangeMs = 0
    this.latestChangeMs = 0
    this.known = []
    this.members = undefined
    this.hasSeenView = false
  }

  /** Returns true if the deadline restarts. No-op if the members array is unchanged. */
  onView(view: PartitionView, nowMs: number, settings: SplitBrainSettings): boolean {
    if (view.members === this.members) return false
    const isFirst = !this.hasSeenView
    this.hasSeenView = true
    this.members = view.members
    this.isPartitioned = isPartitioned(view, settings)
    if (!this.isPartitioned) this.partitionedSinceMs = undefined
    else this.partitionedSinceMs ??= nowMs
    const hasChanged = this.noteChanges(view, nowMs, settings) || isFirst
    if (hasChanged) this.changedMs = nowMs
    return hasChanged
  }

  /** Restarts the deadline, because the effects of a decision also need time to stabilize. */
  onDecided(nowMs: number): void {
    this.changedMs = nowMs
    this.reachabilityChanges = 0
  }

  /** Forces reevaluation, because new settings may change which members count. */
  onSettings(): void {
    this.members = undefined
  }

  isMember(id: string, generation: number): boolean {
    return this.known.some((member) => member.id === id && member.generation === generation)
  }

  isUnstableTooLong(nowMs: number, settings: SplitBrainSettings): boolean {
    if (this.reachabilityChanges === 0) return false
    const stableAfterMs = stableAfterFor(this.memberCount, settings)
    const timeoutMs = unstableLimitFor(stableAfterMs, settings)
    if (timeoutMs > 0 && nowMs - this.firstChangeMs > stableAfterMs + timeoutMs) return true
    if (nowMs - this.latestChangeMs > stableAfterMs * 2) this.reachabilityChanges = 0
    return false
  }

  /** True if the decision deadline has passed. */
  isDue(nowMs: number, settings: SplitBrainSettings): boolean {
    const decidesAtMs = this.deadlines(settings).decidesAtMs
    return decidesAtMs !== undefined && nowMs >= decidesAtMs
  }

  deadlines(settings: SplitBrainSettings): Deadlines {
    if (!this.isPartitioned) return { decidesAtMs: undefined, downsAllAtMs: undefined }
    const stableAfterMs = stableAfterFor(this.memberCount, settings)
    if (settings.compat === 'atomr') {
      return { decidesAtMs: this.partitionedSinceMs! + stableAfterMs, downsAllAtMs: undefined }
    }
    const timeoutMs = unstableLimitFor(stableAfterMs, settings)
    const canTimeOut = timeoutMs > 0 && this.reachabilityChanges > 0 && !settings.protectsMajority
    return {
      decidesAtMs: this.changedMs + stableAfterMs,
      downsAllAtMs: canTimeOut ? this.firstChangeMs + stableAfterMs + timeoutMs : undefined,
    }
  }

  private noteChanges(view: PartitionView, nowMs: number, settings: SplitBrainSettings): boolean {
    const self = view.members.find((member) => member.id === view.selfId)
    if (self === undefined) return false
    const dc = settings.compat === 'pekko' ? memberDc(self) : undefined
    const former = new FormerMembers(this.known)
    let hasChanged = false
    let isRecovered = true
    let count = 0
    for (const member of view.members) {
      if (member.status === 'removed' || (dc !== undefined && memberDc(member) !== dc)) continue
      count++
      if (!member.isReachable && member.status !== 'down' && member.status !== 'exiting') isRecovered = false
      const last = former.next(member.id)
      if (last === member) continue
      const before = last?.generation === member.generation ? last : undefined
      const isNewStatus = before?.status !== member.status
      if (isNewStatus && (member.status === 'up' || member.status === 'exiting')) hasChanged = true
      if (member === self) continue
      const hasReachabilityChanged = (before?.isReachable ?? true) !== member.isReachable
      if (hasReachabilityChanged || (isNewStatus && member.status === 'down')) {
        hasChanged = true
        this.recordReachabilityChange(nowMs)
      }
    }
    if (isRecovered) this.reachabilityChanges = 0
    this.known = view.members
    this.memberCount = count
    return hasChanged
  }

  private recordReachabilityChange(nowMs: number): void {
    if (this.reachabilityChanges++ === 0) this.firstChangeMs = nowMs
    this.latestChangeMs = nowMs
  }
}

/** Looks up members in the previous list. They are usually at the next index, or one further if a member was removed. */
class FormerMembers {
  private readonly list: readonly ViewedMember[]
  private cursor: number
  private byId: Map<string, ViewedMember> | undefined

  constructor(list: readonly ViewedMember[]) {
    this.list = list
    this.cursor = 0
    this.byId = undefined
  }

  next(id: string): ViewedMember | undefined {
    for (let skip = 0; skip < 2; skip++) {
      const member = this.list[this.cursor + skip]
      if (member?.id !== id) continue
      this.cursor += skip + 1
      return member
    }
    this.byId ??= new Map(this.list.map((member) => [member.id, member]))
    return this.byId.get(id)
  }
}
