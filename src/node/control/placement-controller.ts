/**
 * Decides when the mesh switches between single-primary mode and sharded mode. mode-switch.ts performs the switch, which
 * only changes the desired placement.
 *
 * The mode is a mesh-wide setting, taken from the bootstrapping node's configuration or from the latest operator
 * command. With `auto`, a mesh starts in single-primary mode and shards once it has more data nodes than its
 * replication factor, unless PlacementGuard, which inspects client requests, has detected one that needs a single
 * primary. Detections are stored in a mesh-wide setting too, so every later primary sees them. Only the primary of all
 * slots starts a switch. The mesh returns to single-primary mode when graceful departures leave no more data nodes than
 * the replication factor (expected-nodes.ts).
 */

import type { MeshState } from '../../../gossip/index.ts'
import { type PlacementMode, parsePlacementMode } from '../../config/placement-mode.ts'
import {
  type ExpectedNodes,
  encodeExpectedNodes,
  updateExpectedNodes,
} from '../../mesh/membership/expected-nodes.ts'
import { BOOTSTRAP_MODE, CONSOLIDATION_EPOCH, MODE } from '../../mesh/membership/members.ts'
import { weightOf } from '../../mesh/membership/settings.ts'
import { isShardedEpoch } from '../../mesh/placement/epoch.ts'
import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import { type Example, PlacementGuard } from '../../mesh/routing/placement-guard.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { MeshServices } from '../../mesh/services/services.ts'
import type { Executor } from '../../redis/commands/execute.ts'
import type { NamedNode, PlacementStatus } from '../../redis/session/mesh-interface.ts'
import {
  needsOnePrimary,
  placementText,
  tooLargeForSinglePrimary,
} from '../../runtime/log/placement-messages.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { type Management, outputOf, type Replies } from '../management/management.ts'

export interface PlacementDeps
  extends Pick<
    MeshServices,
    | 'clock'
    | 'members'
    | 'membership'
    | 'meshTime'
    | 'node'
    | 'peerStatuses'
    | 'replication'
    | 'roles'
    | 'settings'
  > {
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly readiness: { readonly isReady: boolean }

  readonly executor: Executor
}

/** Mesh-wide setting: the time of the guard's last detection, followed by example requests. */
const ONE_PRIMARY = 'needs-one-primary'
/** Mesh-wide setting (see expected-nodes.ts). */
const EXPECTED_NODES = 'expected-nodes'

/** Longer than a month, so that monthly jobs count. */
const DETECTION_TTL_MS = 35 * 86_400_000
const EXAMPLES_MAX = 5
/**
 * The guard is disabled after each detection: briefly at first, while examples are being collected, and later for an
 * hour.
 */
const [SHORT_COOLDOWN_COUNT, SHORT_COOLDOWN_MS, LONG_COOLDOWN_MS] = [30, 1000, 3_600_000]
const POLL_INTERVAL_MS = 250
const NOT_A_MEMBER = 'this node is not a member of the mesh: send the request to a data node'

interface Detections {
  readonly lastMs: number
  readonly examples: readonly Example[]
}

export class PlacementController {
  readonly #deps: PlacementDeps
  readonly #guard: PlacementGuard
  /** An example detected locally that is not yet stored in the mesh-wide setting. */
  #pendingExample: Example | undefined
  #detectionCount = 0
  #cooldownUntilMs = 0
  /** When this node first saw that the mesh has data, and that it has more data nodes than the replication factor. */
  #hasDataSinceMs: number | undefined
  #outgrownSinceMs: number | undefined
  /** Leader only: the expected nodes, cached per gossip state, and the time at which the mesh was scaled down. */
  #expected: { readonly state: MeshState; readonly nodes: ExpectedNodes } | undefined
  #scaledDownMs: number | undefined
  #queriedMs = Number.NEGATIVE_INFINITY
  #logged = ''

  constructor(deps: PlacementDeps) {
    this.#deps = deps
    this.#guard = new PlacementGuard(deps.executor.call, (example) => {
      this.#pendingExample ??= example.map((arg) => arg.replace(/[^!-~]|[|,]/g, '?') || '?')
      deps.node.guard = null
    })
  }

  get status(): PlacementStatus {
    const { clock, eventLog, members, roles } = this.#deps
    const mode = members.placementMode
    const primaryId = roles.isSinglePrimary ? roles.primaryId(0) : undefined
    const standbyIds = this.#dataNodeIds.filter(
      (id) => members.placement.numberOf(id) < 0 && id !== primaryId,
    )
    const dueMs = this.#shardingDueMs
    return {
      mode,
      phase: this.#phase,
      primary: primaryId === undefined ? null : eventLog.names.of(primaryId),
      standbys: standbyIds.map((id) => eventLog.names.of(id)).sort(),
      shardingInMs: dueMs === undefined ? null : Math.max(0, Math.round(dueMs - clock.monotonicMs())),
      requests: (this.#detections?.examples ?? []).map((example) => example.join(' ')),
      lastRequestAtMs: this.#detections?.lastMs ?? 0,
    }
  }

  get #phase(): PlacementStatus['phase'] {
    const { members } = this.#deps
    if (!isShardedEpoch(members.epoch)) return 'single-primary'
    return members.targetPlacement === 'single-primary' ? 'switching-to-single-primary' : 'sharded'
  }

  /**
   * Handles an operator's request to change the mode. `done` receives the reason if it is refused, and may be called
   * synchronously.
   */
  request(mode: PlacementMode, isForced: boolean, done: (refusal: string | undefined) => void): void {
    const { management, node, readiness, roles, settings } = this.#deps
    const { requests } = this.status
    const applyMode = (): void => done(this.setMode(mode) ? undefined : NOT_A_MEMBER)
    if (settings.isEdge) return done(NOT_A_MEMBER)
    if (!readiness.isReady) return done('this node is not ready: see hypercache status')
    if (mode === 'sharded' && roles.isSinglePrimary && requests.length > 0 && !isForced)
      return done(needsOnePrimary(requests))
    if (mode !== 'single-primary' || roles.isSinglePrimary) return applyMode()
    const members = node.mesh.nodes().filter(({ weight }) => weight > 0)
    management.requestAll(members, 'report', {}, (replies) => {
      const refusal = this.#checkConsolidation(members, replies)
      if (refusal === undefined) applyMode()
      else done(refusal)
    })
  }

  /** Checks that each future owner has enough memory for all keys. Returns an error message if not. */
  #checkConsolidation(nodes: readonly NamedNode[], replies: Replies<'report'>): string | undefined {
    const { members } = this.#deps
    const reports = nodes.map(({ id, name }) => ({ id, name, stats: outputOf(replies.get(id))?.stats }))
    const unresponsive = reports.find(({ stats }) => stats === undefined)
    if (unresponsive !== undefined) return `${unresponsive.name} does not respond: wait until the mesh is ok`
    const bytes = reports.reduce((sum, { stats }) => sum + stats!.usedBytes, 0) / members.placement.copies
    const ownerIds = members.singlePrimaryOwnerIds
    const undersized = reports.filter(
      ({ stats, id }) => ownerIds.includes(id) && stats!.maxBytes > 0 && stats!.maxBytes < bytes,
    )
    if (undersized.length === 0) return undefined
    return tooLargeForSinglePrimary(
      bytes,
      undersized.map(({ stats, name }) => ({ name, missingBytes: bytes - stats!.maxBytes })),
    )
  }

  /** Sets the mesh-wide mode. Returns false if this node is not a member. */
  setMode(mode: PlacementMode): boolean {
    const { members, membership } = this.#deps
    const { agreement } = membership.generation
    // Cancel any automatic return to `single-primary`, so that it does not resume if the mode is later set to `auto`.
    if (mode === 'sharded' && members.setting(CONSOLIDATION_EPOCH) !== undefined)
      agreement.set(CONSOLIDATION_EPOCH, 'none')
    return agreement.set(MODE, mode)
  }

  /** Called when the mesh-wide settings first become known, and when they change. */
  onSettings(): void {
    const { replication, members } = this.#deps
    replication.modeSwitch.onSettings(parsePlacementMode(members.setting(BOOTSTRAP_MODE)))
    this.#updateGuard()
  }

  onMeshChanged(): void {
    this.#pendingExample = this.#hasDataSinceMs = this.#outgrownSinceMs = undefined
    this.#detectionCount = this.#cooldownUntilMs = 0
  }

  onTick(nowMs: number): void {
    const { replication, members, membership, roles, settings } = this.#deps
    if (settings.isEdge || !members.isUp) return
    if (this.#pendingExample !== undefined) this.#record(this.#pendingExample, nowMs)
    this.#updateGuard()
    if (membership.identity.stage === 'written') this.#hasDataSinceMs ??= nowMs
    const isOutgrown = roles.isSinglePrimary && this.#dataNodeIds.length > members.targetFactor
    this.#outgrownSinceMs = isOutgrown ? (this.#outgrownSinceMs ?? nowMs) : undefined
    this.#log()
    const isSharded = isShardedEpoch(members.epoch)
    const mode = members.targetPlacement
    const isLeader = membership.generation.agreement.leaderId === settings.id
    if (isLeader && isSharded && mode === 'auto') this.#consolidateIfScaledDown(nowMs)
    else this.#scaledDownMs = this.#expected = undefined
    if (isSharded && mode === 'single-primary') this.#switchIfConsolidated(nowMs)
    const isDue = mode === 'sharded' || nowMs >= (this.#shardingDueMs ?? Number.POSITIVE_INFINITY)
    if (!isSharded && isDue && this.#maySwitch) replication.modeSwitch.begin()
  }

  /** Waits for `shard-after`, because a node without persistence also leaves gracefully when it is only restarting. */
  #consolidateIfScaledDown(nowMs: number): void {
    const { members, membership, node } = this.#deps
    const { agreement } = membership.generation
    const { state } = agreement
    const epoch = members.epoch
    if (this.#expected?.state !== state) {
      const stored = members.setting(EXPECTED_NODES)
      this.#expected = { state, nodes: updateExpectedNodes(stored, epoch, state) }
      const updated = encodeExpectedNodes(epoch, this.#expected.nodes)
      if (updated !== stored) return void agreement.set(EXPECTED_NODES, updated)
    }
    const { hasShrunk, ids } = this.#expected.nodes
    // A failed node is still expected but is not counted as a data node, so a failure is not a scale-down.
    const isScaledDown =
      hasShrunk && ids.length <= members.targetFactor && ids.length === this.#dataNodeIds.length
    this.#scaledDownMs = isScaledDown ? (this.#scaledDownMs ?? nowMs) : undefined
    if (nowMs - (this.#scaledDownMs ?? nowMs) >= 1000 * node.config.number('shard-after'))
      agreement.set(CONSOLIDATION_EPOCH, String(epoch))
  }

  /** Requires all members to be available, because the ring would otherwise assign slots to an unavailable one. */
  get #maySwitch(): boolean {
    const { members, peerStatuses, roles } = this.#deps
    if (roles.countWithRole(SERVING) < SLOT_COUNT) return false
    return [...members.agreed.values()].every(
      ({ id, status }) => status !== 'up' || peerStatuses.mayBePrimary(id),
    )
  }

  /** Clients may rely on single-primary mode as soon as it is reported, so the owners must have all slots by then. */
  #switchIfConsolidated(nowMs: number): void {
    const { replication, members, roles } = this.#deps
    if (!this.#maySwitch) return
    this.#ifOwnersSettled(nowMs, () => {
      const isWanted = members.targetPlacement === 'single-primary' && !roles.isSinglePrimary
      if (isWanted && this.#maySwitch) replication.modeSwitch.begin()
    })
  }

  /**
   * Polls the owners, at a limited rate. Calls `run` if they all report this placement's hash and have recovered their
   * slots.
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

  /** When the mesh will shard automatically, or undefined if it will not under current conditions. */
  get #shardingDueMs(): number | undefined {
    const { members, node } = this.#deps
    if (this.#hasDataSinceMs === undefined || this.#outgrownSinceMs === undefined) return undefined
    if (
      members.placementMode !== 'auto' ||
      this.#pendingExample !== undefined ||
      this.#detections !== undefined
    )
      return undefined
    return Math.max(this.#hasDataSinceMs, this.#outgrownSinceMs) + 1000 * node.config.number('shard-after')
  }

  /** Excludes unreachable and leaving nodes, so that adding a replacement does not count as growth. */
  get #dataNodeIds(): string[] {
    const { members, peerStatuses } = this.#deps
    return [...members.agreed.values()]
      .filter(
        ({ id, roles, status }) => status === 'up' && weightOf(roles) > 0 && peerStatuses.mayBePrimary(id),
      )
      .map(({ id }) => id)
  }

  get #detections(): Detections | undefined {
    const [last, ...examples] = this.#deps.members.setting(ONE_PRIMARY)?.split('|') ?? []
    const lastMs = Number(last)
    if (!((this.#deps.meshTime.nowMs() ?? lastMs) - lastMs < DETECTION_TTL_MS)) return undefined
    return { lastMs, examples: examples.map((example) => example.split(',')) }
  }

  /** The guard also runs with `placement single-primary`, because an operator may want to shard the mesh later. */
  #updateGuard(): void {
    const { clock, node, roles } = this.#deps
    const isCoolingDown = this.#pendingExample !== undefined || clock.monotonicMs() < this.#cooldownUntilMs
    node.guard = roles.isSinglePrimary && !isCoolingDown ? this.#guard : null
  }

  /** Keeps one example of each command. */
  #record(example: Example, nowMs: number): void {
    const { clock, membership } = this.#deps
    const { examples = [], lastMs = 0 } = this.#detections ?? {}
    const isNewExample = examples.length < EXAMPLES_MAX && examples.every(([name]) => name !== example[0])
    const timeMs = this.#deps.meshTime.nowMs() ?? Math.floor(clock.wallMs())
    const value = [timeMs, ...examples, ...(isNewExample ? [example] : [])].join('|').slice(0, 256)
    const isNeeded = isNewExample || timeMs - lastMs >= LONG_COOLDOWN_MS
    if (isNeeded && !membership.generation.agreement.set(ONE_PRIMARY, value)) return
    this.#pendingExample = undefined
    this.#cooldownUntilMs =
      nowMs + (++this.#detectionCount < SHORT_COOLDOWN_COUNT ? SHORT_COOLDOWN_MS : LONG_COOLDOWN_MS)
  }

  /** Logs when the placement changes, and when the plan for the standby nodes changes. */
  #log(): void {
    const { eventLog, members, roles } = this.#deps
    const standbyPlan =
      this.#outgrownSinceMs &&
      `${members.placementMode} ${this.#shardingDueMs !== undefined} ${!this.#detections}`
    const step = `${members.epoch} `
    const state = step + standbyPlan
    if (state === this.#logged || !members.isReady || roles.primaryId(0) === undefined) return
    const hasSwitched = this.#logged !== '' && !this.#logged.startsWith(step)
    this.#logged = state
    if (!hasSwitched && !standbyPlan) return
    const { advice, text } = placementText(this.status)
    eventLog.report('notice', 'placement', `${text} ${advice}`.trimEnd())
  }
}
