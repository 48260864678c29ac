/**
 * Carries out an operator's request to switch between single-primary mode and sharded mode. mode-switch.ts performs the
 * switch, which only changes the desired placement.
 *
 * The requested mode is a mesh-wide setting, taken from the bootstrapping node's configuration or from the latest
 * operator command. Only the primary of all slots starts a switch.
 */

import type { Membership } from '../../../gossip/index.ts'
import { type PlacementMode, parsePlacementMode } from '../../config/placement-mode.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import { BOOTSTRAP_MODE, MODE } from '../../mesh/membership/members.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import { weightOf } from '../../mesh/membership/settings.ts'
import { isShardedEpoch } from '../../mesh/placement/epoch.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { NamedNode, PlacementStatus } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { NOT_A_MEMBER } from '../../runtime/log/failover-messages.ts'
import { placementText, SWITCH_WARNINGS, tooLargeForPlacement } from '../../runtime/log/placement-messages.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { type Management, outputOf, type Replies } from '../management/management.ts'

export interface PlacementDeps {
  readonly members: MeshMembers
  readonly membership: Membership
  readonly node: NodeState
  readonly peerStatuses: PeerStatuses
  readonly replication: MeshReplication
  readonly roles: SlotRoles
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly readiness: { readonly isReady: boolean }
}

const POLL_INTERVAL_MS = 250

export class PlacementController {
  readonly #deps: PlacementDeps
  #queriedMs = Number.NEGATIVE_INFINITY
  #loggedEpoch: number | undefined
  #hadStandbys = false

  constructor(deps: PlacementDeps) {
    this.#deps = deps
  }

  get status(): PlacementStatus {
    const { eventLog, members, roles } = this.#deps
    const primaryId = roles.isSinglePrimary ? roles.primaryId(0) : undefined
    const standbyIds = this.#dataNodeIds().filter(
      (id) => members.placement.numberOf(id) < 0 && id !== primaryId,
    )
    return {
      mode: members.placementMode,
      phase: this.#phase(),
      primary: primaryId === undefined ? null : eventLog.names.of(primaryId),
      standbys: standbyIds.map((id) => eventLog.names.of(id)).sort(),
    }
  }

  #phase(): PlacementStatus['phase'] {
    const { members } = this.#deps
    if (!isShardedEpoch(members.epoch)) return 'single-primary'
    return members.placementMode === 'single-primary' ? 'switching-to-single-primary' : 'sharded'
  }

  /**
   * Handles an operator's request to change the mode. `done` receives the reason if it is refused, and may be called
   * synchronously.
   */
  request(mode: PlacementMode, done: (refusal: string | undefined) => void): void {
    const { eventLog, management, members, node, readiness, roles } = this.#deps
    const applyMode = (): void => {
      const isChange = mode !== members.placementMode
      if (!this.setMode(mode)) return done(NOT_A_MEMBER)
      if (isChange) eventLog.report('warning', 'placement', SWITCH_WARNINGS[mode])
      done(undefined)
    }
    if (!readiness.isReady) return done('this node is not ready: see hypercache status')
    if (roles.isSinglePrimary === (mode === 'single-primary')) return applyMode()
    const dataNodes = node.mesh.nodes().filter(({ weight }) => weight > 0)
    management.requestAll(dataNodes, 'report', {}, (replies) => {
      const refusal = this.#checkMemory(mode, dataNodes, replies)
      if (refusal === undefined) applyMode()
      else done(refusal)
    })
  }

  /** Checks that each node that gains slots has enough memory for them. Returns an error message if not. */
  #checkMemory(
    mode: PlacementMode,
    nodes: readonly NamedNode[],
    replies: Replies<'report'>,
  ): string | undefined {
    const { members } = this.#deps
    const reports = nodes.map(({ id, name }) => ({ id, name, stats: outputOf(replies.get(id))?.stats }))
    const unresponsive = reports.find(({ stats }) => stats === undefined)
    // A request for sharding may come early, for example before a node has returned. The switch itself waits for all nodes.
    if (unresponsive !== undefined && mode === 'single-primary')
      return `${unresponsive.name} does not respond: wait until the mesh is ok`
    const usedBytes = reports.reduce((sum, { stats }) => sum + (stats?.usedBytes ?? 0), 0)
    const bytes = usedBytes / members.placement.copies
    const target = members.placementIn(mode)
    const shortfalls = reports.flatMap(({ id, name, stats }) => {
      const slotCount = target.slotCountOf(id)
      if (!stats?.maxBytes || slotCount <= members.placement.slotCountOf(id)) return []
      const missingBytes = (bytes * slotCount) / SLOT_COUNT - stats.maxBytes
      return missingBytes > 0 ? [{ name, missingBytes }] : []
    })
    return shortfalls.length === 0 ? undefined : tooLargeForPlacement(bytes, shortfalls)
  }

  /** Sets the mesh-wide mode. Returns false if this node is not a member. */
  setMode(mode: PlacementMode): boolean {
    return this.#deps.membership.generation.agreement.set(MODE, mode)
  }

  /** Called when the mesh-wide settings first become known, and when they change. */
  onSettings(): void {
    const { replication, members } = this.#deps
    replication.modeSwitch.onSettings(parsePlacementMode(members.setting(BOOTSTRAP_MODE)))
  }

  onTick(nowMs: number): void {
    const { replication, members } = this.#deps
    if (!members.isUp) return
    this.#log()
    const isSharded = isShardedEpoch(members.epoch)
    const mode = members.placementMode
    if (isSharded && mode === 'single-primary') this.#switchIfConsolidated(nowMs)
    if (!isSharded && mode === 'sharded' && this.#maySwitch()) replication.modeSwitch.begin()
  }

  /** Requires all members to be available, because the ring would otherwise assign slots to an unavailable one. */
  #maySwitch(): boolean {
    const { members, peerStatuses, roles } = this.#deps
    if (roles.countWithRole(SERVING) < SLOT_COUNT) return false
    return members.agreed.values().every(({ id, status }) => status !== 'up' || peerStatuses.mayBePrimary(id))
  }

  /** Clients may rely on single-primary mode as soon as it is reported, so the owners must have all slots by then. */
  #switchIfConsolidated(nowMs: number): void {
    const { replication, members, roles } = this.#deps
    if (!this.#maySwitch()) return
    this.#ifOwnersSettled(nowMs, () => {
      const isWanted = members.placementMode === 'single-primary' && !roles.isSinglePrimary
      if (isWanted && this.#maySwitch()) replication.modeSwitch.begin()
    })
  }

  /**
   * Polls the owners, at a limited rate. Calls `run` if they all report this placement's hash and have complete copies of
   * their slots.
   */
  #ifOwnersSettled(nowMs: number, run: () => void): void {
    const { management, members, node, roles } = this.#deps
    if (nowMs - this.#queriedMs < POLL_INTERVAL_MS) return
    this.#queriedMs = nowMs
    // A voter with a disk stays an owner after gossip has removed it. The merged shard does not need it.
    const owners = roles.table.members.filter((id) => members.agreed.has(id)).map((id) => ({ id }))
    management.requestAll(owners, 'report', {}, (replies) =>
      node.pause.run('data', () => {
        const conditions = owners.map(({ id }) => outputOf(replies.get(id))?.condition)
        const { fingerprint } = node.mesh
        if (
          conditions.every((condition) => condition?.fingerprint === fingerprint && !condition.isRecovering)
        )
          run()
      }),
    )
  }

  /** Excludes unreachable and leaving nodes, so that a node and its replacement are not counted twice. */
  #dataNodeIds(): string[] {
    const { members, peerStatuses } = this.#deps
    return [...members.agreed.values()]
      .filter(
        ({ id, roles, status }) => status === 'up' && weightOf(roles) > 0 && peerStatuses.mayBePrimary(id),
      )
      .map(({ id }) => id)
  }

  /** Logs when the placement changes, and when the mesh gets its first standby. */
  #log(): void {
    const { eventLog, members, roles } = this.#deps
    if (!members.hasCaughtUp || roles.primaryId(0) === undefined) return
    const hasSwitched = this.#loggedEpoch !== undefined && this.#loggedEpoch !== members.epoch
    const hasStandbys = roles.isSinglePrimary && this.#dataNodeIds().length > members.replicationFactor
    const isNews = hasSwitched || (hasStandbys && !this.#hadStandbys)
    this.#loggedEpoch = members.epoch
    this.#hadStandbys = hasStandbys
    if (!isNews) return
    const { advice, text } = placementText(this.status)
    eventLog.report('notice', 'placement', `${text} ${advice}`.trimEnd())
  }
}

/** The variant for edge nodes, which only report the placement. */
export class PlacementFollower extends PlacementController {
  override request(_mode: PlacementMode, done: (refusal: string) => void): void {
    done(NOT_A_MEMBER)
  }

  override onTick(): void {}
}
