/**
 * Takes the primary role from a node that is alive but serves badly.
 *
 * PROBLEM. Failure detection never replaces such a node, because it replies just often enough to stay a member. If it
 * does fail, it takes the role back when it returns, and stalls again.
 *
 * RULES.
 *   1. A node suspects at most one node at a time (symptoms.ts): itself if its links are slow, and otherwise, in
 *      single-primary mode, the primary. A healthy replica judges the primary, which may be too slow to act.
 *   2. The suspect is demoted once its symptom has lasted for 5 s, or when it keeps failing and returning.
 *   3. A demotion only changes the ranking (primary-ranking.ts), and the primary then hands over.
 *      - A node demotes itself by announcing that it is slow. It remains a replica, and is the primary only if no other
 *        owner can be. It regains its rank after a probation (probation.ts).
 *      - A replica demotes the primary by making itself the preferred one (failover.ts). The role does not move back
 *        when the former primary recovers, and the next move waits for a probation. The number of moves is part of
 *        the mesh-wide preference, because a different node may make the next one.
 *   4. Replicas wait longer the worse they rank, so that only the best one acts.
 *
 * EXAMPLES. A and B are 1 ms apart, and the primary C is 80 ms from both. It reports 80 ms, and the others 1 ms. After
 * 5 s, A takes over. B would have waited 7 s, and now sees a primary that is as fast as itself.
 *
 * In a sharded mesh, a CPU quota stops A for 2.5 s at a time. After the first two stops, B hands A's slots back. After
 * the third, A announces that it is slow, and B keeps them until the quota has been raised.
 */

import { compareFitness } from '../../mesh/membership/primary-ranking.ts'
import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { takingOver } from '../../runtime/log/failover-messages.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { isRelapse, Probation, probationMs } from '../../runtime/scheduling/probation.ts'
import type { Failover } from './failover.ts'
import {
  EXCESSIVE_COMMIT_MS,
  type LinkSymptom,
  linkSymptomOf,
  type PrimarySymptom,
  primarySymptomOf,
  reachesMajority,
  type SymptomDeps,
} from './symptoms.ts'

export interface AutomaticFailoverDeps extends SymptomDeps {
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly eventLog: MeshEventLog
  readonly failover: Failover
}

interface Suspicion {
  readonly suspectId: string
  /** The latest symptom. */
  symptom: LinkSymptom | PrimarySymptom
  lastedMs: number
}

const SYMPTOM_MS = 5000
/** Longer, so that the nodes at the other end of the slow links can announce first that they are the cause. */
const SLOW_QUORUM_MS = 2 * SYMPTOM_MS
/** Each replica waits this much longer than the next better one. */
const STAGGER_MS = 2000
const PAUSE_MS_MIN = 700
/** This many failures of one process, each within `gapMs` of the last, demote it. */
const UNSTABLE_OWNER = { count: 3, gapMs: 20_000 }
const UNSTABLE_PRIMARY = { count: 2, gapMs: 600_000 }

export class AutomaticFailover {
  readonly #deps: AutomaticFailoverDeps
  readonly #probation = new Probation('slow-node')
  #suspicion: Suspicion | undefined
  /** The latest series of failures of one process. */
  #failures = { process: '', count: 0, lastMs: Number.NEGATIVE_INFINITY }
  /** The failed primary that this node stands in for, and `electionCount` when its failure was last counted. */
  #replaced: { readonly id: string; electionCount?: number } | undefined
  /** What the previous tick saw. */
  readonly #previous = { atMs: 0, primaryId: undefined as string | undefined, wasIsolated: false }

  constructor(deps: AutomaticFailoverDeps) {
    this.#deps = deps
  }

  onTick(nowMs: number): void {
    const { roles, selfId } = this.#deps
    const isOwner = roles.table.members.includes(selfId)
    const isShardedOwner = isOwner && !roles.isSinglePrimary
    const isIsolated = isShardedOwner && !reachesMajority(this.#deps)
    const primaryId = roles.isSinglePrimary && roles.ownsAll ? roles.primaryId(0) : undefined
    const previous = this.#previous

    if (isShardedOwner) this.#countOutage(isIsolated && !previous.wasIsolated, nowMs)
    this.#countReplacement(primaryId, nowMs)

    const linkSymptom = isOwner ? linkSymptomOf(this.#deps) : undefined
    const primarySymptom = this.#examinePrimary(primaryId, nowMs)
    if (linkSymptom !== undefined) this.#suspectSelf(linkSymptom, nowMs)
    else if (primarySymptom !== undefined) this.#suspectPrimary(primaryId!, primarySymptom, nowMs)
    else this.#easeSuspicion(nowMs)
    if (this.#mayRegainRank(nowMs)) this.#regainRank(nowMs)

    previous.atMs = nowMs
    previous.primaryId = primaryId
    previous.wasIsolated = isIsolated
  }

  /** Only a replica that could take over judges the primary, and only by a recent report. */
  #examinePrimary(primaryId: string | undefined, nowMs: number): PrimarySymptom | undefined {
    const { replication, failover, selfId } = this.#deps
    const times = failover.commitTimes
    const isWatching =
      primaryId !== undefined &&
      primaryId !== selfId &&
      primarySymptomOf(this.#deps, times, primaryId, 0) !== undefined &&
      failover.isEligible(selfId) &&
      replication.isSettled
    // While the primary may have a problem, measurements continue in idle mode.
    times.onTick(nowMs, isWatching)
    if (!isWatching || !times.hasRecentReport(primaryId, nowMs)) return undefined
    return primarySymptomOf(this.#deps, times, primaryId, times.noiseMs)
  }

  /** Adds to the time for which the suspect has had a symptom. Another suspect starts from zero. */
  #suspect(suspectId: string, symptom: Suspicion['symptom'], elapsedMs: number): Suspicion {
    if (this.#suspicion?.suspectId !== suspectId) this.#suspicion = { suspectId, symptom, lastedMs: 0 }
    else this.#suspicion.lastedMs += elapsedMs
    this.#suspicion.symptom = symptom
    return this.#suspicion
  }

  /**
   * One good report clears a primary. This node's own time counts down instead, because slow links come and go: a
   * handshake may briefly succeed at one end only.
   */
  #easeSuspicion(nowMs: number): void {
    const suspicion = this.#suspicion
    if (suspicion?.suspectId !== this.#deps.selfId) this.#suspicion = undefined
    else suspicion.lastedMs = Math.max(0, suspicion.lastedMs - (nowMs - this.#previous.atMs))
  }

  #suspectSelf(symptom: LinkSymptom, nowMs: number): void {
    const { node, pauses, selfId } = this.#deps
    this.#probation.onSymptom(nowMs)
    // An idle node rarely pings, so one slow round trip would count for too long.
    const areSamplesStale = node.idleMode.isOn || pauses.lateMs >= PAUSE_MS_MIN
    if (areSamplesStale && symptom !== 'cut-off') return this.#easeSuspicion(nowMs)
    const suspicion = this.#suspect(selfId, symptom, Math.min(PAUSE_MS_MIN, nowMs - this.#previous.atMs))
    if (suspicion.lastedMs < (symptom === 'slow-quorum' ? SLOW_QUORUM_MS : SYMPTOM_MS)) return
    suspicion.lastedMs = 0
    this.#announceSlow(nowMs)
  }

  #suspectPrimary(primaryId: string, symptom: PrimarySymptom, nowMs: number): void {
    const { failover, members, pauses, selfId } = this.#deps
    // On starved machines an election can take as long as this node's ticks are late, and its own would be no faster.
    const { lastedMs } = this.#suspect(primaryId, symptom, nowMs - this.#previous.atMs - pauses.lateMs)
    const cause = `${symptom}-primary` as const
    const sinceMoveMs = nowMs - failover.changedMs
    const { preference } = members
    const streak = isRelapse(cause, sinceMoveMs) && preference?.id === primaryId ? preference.streak : 0
    // Even without a probation, a replica that has just acted gets time to finish.
    const waitMs = streak === 0 ? SYMPTOM_MS : probationMs(cause, streak - 1)
    const overdueMs = Math.min(lastedMs - SYMPTOM_MS, sinceMoveMs - waitMs)
    if (overdueMs < 0 || overdueMs < STAGGER_MS * failover.candidateIds.indexOf(selfId)) return
    this.#suspicion = undefined
    this.#takeOver(primaryId, symptom, streak + 1)
  }

  /** Counts a failure, and returns whether the process is now unstable. */
  #countFailure(process: string, limit: typeof UNSTABLE_OWNER, nowMs: number): boolean {
    const last = this.#failures
    const isRepeated = process === last.process && nowMs - last.lastMs < limit.gapMs
    this.#failures = { process, count: isRepeated ? last.count + 1 : 1, lastMs: nowMs }
    return this.#failures.count >= limit.count
  }

  /** A sharded owner fails by a pause, or by losing its links. A long command is no failure, because it would follow the role. */
  #countOutage(hasLostMajority: boolean, nowMs: number): void {
    const { pauses, selfId } = this.#deps
    const hasPaused = pauses.lateMs >= PAUSE_MS_MIN && !pauses.wasBusy(pauses.lateMs)
    if (!hasPaused && !hasLostMajority) return
    this.#probation.onSymptom(nowMs)
    // Links that close just after a pause belong to the same outage.
    if (nowMs - this.#failures.lastMs < PAUSE_MS_MIN) return
    if (this.#countFailure(selfId, UNSTABLE_OWNER, nowMs)) this.#announceSlow(nowMs)
  }

  /** A single primary fails each time that this node is elected in its place. */
  #countReplacement(primaryId: string | undefined, nowMs: number): void {
    const { replication, failover, members, peerStatuses, roles, selfId } = this.#deps
    const formerId = this.#previous.primaryId
    if (primaryId !== formerId) {
      const hasFailed = formerId !== undefined && !roles.mayBePrimary(formerId)
      this.#replaced = hasFailed && primaryId === selfId ? { id: formerId } : undefined
    }
    const replaced = this.#replaced
    if (replaced === undefined || roles.roles[0] !== SERVING) return
    // Without a link to the failed primary, only another election shows that it had returned.
    if (replaced.electionCount === replication.electionCount) return
    replaced.electionCount = replication.electionCount

    const { id } = replaced
    const generation = members.agreed.get(id)?.generation
    // A restarted node looks like the primary again from its first link until gossip reports the new process.
    if (generation !== peerStatuses.get(id)?.record.generation) return
    if (!this.#countFailure(`${id} ${generation}`, UNSTABLE_PRIMARY, nowMs)) return
    // The preference keeps even replica-priority from bringing the role back. The role does not move, so there is no
    // probation: this node may itself be a poor choice.
    if (members.agreed.has(id) && members.preferredId !== selfId && !this.#isOutranked(id))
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

  #takeOver(primaryId: string, reason: PrimarySymptom, streak: number): void {
    const { eventLog, failover, node } = this.#deps
    const name = eventLog.names.of(primaryId)
    const primaryMs = failover.commitTimes.of(primaryId)!.commitMs
    const ownMs = Math.round(failover.commitTimes.own.commitMs)
    // This node may never catch up with such a primary.
    const isForced = reason === 'stalled' || primaryMs > EXCESSIVE_COMMIT_MS
    node.idleMode.end()
    failover.takeOver({ reason, streak, isForced }, (refusal) => {
      const fields = { nodes: [name], reason, primaryMs, ownMs }
      const text = takingOver(name, fields, refusal)
      eventLog.report(refusal === undefined ? 'notice' : 'verbose', 'automatic-failover', text, fields)
    })
  }

  #announceSlow(nowMs: number): void {
    const { eventLog, members, peerStatuses } = this.#deps
    if (peerStatuses.isLocalSlow) return
    this.#probation.onDemoted(nowMs)
    members.announceSlow(true)
    eventLog.report(
      'warning',
      'slow-node',
      'this node keeps stalling or reaches its peers slowly, so other owners become the primaries of its slots. Check its CPU limit, swap and network',
    )
  }

  #mayRegainRank(nowMs: number): boolean {
    const { peerStatuses, roles } = this.#deps
    if (!peerStatuses.isLocalSlow) return false
    // After a switch to single-primary mode, the replicas judge the symptoms that they can see.
    if (roles.isSinglePrimary && this.#suspicion?.symptom !== 'cut-off') return true
    return this.#probation.progressAt(nowMs) >= 1
  }

  #regainRank(nowMs: number): void {
    const { eventLog, members } = this.#deps
    this.#probation.onReturned(nowMs)
    members.announceSlow(false)
    eventLog.report('notice', 'slow-node-ended', 'this node has regained its rank as a primary')
  }
}
