/**
 * Wires the catalogs, which every node has a copy of: directives, users, used signatures, scripts and functions. A new link gets them
 * in the order in which they are constructed.
 */

import type { MeshBusy } from '../../mesh/services/busy.ts'
import { MeshCatalogs } from '../../mesh/services/catalogs/catalogs.ts'
import { MeshDirectives } from '../../mesh/services/catalogs/directives.ts'
import { OrderedChanges } from '../../mesh/services/catalogs/ordered-changes.ts'
import { MeshScripts } from '../../mesh/services/catalogs/scripts.ts'
import { UsedSignatures } from '../../mesh/services/catalogs/used-signatures.ts'
import { MeshUsers } from '../../mesh/services/catalogs/users.ts'
import type { Base } from './base.ts'
import type { DataPath } from './data-path.ts'
import type { Topology } from './topology.ts'

export function createCatalogs(base: Base, topology: Topology, dataPath: DataPath, busy: MeshBusy) {
  const { clock, handlers, node, pool, ports, settings, wake } = base
  const { dispatch } = base.standalone
  const { sharesConfiguration } = base.profile
  const { members, membership, memberSource, peerStatuses, roles } = topology
  const catalogs = createRegistry(base, topology, dataPath)
  const order = createOrder(base, topology, dataPath, catalogs)
  const directives = new MeshDirectives({
    catalogs,
    clock,
    members,
    membership,
    node,
    order,
    pool,
    settings,
    sharesConfiguration,
  })
  // After the directives, so that logins never precede requirepass.
  const users = new MeshUsers({
    catalogs,
    clock,
    dispatch,
    memberSource,
    node,
    peerStatuses,
    pool,
    roles,
    settings,
    sharesConfiguration,
  })
  const usedSignatures = new UsedSignatures(node.memory, ports.wallMs, { catalogs, handlers, pool, wake })
  const scripts = createScripts(base, topology, dataPath, catalogs, busy)
  return { directives, scripts, usedSignatures, users, orderedChanges: order, registry: catalogs }
}

function createRegistry(base: Base, { membership, roles }: Topology, dataPath: DataPath): MeshCatalogs {
  const { clock, handlers, meshTime, node, pool, settings, wake } = base
  const { catalogFrameBytes, OrderedSync } = base.profile
  const { forwards, replication } = dataPath
  return new MeshCatalogs({
    catalogFrameBytes,
    clock,
    forwards,
    handlers,
    membership,
    meshTime,
    node,
    OrderedSync,
    pool,
    replication,
    roles,
    settings,
    wake,
  })
}

function createOrder(
  base: Base,
  { roles }: Topology,
  dataPath: DataPath,
  catalogs: MeshCatalogs,
): OrderedChanges {
  const { clock, node, pool, settings, wake } = base
  const { replication, routing } = dataPath
  const { logWriter } = replication
  return new OrderedChanges({
    catalogs,
    clock,
    logWriter,
    node,
    pool,
    replication,
    roles,
    routing,
    settings,
    wake,
  })
}

function createScripts(
  base: Base,
  { members, roles }: Topology,
  { forwardProtocol, replication }: DataPath,
  catalogs: MeshCatalogs,
  busy: MeshBusy,
): MeshScripts {
  const { clock, handlers, node, pool, wake } = base
  const { dispatch, executor, table } = base.standalone
  return new MeshScripts({
    busy,
    catalogs,
    clock,
    dispatch,
    executor,
    forwardProtocol,
    handlers,
    members,
    node,
    pool,
    replication,
    roles,
    table,
    wake,
  })
}
