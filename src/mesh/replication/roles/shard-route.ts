/**
 * Decides this node's role in one shard, and where it sends the shard's requests.
 *
 *   the primary, and may change its store                SERVING
 *   the primary, but starting, transferring or syncing   PENDING: requests are parked
 *   another node is the primary                          ELSEWHERE
 *   otherwise                                            NO_PRIMARY: requests are refused
 *
 * For a few seconds after a primary is lost, the route names the likely winner of the election instead of none. Requests then
 * wait at that node, or are refused by it and sent again. Nothing but latency depends on this guess.
 *
 * A replica may still serve reads under a lease of the previous primary. A new primary therefore stays in PENDING until every
 * such replica has acknowledged the new term, or until that lease must have ended.
 *
 * Ordinary writes change none of this, so the decision is kept until the shard's revision changes (`mayHaveChanged`).
 */

import type { ShardId } from '../../../raft/descriptor.ts'
import { type Member, nodeOf } from '../../../raft/member.ts'
import type { Primary } from '../../../raft/primary/primary.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { SlotSet } from '../../../raft/slot-set.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { LEASE_MS, TRANSITION_MS } from '../../../runtime/scheduling/timings.ts'
import type { PrimaryNotice } from './primary-notices.ts'
import { ELSEWHERE, NO_PRIMARY, PENDING, SERVING, type ShardRole } from './slot-roles.ts'

export interface ShardRouteDeps {
  readonly clock: MeshClock
  readonly selfId: string
  wake(): void
  noticeOf(route: ShardRoute): PrimaryNotice | undefined
  /** The nodes that are likely to win an election, best first. They need not be voters. */
  rankedIds(route: ShardRoute): readonly string[]
  isLinked(route: ShardRoute, nodeId: string): boolean
  onElected(shard: Shard): void
}

export class ShardRoute {
  readonly id: ShardId
  readonly slots: SlotSet
  /** Undefined if this node knows the shard only from notices, or not at all. */
  readonly shard: Shard | undefined
  /** Replaced when the decision changes. */
  decided: ShardRole
  /** Counts the changes of the primary or its term. */
  termChanges = 0
  /** Replaced when the nodes change. Empty while they are not known. */
  voterIds: readonly string[]
  /** From the latest notice. It stays valid after that has ended. */
  noticedCommitIndex = 0
  readonly #deps: ShardRouteDeps
  #primary: Primary | null = null
  /** The last primary that this member has known besides itself. It holds no replica lease. */
  #predecessor: Member | null = null
  /** When the leases of the previous primary have ended, or 0 once that is established. */
  #oldLeasesEndMs = 0
  #followed: { readonly member: Member; readonly nodeId: string; readonly term: number } | undefined
  /** Until when the route names a likely primary. Undefined while the real one is known. */
  #electionEndsMs: number | undefined
  /** The primary of the shard that this one has replaced, which stands first. Undefined once a primary is known. */
  #parentPrimaryId: string | undefined
  /** The list from which `voterIds` was derived. */
  #voters: readonly string[] | undefined
  /** `ShardState.revision` at the last update. */
  #revision = -1
  /** This node is the primary, and is waiting for something that any message, or mere time, may bring. */
  #isWaiting = false

  /** `former` is the route that had the first of these slots. */
  constructor(deps: ShardRouteDeps, id: ShardId, slots: SlotSet, shard?: Shard, former?: ShardRoute) {
    this.#deps = deps
    this.id = id
    this.slots = slots
    this.shard = shard
    this.voterIds = former?.voterIds ?? []
    this.#electionEndsMs = former === undefined ? Number.NEGATIVE_INFINITY : former.#electionEndsMs
    if (former?.id === id) this.noticedCommitIndex = former.noticedCommitIndex
    else this.#parentPrimaryId = former?.decided.primaryId
    const obstacles = {
      isQuorumLost: false,
      isWritePaused: false,
      lacksWriteQuorum: false,
      lacksVoter: false,
    }
    this.decided = { id, slots, primaryId: undefined, role: NO_PRIMARY, ...obstacles }
  }

  /** The node whose claim this member has accepted. */
  get followedId(): string | undefined {
    return this.#followed?.nodeId
  }

  /** Whether this node is the primary, or was at the last update. */
  get isLed(): boolean {
    return this.#primary !== null || (this.shard !== undefined && this.shard.primary !== null)
  }

  /** Whether appends, acks or a flush may have changed the decision. All other events are followed by an update anyway. */
  get mayHaveChanged(): boolean {
    return this.#isWaiting || (this.shard !== undefined && this.shard.state.revision !== this.#revision)
  }

  /** Returns true if anything has changed. */
  update(): boolean {
    const { selfId } = this.#deps
    const { shard } = this
    const primary = shard?.primary ?? null
    const hasTermChanged = this.#trackPrimary(primary) || this.#trackFollowed()
    const needsNotice = primary === null && this.#followed === undefined && !shard?.state.isVoter
    const notice = needsNotice ? this.#deps.noticeOf(this) : undefined
    const haveVotersChanged = this.#trackVoters(notice)
    const knownId = primary === null ? (this.#followed?.nodeId ?? notice?.primaryId) : selfId
    if (knownId !== undefined) this.#electionEndsMs = this.#parentPrimaryId = undefined
    if (notice !== undefined) this.noticedCommitIndex = notice.commitIndex
    if (hasTermChanged) this.termChanges++
    const primaryId = knownId ?? this.#likelyPrimary()
    const role = primary === null ? roleUnder(primaryId, selfId) : this.#ownRole(shard!, primary)
    const obstacle = primary?.writeObstacle ?? null
    const isQuorumLost = primary !== null && !primary.isClaiming
    const isWritePaused = role === SERVING && obstacle !== null
    const lacksWriteQuorum = isWritePaused && obstacle !== 'backpressure'
    const lacksVoter = primary !== null && !primary.areAllVotersReplicating
    this.#revision = shard?.state.revision ?? 0
    this.#isWaiting = primary !== null && (role !== SERVING || obstacle !== null || primary.hasSync)

    const last = this.decided
    const isUnchanged =
      role === last.role &&
      primaryId === last.primaryId &&
      isQuorumLost === last.isQuorumLost &&
      isWritePaused === last.isWritePaused &&
      lacksWriteQuorum === last.lacksWriteQuorum &&
      lacksVoter === last.lacksVoter
    if (isUnchanged) return hasTermChanged || haveVotersChanged
    this.decided = { ...last, primaryId, role, isQuorumLost, isWritePaused, lacksWriteQuorum, lacksVoter }
    return true
  }

  #likelyPrimary(): string | undefined {
    const { clock, isLinked, rankedIds, selfId } = this.#deps
    this.#electionEndsMs ??= clock.monotonicMs() + TRANSITION_MS
    if (clock.monotonicMs() >= this.#electionEndsMs) return undefined
    const { isWhole = false, log, term, votedFor } = this.shard?.state ?? {}
    // A vote is no hint any more once its winner has appended an entry.
    const candidateIds = votedFor && log!.last.term < term! ? [nodeOf(votedFor)] : []
    if (this.#parentPrimaryId !== undefined) candidateIds.push(this.#parentPrimaryId)
    const linkedId = [...candidateIds, ...rankedIds(this), ...this.voterIds].find(
      (id) => this.voterIds.includes(id) && (id === selfId ? isWhole : isLinked(this, id)),
    )
    // If an edge node loses all links at once, the fault is probably its own, and its requests should wait for new links.
    return linkedId ?? (this.shard === undefined ? this.decided.primaryId : undefined)
  }

  #trackPrimary(primary: Primary | null): boolean {
    if (primary === this.#primary) return false
    this.#primary = primary
    if (primary === null) return true
    const { clock, onElected, wake } = this.#deps
    this.#followed = undefined
    this.#oldLeasesEndMs = clock.monotonicMs() + LEASE_MS
    // A timer may run a little early.
    clock.after(LEASE_MS + 2, wake)
    onElected(this.shard!)
    return true
  }

  #trackFollowed(): boolean {
    const { shard } = this
    const member = shard?.followedPrimary ?? undefined
    const known = this.#followed
    if (member === known?.member && (member === undefined || known!.term === shard!.state.term)) return false
    this.#followed = member && { member, nodeId: nodeOf(member), term: shard!.state.term }
    this.#predecessor = member ?? this.#predecessor
    return true
  }

  #trackVoters(notice: PrimaryNotice | undefined): boolean {
    const voters = notice?.voterIds ?? this.shard?.state.configuration.voters
    if (voters === undefined || voters.length === 0 || voters === this.#voters) return false
    this.#voters = voters
    const ids = [...new Set(notice === undefined ? (voters as Member[]).map(nodeOf) : voters)]
    if (ids.length === this.voterIds.length && ids.every((id) => this.voterIds.includes(id))) return false
    this.voterIds = ids
    return true
  }

  #ownRole({ state }: Shard, primary: Primary): number {
    if (this.#oldLeasesEndMs !== 0) {
      const holdsNoLease = (voter: Member): boolean =>
        voter === state.host.self || voter === this.#predecessor || primary.hasAcceptedClaim(voter)
      const haveEnded =
        state.configuration.voters.every(holdsNoLease) ||
        this.#deps.clock.monotonicMs() >= this.#oldLeasesEndMs
      if (!haveEnded) return PENDING
      this.#oldLeasesEndMs = 0
      this.#predecessor = null
    }
    return primary.mayPropose ? SERVING : PENDING
  }
}

function roleUnder(primaryId: string | undefined, selfId: string): number {
  if (primaryId === undefined) return NO_PRIMARY
  return primaryId === selfId ? PENDING : ELSEWHERE
}
