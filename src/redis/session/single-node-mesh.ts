/**
 * Implements `MeshInterface` for a standalone node: one member that owns every slot. Values are read from the
 * configuration on each call. The placement is always `single-primary`, and its hash never changes.
 */
import { specificHost } from '../../config/bind.ts'
import type { Config } from '../../config/index.ts'
import { portsOf } from '../../config/ports.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { hostnameOf } from './announced-address.ts'
import { hexIdOf } from './hex-id.ts'
import type {
  FailoverRequest,
  FailoverResult,
  LinkStatus,
  LocalMeshView,
  MeshInterface,
  NodeInfo,
  PlacementStatus,
  RebalanceStatus,
  RepairState,
  SlotRange,
  SlotState,
  SlotStatus,
} from './mesh-interface.ts'
import { HEALTHY } from './mesh-interface.ts'
import type { Session } from './session.ts'

const PORT_MAX = 65535
const NOTHING: readonly never[] = []
const EVERY_SLOT: readonly SlotRange[] = [{ first: 0, last: SLOT_COUNT - 1, owners: [0] }]
const STANDALONE = 'this node is standalone'

export class SingleNodeMesh implements MeshInterface {
  readonly isOn = false
  readonly selfId: string
  readonly state = 'ok'
  readonly health = HEALTHY
  readonly slotsServed = SLOT_COUNT
  readonly slotsSuspect = 0
  readonly slotsFailed = 0
  readonly fingerprint: string
  readonly epoch = 1
  readonly faults = null
  readonly isFailingOver = false
  readonly #config: Config
  readonly #name: string
  readonly #listeningPort: () => number

  /** `runId` identifies a node without a configured name. The port is known only once the node listens. */
  constructor(config: Config, runId: string, listeningPort: () => number) {
    const name = config.text('id')
    this.#config = config
    this.#name = name === '' ? runId : name
    this.#listeningPort = listeningPort
    this.selfId = name === '' ? runId : hexIdOf(name)
    this.fingerprint = hexIdOf(this.selfId).slice(0, 16)
  }

  localView(): LocalMeshView {
    const none = { problem: undefined, awaited: NOTHING, peerIds: NOTHING, lost: NOTHING }
    const copies = { replicationFactor: this.#config.number('replication-factor'), copies: 1, spareOwners: 0 }
    return {
      isOn: false,
      meshId: '',
      unservedSlots: 0,
      discovery: undefined,
      otherMesh: null,
      historyConflict: null,
      ...none,
      ...copies,
    }
  }

  failureDomains(): readonly never[] {
    return NOTHING
  }

  placement(): PlacementStatus {
    return { mode: 'single-primary', phase: 'single-primary', primary: this.#name, standbys: NOTHING }
  }

  nodes(): readonly NodeInfo[] {
    return [this.#self()]
  }

  ranges(): readonly SlotRange[] {
    return EVERY_SLOT
  }

  links(): readonly LinkStatus[] {
    return NOTHING
  }

  messageCounts(): ReturnType<MeshInterface['messageCounts']> {
    return NOTHING
  }

  replicationOffset(): number {
    return 0
  }

  failureReports(nodeId: string): number | undefined {
    return nodeId === this.selfId ? 0 : undefined
  }

  explainSlot(slot: number): SlotStatus {
    return {
      slot,
      owners: [{ id: this.selfId, name: this.#name, health: 'online' }],
      primaryId: this.selfId,
      isServedHere: true,
      explanation: `${STANDALONE} and serves every slot`,
    }
  }

  slotState(): SlotState {
    return 'serving'
  }

  rebalanceStatus(): RebalanceStatus {
    return { state: 'idle', stats: [], ranges: NOTHING }
  }

  hints(): ReturnType<MeshInterface['hints']> {
    return NOTHING
  }

  /** There is no other owner to compare with. */
  repair(): number {
    return 0
  }

  repairState(): RepairState {
    return { stats: NOTHING, cycleTimes: NOTHING, owners: NOTHING }
  }

  events(): ReturnType<MeshInterface['events']> {
    return NOTHING
  }

  explainPartition(): string {
    return `${STANDALONE}: no partition is possible`
  }

  limits(): ReturnType<MeshInterface['limits']> {
    return []
  }

  stats(): ReturnType<MeshInterface['stats']> {
    return [
      ['mesh_enabled', 0],
      ['mesh_state', this.state],
      ['mesh_node_id', this.selfId],
      ['mesh_node_name', this.#name],
      ['mesh_nodes', 1],
      ['mesh_epoch', this.epoch],
      ['mesh_fingerprint', this.fingerprint],
    ]
  }

  meet(): string | undefined {
    return `ERR ${STANDALONE} and cannot join a mesh at run time: start it with --seeds host:busport`
  }

  forget(nodeId: string): string | undefined {
    return `ERR Unknown node ${nodeId}`
  }

  /** Nothing to do: a node without peers has no mesh to leave. */
  leave(): string | undefined {
    return undefined
  }

  reset(done: (error: string) => void): void {
    done(`ERR ${STANDALONE}, and has no mesh to leave`)
  }

  setPlacement({ writer }: Session): void {
    writer.error(`ERR ${STANDALONE}, and has no placement to change`)
  }

  failover(_request: FailoverRequest, done: (result: FailoverResult) => void): void {
    done({ refusal: `${STANDALONE}, and has no replica` })
  }

  #self(): NodeInfo {
    const config = this.#config
    const { busPort, httpPort, httpsPort, port, tlsPort } = portsOf(config, this.#listeningPort())
    const configured = config.text('cluster-announce-ip') || config.text('advertise')
    const host = configured || firstAddress(config.list('bind'))
    return {
      id: this.selfId,
      name: this.#name,
      host,
      listensOnAll: 0,
      hostname: config.text('cluster-announce-hostname') || hostnameOf(host),
      port: config.number('cluster-announce-port') || port,
      tlsPort: config.number('cluster-announce-tls-port') || tlsPort,
      busHost: host,
      busPort: config.number('cluster-announce-bus-port') || inRange(busPort),
      httpPort: inRange(httpPort),
      httpsPort: inRange(httpsPort),
      roles: config.list('roles'),
      status: 'up',
      health: 'online',
      isReady: true,
      isSelf: true,
      isLinkUp: true,
      circuit: 'none',
      responseTimeMs: 0,
      weight: config.number('virtual-nodes'),
      upNumber: 1,
      pingSentMs: 0,
      pongReceivedMs: 0,
    }
  }
}

/** The first specific address in `bind`; empty when the node listens on all addresses. */
function firstAddress(addresses: readonly string[]): string {
  return specificHost(addresses)?.replace(/^\[|\]$/g, '') ?? ''
}

/** 0 when the port would be out of range. */
function inRange(port: number): number {
  return port > PORT_MAX ? 0 : port
}
