/**
 * Decides when the mesh switches between single-primary mode (`together`) and sharded mode (`spread`).
 * placement-switch.ts performs the switch.
 *
 * The mode is a mesh-wide setting, taken from the bootstrapping node's configuration or from the latest operator
 * command. With `auto`, a mesh starts in single-primary mode and shards once it has more data nodes than its
 * replication factor, unless the placement guard has detected a request that needs a single primary. Detections are
 * stored in a mesh-wide setting too, so every later primary sees them. Only the primary of all slots starts a switch.
 * The mesh returns to single-primary mode when graceful departures leave no more data nodes than the replication factor
 * (expected-nodes.ts).
 *
 * The switch itself moves no keys, because the ring initially contains only the previous owners. Standbys are then
 * added one at a time, like joining nodes. If they were added together, many slots would have to be copied before they
 * could be served, and requests would stall for seconds.
 */
import type { MeshState } from '../../gossip/index.ts'
import { needsOnePrimary, noRoomTogether, placementText } from '../log/placement-sentences.ts'
import { FIRST_SPREAD_EPOCH, phaseOf } from '../placement/epoch.ts'
import { SERVING } from '../replication/ownership/slot-roles.ts'
import { type Example, PlacementGuard } from '../routing/placement-guard.ts'
import type { NamedNode, PlacementMode, PlacementStatus } from '../session/mesh-interface.ts'
import type { MeshEventLog } from './event-log.ts'
import { type ExpectedNodes, encodeExpectedNodes, updateExpectedNodes } from './expected-nodes.ts'
import { type Management, outputOf, type Replies } from './management/management.ts'
import { FOUNDING_MODE, GATHERING_EPOCH, MODE, RING_SIZE } from './members.ts'
import type { MeshParts } from './parts.ts'
import { weightOf } from './settings.ts'

export interface PlacementParts extends MeshParts {
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly readiness: { readonly isReady: boolean }
}

/** Mesh-wide setting: the time of the guard's last detection, followed by example requests. */
const ONE_PRIMARY = 'needs-one-primary'
/** Mesh-wide setting (see expected-nodes.ts). */
const EXPECTED_NODES = 'expected-nodes'

/** Longer than a month, so that monthly jobs count. */
const REMEMBERED_MS = 35 * 86_400_000
const EXAMPLES_MAX = 5
/**
 * The guard is disabled after each detection: briefly at first, while examples are being collected, and later for an
 * hour.
 */
const [SHORT_RESTS, SHORT_REST_MS, LONG_REST_MS] = [30, 1000, 3_600_000]
const QUERY_MS = 250
const NO_MEMBER = 'this node is not a member of the mesh: send the request to a data node'

interface Finds {
  readonly lastMs: number
  readonly examples: readonly Example[]
}

export class MeshPlacement {
  readonly #parts: PlacementParts
  readonly #guard: PlacementGuard
  /** An example detected locally that is not yet stored in the mesh-wide setting. */
  #found: Example | undefined
  #findCount = 0
  #restsUntilMs = 0
  /** When this node first saw that the mesh has data, and that it has more data nodes than the replication factor. */
  #writtenMs: number | undefined
  #outgrownMs: number | undefined
  /** Leader only: the expected nodes, cached per gossip state, and the time at which the mesh was scaled down. */
  #expected: { readonly state: MeshState; readonly nodes: ExpectedNodes } | undefined
  #scaledDownMs: number | undefined
  #queriedMs = Number.NEGATIVE_INFINITY
  #preparedSize = -1
  #logged = ''

  constructor(parts: PlacementParts) {
    this.#parts = parts
    this.#guard = new PlacementGuard(parts.node.executor.call, (example) => {
      this.#found ??= example.map((word) => word.replace(/[^!-~]|[|,]/g, '?') || '?')
      parts.node.state.guard = null
    })
  }

  get status(): PlacementStatus {
    const { clock, eventLog, members, replication, roles } = this.#parts
    const phase = phaseOf(replication.placementSwitch.epoch)
    const mode = members.placementMode
    const primaryId = roles.isTogether ? roles.primaryId(0) : undefined
    const standbyIds = this.#dataNodeIds.filter((id) => members.placement.numberOf(id) < 0)
    const dueMs = this.#spreadDueMs
    return {
      mode,
      phase:
        phase !== 'spread'
          ? phase
          : members.targetPlacement === 'together'
            ? 'gathering'
            : members.ringSize > 0
              ? 'spreading'
              : phase,
      primary: primaryId === undefined ? null : eventLog.names.of(primaryId),
      standbys: standbyIds.map((id) => eventLog.names.of(id)).sort(),
      spreadsInMs: dueMs === undefined ? null : Math.max(0, Math.round(dueMs - clock.monotonicMs())),
      requests: (this.#finds?.examples ?? []).map((example) => example.join(' ')),
      lastRequestAtMs: this.#finds?.lastMs ?? 0,
    }
  }

  /**
   * Handles an operator's request to change the mode. `done` receives the reason if it is refused, and may be called
   * synchronously.
   */
  request(mode: PlacementMode, isForced: boolean, done: (refusal: string | undefined) => void): void {
    const { management, node, readiness, roles, settings } = this.#parts
    const { requests } = this.status
    const order = (): void => done(this.order(mode) ? undefined : NO_MEMBER)
    if (settings.isEdge) return done(NO_MEMBER)
    if (!readiness.isReady) return done('this node is not ready: see hypercache status')
    if (mode === 'spread' && roles.isTogether && requests.length > 0 && !isForced)
      return done(needsOnePrimary(requests))
    if (mode !== 'together' || roles.isTogether) return order()
    const members = node.state.mesh.nodes().filter(({ weight }) => weight > 0)
    management.requestAll(members, 'report', {}, (replies) => {
      const refusal = this.#riskOfGathering(members, replies)
      if (refusal === undefined) order()
      else done(refusal)
    })
  }

  /** Checks that each future owner has enough memory for all keys. Returns an error message if not. */
  #riskOfGathering(nodes: readonly NamedNode[], replies: Replies<'report'>): string | undefined {
    const { members } = this.#parts
    const reports = nodes.map(({ id, name }) => ({ id, name, figures: outputOf(replies.get(id))?.figures }))
    const silent = reports.find(({ figures }) => figures === undefined)
    if (silent !== undefined) return `${silent.name} does not respond: wait until the mesh is ok`
    const bytes = reports.reduce((sum, { figures }) => sum + figures!.usedBytes, 0) / members.placement.copies
    const ownerIds = members.togetherIds
    const small = reports.filter(
      ({ figures, id }) => ownerIds.includes(id) && figures!.maxBytes > 0 && figures!.maxBytes < bytes,
    )
    if (small.length === 0) return undefined
    return noRoomTogether(
      bytes,
      small.map(({ figures, name }) => ({ name, missingBytes: bytes - figures!.maxBytes })),
    )
  }

  /** Sets the mesh-wide mode. Returns false if this node is not a member. */
  order(mode: PlacementMode): boolean {
    const { members, membership } = this.#parts
    const { agreement } = membership.life
    // Cancel any automatic return to `together`, so that it does not resume if the mode is later set to `auto`.
    if (mode === 'spread' && members.setting(GATHERING_EPOCH) !== undefined)
      agreement.set(GATHERING_EPOCH, 'none')
    return agreement.set(MODE, mode)
  }

  /** Called when the mesh-wide settings first become known, and when they change. */
  onSettings(): void {
    const { members, replication } = this.#parts
    if (members.setting(FOUNDING_MODE) === 'spread') replication.placementSwitch.learn(FIRST_SPREAD_EPOCH)
    this.#arm()
  }

  onMeshChanged(): void {
    this.#found = this.#writtenMs = this.#outgrownMs = undefined
    this.#findCount = this.#restsUntilMs = 0
  }

  onTick(nowMs: number): void {
    const { members, membership, replication, roles, settings } = this.#parts
    if (settings.isEdge || !members.isUp) return
    if (this.#found !== undefined) this.#record(this.#found, nowMs)
    this.#arm()
    if (membership.identity.stage === 'written') this.#writtenMs ??= nowMs
    const isOutgrown = roles.isTogether && this.#dataNodeIds.length > members.wantedFactor
    this.#outgrownMs = isOutgrown ? (this.#outgrownMs ?? nowMs) : undefined
    this.#log()
    const { placementSwitch } = replication
    const phase = phaseOf(placementSwitch.epoch)
    const mode = members.targetPlacement
    const isLeader = membership.life.agreement.leaderId === settings.id
    if (isLeader && phase === 'together' && isOutgrown) this.#setRingSize(members.wantedFactor)
    if (isLeader && phase === 'spread' && mode === 'auto') this.#gatherIfScaledDown(nowMs)
    else this.#scaledDownMs = this.#expected = undefined
    const isGrowing = phase === 'spread' && mode !== 'together' && members.ringSize > 0
    if (isGrowing || this.#spreadDueMs !== undefined) this.#prepareRings(nowMs)
    if (isGrowing && isLeader) this.#growRing(nowMs)
    if (phase === 'spread' && mode === 'together') this.#sealIfGathered(nowMs)
    const isDue = mode === 'spread' || nowMs >= (this.#spreadDueMs ?? Number.POSITIVE_INFINITY)
    if (phase === 'together' && isDue && this.#maySeal) placementSwitch.seal()
  }

  /** Waits for `spread-after`, because a node without persistence also leaves gracefully when it is only restarting. */
  #gatherIfScaledDown(nowMs: number): void {
    const { members, membership, node, replication } = this.#parts
    const { agreement } = membership.life
    const { state } = agreement
    const epoch = replication.placementSwitch.epoch.number
    if (this.#expected?.state !== state) {
      const stored = members.setting(EXPECTED_NODES)
      this.#expected = { state, nodes: updateExpectedNodes(stored, epoch, state) }
      const updated = encodeExpectedNodes(epoch, this.#expected.nodes)
      if (updated !== stored) return void agreement.set(EXPECTED_NODES, updated)
    }
    const { hasShrunk, ids } = this.#expected.nodes
    // A failed node is still expected but is not counted as a data node, so a failure is not a scale-down.
    const isScaledDown =
      hasShrunk && ids.length <= members.wantedFactor && ids.length === this.#dataNodeIds.length
    this.#scaledDownMs = isScaledDown ? (this.#scaledDownMs ?? nowMs) : undefined
    if (nowMs - (this.#scaledDownMs ?? nowMs) >= 1000 * node.state.config.number('spread-after'))
      agreement.set(GATHERING_EPOCH, String(epoch))
  }

  /** Requires all members to be available, because the ring would otherwise assign slots to an unavailable one. */
  get #maySeal(): boolean {
    const { members, peerStatuses, roles } = this.#parts
    if (roles.roles[0] !== SERVING || roles.roles.some((role) => role !== SERVING)) return false
    return [...members.agreed.values()].every(
      ({ id, status }) => status !== 'up' || peerStatuses.mayBePrimary(id),
    )
  }

  /** Sealing blocks requests, so it is delayed until the owners have all slots. */
  #sealIfGathered(nowMs: number): void {
    const { members, replication, roles } = this.#parts
    if (!this.#maySeal) return
    this.#ifOwnersHaveAll(nowMs, () => {
      const isWanted = members.targetPlacement === 'together' && !roles.isTogether
      if (isWanted && this.#maySeal) replication.placementSwitch.seal()
    })
  }

  /** 0 means that the ring includes all members. */
  get #nextRingSize(): number {
    const { agreed, ringSize } = this.#parts.members
    return ringSize + 1 < agreed.size ? ringSize + 1 : 0
  }

  /**
   * Precomputes the rings, but only while roles are stable: right after a change, requests depend on every node's
   * progress.
   */
  #prepareRings(nowMs: number): void {
    const { members, roles } = this.#parts
    if (roles.isInFlux || members.ringSize === 0 || members.ringSize === this.#preparedSize) return
    this.#preparedSize = members.ringSize
    // The other nodes are computing the same rings about now. Delay the next step until they are done.
    this.#queriedMs = nowMs
    members.prepareRing(members.ringSize)
    members.prepareRing(this.#nextRingSize)
  }

  #growRing(nowMs: number): void {
    const { members, node, replication, roles } = this.#parts
    const [size, next] = [members.ringSize, this.#nextRingSize]
    // Clients would wait while all nodes compute the next ring.
    if (roles.isInFlux && node.state.statistics.isServing) return
    if (replication.hasRecovered)
      this.#ifOwnersHaveAll(nowMs, () => members.ringSize === size && this.#setRingSize(next))
  }

  #setRingSize(size: number): void {
    const { members, membership } = this.#parts
    if (members.ringSize !== size) membership.life.agreement.set(RING_SIZE, String(size))
  }

  /** Polls the owners, at a limited rate. Calls `run` if they all use this placement and have recovered their slots. */
  #ifOwnersHaveAll(nowMs: number, run: () => void): void {
    const { management, node, roles } = this.#parts
    if (nowMs - this.#queriedMs < QUERY_MS) return
    this.#queriedMs = nowMs
    const owners = roles.table.members.map((id) => ({ id }))
    management.requestAll(owners, 'report', {}, (replies) =>
      node.state.pause.run('data', () => {
        const conditions = owners.map(({ id }) => outputOf(replies.get(id))?.condition)
        const { fingerprint } = node.state.mesh
        if (conditions.every((one) => one?.fingerprint === fingerprint && !one.isRecovering)) run()
      }),
    )
  }

  /** When the mesh will shard automatically, or undefined if it will not under current conditions. */
  get #spreadDueMs(): number | undefined {
    const { members, node } = this.#parts
    if (this.#writtenMs === undefined || this.#outgrownMs === undefined) return undefined
    if (members.placementMode !== 'auto' || this.#found !== undefined || this.#finds !== undefined)
      return undefined
    return Math.max(this.#writtenMs, this.#outgrownMs) + 1000 * node.state.config.number('spread-after')
  }

  /** Excludes unreachable and leaving nodes, so that adding a replacement does not count as growth. */
  get #dataNodeIds(): string[] {
    const { members, peerStatuses } = this.#parts
    return [...members.agreed.values()]
      .filter(
        ({ id, roles, status }) => status === 'up' && weightOf(roles) > 0 && peerStatuses.mayBePrimary(id),
      )
      .map(({ id }) => id)
  }

  get #finds(): Finds | undefined {
    const [last, ...examples] = this.#parts.members.setting(ONE_PRIMARY)?.split('|') ?? []
    const lastMs = Number(last)
    if (!((this.#parts.meshTime.nowMs() ?? lastMs) - lastMs < REMEMBERED_MS)) return undefined
    return { lastMs, examples: examples.map((example) => example.split(',')) }
  }

  /** The guard also runs with `placement together`, because an operator may want to shard the mesh later. */
  #arm(): void {
    const { clock, node, roles } = this.#parts
    const isResting = this.#found !== undefined || clock.monotonicMs() < this.#restsUntilMs
    node.state.guard = roles.isTogether && !isResting ? this.#guard : null
  }

  /** Keeps one example of each command. */
  #record(example: Example, nowMs: number): void {
    const { clock, membership } = this.#parts
    const { examples = [], lastMs = 0 } = this.#finds ?? {}
    const isNews = examples.length < EXAMPLES_MAX && examples.every(([name]) => name !== example[0])
    const timeMs = this.#parts.meshTime.nowMs() ?? Math.floor(clock.wallMs())
    const value = [timeMs, ...examples, ...(isNews ? [example] : [])].join('|').slice(0, 256)
    const isNeeded = isNews || timeMs - lastMs >= LONG_REST_MS
    if (isNeeded && !membership.life.agreement.set(ONE_PRIMARY, value)) return
    this.#found = undefined
    this.#restsUntilMs = nowMs + (++this.#findCount < SHORT_RESTS ? SHORT_REST_MS : LONG_REST_MS)
  }

  /** Logs when the placement changes, and when the plan for the standby nodes changes. */
  #log(): void {
    const { eventLog, members, replication, roles } = this.#parts
    const { epoch, isSealed } = replication.placementSwitch
    const prospect =
      this.#outgrownMs && `${members.placementMode} ${this.#spreadDueMs !== undefined} ${!this.#finds}`
    const step = `${epoch.term} ${!roles.isTogether && members.ringSize > 0} `
    const state = step + prospect
    if (isSealed || state === this.#logged || !members.isReady || roles.primaryId(0) === undefined) return
    const hasSwitched = this.#logged !== '' && !this.#logged.startsWith(step)
    this.#logged = state
    if (!hasSwitched && !prospect) return
    const { advice, text } = placementText(this.status)
    eventLog.report('notice', 'placement', `${text} ${advice}`.trimEnd())
  }
}
