/**
 * Builds the sets of dependencies that node.ts passes to a mesh node's components. Each set holds only fully
 * constructed objects.
 */

import { joinAddress } from '../../gossip/index.ts'
import { type ColdStartDeps, ColdStartRecovery } from '../disk/cold-start-recovery.ts'
import type { Disk } from '../disk/disk.ts'
import { DiskMajority, type DiskMajorityDeps } from '../disk/disk-majority.ts'
import { LegacyDisk, type LegacyDiskDeps } from '../disk/legacy-disk.ts'
import { MeshDisk, type MeshDiskDeps } from '../disk/mesh-disk.ts'
import { RaftDisk, type RaftDiskDeps } from '../disk/raft-disk.ts'
import type { ReplicationCore } from '../membership/replication-core.ts'
import type { MeshServices } from '../membership/services.ts'
import type { MeshSettings } from '../membership/settings.ts'
import type { Node } from '../node/node.ts'
import { MeshTime } from '../replication/clocks/mesh-time.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import type { Clock, MeshClock } from '../scheduling/clock.ts'
import { Tombstones } from '../store/tombstones.ts'
import { PausableClock } from '../transport/pausable-clock.ts'
import { Verbs } from '../transport/verb-handlers.ts'
import type { RaftCore } from './raft-core.ts'
import type { MeshReplication } from './replication.ts'
import type { MeshRouting } from './routing.ts'

/**
 * The components of the standalone node, and the state that depends on no other mesh component. `pausableClock`
 * measures request deadlines and stops while a node is busy; `meshTime` is the cluster-wide clock behind write
 * versions.
 */
export function createBase(node: Node, settings: MeshSettings, ports: Clock & Pick<MeshServices, 'soon'>) {
  const { dispatch, effects, executor, snapshots, space, state, table } = node
  const { monotonicMs, soon, wallMs } = ports
  const pausableClock = new PausableClock(monotonicMs)
  const after = state.pause.timers('data', ports.after)
  const clock: MeshClock = { after, monotonicMs, wallMs, pausableMs: () => pausableClock.nowMs() }
  const tombstones = new Tombstones(space, () => monotonicMs() * 1000)
  tombstones.keepsExpired = true
  tombstones.limits.ageMsMin = state.config.number('tombstones-min-age') * 1000
  return {
    node: state,
    dispatch,
    effects,
    executor,
    snapshots,
    space,
    table,
    settings,
    busAddress: joinAddress(settings.host, settings.announcedBusPort),
    handlers: new Verbs(),
    clock,
    pausableClock,
    meshTime: new MeshTime(clock, space.hlc),
    soon,
    tombstones,
  }
}

type ContextDeps = Pick<
  MeshServices,
  'clock' | 'effects' | 'handlers' | 'members' | 'node' | 'pool' | 'roles' | 'settings' | 'space' | 'wake'
>

export function createContext(deps: ContextDeps): MeshContext {
  const { clock, effects, handlers, members, node, pool, roles, settings, space, wake } = deps
  return {
    selfId: settings.id,
    isEdge: settings.isEdge,
    node,
    space,
    effects,
    roles,
    peers: pool,
    handlers,
    clock,
    wake,
    fingerprint: () => members.placement.fingerprint,
    isPeerAlive: (peerId) =>
      members.peerStatuses.mayHold(peerId) && !members.peerStatuses.isWithdrawn(peerId),
    isServing: () => node.statistics.isServing,
  }
}

/** Either `legacy` or `raft` is set, and `core` presents it to the other components. */
export interface Cores {
  readonly core: ReplicationCore
  readonly legacy: MeshReplication | undefined
  readonly raft: RaftCore | undefined
}

/** The replication and routing components that mesh-wide features use. `databaseOrder` is the SWAPDB mapping. */
export function dataPathOf({ core, legacy, raft }: Cores, routing: MeshRouting) {
  return {
    core,
    legacy,
    raft,
    batches: core.batches,
    leases: core.leases,
    recovery: legacy?.recovery,
    routing,
    databaseOrder: routing.scatterGather.databases.order,
    forwards: routing.requests.forwards,
    lease: routing.lease,
    requests: routing.requests,
  }
}

type LegacyParts =
  | 'atomic'
  | 'batches'
  | 'claims'
  | 'migrating'
  | 'past'
  | 'placementSwitch'
  | 'recovery'
  | 'replication'
type PersistenceDeps = Omit<
  MeshDiskDeps & LegacyDiskDeps & DiskMajorityDeps & ColdStartDeps & RaftDiskDeps,
  LegacyParts | 'coldStart' | 'history' | 'host' | 'storedRoster'
>

export interface Persistence {
  readonly disk?: MeshDisk
  /** The other components belong to the legacy core. A node without a disk needs two of them, because its peers may have one. */
  readonly legacyDisk?: LegacyDisk
  readonly coldStart?: ColdStartRecovery
  readonly diskMajority?: DiskMajority
}

export function createPersistence(deps: PersistenceDeps & Cores, disk: Disk | undefined): Persistence {
  const { legacy, raft } = deps
  if (raft === undefined) return createLegacyPersistence(deps, legacy!, disk)
  if (disk === undefined) return {}
  const recovery = {
    get missingCount() {
      return raft.missingCount
    },
    get pendingCount() {
      return Math.max(raft.localCopies.laggingCount, raft.missingCount)
    },
  }
  return { disk: new MeshDisk({ ...deps, recovery }, disk, new RaftDisk({ ...deps, host: raft.host }, disk)) }
}

function createLegacyPersistence(
  meshDeps: PersistenceDeps,
  replication: MeshReplication,
  disk: Disk | undefined,
): Persistence {
  const { atomic, claims, migrating, past, placementSwitch, recovery, writes } = replication
  const deps = {
    ...meshDeps,
    atomic,
    claims,
    migrating,
    past,
    placementSwitch,
    recovery,
    replication,
    batches: writes.batches,
  }
  const diskMajority = new DiskMajority(deps, disk?.log)
  const { history } = diskMajority
  const coldStart = new ColdStartRecovery({
    ...deps,
    history,
    storedRoster: () => disk?.manifest.current?.roll ?? null,
  })
  if (disk === undefined) return { diskMajority, coldStart }
  const legacyDisk = new LegacyDisk({ ...deps, coldStart, history }, disk)
  return { diskMajority, coldStart, legacyDisk, disk: new MeshDisk(deps, disk, legacyDisk) }
}
