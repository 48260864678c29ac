/**
 * The first step of the wiring: the parts of the standalone node, the clocks, and the transport.
 */

import { joinAddress } from '../../../gossip/index.ts'
import type { Disk } from '../../disk/disk.ts'
import type { MembersPorts, MeshMembers } from '../../mesh/membership/members.ts'
import { MeshTime } from '../../mesh/membership/mesh-time.ts'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { BusyPort, MeshBusy } from '../../mesh/services/busy.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { IDLE_PEER_TIMEOUT_MS } from '../../runtime/scheduling/timings.ts'
import { Tombstones } from '../../store/tombstones.ts'
import type { Zlib } from '../../transport/compression.ts'
import { MeshDatagrams } from '../../transport/datagrams.ts'
import type { MeshCheck } from '../../transport/link-ports.ts'
import { PausableClock } from '../../transport/pausable-clock.ts'
import { Pool } from '../../transport/pool.ts'
import type { PoolEvents } from '../../transport/pool-ports.ts'
import { Verbs } from '../../transport/verb-handlers.ts'
import type { WireLayer, Wires } from '../../transport/wires.ts'
import { edgePolicyOf } from '../edge/edge-policy.ts'
import type { Node } from '../standalone/node.ts'
import type { EventLoop } from './event-loop.ts'
import { linkCompression } from './link-compression.ts'
import { DATA_NODE, EDGE_NODE } from './profiles.ts'

export interface MeshNodePorts extends MembersPorts {
  readonly wires: Wires
  /** Encrypts relayed links end to end. Present if `wires` encrypts. */
  readonly relayEncryption?: WireLayer | undefined
  readonly busyNotifier: BusyPort
  /** Present with `appendonly yes`. Its contents have not been loaded yet. */
  readonly disk?: Disk | undefined
  /** Needed only with link-compression. */
  readonly zlib?: Zlib | undefined
  /**
   * Makes the node check, after every step, that what it has kept equals a fresh computation, and that the components which a flush
   * has skipped have no work. The simulator sets it.
   */
  readonly checksDerivedState?: boolean | undefined
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void
}

/** Constructed in later steps, so only callbacks may read them. */
interface LaterComponents {
  readonly busy: MeshBusy
  readonly linkEvents: PoolEvents
  readonly members: MeshMembers
  readonly meshCheck: MeshCheck
}

/** The methods of the mesh node that components call. */
interface Notifications {
  readonly loop: Pick<EventLoop, 'wake' | 'wakeForwards' | 'wakeLinks' | 'wakeLog'>
  /** Reports that the status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void
}

export type Base = ReturnType<typeof createBase>

/**
 * `pausableClock` measures request deadlines and stops while a node is busy; `meshTime` is the cluster-wide clock behind write
 * versions.
 */
export function createBase(
  standalone: Node,
  settings: MeshSettings,
  ports: MeshNodePorts,
  mesh: LaterComponents & Notifications,
) {
  const { space, state: node } = standalone
  const { monotonicMs, wallMs } = ports
  const { onMembers } = mesh
  const { wake, wakeForwards, wakeLinks, wakeLog } = mesh.loop
  const pausableClock = new PausableClock(monotonicMs)
  const after = node.pause.timers('data', ports.after)
  const clock: MeshClock = { after, monotonicMs, wallMs, pausableMs: () => pausableClock.nowMs() }
  const tombstones = new Tombstones(space, () => monotonicMs() * 1000)
  const busAddress = joinAddress(settings.host, settings.announcedBusPort)
  const handlers = new Verbs()
  const pauses = new PauseDetector(clock)
  const meshTime = new MeshTime(clock, space.hlc)
  const pool = createPool({ busAddress, clock, handlers, node, settings, wake: wakeLinks }, ports, mesh)
  const datagrams = new MeshDatagrams(
    {
      handlers,
      pool,
      settings,
      wake,
      onTunneled: (from, bytes) => {
        mesh.members.membership.onTurn()
        mesh.members.membership.onDatagram(from, bytes)
      },
      onDropped: (reason) => mesh.members.membership.messenger.counters.dropped[reason]++,
      onDatagramKeys: () => mesh.busy.onMembers(),
    },
    ports,
  )
  const profile = settings.isEdge ? EDGE_NODE : DATA_NODE
  return {
    busAddress,
    clock,
    datagrams,
    handlers,
    meshTime,
    node,
    onMembers,
    pausableClock,
    pauses,
    pool,
    ports,
    profile,
    settings,
    standalone,
    tombstones,
    wake,
    wakeForwards,
    wakeLog,
    selfId: settings.id,
  }
}

interface PoolDeps {
  readonly busAddress: string
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly node: NodeState
  readonly settings: MeshSettings
  wake(): void
}

function createPool(deps: PoolDeps, ports: MeshNodePorts, mesh: LaterComponents): Pool {
  const { cluster, id, isEdge, keys, layout } = deps.settings
  return new Pool({
    ports,
    wires: ports.wires,
    relayEncryption: ports.relayEncryption,
    meshes: {
      describeTo: (peer, dialedAddress) => mesh.meshCheck.describeTo(peer, dialedAddress),
      // An edge node belongs to no mesh, so it cannot conflict with this one.
      admits: (peer, peerMesh) => peer.isEdge || mesh.meshCheck.admits(peer, peerMesh),
    },
    edgePolicy: edgePolicyOf(deps.node),
    verbs: deps.handlers,
    pause: deps.node.pause,
    pausableMs: deps.clock.pausableMs,
    wake: deps.wake,
    identity: {
      cluster,
      id,
      generation: deps.node.startedMs,
      address: deps.busAddress,
      isEdge,
      isTracing: deps.node.spans !== null,
      keys,
      compression: linkCompression(deps.settings, ports.zlib),
      layout,
    },
    log: deps.node.log,
    isBusy: (peerId) => mesh.busy.isBusy(peerId),
    hasHeartbeat: (peerId) =>
      deps.clock.monotonicMs() - mesh.members.lastHeartbeatMs(peerId) < IDLE_PEER_TIMEOUT_MS,
    onFault: (error) => {
      throw error
    },
    events: {
      onLinkUp: (peerId, link) => mesh.linkEvents.onLinkUp(peerId, link),
      onLinkReplaced: (peerId, link) => mesh.linkEvents.onLinkReplaced?.(peerId, link),
      onLinkDown: (...args) => mesh.linkEvents.onLinkDown(...args),
      onUnreachable: (...args) => mesh.linkEvents.onUnreachable(...args),
    },
  })
}
