/**
 * Redirects clients to other nodes before this node leaves. Clients opt in with CLIENT MAINT_NOTIFICATIONS, as in Redis
 * Cloud; ioredis, redis-py, go-redis and Lettuce do so automatically. They receive `MOVING <sequence>
 * <seconds> <host:port>`, connect to that address, wait for pending replies, and close the old connection.
 *
 * They also replace their configured address by that one, for good. If it was that of a load balancer or a DNS name for all nodes, they
 * would then fail together with a single node. A node cannot tell which address a client has used, so it names another node only with
 * `client-handoff yes`. A client that asks for no address is notified without it, and reconnects to its own.
 *
 * This node waits only for clients that were notified, and does not close any connection itself.
 */
import type { Config } from '../../config/index.ts'
import type { Clock } from '../../runtime/scheduling/clock.ts'
import { hostIn, hostOf, isLoopbackHost, portOf } from './announced-address.ts'
import type { Clients } from './clients.ts'
import type { MeshInterface, NodeInfo } from './mesh-interface.ts'
import type { MovingEndpoint, Session } from './session.ts'

/** How long this node waits for clients to move. Also sent in the notification. */
const WAIT_SECONDS_MAX = 3
/** Some libraries check idle connections only at their next use: do not wait for a client that has been silent for this long. */
const IDLE_MS = 1000
/** The protocol does not say how to write an IPv6 address, and some clients split it at the first colon. */
const HAS_COLON = /:/
/**
 * node-redis opts in too, but cannot move safely as of 6.4. It forgets the selected database, keeps a cache that nobody invalidates,
 * and hangs for good when it next loses its connection. An ordinary reconnection has none of these problems.
 */
const NODE_REDIS = 'node-redis'

export interface HandoffPorts extends Pick<Clock, 'wallMs'> {
  random32(): number
}

export class ClientHandoff {
  readonly #clients: Clients
  readonly #config: Config
  readonly #mesh: () => MeshInterface
  readonly #ports: HandoffPorts
  readonly #notified = new Map<Session, number>()
  /** When the handoff began, or NaN if this node is not leaving. */
  #beganMs = Number.NaN
  #roundRobinIndex = 0
  #sequence = 0

  constructor(clients: Clients, config: Config, mesh: () => MeshInterface, ports: HandoffPorts) {
    this.#clients = clients
    this.#config = config
    this.#mesh = mesh
    this.#ports = ports
  }

  get isLeaving(): boolean {
    return !Number.isNaN(this.#beganMs)
  }

  /** An undefined `endpoint` unsubscribes the client. */
  subscribe(session: Session, endpoint: MovingEndpoint | undefined): void {
    session.movingEndpoint = endpoint
    if (this.isLeaving) this.#notify(session)
  }

  /** Starts the handoff. Returns the number of clients notified. */
  begin(): number {
    this.#beganMs = this.#ports.wallMs()
    this.#roundRobinIndex = this.#ports.random32() >>> 0
    for (const session of this.#clients.all()) this.#notify(session)
    return this.#notified.size
  }

  /** Call repeatedly, because a blocking command may have been in flight when the notification was sent. */
  endWaits(unblock: (session: Session) => boolean): void {
    for (const session of this.#notified.keys()) {
      if (session.wantsUnblock && session.isBlocked && unblock(session)) session.wantsUnblock = false
    }
  }

  /** How many notified clients are still connected and active. */
  waitingCount(): number {
    const nowMs = this.#ports.wallMs()
    // Absolute value, as the wall clock may have been set back.
    if (Math.abs(nowMs - this.#beganMs) >= WAIT_SECONDS_MAX * 1000) return 0
    let count = 0
    for (const [session, sinceMs] of this.#notified) {
      if (this.#clients.get(session.id) !== session) this.#notified.delete(session)
      else if (session.isBlocked || nowMs - Math.max(sinceMs, session.lastActiveMs) < IDLE_MS) count++
    }
    return count
  }

  #notify(session: Session): void {
    const { libName, movingEndpoint, subscriptions, writer } = session
    if (movingEndpoint === undefined || writer.protocol === 2 || libName.startsWith(NODE_REDIS)) return
    // A subscriber could miss messages while it moves, and must learn of that by a disconnect.
    if (subscriptions !== null) return
    const endpoint = movingEndpoint === 'nothing' ? undefined : this.#endpointFor(session, movingEndpoint)
    if (endpoint === undefined && movingEndpoint !== 'nothing') return
    writer.push(4)
    writer.bulkText('MOVING')
    writer.integer(++this.#sequence)
    writer.integer(WAIT_SECONDS_MAX)
    if (endpoint === undefined) writer.nil()
    else writer.bulkText(endpoint)
    session.connection.markDirty()
    this.#notified.set(session, this.#ports.wallMs())
  }

  /** Distributes clients round-robin over the remaining nodes, preferring those in this node's data center. */
  #endpointFor(session: Session, wanted: MovingEndpoint): string | undefined {
    if (!this.#config.is('client-handoff')) return undefined
    const nodes = this.#mesh().nodes()
    const staying = nodes.filter(
      (node) => isHandoffTarget(node, session) && endpointOf(node, session, wanted) !== undefined,
    )
    const dataCenter = dataCenterOf(nodes.find(({ isSelf }) => isSelf))
    const near = staying.filter((node) => dataCenterOf(node) === dataCenter)
    const eligible = near.length > 0 ? near : staying
    if (eligible.length === 0) return undefined
    return endpointOf(eligible[this.#roundRobinIndex++ % eligible.length]!, session, wanted)
  }
}

/** Can this client of a leaving node continue on that node? */
export function isHandoffTarget(node: NodeInfo, session: Session): boolean {
  const { circuit, health, isLinkUp, isReady, isSelf, status } = node
  const isHealthy = isReady && health === 'online' && isLinkUp && circuit !== 'open'
  // After a restart with its disk, a node may serve before gossip has admitted it again.
  const isStaying = status !== 'leaving' && status !== 'exiting'
  return !isSelf && isStaying && isHealthy && portOf(node, session) !== 0
}

/** Returns undefined if the client could not reach the node or parse its address. */
function endpointOf(node: NodeInfo, session: Session, wanted: MovingEndpoint): string | undefined {
  const host = hostOf(node, session)
  const candidates = [wanted === 'name' ? node.hostname : host, host, node.hostname]
  const endpoint = candidates.find((candidate) => candidate !== '' && !HAS_COLON.test(candidate))
  if (endpoint === undefined) return undefined
  const isUnreachable = isLoopbackHost(endpoint) && !isLoopbackHost(hostIn(session.connection.localAddress))
  return isUnreachable ? undefined : `${endpoint}:${portOf(node, session)}`
}

function dataCenterOf(node: NodeInfo | undefined): string {
  return node?.roles.find((role) => role.startsWith('dc-')) ?? ''
}
