/**
 * Replaces a primary that is alive but serves badly, in single-primary mode. Failure detection never does, because such
 * a node still replies to pings. The healthy replica acts, since the primary may be too slow to.
 *
 * A replica takes over (failover.ts) if the primary is:
 * - slow: for 5 s, its commit time (commit-times.ts) was more than twice the replica's, plus 20 ms, plus the replica's
 *   own worst scheduling delay. The last term keeps the role in place when all machines are throttled or contended.
 * - stalled: for 5 s, it did not serve or its writes did not commit, whatever the cause.
 * - unstable: the replica has replaced the same process for the second time in ten minutes. It then becomes the preferred primary,
 *   so that not even replica-priority brings the role back.
 *
 * Against flapping:
 * - The role never moves back merely because the former primary has recovered.
 * - After an automatic move, the replicas are on probation (scheduling/probation.ts). The number of moves is part of the
 *   mesh-wide preference, because a different node may make the next one.
 * - A primary that an operator chose, by a failover or by replica-priority, may be up to 250 ms from a quorum. The
 *   clients may be next to it.
 * - Time by which the replica's own ticks are late does not count toward the 5 s. On starved machines an election can
 *   take that long, and the replica's would be no faster.
 * - Replicas wait longer the worse they rank, so that only the best one acts.
 *
 * Example: A and B are 1 ms apart, and C is 80 ms from both. After A and B have restarted, C is the oldest member and
 * the primary. It reports 80 ms, and the others 1 ms. After 5 s, A takes over. B would have waited 7 s, and now sees a
 * primary that is as fast as itself.
 */

import { compareFitness } from '../../mesh/membership/primary-ranking.ts'
import { comparePriorities } from '../../mesh/placement/priority.ts'
import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { MeshServices } from '../../mesh/services/services.ts'
import { takingOver } from '../../runtime/log/failover-messages.ts'
import { isRelapse, probationMs } from '../../runtime/scheduling/probation.ts'
import type { CommitTimes } from './commit-times.ts'
import { type Failover, SIGNIFICANT_DIFFERENCE_MS } from './failover.ts'

export interface AutomaticFailoverDeps
  extends Pick<
    MeshServices,
    'replication' | 'members' | 'node' | 'pauses' | 'peerStatuses' | 'roles' | 'selfId'
  > {
  readonly eventLog: MeshEventLog
  readonly failover: Failover
}

type Problem = 'slow' | 'stalled'

const CHECK_INTERVAL_MS = 250
const PROBLEM_DURATION_MS = 5000
/** Each replica waits this much longer than the next better one. */
const STAGGER_MS = 2000
/** A commit time that not even an operator's choice justifies. */
const EXCESSIVE_COMMIT_MS = 250
/** A replica with a longer commit time would do no better than a stalled primary. */
const USABLE_COMMIT_MS = 1000
const UNSTABLE_WINDOW_MS = 600_000

export class AutomaticFailover {
  readonly #deps: AutomaticFailoverDeps
  readonly #times: CommitTimes
  #primaryId: string | undefined
  #problemSinceMs: number | undefined
  #nextCheckMs = Number.NEGATIVE_INFINITY
  /** The primary may have a problem, so measurements continue in idle mode. */
  #isWatching = false
  /** The failed primary that this node is replacing. */
  #failedId: string | undefined
  /** The last process that this node has replaced. */
  #replaced = { processKey: '', atMs: 0 }
  /** `MeshReplication.electionCount` when this node last replaced `#failedId`. It rises if another owner is elected since. */
  #electionCountAtReplacement: number | undefined

  constructor(deps: AutomaticFailoverDeps) {
    this.#deps = deps
    this.#times = deps.failover.commitTimes
  }

  onTick(nowMs: number): void {
    const { pauses, roles, selfId } = this.#deps
    this.#times.onTick(nowMs, this.#isWatching)
    if (this.#problemSinceMs !== undefined) this.#problemSinceMs += pauses.lateMs
    const primaryId = roles.isSinglePrimary && roles.ownsAll ? roles.primaryId(0) : undefined
    if (primaryId !== this.#primaryId) {
      const hasFailed = this.#primaryId !== undefined && !roles.mayBePrimary(this.#primaryId)
      this.#failedId = hasFailed && primaryId === selfId ? this.#primaryId : undefined
      this.#electionCountAtReplacement = undefined
      this.#primaryId = primaryId
      this.#problemSinceMs = undefined
      this.#isWatching = false
    }
    if (this.#failedId !== undefined && roles.roles[0] === SERVING)
      this.#countReplacement(this.#failedId, nowMs)
    if (primaryId === undefined || primaryId === selfId || nowMs < this.#nextCheckMs) return
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS
    this.#check(primaryId, nowMs)
  }

  #countReplacement(id: string, nowMs: number): void {
    const { replication, failover, members, peerStatuses, selfId } = this.#deps
    const { electionCount } = replication
    if (electionCount === this.#electionCountAtReplacement) return
    this.#electionCountAtReplacement = electionCount
    const generation = members.agreed.get(id)?.generation
    // A restarted node looks like the primary again from its first link until gossip reports the new process.
    if (generation !== peerStatuses.get(id)?.record.generation) return
    const processKey = `${id} ${generation}`
    const isRepeated =
      processKey === this.#replaced.processKey && nowMs - this.#replaced.atMs < UNSTABLE_WINDOW_MS
    this.#replaced = { processKey, atMs: nowMs }
    // The role does not move, so there is no probation: this node may itself be a poor choice.
    if (isRepeated && members.agreed.has(id) && members.preferredId !== selfId && !this.#isOutranked(id))
      failover.takeOver({ reason: 'unstable', streak: 0, isForced: true }, () => {})
  }

  /** The node with the best log is elected whatever its priority, and then hands over. */
  #isOutranked(failedId: string): boolean {
    const { members, roles, selfId } = this.#deps
    const own = members.fitnessOf(selfId)
    return roles.table.members.some(
      (id) => id !== failedId && roles.mayBePrimary(id) && compareFitness(members.fitnessOf(id), own) < 0,
    )
  }

  #check(primaryId: string, nowMs: number): void {
    const { replication, failover, roles, selfId } = this.#deps
    const isEligible = roles.mayBePrimary(selfId) && replication.isSettled
    this.#isWatching = isEligible && this.#problemOf(primaryId, 0) !== undefined
    const isMeasured = this.#isWatching && this.#times.hasRecentReport(primaryId, nowMs)
    const problem = isMeasured ? this.#problemOf(primaryId, this.#times.noiseMs) : undefined
    if (problem === undefined) {
      this.#problemSinceMs = undefined
      return
    }
    this.#problemSinceMs ??= nowMs
    const streak = this.#streakOf(primaryId, problem, nowMs)
    const waitMs = streak === 0 ? 0 : probationMs(`${problem}-primary`, streak - 1)
    // A replica that has just acted gets time to finish.
    const sinceMs = Math.max(this.#problemSinceMs, failover.changedMs)
    const dueMs = Math.max(sinceMs + PROBLEM_DURATION_MS, failover.changedMs + waitMs)
    if (nowMs < dueMs + STAGGER_MS * failover.candidateIds.indexOf(selfId)) return
    this.#problemSinceMs = undefined
    this.#takeOver(primaryId, problem, streak + 1)
  }

  #problemOf(primaryId: string, noiseMs: number): Problem | undefined {
    const { members, selfId } = this.#deps
    const primary = this.#times.of(primaryId)
    if (primary === undefined) return undefined
    const { commitMs } = this.#times.own
    if (primary.isStalled) return commitMs < USABLE_COMMIT_MS ? 'stalled' : undefined
    const limitMs = 2 * commitMs + SIGNIFICANT_DIFFERENCE_MS + noiseMs
    if (primary.commitMs <= limitMs) return undefined
    const { preference } = members
    const wasRequested = preference?.id === primaryId && preference.reason === 'manual'
    const isChosen =
      wasRequested ||
      comparePriorities(members.fitnessOf(primaryId).priority, members.fitnessOf(selfId).priority) < 0
    return !isChosen || primary.commitMs > EXCESSIVE_COMMIT_MS || primary.localMs > limitMs
      ? 'slow'
      : undefined
  }

  /** The number of recent automatic moves that led to this primary. */
  #streakOf(primaryId: string, problem: Problem, nowMs: number): number {
    const { failover, members } = this.#deps
    const isRecent = isRelapse(`${problem}-primary`, nowMs - failover.changedMs)
    return isRecent && members.preference?.id === primaryId ? members.preference.streak : 0
  }

  #takeOver(primaryId: string, reason: Problem, streak: number): void {
    const { eventLog, failover, node } = this.#deps
    const name = eventLog.names.of(primaryId)
    const primaryMs = this.#times.of(primaryId)!.commitMs
    const ownMs = Math.round(this.#times.own.commitMs)
    // This node may never catch up with such a primary.
    const isForced = reason === 'stalled' || primaryMs > EXCESSIVE_COMMIT_MS
    node.idleMode.end()
    failover.takeOver({ reason, streak, isForced }, (refusal) => {
      const fields = { nodes: [name], reason, primaryMs, ownMs }
      const text = takingOver(name, fields, refusal)
      eventLog.report(refusal === undefined ? 'notice' : 'verbose', 'automatic-failover', text, fields)
    })
  }
}
