/**
 * Builds the sets of dependencies that node.ts passes to a mesh node's components. Each set holds only fully
 * constructed objects.
 */

import { joinAddress } from '../../../gossip/index.ts'
import type { Disk } from '../../disk/disk.ts'
import { MeshDisk, type MeshDiskDeps } from '../../disk/mesh-disk.ts'
import { RaftDisk, type RaftDiskDeps } from '../../disk/raft-disk.ts'
import { MeshTime } from '../../mesh/membership/mesh-time.ts'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { MeshContext } from '../../mesh/replication/context.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { MeshServices } from '../../mesh/services/services.ts'
import type { Clock, MeshClock } from '../../runtime/scheduling/clock.ts'
import { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { Tombstones } from '../../store/tombstones.ts'
import { Announcements, type AnnouncementsDeps } from '../../transport/announcements.ts'
import { PausableClock } from '../../transport/pausable-clock.ts'
import { Verbs } from '../../transport/verb-handlers.ts'
import type { Node } from '../standalone/node.ts'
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
    pauses: new PauseDetector(clock),
    meshTime: new MeshTime(clock, space.hlc),
    soon,
    tombstones,
  }
}

type ContextDeps = Pick<
  MeshServices,
  | 'clock'
  | 'effects'
  | 'handlers'
  | 'members'
  | 'node'
  | 'pauses'
  | 'pool'
  | 'roles'
  | 'settings'
  | 'space'
  | 'wake'
>

export function createContext(deps: ContextDeps, linkTo: AnnouncementsDeps['linkTo']): MeshContext {
  const { clock, effects, handlers, members, node, pauses, pool, roles, settings, space, wake } = deps
  return {
    selfId: settings.id,
    node,
    space,
    effects,
    roles,
    peers: pool,
    handlers,
    announcements: new Announcements({ handlers, linkTo, wake }),
    clock,
    pauses,
    wake,
    fingerprint: () => members.placement.fingerprint,
    isPeerAlive: (peerId) =>
      members.peerStatuses.mayHold(peerId) && !members.peerStatuses.isWithdrawn(peerId),
    isServing: () => node.statistics.isServing,
  }
}

/** The replication and routing components that mesh-wide features use. */
export function dataPathOf(replication: MeshReplication, routing: MeshRouting) {
  return {
    replication,
    logWriter: replication.logWriter,
    grantedLeases: replication.grantedLeases,
    routing,
    forwards: routing.forwardProtocol.forwards,
    primaryLease: routing.primaryLease,
    forwardProtocol: routing.forwardProtocol,
  }
}

type DiskDeps = Omit<MeshDiskDeps & RaftDiskDeps, 'copies' | 'host'> & {
  readonly replication: MeshReplication
}

export function createDisk(deps: DiskDeps, disk: Disk): MeshDisk {
  const { host, localCopies } = deps.replication
  return new MeshDisk({ ...deps, copies: localCopies }, disk, new RaftDisk({ ...deps, host }, disk))
}
