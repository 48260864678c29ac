/**
 * Translates the state of the shards into the table by which the router decides (src/mesh/replication/roles/slot-roles.ts).
 * shard-route.ts makes the decision for each shard.
 *
 * A data node has a route for each descriptor. An edge node has no descriptors, and pieces its routes together from the notices of
 * the primaries. A route outlives its notice, because its voters are the candidates for the next primary.
 */

import type { Shard } from '../../../raft/shard.ts'
import type { SlotSet } from '../../../raft/slot-set.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { MeshMembers } from '../../membership/members.ts'
import { isShardedEpoch } from '../../placement/epoch.ts'
import type { Placement } from '../../placement/placement.ts'
import { DesiredShards } from '../members/desired-shards.ts'
import type { ShardHost, StepScope } from '../shard-host.ts'
import { ALL_SLOTS } from '../shard-map.ts'
import type { OwnersTable } from './owners-table.ts'
import type { PrimaryNotice, PrimaryNotices } from './primary-notices.ts'
import { ShardRoute, type ShardRouteDeps } from './shard-route.ts'
import type { SlotRoles } from './slot-roles.ts'
import { SERVING, type ShardRole } from './slot-roles.ts'
import { voterTableOf } from './voter-table.ts'

export interface RoleListeners {
  /** This node has stopped serving these slots in its term, or has lost its role. */
  onSuspended(slots: SlotSet): void
  onElected(shard: Shard): void
  /** This node begins or resumes serving. Called before the table shows that. */
  beforeServing(shard: Shard): void
  /** Called after the table has changed. Parked requests may run now. */
  onChanged(hasPrimaryChanged: boolean, haveVotersChanged: boolean): void
}

export interface RoleTrackerDeps {
  readonly clock: MeshClock
  readonly roles: SlotRoles
  readonly selfId: string
  readonly host: ShardHost
  readonly members: MeshMembers
  readonly notices: PrimaryNotices
  readonly pool: Pick<Pool, 'upLink'>
  /** See `MeshNodePorts.checksDerivedState`. */
  readonly checksDerivedState: boolean
  wake(): void
}

/** A route, as the table shows it. */
interface Published extends Pick<ShardRoute, 'termChanges' | 'voterIds'> {
  readonly decided: ShardRole
}

export class RoleTracker {
  /** One route for each element of `roles.shards`, in the same order. Together they cover all slots. */
  routes: readonly ShardRoute[]
  readonly #deps: RoleTrackerDeps
  readonly #listeners: RoleListeners
  readonly #routeDeps: ShardRouteDeps
  /** The shards from which the routes were made. */
  #shards: readonly Shard[] = []
  #published = new Map<ShardRoute, Published>()
  #table: OwnersTable | undefined
  #desired: Placement | undefined
  #needsFullUpdate = true
  /** `MemberIdentities.version` at the last update. A member that is gone no longer counts in any shard. */
  #identitiesVersion = 0
  /** The route of a shard that another node leads has changed. `flush` publishes it. */
  #isPublishDue = false
  /** The voters of a shard have changed, but neither its primary nor this node's part in it. The next tick publishes that. */
  #hasStaleVoters = false

  constructor(deps: RoleTrackerDeps, listeners: RoleListeners) {
    const { clock, selfId, wake } = deps
    this.#deps = deps
    this.#listeners = listeners
    this.#routeDeps = {
      clock,
      selfId,
      wake,
      noticeOf: (route) => this.#noticeOf(route),
      rankedIds: (route) => this.#rankedIds(route),
      isLinked: (route, nodeId) => this.#reachesVoterAt(route, nodeId),
      onElected: listeners.onElected,
    }
    this.routes = [this.#unknownRoute()]
  }

  /** The node that has announced itself as the primary of the first slot. */
  get announcedPrimaryId(): string | undefined {
    return this.#trustedNotices().findLast(({ slots }) => slots.first === 0)?.primaryId
  }

  routeAt(slot: number): ShardRoute {
    return this.routes[this.#deps.roles.shardIndexAt(slot)]!
  }

  /** Makes the next update look at every route. */
  invalidate(): void {
    this.#needsFullUpdate = true
  }

  onTick(): void {
    this.#needsFullUpdate = true
    this.#isPublishDue ||= this.#hasStaleVoters
  }

  /** Call after every step of Raft. Returns false if it had no reason to look at any route. */
  update(scope: StepScope): boolean {
    const { host, members, wake } = this.#deps
    const isFull =
      scope === 'all' ||
      this.#needsFullUpdate ||
      host.shards.all !== this.#shards ||
      host.identities.version !== this.#identitiesVersion
    this.#needsFullUpdate = false
    this.#identitiesVersion = host.identities.version
    const hasNewRoutes = isFull && this.#replaceRoutes()
    let isUrgent = hasNewRoutes || (isFull && (members.placement !== this.#desired || this.#hasModeChanged()))
    let hasLooked = false
    for (const route of this.routes) {
      if (!isFull && !route.mayHaveChanged && (scope === undefined || route.shard !== scope)) {
        if (this.#deps.checksDerivedState) assertUnchanged(route)
        continue
      }
      hasLooked = true
      const { isLed } = route
      if (!route.update()) continue
      if (isLed || this.routes.length === 1) isUrgent = true
      else if (this.#mayWaitForTick(route)) this.#hasStaleVoters = true
      else if (!this.#isPublishDue) {
        this.#isPublishDue = true
        wake()
      }
    }
    if (isUrgent) this.#publish(hasNewRoutes)
    return hasLooked
  }

  /**
   * Call with each flush of replication. A change of the placement changes dozens of shards several times each, and
   * rebuilding the table for every message would keep a busy node from ever catching up. Until then, a request may go to a node
   * that refuses it, which is harmless.
   */
  flush(): void {
    if (this.#isPublishDue) this.#publish(false)
  }

  forgetMesh(): void {
    this.routes = [this.#unknownRoute()]
    this.#shards = []
    this.#table = this.#desired = undefined
    this.update('all')
  }

  #mayWaitForTick(route: ShardRoute): boolean {
    const { selfId } = this.#deps
    const before = this.#published.get(route)
    if (before?.decided !== route.decided || before.termChanges !== route.termChanges) return false
    return !before.voterIds.includes(selfId) && !route.voterIds.includes(selfId)
  }

  #hasModeChanged(): boolean {
    const { members, roles } = this.#deps
    const isSinglePrimary = this.routes.length === 1 && !isShardedEpoch(members.epoch)
    return isSinglePrimary !== roles.isSinglePrimary
  }

  #publish(hasNewRoutes: boolean): void {
    const { clock, members, roles } = this.#deps
    const { routes } = this
    const previous = this.#published
    this.#isPublishDue = this.#hasStaleVoters = false
    const published = new Map(
      routes.map((route) => [
        route,
        { decided: route.decided, termChanges: route.termChanges, voterIds: route.voterIds },
      ]),
    )
    this.#published = published
    const suspended = [...previous].filter(
      ([route, before]) => isServing(before) && !keepsServing(before, published.get(route)),
    )
    const resumed = routes.filter((route) => isServing(route) && !keepsServing(previous.get(route), route))
    const hasPrimaryChanged =
      hasNewRoutes ||
      routes.some((route) => {
        const before = previous.get(route)
        return (
          route.termChanges !== before?.termChanges || route.decided.primaryId !== before.decided.primaryId
        )
      })
    const hasNewVoters =
      hasNewRoutes || routes.some((route) => route.voterIds !== previous.get(route)?.voterIds)
    if (hasNewVoters || members.placement !== this.#desired) {
      this.#desired = members.placement
      this.#table = voterTableOf(routes, members.placement, this.#table)
    }
    const table = this.#table!
    const haveVotersChanged = table !== roles.table

    for (const { shard } of resumed) this.#listeners.beforeServing(shard!)
    if (this.#hasModeChanged()) roles.isSinglePrimary = !roles.isSinglePrimary
    roles.follow(
      table,
      routes.map(({ decided }) => decided),
      clock.monotonicMs(),
    )
    roles.preferredId = members.preferredId
    for (const [{ slots }] of suspended) this.#listeners.onSuspended(slots)
    this.#listeners.onChanged(hasPrimaryChanged, haveVotersChanged)
  }

  /** Returns true if there are new routes. */
  #replaceRoutes(): boolean {
    const { all } = this.#deps.host.shards
    const former = this.routes
    if (all !== this.#shards) {
      this.#shards = all
      this.routes =
        all.length > 0
          ? all.map((shard) => this.#routeOf(shard))
          : former.map((route) => this.#withoutShard(route))
    }
    if (all.length === 0) this.#followNotices()
    return this.routes !== former
  }

  #routeOf(shard: Shard): ShardRoute {
    const { id, slots } = shard.descriptor
    const former = this.routes.find((route) => route.slots.has(slots.first))!
    return former.shard === shard ? former : new ShardRoute(this.#routeDeps, id, slots, shard, former)
  }

  /** This node has become a new member, which has no descriptors. */
  #withoutShard(route: ShardRoute): ShardRoute {
    return route.shard ? new ShardRoute(this.#routeDeps, route.id, route.slots, undefined, route) : route
  }

  /** A notice of an unknown shard takes its slots from the other routes, unless a later notice has some of them. */
  #followNotices(): void {
    const notices = this.#trustedNotices()
    for (const [at, { shardId, slots }] of notices.entries()) {
      const { routes } = this
      if (routes.some((route) => route.id === shardId && route.slots.size === slots.size)) continue
      if (notices.slice(at + 1).some((later) => later.slots.overlaps(slots))) continue
      const former = routes.find((route) => route.slots.has(slots.first))!
      const others = routes.flatMap((route) => {
        if (!route.slots.overlaps(slots)) return route
        const rest = route.slots.without(slots)
        return rest.isEmpty ? [] : new ShardRoute(this.#routeDeps, '', rest, undefined, route)
      })
      this.routes = [...others, new ShardRoute(this.#routeDeps, shardId, slots, undefined, former)]
    }
  }

  #unknownRoute(): ShardRoute {
    return new ShardRoute(this.#routeDeps, '', ALL_SLOTS)
  }

  /** A node that has restarted may briefly be a mesh of its own. */
  #trustedNotices(): PrimaryNotice[] {
    const { members, notices } = this.#deps
    return notices.received.filter(({ primaryId }) => members.agreed.has(primaryId))
  }

  /** A descriptor shows that the shard belongs to this mesh, even if gossip has removed its primary. */
  #noticeOf({ id, shard }: ShardRoute): PrimaryNotice | undefined {
    const { members, notices } = this.#deps
    if (shard !== undefined) return notices.of(id)?.at(-1)
    return notices.of(id)?.findLast(({ primaryId }) => members.agreed.has(primaryId))
  }

  #rankedIds({ shard, slots }: ShardRoute): string[] {
    const { host, members } = this.#deps
    const ranked = shard === undefined ? [] : host.directory.desiredOwners(shard.descriptor)
    return [members.preferredId, ...ranked, ...DesiredShards.of(members.placement).ownersAt(slots.first)]
  }

  /** A node that has just restarted has a link, but is not the voter that its predecessor was. */
  #reachesVoterAt({ shard }: ShardRoute, nodeId: string): boolean {
    const { clock, host, pool } = this.#deps
    // Links that have failed together time out one by one. A read that is lost on two of them is not retried again.
    if (shard === undefined) return pool.upLink(nodeId)?.isStalled(clock.monotonicMs()) === false
    return shard.state.configuration.voters.some((voter) => voter === host.links.memberAt(nodeId))
  }
}

/** The guess at a likely primary depends on the time, and is left to the ticks. */
function assertUnchanged(route: ShardRoute): void {
  const { decided } = route
  if ((route.isLed || route.followedId !== undefined) && route.update())
    assertionFailed('The decision of a route must be current.', {
      kept: describe(decided),
      fresh: describe(route.decided),
    })
}

function describe({ slots, ...decision }: ShardRole): string {
  return JSON.stringify(decision)
}

function isServing(route: Published | undefined): boolean {
  return route?.decided.role === SERVING
}

function keepsServing(before: Published | undefined, after: Published | undefined): boolean {
  return isServing(before) && isServing(after) && before!.termChanges === after!.termChanges
}
