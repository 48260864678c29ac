/**
 * The fourth step of the wiring: the features that involve every node, such as failure detection, pub/sub and the catalogs.
 */

import { MeshBusy } from '../../mesh/services/busy.ts'
import { ClockReports } from '../../mesh/services/clock-reports.ts'
import { MeshEventLog } from '../../mesh/services/event-log.ts'
import { FailureDetection } from '../../mesh/services/failure-detection.ts'
import { MeshObservers } from '../../mesh/services/observers.ts'
import { PrimaryAnnouncer } from '../../mesh/services/primary-announcer.ts'
import { MeshPubsub } from '../../mesh/services/pubsub.ts'
import { ReplicaWaits } from '../../mesh/services/replica-waits.ts'
import { MeshTracking } from '../../mesh/services/tracking.ts'
import { EdgeLinks } from '../edge/edge-links.ts'
import type { MeshReadiness } from '../readiness/readiness.ts'
import type { Base } from './base.ts'
import { createCatalogs } from './catalogs.ts'
import type { DataPath } from './data-path.ts'
import type { Topology } from './topology.ts'

/** Constructed later, so only callbacks may read them. */
interface LaterComponents {
  readonly eventLog: MeshEventLog
  readonly readiness: MeshReadiness
}

export type Services = ReturnType<typeof createServices>

export function createServices(base: Base, topology: Topology, dataPath: DataPath, mesh: LaterComponents) {
  const { clock, handlers, meshTime, node, pool, ports, profile, selfId, wake } = base
  const { announcements, edge, members, peerStatuses, roles } = topology
  const { forwardProtocol, replication, routing } = dataPath
  const { grantedLeases, logWriter } = replication
  const edgeLinks = new EdgeLinks({ clock, members, node, space: base.standalone.space })
  const busy = createBusy(base, topology, edgeLinks)
  const failureDetection = createFailureDetection(base, topology, dataPath, busy)
  const observers = createObservers(base, topology, dataPath)
  const pubsub = createPubsub(base, topology, dataPath, observers, mesh)
  const catalogs = createCatalogs(base, topology, dataPath, busy)
  const replicaWaits = new ReplicaWaits({
    clock,
    handlers,
    logWriter,
    members,
    node,
    peerStatuses,
    pool,
    replication,
    roles,
    selfId,
    wake,
    soon: ports.soon,
  })
  const tracking = new MeshTracking({
    clock,
    edge,
    forwardProtocol,
    grantedLeases,
    handlers,
    node,
    observers,
    pool,
    roles,
    routing,
    selfId,
    wake,
  })
  const primaryAnnouncer = new PrimaryAnnouncer({ members, node, peerStatuses, roles, selfId })
  const eventLog = createEventLog(base, topology, dataPath, mesh)
  const { comparesClocks } = profile
  const clockReports = new ClockReports({ announcements, clock, comparesClocks, eventLog, meshTime })
  return {
    busy,
    catalogs,
    clockReports,
    edgeLinks,
    eventLog,
    failureDetection,
    observers,
    primaryAnnouncer,
    pubsub,
    replicaWaits,
    tracking,
  }
}

function createBusy(base: Base, topology: Topology, edgeLinks: EdgeLinks): MeshBusy {
  const { clock, datagrams, handlers, node, pausableClock, pauses, pool, ports, settings } = base
  const { membership, memberSource, peerStatuses } = topology
  return new MeshBusy(
    {
      clock,
      datagrams,
      edgeLinks,
      handlers,
      membership,
      memberSource,
      node,
      pausableClock,
      pauses,
      peerStatuses,
      pool,
      settings,
    },
    ports.busyNotifier,
    ports.after,
  )
}

function createFailureDetection(
  base: Base,
  topology: Topology,
  { replication, routing }: DataPath,
  busy: MeshBusy,
): FailureDetection {
  const { clock, datagrams, node, pool, settings } = base
  const { membership, peerStatuses } = topology
  return new FailureDetection({
    busy,
    clock,
    datagrams,
    membership,
    node,
    peerStatuses,
    pool,
    replication,
    settings,
    hasBlockedClients: (peerId) => routing.blockingRequests.involves(peerId),
  })
}

function createObservers(base: Base, { edge }: Topology, dataPath: DataPath): MeshObservers {
  const { clock, handlers, node, pool, ports, selfId, wake } = base
  const { dispatch, effects, space, table } = base.standalone
  const { forwardProtocol, forwards } = dataPath
  return new MeshObservers(
    {
      clock,
      dispatch,
      edge,
      effects,
      forwardProtocol,
      forwards,
      handlers,
      node,
      pool,
      selfId,
      space,
      table,
      wake,
    },
    ports.after,
  )
}

function createPubsub(
  base: Base,
  topology: Topology,
  dataPath: DataPath,
  { counts }: MeshObservers,
  mesh: LaterComponents,
): MeshPubsub {
  const { clock, handlers, node, pauses, pool, profile, settings, wake } = base
  const { members, membership, peerStatuses, roles } = topology
  const { forwardProtocol, replication, routing } = dataPath
  const { grantedLeases, host, logWriter } = replication
  return new MeshPubsub({
    clock,
    counts,
    forwardProtocol,
    grantedLeases,
    handlers,
    members,
    membership,
    node,
    pauses,
    peerStatuses,
    pool,
    roles,
    routing,
    settings,
    wake,
    log: logWriter.messages,
    broadcastsMessages: profile.broadcastsMessages,
    term: () => host.shards.at(0)?.descriptor.configuration.term ?? 0,
    nameOf: (id) => mesh.eventLog.names.of(id),
  })
}

function createEventLog(
  base: Base,
  topology: Topology,
  { replication }: DataPath,
  mesh: LaterComponents,
): MeshEventLog {
  const { clock, node, pauses, settings } = base
  const { members, membership, memberSource, peerStatuses, roles } = topology
  return new MeshEventLog({
    clock,
    members,
    membership,
    memberSource,
    node,
    pauses,
    peerStatuses,
    replication,
    roles,
    settings,
    areAllSlotsAvailable: () => mesh.readiness.areAllSlotsAvailable,
  })
}
