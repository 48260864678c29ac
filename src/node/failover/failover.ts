/**
 * Moves the primary role between running owners in single-primary mode.
 *
 * Problem: a primary keeps its role until it fails, and the ranks of the owners follow from age and replica-priority. Both
 * also select the owners, so changing them would move all data. The mesh-wide setting `preferred-primary` therefore ranks one
 * owner first without being part of the placement. It only tells the primary to whom it should transfer its role. Raft keeps
 * writes safe while nodes disagree about it.
 *
 * Rules:
 * 1. Only the target writes the setting. Other nodes pass the request on, so a frozen node is never made the primary.
 *    A request ends with the link on which it arrived, or that node would run it when it thaws.
 * 2. The target first needs recent replies from a quorum of owners. A setting written on the minority side of a partition
 *    would take effect when the partition heals, long after the request has failed.
 * 3. Unless the failover is forced, the target waits until the primary serves and replicates to it, so that clients do not
 *    wait while it catches up.
 * 4. The target sends the new setting to all members over its links, which is faster than gossip.
 *
 * Example: A is the primary, and an operator asks C for a failover to B.
 *   C -> B      failover
 *   B -> A, C   failover-check. A serves and B has missed nothing.
 *   B -> A, C   preferred-primary = B
 *   A -> B      take-over, once B has all entries. A parks new writes meanwhile.
 *   B           wins the election, and replies to C.
 */

import type { Membership } from '../../../gossip/index.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import {
  encodePreference,
  type FailoverReason,
  PREFERRED_PRIMARY,
} from '../../mesh/membership/preferred-primary.ts'
import { compareFitness } from '../../mesh/membership/primary-ranking.ts'
import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import { peersForMajority } from '../../raft/majority.ts'
import type { FailoverResult } from '../../redis/session/mesh-interface.ts'
import { newPreferredPrimary, FAILOVER_REFUSALS as REFUSALS } from '../../runtime/log/failover-messages.ts'
import { EMPTY_BODY, type PeerChannel } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'
import { CommitTimes, type CommitTimesDeps } from './commit-times.ts'

export interface FailoverDeps extends CommitTimesDeps {
  readonly members: MeshMembers
  readonly membership: Membership
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly eventLog: MeshEventLog
}

interface TakeoverOptions {
  readonly reason: FailoverReason
  readonly streak: number
  readonly isForced: boolean
  /** The attempt is abandoned if the election has not begun by then. */
  readonly timeoutMs?: number
  /** The link on which another node has passed the request on. */
  readonly from?: PeerChannel
}

/** An owner's reply to `failover-check`. */
interface Check {
  readonly isServing: boolean
  readonly isBehind: boolean
  readonly receivedMs: number
}

/** This node's attempt to become the primary. */
interface Takeover extends TakeoverOptions {
  readonly startedMs: number
  /** By owner: its latest reply. */
  readonly checks: Map<string, Check>
  /** The owners whose next reply is outstanding. */
  readonly queried: Set<string>
  readonly done: (refusal?: string) => void
}

/** Smaller differences between commit times do not matter for the choice of a primary. */
export const SIGNIFICANT_DIFFERENCE_MS = 20

const POLL_INTERVAL_MS = 10
/** Shorter than any failover timeout, so an isolated target loses its quorum before it stops waiting for the primary. */
const CHECK_TTL_MS = 200
/** Measured from the start of a takeover: the limits for the owners' replies, for catching up, and for the election. */
const CHECK_TIMEOUT_MS = 2000
const CATCH_UP_TIMEOUT_MS = 4000
const TAKEOVER_TIMEOUT_MS = 7000
const REQUEST_TIMEOUT_MS = TAKEOVER_TIMEOUT_MS + 1000

export class Failover {
  /** How often this node has made itself the preferred primary. */
  readonly counters: Record<FailoverReason, number> = { manual: 0, slow: 0, stalled: 0, unstable: 0 }
  /** When this node learned of the current preference. */
  changedMs = Number.NEGATIVE_INFINITY
  readonly commitTimes: CommitTimes
  readonly #deps: FailoverDeps

  #setting: string | undefined
  #isTakingOver = false

  constructor(deps: FailoverDeps) {
    const { replication, handlers } = deps
    this.#deps = deps
    this.commitTimes = new CommitTimes(deps)

    handlers.bind('failover', (from, { correlation, fields: [isForced, timeoutMsMax] }) => {
      const timeoutMs = Math.min(timeoutMsMax, CATCH_UP_TIMEOUT_MS)
      this.takeOver({ reason: 'manual', streak: 0, isForced, timeoutMs, from }, (refusal = '') => {
        from.reply(correlation, [refusal])
        deps.wake()
      })
    })
    handlers.bind('failover-check', (from, { correlation }) =>
      from.reply(correlation, [this.#isServing(), replication.isBehind(from.peer.id)]),
    )
  }

  /**
   * Handles an operator's request to make a node the primary, by default the best replica. Calls `done` once, possibly
   * synchronously: when the target serves, or with the reason why it does not. Naming the current primary succeeds, and
   * makes it the preferred one.
   */
  request(
    targetId: string | undefined,
    isForced: boolean,
    done: (result: FailoverResult) => void,
    timeoutMsMax = CATCH_UP_TIMEOUT_MS,
  ): void {
    const timeoutMs = Math.min(timeoutMsMax, CATCH_UP_TIMEOUT_MS)
    const { peers, selfId, wake } = this.#deps
    const id = targetId ?? this.candidateIds[0]
    if (id === undefined) return done({ refusal: this.#meshRefusal() ?? REFUSALS.noReplica })
    const finish = (refusal?: string): void => done(refusal ? { refusal } : { primaryId: id })
    if (id === selfId) return this.takeOver({ reason: 'manual', streak: 0, isForced, timeoutMs }, finish)
    const refusal = this.#refusalFor(id)
    if (refusal !== undefined) return finish(refusal)
    peers.request(id, verbs.failover, [isForced, timeoutMs], EMPTY_BODY, REQUEST_TIMEOUT_MS, (outcome) =>
      finish(outcome.kind === 'reply' ? outcome.fields[0] : REFUSALS.timedOut(this.#nameOf(id))),
    )
    wake()
  }

  /** Makes this node the primary. Calls `done` once, possibly synchronously. */
  takeOver(options: TakeoverOptions, done: (refusal?: string) => void): void {
    if (this.#isTakingOver) return done(REFUSALS.inProgress)
    this.#isTakingOver = true
    this.#prepare({
      ...options,
      startedMs: this.#deps.clock.monotonicMs(),
      checks: new Map(),
      queried: new Set(),
      done: (refusal) => {
        this.#isTakingOver = false
        done(refusal)
      },
    })
  }

  /** Called when the mesh-wide settings have changed. */
  onSettings(): void {
    const { clock, replication, eventLog, members } = this.#deps
    const setting = members.setting(PREFERRED_PRIMARY)
    if (setting === this.#setting) return
    this.#setting = setting
    this.changedMs = clock.monotonicMs()
    if (members.preference !== undefined) replication.onPreferred(members.preference.id)
    // A joining node receives a preference that may be old.
    if (members.preference === undefined || !members.hasCaughtUp) return
    const { id, reason } = members.preference
    const name = this.#nameOf(id)
    const level = reason === 'manual' ? 'notice' : 'warning'
    eventLog.report(level, 'failover', newPreferredPrimary(name, reason), { nodes: [name], reason })
  }

  /** The replicas that could become the primary, best first. Among equals, the shorter commit time wins. */
  get candidateIds(): string[] {
    const { members, roles } = this.#deps
    const slownessOf = (id: string): number =>
      Math.floor((this.commitTimes.of(id)?.commitMs ?? 0) / SIGNIFICANT_DIFFERENCE_MS)
    return roles
      .ownersOf(0)
      .filter((id) => id !== roles.primaryId(0) && this.isEligible(id))
      .sort(
        (a, b) => compareFitness(members.fitnessOf(a), members.fitnessOf(b)) || slownessOf(a) - slownessOf(b),
      )
  }

  #meshRefusal(): string | undefined {
    const { members, roles } = this.#deps
    if (!members.isUp) return REFUSALS.notReady(this.#nameOf(this.#deps.selfId))
    return roles.isSinglePrimary ? undefined : REFUSALS.sharded
  }

  #refusalFor(id: string): string | undefined {
    const { members, roles } = this.#deps
    const name = this.#nameOf(id)
    if (this.#meshRefusal() !== undefined) return this.#meshRefusal()
    if (members.agreed.get(id)?.status !== 'up') return REFUSALS.unknown(name)
    const ownerNames = roles.ownersOf(0).map((owner) => this.#nameOf(owner))
    if (!roles.ownersOf(0).includes(id)) return REFUSALS.standby(name, ownerNames.sort())
    return this.isEligible(id) ? undefined : REFUSALS.notReady(name)
  }

  /** The preference has no effect on a node that has announced that it is slow (automatic-failover.ts). */
  isEligible(id: string): boolean {
    return this.#deps.roles.mayBePrimary(id) && !this.#deps.peerStatuses.isSlow(id)
  }

  /** Applies rules 2 and 3. */
  #prepare(takeover: Takeover): void {
    const { clock, replication, roles, selfId } = this.#deps
    const { checks, done, isForced, startedMs, timeoutMs = CATCH_UP_TIMEOUT_MS } = takeover
    const name = this.#nameOf(selfId)
    const refusal = this.#refusalFor(selfId)
    if (refusal !== undefined) return done(refusal)
    if (takeover.from?.fencing.isClosed) return done(REFUSALS.superseded(name))
    if (this.changedMs > startedMs) return done(REFUSALS.inProgress)
    // A standby that has just become an owner is ready, but has no data yet.
    if (replication.missingCount > 0) return done(REFUSALS.notReady(name))

    const nowMs = clock.monotonicMs()
    const isOverdue = nowMs - startedMs >= CHECK_TIMEOUT_MS
    const hasQuorum = this.#hasQuorum(takeover, nowMs)
    const primary = checks.get(roles.primaryId(0)!)
    if (!hasQuorum && isOverdue) return done(REFUSALS.noQuorum(name))
    if (nowMs - startedMs >= timeoutMs)
      return done(primary?.isBehind ? REFUSALS.behind(name) : REFUSALS.timeoutTooShort(name, timeoutMs))

    const isPrimaryReady = primary?.isServing ? !primary.isBehind : isOverdue || this.#isServing()
    if (hasQuorum && (isForced || isPrimaryReady)) return this.#preferSelf(takeover)
    for (const id of roles.peersOf(0)) this.#check(id, takeover)
    clock.after(POLL_INTERVAL_MS, () => this.#prepare(takeover))
  }

  #hasQuorum({ checks }: Takeover, nowMs: number): boolean {
    const { pool, roles } = this.#deps
    const oldestMs = nowMs - CHECK_TTL_MS - pool.context.slowestRoundTripMs
    const recent = [...checks.values()].filter(({ receivedMs }) => receivedMs >= oldestMs)
    return recent.length >= peersForMajority(roles.peersOf(0).length)
  }

  #check(id: string, { checks, queried }: Takeover): void {
    if (queried.has(id)) return
    queried.add(id)
    this.#deps.peers.request(id, verbs.failoverCheck, [], EMPTY_BODY, CHECK_TIMEOUT_MS, (outcome) => {
      queried.delete(id)
      if (outcome.kind !== 'reply') {
        checks.delete(id)
        return
      }
      const [isServing, isBehind] = outcome.fields
      checks.set(id, { isServing, isBehind, receivedMs: this.#deps.clock.monotonicMs() })
    })
    this.#deps.wake()
  }

  /** Applies rule 4. */
  #preferSelf(takeover: Takeover): void {
    const { members, membership, selfId } = this.#deps
    const { agreement } = membership.generation
    const { reason, streak } = takeover
    const value = encodePreference({ id: selfId, generation: membership.self.generation, reason, streak })
    if (!agreement.set(PREFERRED_PRIMARY, value)) return takeover.done(REFUSALS.notAMember)
    this.counters[reason]++
    for (const { address, id } of members.agreed.values()) if (id !== selfId) agreement.push(address)
    this.#awaitElection(takeover)
  }

  #awaitElection(takeover: Takeover): void {
    const { clock, members, roles, selfId } = this.#deps
    const { done, reason, startedMs } = takeover
    // The placement switch at which the old primary stalled has finished.
    if (reason !== 'manual' && !roles.isSinglePrimary) return done()
    const name = this.#nameOf(selfId)
    if (members.preferredId !== selfId || this.#refusalFor(selfId) !== undefined)
      done(REFUSALS.superseded(name))
    else if (this.#isServing()) done()
    else if (clock.monotonicMs() - startedMs >= TAKEOVER_TIMEOUT_MS) done(REFUSALS.timedOut(name))
    else clock.after(POLL_INTERVAL_MS, () => this.#awaitElection(takeover))
  }

  #isServing(): boolean {
    const { roles } = this.#deps
    return roles.roles[0] === SERVING && !roles.hasQuorumLoss
  }

  #nameOf(id: string): string {
    return this.#deps.eventLog.names.of(id)
  }
}
