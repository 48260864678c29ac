/**
 * The last step of the wiring: the disk, and the components that watch the whole node and act on it, such as readiness, management
 * and failover.
 */

import type { Disk } from '../../disk/disk.ts'
import { MeshDisk } from '../../disk/mesh-disk.ts'
import { RaftDisk } from '../../disk/raft-disk.ts'
import type { MissCount } from '../../redis/stats/miss-reasons.ts'
import type { MeshCheck } from '../../transport/link-ports.ts'
import { AutomaticForget } from '../control/automatic-forget.ts'
import { OtherMeshes } from '../control/other-meshes.ts'
import { RelayedLinks } from '../control/relayed-links.ts'
import { SentinelClients } from '../control/sentinel-clients.ts'
import { EdgeMeshCheck } from '../edge/edge-mesh-check.ts'
import { EdgeReporter, EdgeReports } from '../edge/edge-reports.ts'
import { AutomaticFailover } from '../failover/automatic-failover.ts'
import { Failover } from '../failover/failover.ts'
import type { ManagedMesh } from '../management/agent.ts'
import type { CacheReport } from '../management/cache-reports.ts'
import type { CacheStatusDeps } from '../management/cache-status.ts'
import { cacheReportOf, missCountsOf } from '../management/cache-status.ts'
import { Management } from '../management/management.ts'
import { UdpProbes } from '../management/udp-probes.ts'
import { MeshReadiness } from '../readiness/readiness.ts'
import type { Base } from './base.ts'
import type { DataPath } from './data-path.ts'
import type { EventLoop } from './event-loop.ts'
import type { Services } from './services.ts'
import type { Topology } from './topology.ts'

/** Constructed later, so only callbacks may read them. */
interface LaterComponents extends CacheStatusDeps {
  readonly loop: EventLoop
  readonly management: Management
  readonly readiness: MeshReadiness
}

/** The results of the earlier steps. */
interface Built {
  readonly base: Base
  readonly topology: Topology
  readonly dataPath: DataPath
  readonly services: Services
}

export function createControllers(built: Built, mesh: LaterComponents) {
  const { base, topology, dataPath, services } = built
  const { clock, datagrams, handlers, node, pauses, pool, ports, selfId, wake } = base
  const { edge, members, membership, peerStatuses, roles } = topology
  const { replication } = dataPath
  const { eventLog } = services
  const { table } = base.standalone
  const relayedLinks = new RelayedLinks({ eventLog, peerStatuses, pool })
  const udpProbes = new UdpProbes({ clock, datagrams, peerStatuses, selfId })
  const disk = ports.disk && createDisk(built, ports.disk)
  const otherMeshes = createOtherMeshes(built, disk, mesh)
  const readiness = createReadiness(built, disk, otherMeshes, mesh)
  const sentinelClients = new SentinelClients({ handlers, node, pool, readiness, selfId, table, wake })
  const meshCheck: MeshCheck = edge ? new EdgeMeshCheck(otherMeshes.seedCheck) : otherMeshes
  const management = createManagement(built, { otherMeshes, readiness, relayedLinks, udpProbes }, mesh)
  const automaticForget = edge
    ? undefined
    : new AutomaticForget({ eventLog, management, members, node, readiness, replication })
  const placementController = new base.profile.Placement({
    eventLog,
    management,
    members,
    membership,
    node,
    peerStatuses,
    readiness,
    replication,
    roles,
  })
  const failover = createFailover(built, disk)
  const automaticFailover = new AutomaticFailover({
    eventLog,
    failover,
    members,
    node,
    pauses,
    peerStatuses,
    pool,
    replication,
    roles,
    selfId,
  })
  return {
    automaticFailover,
    automaticForget,
    disk,
    failover,
    management,
    meshCheck,
    otherMeshes,
    placementController,
    readiness,
    relayedLinks,
    sentinelClients,
    udpProbes,
  }
}

function createDisk({ base, topology, dataPath, services }: Built, disk: Disk): MeshDisk {
  const { busAddress, clock, node, pool, ports, selfId, settings, wake } = base
  const { effects } = base.standalone
  const { members, membership, peerStatuses, roles } = topology
  const { host, localCopies } = dataPath.replication
  const { catalogs, eventLog } = services
  const raftDisk = new RaftDisk(
    { clock, effects, eventLog, host, members, membership, node, pool, selfId },
    disk,
  )
  return new MeshDisk(
    {
      busAddress,
      clock,
      eventLog,
      members,
      node,
      peerStatuses,
      pool,
      roles,
      selfId,
      settings,
      wake,
      copies: localCopies,
      directives: catalogs.directives,
      soon: ports.soon,
    },
    disk,
    raftDisk,
  )
}

function createOtherMeshes(built: Built, disk: MeshDisk | undefined, mesh: LaterComponents): OtherMeshes {
  const { clock, node, onMembers, pool, ports } = built.base
  const { edge, membership, peerStatuses } = built.topology
  const { forwards, replication } = built.dataPath
  const { eventLog } = built.services
  return new OtherMeshes({
    clock,
    disk,
    edge,
    eventLog,
    forwards,
    membership,
    node,
    onMembers,
    peerStatuses,
    pool,
    replication,
    soon: ports.soon,
    hasQuorum: () => mesh.readiness.hasQuorum,
    onDissolving: (meshId) => mesh.management.dissolveEverywhere(meshId, () => {}),
  })
}

function createReadiness(
  built: Built,
  disk: MeshDisk | undefined,
  otherMeshes: OtherMeshes,
  mesh: LaterComponents,
): MeshReadiness {
  const { clock, node, pool, selfId, settings } = built.base
  const { announcements, edge, members, membership, memberSource, peerStatuses, roles } = built.topology
  const { replication, routing } = built.dataPath
  const { eventLog } = built.services
  return new MeshReadiness({
    announcements,
    clock,
    disk,
    edge,
    eventLog,
    members,
    membership,
    memberSource,
    node,
    otherMeshes,
    peerStatuses,
    pool,
    replication,
    roles,
    routing,
    selfId,
    settings,
    expediteTick: () => mesh.loop.expediteTick(),
  })
}

function createManagement(
  built: Built,
  controllers: Pick<ManagedMesh, 'otherMeshes' | 'readiness' | 'relayedLinks' | 'udpProbes'>,
  mesh: LaterComponents,
): Management {
  const { clock, handlers, node, pool, ports, settings } = built.base
  const { edge, members, membership, roles } = built.topology
  const { eviction, replication } = built.dataPath
  const { clockReports, edgeLinks, eventLog } = built.services
  const { otherMeshes, readiness, relayedLinks, udpProbes } = controllers
  const cacheReport = (): CacheReport => cacheReportOf(mesh)
  const missCounts = (): MissCount[] => missCountsOf(mesh)
  const edgeReports = edge
    ? new EdgeReporter({ cacheReport, edge, handlers, missCounts, node, pool, settings }, ports)
    : new EdgeReports({ edgeLinks, handlers, node }, ports)
  return new Management(
    node,
    {
      cacheReport,
      clock,
      clockReports,
      edgeReports,
      eventLog,
      eviction,
      handlers,
      members,
      membership,
      missCounts,
      otherMeshes,
      pool,
      readiness,
      relayedLinks,
      replication,
      roles,
      settings,
      udpProbes,
      possibleLossMs: () => members.possibleLossMs,
    },
    ports,
  )
}

function createFailover(built: Built, disk: MeshDisk | undefined): Failover {
  const { clock, handlers, node, pauses, pool, selfId, wake } = built.base
  const { isPeerAlive, members, membership, peerStatuses, roles } = built.topology
  const { replication } = built.dataPath
  const { eventLog } = built.services
  return new Failover({
    clock,
    eventLog,
    handlers,
    isPeerAlive,
    members,
    membership,
    node,
    pauses,
    peerStatuses,
    pool,
    replication,
    roles,
    selfId,
    wake,
    logWriter: replication.logWriter,
    peers: pool,
    syncMs: () => disk?.failover.monitor.syncMs ?? 0,
  })
}
