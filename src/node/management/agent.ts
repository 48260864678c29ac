/**
 * Handles management requests about this node, from its own HTTP port or from a peer. The cost of each request is
 * independent of the number of keys.
 */

import { Buffer } from 'node:buffer'
import type { Membership } from '../../../gossip/index.ts'
import { meshWideFingerprints } from '../../config/index.ts'
import { VERSION } from '../../config/version.ts'
import { weaknessesOf } from '../../config/weaknesses.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { LocalMeshView, OtherMesh } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { LatencyBuckets } from '../../redis/stats/latency-buckets.ts'
import type { MissCount } from '../../redis/stats/miss-reasons.ts'
import type { Clock, MeshClock } from '../../runtime/scheduling/clock.ts'
import { TYPE_NAMES } from '../../store/entry.ts'
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import { KeyState } from '../../store/key-state.ts'
import { certificateProblems } from '../../transport/certificate-problems.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import type { AgentMethods, InputOf, OutputOf } from './agent-requests.ts'
import type { CacheReport, EdgeList } from './cache-reports.ts'
import { evictionReportOf } from './eviction-diagnosis.ts'
import { KeySizeWalk, LISTED_MAX } from './key-sizes.ts'
import { memoryReportOf } from './memory-diagnosis.ts'
import type { KeyCopy, NodeCondition, NodeStats } from './reports.ts'
import { logMismatch, runIdOf, runReportOf } from './scrub-reports.ts'
import type { UdpProbes } from './udp-probes.ts'

export interface ManagedMesh {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly members: MeshMembers
  readonly membership: Membership
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly settings: MeshSettings
  readonly edgeReports: { collect(done: (list: EdgeList) => void): void }
  readonly clockReports: { readonly skewMs: number }
  readonly readiness: { readonly awaited: LocalMeshView['awaited']; readonly silentSeeds: readonly string[] }
  readonly eventLog: MeshEventLog
  readonly otherMeshes: { readonly first: OtherMesh | null; dissolve(meshId: string): boolean }
  readonly relayedLinks: { list(): NodeCondition['relayedLinks'] }
  readonly udpProbes: UdpProbes
  readonly eviction: { readonly isFull: boolean }
  readonly replication: MeshReplication

  possibleLossMs(): number
  cacheReport(): CacheReport
  missCounts(): MissCount[]
}

const PROBE_TIMEOUT_MS = 5000
const SLOW_SYNC_MS = 1000

export class Agent implements AgentMethods {
  readonly #node: NodeState
  readonly #mesh: ManagedMesh | undefined
  readonly #latency = new RecentLatency()
  readonly #sizes: KeySizeWalk

  /** `mesh` is undefined on a standalone node. */
  constructor(node: NodeState, mesh: ManagedMesh | undefined, clock: Clock) {
    this.#node = node
    this.#sizes = new KeySizeWalk(node, clock)
    this.#mesh = mesh
    if (mesh !== undefined) mesh.replication.scrubber.onMismatch = (mismatch) => logMismatch(node, mismatch)
  }

  report(): OutputOf<'report'> {
    const missCounts = this.#mesh?.missCounts() ?? []
    return { state: this.#state(), stats: this.#stats(), condition: this.#condition(), missCounts }
  }

  top(): OutputOf<'top'> {
    const { hotKeys, ports, statistics } = this.#node
    return {
      hot: hotKeys.poll(ports.wallMs(), statistics.opsPerSecond, LISTED_MAX),
      sizes: this.#sizes.poll(),
    }
  }

  history({ sinceMs }: InputOf<'history'>): OutputOf<'history'> {
    return { points: this.#node.history.since(sinceMs) }
  }

  forget(forgetting: InputOf<'forget'>): OutputOf<'forget'> {
    const { id, members } = forgetting
    // The sender may know no descriptors, as on an edge node.
    if (id !== this.#node.mesh.selfId)
      this.#mesh?.members.forget(id, members.length > 0 ? forgetting : undefined)
    return {}
  }

  dissolve({ meshId }: InputOf<'dissolve'>): OutputOf<'dissolve'> {
    const mesh = this.#mesh
    return {
      isKnown:
        mesh !== undefined && (mesh.replication.discardHistory(meshId) || mesh.otherMeshes.dissolve(meshId)),
    }
  }

  #state(): OutputOf<'report'>['state'] {
    const decommission = this.#mesh?.members.decommission.state
    if (this.#node.isShuttingDown) return 'draining'
    if (decommission === 'left') return 'left'
    const { isDraining, isReady } = this.#node.mesh.health
    if (isDraining || this.#mesh?.members.decommission.isProposed) return 'draining'
    if (this.#node.pause.isOn) return 'busy'
    return isReady ? 'ready' : 'not ready'
  }

  #condition(): NodeCondition {
    const mesh = this.#mesh
    return {
      fingerprint: this.#node.mesh.fingerprint,
      isRecovering: mesh?.replication.isSettled === false,
      problem: this.#node.mesh.health.problem ?? null,
      awaited: mesh?.readiness.awaited ?? [],
      isFull: mesh?.eviction.isFull === true,
      isImporting: this.#node.space.isExpirySuspended,
      isTooSmall: mesh?.replication.isTooSmall === true,
      differingKeys: mesh?.replication.scrubber.unresolvedCount ?? 0,
      possibleLossMs: Math.floor(mesh?.possibleLossMs() ?? 0),
      laggingReplicas: mesh?.replication.laggingIds.map((id) => mesh.eventLog.names.of(id)) ?? [],
      clockSkewMs: mesh?.clockReports.skewMs ?? 0,
      relayedLinks: mesh?.relayedLinks.list() ?? [],
      hasSeeds: mesh?.membership.hasSeeds !== false,
      configHashes: meshWideFingerprints(this.#node.config),
      otherMesh: mesh?.otherMeshes.first ?? null,
      historyConflict: mesh?.replication.historyConflict ?? null,
    }
  }

  copy({ database, key }: InputOf<'copy'>): KeyCopy {
    const { ports, space } = this.#node
    const found = new KeyState(space)
    // A normal lookup would remove an expired key, and an operator's query must have no side effects.
    space.ignoresExpiry = true
    found.load(space.databaseMap[database]!, Buffer.from(key, 'latin1'), 0, key.length)
    space.ignoresExpiry = false
    const { presence, ref, term, version } = found
    const expiresAtMs = ref === 0 ? 0 : space.entries.expiryOf(ref)
    const stamp = { version, term, writtenAtMs: version && wallMsOf(version), expiresAtMs }
    if (ref !== 0 && (expiresAtMs === 0 || expiresAtMs > ports.wallMs()))
      return { state: 'present', type: TYPE_NAMES[space.entries.typeOf(ref)]!, ...stamp }
    return { state: presence === 'nothing' ? 'absent' : 'deleted', type: 'none', ...stamp }
  }

  drain({ from, timeoutSeconds }: InputOf<'drain'>): OutputOf<'drain'> {
    const handover = this.#allowHandover(timeoutSeconds)
    this.#node.isShuttingDown = this.#node.isDraining = true
    this.#node.ports.stop(`drain requested from ${from}`)
    return handover
  }

  leave({ from, timeoutSeconds }: InputOf<'leave'>): OutputOf<'leave'> {
    const handover = this.#allowHandover(timeoutSeconds)
    this.#node.log.notice('leaving the mesh on request', { from })
    this.#node.mesh.leave()
    this.#node.ports.onLeaving?.()
    return handover
  }

  /** shutdown-timeout is short because supervisors kill a process soon after SIGTERM. An operator's command has no such limit. */
  #allowHandover(timeoutSeconds: number): OutputOf<'drain'> {
    const leftMs = this.#mesh?.members.decommission.leftMs
    if (leftMs !== undefined) return { timeoutSeconds: leftMs / 1000 }
    this.#node.config.set('shutdown-timeout', String(timeoutSeconds))
    return { timeoutSeconds }
  }

  repair({ slot = -1 }: InputOf<'repair'>): OutputOf<'repair'> {
    const isOwner = slot === -1 || this.#mesh?.roles.owns(slot) === true
    return { comparisons: isOwner ? this.#node.mesh.repair() : 0 }
  }

  scrub({ slot = -1 }: InputOf<'scrub'>): OutputOf<'scrub'> {
    if (this.#mesh?.roles.hasPeers !== true) return { id: null }
    return { id: runIdOf(this.#node, this.#mesh.replication.scrubber.startDeep(slot)) }
  }

  scrubStatus(): OutputOf<'scrubStatus'> {
    const run = this.#mesh?.replication.scrubber.deepRun
    return { run: run === undefined ? null : runReportOf(this.#node, run) }
  }

  rebalance({ bytesPerSecond, paused = false }: InputOf<'rebalance'>): OutputOf<'rebalance'> {
    const { config } = this.#node
    config.set('rebalance', paused ? 'no' : 'yes')
    if (bytesPerSecond !== undefined) config.set('rebalance-rate', String(bytesPerSecond))
    return { slotsImporting: this.#slotsImporting() }
  }

  probe({ ids }: InputOf<'probe'>): OutputOf<'probe'> {
    this.#mesh?.udpProbes.sendTo(new Set(ids))
    // An idle link that a firewall has cut counts as up for many seconds.
    const emptyProbe = Buffer.from(JSON.stringify({ ids: [] }))
    for (const id of ids)
      this.#mesh?.pool.to(id)?.request(verbs.manage, ['probe'], emptyProbe, PROBE_TIMEOUT_MS, () => {})
    return { wallMs: this.#node.ports.wallMs() }
  }

  facts({ withinMs }: InputOf<'facts'>): OutputOf<'facts'> {
    const mesh = this.#mesh
    const sinceMs = (mesh?.clock.monotonicMs() ?? 0) - withinMs
    const wasSeenRecently = (id: string): boolean =>
      (mesh?.pool.to(id)?.lastReceivedAtMs ?? Number.NEGATIVE_INFINITY) >= sinceMs
    const { refusals, turnedAway = 0 } = mesh?.pool.context.counters ?? {}
    const { label = 0, unencrypted = 0, undecryptable = 0, disallowed = 0 } = mesh?.eventLog.dropCounts ?? {}
    return {
      version: VERSION,
      probedBy: mesh?.udpProbes.seenSince(sinceMs) ?? [],
      linkedTo: this.#node.mesh
        .links()
        .map(({ nodeId }) => nodeId)
        .filter(wasSeenRecently),
      memory: memoryReportOf(this.#node),
      eviction: evictionReportOf(this.#node, this.#sizes),
      silentSeeds: mesh === undefined || mesh.members.isUp ? [] : mesh.readiness.silentSeeds,
      replicationFactor: this.#node.config.number('replication-factor'),
      placement: mesh === undefined ? 'single-primary' : this.#node.config.text('placement'),
      crossSlotRefusals: this.#node.statistics.crossSlotRefusals,
      unsaved: this.#node.config.unsaved,
      overridden: this.#node.config.overridden,
      weaknesses: weaknessesOf(this.#node.config, this.#node.users.summary),
      certificate: this.#certificate(),
      keyIds: mesh?.pool.context.identity.keys.ids ?? [],
      otherSecrets:
        (refusals?.secret ?? 0) + (refusals?.certificate ?? 0) + unencrypted + undecryptable + disallowed,
      otherVersions: refusals?.version ?? 0,
      otherMeshes: (refusals?.cluster ?? 0) + (refusals?.layout ?? 0) + label,
      turnedAway,
    }
  }

  #certificate(): OutputOf<'facts'>['certificate'] {
    const { certificates, mesh, ports } = this.#node
    if (certificates === undefined) return null
    const { current, problem } = certificates
    const { host, hostname, tlsPort } = mesh.nodes().find(({ isSelf }) => isSelf)!
    const announced = tlsPort === 0 ? [] : [hostname, host]
    return {
      expiresMs: current.expiresMs,
      problems: certificateProblems(current, problem, announced, ports.wallMs()),
    }
  }

  #slotsImporting(): number {
    return this.#mesh?.replication.missingCount ?? 0
  }

  #stats(): NodeStats {
    const { clients, config, mesh, ports, space, startedUs, statistics } = this.#node
    const uptimeMs = (ports.monotonicUs() - startedUs) / 1000
    return {
      version: VERSION,
      uptimeSeconds: Math.floor(uptimeMs / 1000),
      keys: space.totalKeyCount(),
      keysServed: this.#keysServed(),
      usedBytes: Math.round(space.usedBytes()),
      protectedBytes: space.protectedKeys?.bytes ?? 0,
      maxBytes: config.number('maxmemory'),
      residentBytes: ports.readProcess().residentBytes,
      cpuPercent: statistics.cpu.percent,
      clients: clients.count,
      opsPerSecond: statistics.correctedOpsPerSecond,
      latency: this.#latency.read(statistics.responseTimes.buckets, uptimeMs),
      slotsImporting: this.#slotsImporting(),
      slotsMigrating: this.#mesh?.replication.migratingCount ?? 0,
      isRebalancePaused: !config.is('rebalance'),
      hints: mesh.hints().reduce((sum, { count }) => sum + count, 0),
      disk: this.#diskStats(),
      repair: this.#repairStats(),
      ...(this.#mesh?.cacheReport() ?? { roundTripMs: null, replyCache: null }),
    }
  }

  #diskStats(): NodeStats['disk'] {
    const disk = this.#node.disk?.stats
    if (disk === undefined) return null
    const { damagedFiles, freeBytes, isFull, loading, logBytes, snapshotBytes, stalledMs } = disk
    return {
      usedBytes: snapshotBytes + logBytes,
      freeBytes,
      loadedPercent: loading?.percent ?? 100,
      isFull,
      isSlow: stalledMs > SLOW_SYNC_MS || disk.condition === 'slow' || disk.condition === 'stalled',
      condition: disk.condition,
      isWithdrawn: disk.isWithdrawn,
      hasCorruptFiles: damagedFiles().length > 0,
    }
  }

  /** Slots that are still pending count too, so that the total of the mesh does not dip at each failover. */
  #keysServed(): number {
    const { mesh, space } = this.#node
    let keys = 0
    for (const { first, last, owners } of mesh.ranges()) {
      const isPrimaryHere = owners[0] === 0
      if (isPrimaryHere) for (let slot = first; slot <= last; slot++) keys += space.index.countOf(slot)
    }
    return keys
  }

  #repairStats(): NodeStats['repair'] {
    return this.#mesh?.replication.repairSchedule.summary ?? { pending: 0, failed: 0, keysRepaired: 0 }
  }
}

const WINDOW_MS = 5000

interface Reading {
  readonly uptimeMs: number
  readonly total?: LatencyBuckets
}

/**
 * Computes recent percentiles from a cumulative histogram. Snapshots are taken only on read, so the first reading after
 * a gap covers the time since startup or an earlier reading.
 */
export class RecentLatency {
  #older: Reading = { uptimeMs: 0 }
  #newer: Reading = this.#older

  read(buckets: LatencyBuckets, uptimeMs: number): NodeStats['latency'] {
    if (uptimeMs - this.#newer.uptimeMs >= WINDOW_MS) {
      this.#older = this.#newer
      this.#newer = { uptimeMs, total: buckets.merged() }
    }
    const recent = buckets.merged(this.#older.total)
    if (recent.counts[0] === 0) return null
    const percentileMs = (quantile: number): number => Math.ceil(recent.percentileUs(0, quantile)) / 1000
    const overSeconds = Math.max(1, Math.round((uptimeMs - this.#older.uptimeMs) / 1000))
    return { p50Ms: percentileMs(0.5), p99Ms: percentileMs(0.99), overSeconds }
  }
}
