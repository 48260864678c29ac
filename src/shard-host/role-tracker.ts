/**
 * Translates the state of the shard into the table by which the router decides (replication/ownership/slot-roles.ts).
 *
 *   the primary, and may change its store                SERVING
 *   the primary, but starting, transferring or damaged   RECOVERING: requests are parked
 *   another node is the primary                          ELSEWHERE
 *   otherwise                                            NO_PRIMARY: requests are refused
 *
 * For a few seconds after a primary is lost, the table names the likely winner of the election instead of none. Requests then
 * wait at that node, or are refused by it and sent again. Nothing but latency depends on this guess.
 *
 * A replica may still serve reads under a lease of the previous primary. A new primary therefore stays in RECOVERING until every
 * such replica has acknowledged the new term, or until that lease must have ended.
 */

import { uniformPlacement } from '../placement/single-primary.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { LEASE_MS, TRANSITION_MS } from '../replication/ownership/failover-timing.ts'
import type { OwnersTable } from '../replication/ownership/owners-table.ts'
import { ELSEWHERE, NO_PRIMARY, RECOVERING, SERVING } from '../replication/ownership/slot-roles.ts'
import { type Member, nodeOf } from '../shard/member.ts'
import type { Primary } from '../shard/primary/primary.ts'
import type { Shard } from '../shard/shard.ts'
import type { PrimaryNotice } from './primary-notices.ts'

export interface RoleListeners {
  /** This node has stopped serving in its term, or has lost its role. */
  onSuspended(): void
  onElected(): void
  /** This node begins or resumes serving. Called before the table shows that. */
  beforeServing(): void
  /** Called after the table has changed. Parked requests may run now. */
  onChanged(hasPrimaryChanged: boolean, haveVotersChanged: boolean): void
}

export interface RoleTrackerDeps extends Pick<MeshContext, 'clock' | 'roles' | 'selfId' | 'wake'> {
  shard(): Shard | undefined
  notice(): PrimaryNotice | undefined
  /** The owners to show while the voters are not known. */
  desiredTable(): OwnersTable
  preferredId(): string
  /** The nodes that should be the voters, with the best primary first. */
  rankedIds(): readonly string[]
  isLinked(nodeId: string): boolean
}

export class RoleTracker {
  readonly #deps: RoleTrackerDeps
  readonly #listeners: RoleListeners
  #primary: Primary | null = null
  /** The last primary that this member has known besides itself. It holds no replica lease. */
  #predecessor: Member | null = null
  /** When the leases of the previous primary have ended, or 0 once that is established. */
  #oldLeasesEndMs = 0
  #followed: { readonly member: Member; readonly nodeId: string; readonly term: number } | undefined
  /** Until when the table names a likely primary. Undefined while the real one is known. */
  #electionEndsMs: number | undefined = Number.NEGATIVE_INFINITY
  #voters: readonly string[] | undefined
  #table: OwnersTable | undefined
  #desired: OwnersTable | undefined

  constructor(deps: RoleTrackerDeps, listeners: RoleListeners) {
    this.#deps = deps
    this.#listeners = listeners
  }

  /** The node whose claim this member has accepted. */
  get followedId(): string | undefined {
    return this.#followed?.nodeId
  }

  /** Call after every step of the core. It is cheap if nothing has changed. */
  update(): void {
    const { clock, roles, selfId } = this.#deps
    const shard = this.#deps.shard()
    const primary = shard?.primary ?? null
    const hasTermChanged = this.#trackPrimary(primary) || this.#trackFollowed(shard)
    const notice =
      primary !== null || this.#followed !== undefined || shard?.state.isVoter
        ? undefined
        : this.#deps.notice()
    const knownId = primary === null ? (this.#followed?.nodeId ?? notice?.primaryId) : selfId
    const table = this.#tableOf(notice?.voterIds ?? shard?.state.configuration.voters, notice === undefined)
    if (knownId !== undefined) this.#electionEndsMs = undefined
    const primaryId = knownId ?? this.#likelyPrimary(shard, table)
    const role = primary === null ? roleUnder(primaryId, selfId) : this.#ownRole(shard!, primary)
    const obstacle = primary?.writeObstacle ?? null
    const isQuorumLost = primary !== null && !primary.isClaiming
    const isWritePaused = role === SERVING && obstacle !== null
    const lacksWriteQuorum = isWritePaused && obstacle !== 'backpressure'
    const lacksVoter = primary !== null && !primary.areAllVotersReplicating

    const hasPrimaryChanged = hasTermChanged || primaryId !== roles.primaryId(0)
    const haveVotersChanged = table !== roles.table
    const previous = roles.roles[0]
    const isUnchanged =
      role === previous &&
      isQuorumLost === roles.hasQuorumLoss &&
      isWritePaused === roles.isWritePaused &&
      lacksWriteQuorum === roles.lacksWriteQuorum &&
      lacksVoter === roles.lacksVoter
    if (isUnchanged && !hasPrimaryChanged && !haveVotersChanged) return
    const isSuspended = previous === SERVING && (role !== SERVING || hasTermChanged)
    if (role === SERVING && (previous !== SERVING || hasTermChanged)) this.#listeners.beforeServing()
    roles.follow(
      { table, primaryId, role, isQuorumLost, isWritePaused, lacksWriteQuorum, lacksVoter },
      clock.monotonicMs(),
    )
    roles.preferred = table.members.indexOf(this.#deps.preferredId())
    if (isSuspended) this.#listeners.onSuspended()
    this.#listeners.onChanged(hasPrimaryChanged, haveVotersChanged)
  }

  #likelyPrimary(shard: Shard | undefined, table: OwnersTable): string | undefined {
    const { clock, isLinked, preferredId, rankedIds, selfId } = this.#deps
    this.#electionEndsMs ??= clock.monotonicMs() + TRANSITION_MS
    if (clock.monotonicMs() >= this.#electionEndsMs) return undefined
    const { isWhole = false, log, term, votedFor } = shard?.state ?? {}
    // A vote is no hint any more once its winner has appended an entry.
    const candidateIds = votedFor && log!.last.term < term! ? [nodeOf(votedFor)] : []
    const ownerIds = Array.from(table.owners.subarray(0, table.copies), (owner) => table.members[owner]!)
    return [...candidateIds, preferredId(), ...rankedIds(), ...ownerIds].find(
      (id) => ownerIds.includes(id) && (id === selfId ? isWhole : isLinked(id)),
    )
  }

  #trackPrimary(primary: Primary | null): boolean {
    if (primary === this.#primary) return false
    this.#primary = primary
    if (primary === null) return true
    const { clock, wake } = this.#deps
    this.#followed = undefined
    this.#oldLeasesEndMs = clock.monotonicMs() + LEASE_MS
    // A timer may run a little early.
    clock.after(LEASE_MS + 2, wake)
    this.#listeners.onElected()
    return true
  }

  #trackFollowed(shard: Shard | undefined): boolean {
    const member = shard?.followedPrimary ?? undefined
    const known = this.#followed
    if (member === known?.member && (member === undefined || known!.term === shard!.state.term)) return false
    this.#followed = member && { member, nodeId: nodeOf(member), term: shard!.state.term }
    this.#predecessor = member ?? this.#predecessor
    return true
  }

  #ownRole({ state }: Shard, primary: Primary): number {
    if (this.#oldLeasesEndMs !== 0) {
      const holdsNoLease = (voter: Member): boolean =>
        voter === state.host.self || voter === this.#predecessor || primary.hasAcceptedClaim(voter)
      const haveEnded =
        state.configuration.voters.every(holdsNoLease) ||
        this.#deps.clock.monotonicMs() >= this.#oldLeasesEndMs
      if (!haveEnded) return RECOVERING
      this.#oldLeasesEndMs = 0
      this.#predecessor = null
    }
    return primary.mayPropose ? SERVING : RECOVERING
  }

  /** Returns the same table as long as the same nodes are the voters. It is the desired one if possible, for its ranks. */
  #tableOf(voters: readonly string[] | undefined, areMembers: boolean): OwnersTable {
    const desired = this.#deps.desiredTable()
    if (voters === undefined || voters.length === 0) return this.#table ?? desired
    if (voters === this.#voters && desired === this.#desired) return this.#table!
    this.#voters = voters
    this.#desired = desired
    const ids = [...new Set(areMembers ? (voters as Member[]).map(nodeOf) : voters)]
    const hasTheseOwners = (table: OwnersTable | undefined): boolean =>
      String(table?.members) === String(ids.toSorted())
    this.#table = [desired, this.#table].find(hasTheseOwners) ?? uniformPlacement(ids)
    return this.#table
  }

  forgetMesh(): void {
    this.#voters = this.#table = undefined
    this.#predecessor = null
    this.#electionEndsMs = Number.NEGATIVE_INFINITY
  }
}

function roleUnder(primaryId: string | undefined, selfId: string): number {
  if (primaryId === undefined) return NO_PRIMARY
  return primaryId === selfId ? RECOVERING : ELSEWHERE
}
