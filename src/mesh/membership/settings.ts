/**
 * Reads the mesh directives and derives the node's identity. See src/node/standalone/settings.ts for the directives of a standalone
 * node.
 */

import { createHash } from 'node:crypto'
import {
  type AgreementConfig,
  joinAddress,
  type MonitorConfig,
  ROLE_BYTES_MAX,
  type SplitBrainSettings,
  type SwimConfig,
} from '../../../gossip/index.ts'
import { type Config, meshWideFingerprints } from '../../config/index.ts'
import { groupPatterns } from '../../config/key-groups.ts'
import type { PlacementMode } from '../../config/placement-mode.ts'
import { portsOf } from '../../config/ports.ts'
import { DC_ROLE, roleValue } from '../../config/roles.ts'
import { splitBrainSettings } from '../../config/split-brain.ts'
import { type Announced, hostnameOf, listensOnAllOf } from '../../redis/session/announced-address.ts'
import { hexIdOf } from '../../redis/session/hex-id.ts'
import { edgeIdOf } from '../../transport/mesh-keys.ts'
import { type MeshSecret, meshSecret } from '../../transport/secret.ts'
import { readSeed } from '../../transport/seed-names.ts'

/** The default for virtual-nodes, which corresponds to weight 1. */
export const DEFAULT_VIRTUAL_NODES = 64
const DEFAULT_PRIORITY = 100
/** The smallest mesh that survives a failure. */
const EXPECTED_WITH_DNS = 3
/** Longer than the slowest expected round trip. After this timeout SWIM falls back to indirect pings. */
const PING_TIMEOUT_MS_MAX = 500
/** Missed heartbeats before a node is probed out of turn. Missed heartbeats alone never mark a node as failed. */
const MISSED_HEARTBEATS = { suspect: 3, dead: 5, evicted: 10 }

/** The address announced to clients. */
export interface ClientAddress extends Announced {
  readonly hostname: string
  /** 0 means the port that this node listens on. */
  readonly port: number
  /** 0 if the node has no TLS port. */
  readonly tlsPort: number
}

/** Settings of the failure detector and the split-brain strategy. */
export interface MembershipSettings {
  readonly swim: Partial<SwimConfig>
  readonly heartbeats: Partial<MonitorConfig>
  readonly agreement: Partial<AgreementConfig>
  readonly splitBrain: SplitBrainSettings
}

export interface MeshSettings extends MeshSecret {
  readonly cluster: string
  /** 40 hex characters. */
  readonly id: string
  /** The name given by the operator, or else the client address. */
  readonly name: string
  /** The host announced to peers. */
  readonly host: string
  /** The port that this node listens on for peers, and the port announced to them. */
  readonly busPort: number
  readonly announcedBusPort: number
  readonly client: ClientAddress
  readonly httpPort: number
  readonly httpsPort: number
  readonly roles: readonly string[]
  /** True with `virtual-nodes 0`: the node stores no data and is not a member (edge/edge-node.ts). */
  readonly isEdge: boolean
  /** The initial value if this node bootstraps the mesh. */
  readonly replicationFactor: number
  /** `bootstrap-expect`, or its default. */
  readonly expectedCount: number
  /**
   * Whether bootstrap waits for every seed. True with persistence, unless `bootstrap-expect` is set for a fixed seed
   * list.
   */
  readonly needsAllSeeds: boolean
  /** The initial mode if this node bootstraps the mesh. */
  readonly placement: PlacementMode
  /** The glob patterns of `key-groups`, which map related keys to the same slot without hash tags. */
  readonly keyGroups: readonly string[]
  /** Describes how keys map to slots. Two nodes only connect if their layouts match. */
  readonly layout: string
  /** The value of `link-compression`. */
  readonly compression: string
  readonly membership: MembershipSettings
  /** Hashes of the directives that must be equal on all nodes, and are fixed at start. */
  readonly configHashes: string
}

/**
 * - `nodeId`: a newly generated 40-character id, used by edge nodes.
 * - `boundHost`: the address to announce if none is configured.
 * - `bindHosts`: the hosts that the node listens on.
 * - `storedId`: the id persisted on disk, which survives an address change.
 */
export function meshSettings(
  config: Config,
  nodeId: string,
  port: number,
  boundHost: string,
  bindHosts: readonly string[] = [boundHost],
  storedId = '',
): MeshSettings {
  const name = config.text('id')
  const ports = portsOf(config, port)
  const busPort = Math.min(ports.busPort, 65535)
  const virtualNodes = config.number('virtual-nodes')
  const priority = config.number('replica-priority')
  const weightRole = virtualNodes === DEFAULT_VIRTUAL_NODES ? [] : [`${WEIGHT_ROLE}${virtualNodes}`]
  const priorityRole = priority === DEFAULT_PRIORITY ? [] : [`${PRIORITY_ROLE}${priority}`]
  const client = clientAddress(config, boundHost, bindHosts)
  const host = plainHost(config.text('advertise') || config.text('cluster-announce-ip') || boundHost)
  const announcedBusPort = config.number('cluster-announce-bus-port') || busPort
  const hasDnsSeed = config.list('seeds').some((seed) => readSeed(seed, busPort).usesAllAddresses)
  const keyGroups = groupPatterns(config.list('key-groups'))
  const secret = meshSecret(config)
  const edgeId = secret.edgeUser === undefined ? nodeId : edgeIdOf(nodeId, secret.edgeUser)
  return {
    cluster: config.text('mesh-name'),
    isEdge: virtualNodes === 0,
    // Edge ids are random, because instances of a serverless function share one configuration and thus one name. A data
    // node needs a stable id across restarts: other owners wait for its reply before serving a slot for which it may
    // have the newest data.
    id:
      virtualNodes === 0
        ? edgeId
        : (name === '' && storedId) || hexIdOf(name || joinAddress(host, announcedBusPort)),
    name: name === '' ? joinAddress(client.host, client.port || port || client.tlsPort) : name,
    host,
    busPort,
    announcedBusPort,
    client,
    httpPort: ports.httpPort,
    httpsPort: ports.httpsPort,
    roles: [...config.list('roles').map(fitRole), ...weightRole, ...priorityRole],
    ...secret,
    replicationFactor: config.number('replication-factor'),
    expectedCount: config.number('bootstrap-expect') || (hasDnsSeed ? EXPECTED_WITH_DNS : 1),
    needsAllSeeds: config.is('appendonly') && (hasDnsSeed || config.number('bootstrap-expect') === 0),
    placement: config.text('placement') as PlacementMode,
    keyGroups,
    layout: `the key groups '${keyGroups.join(' ')}'`,
    compression: config.text('link-compression'),
    membership: membershipSettings(config),
    configHashes: meshWideFingerprints(config, 'fixed'),
  }
}

/**
 * The cluster name used in gossip. It includes the key layout because datagrams have no handshake, so an incompatible
 * node could otherwise still join.
 */
export function gossipLabel({ cluster, layout }: MeshSettings): string {
  return createHash('sha256').update(`${cluster} ${layout}`).digest('hex')
}

/** Expects a configuration that has been checked (config/constraints.ts). */
export function membershipSettings(config: Config): MembershipSettings {
  const heartbeatMs = config.number('heartbeat-interval')
  const suspectMs = config.number('suspect-timeout')
  const crossDcMs = config.number('cross-dc-heartbeat-interval')
  return {
    swim: {
      probeIntervalMs: heartbeatMs,
      pingTimeoutMs: Math.min(PING_TIMEOUT_MS_MAX, Math.floor(Math.min(heartbeatMs, suspectMs) / 2)),
      probeTimeoutMs: suspectMs,
      suspicionMs: config.number('dead-timeout') - suspectMs,
      crossDcProbeIntervalMs: crossDcMs,
    },
    heartbeats: {
      heartbeatMs,
      sampleCount: config.number('heartbeat-sample'),
      suspectMs: heartbeatMs * MISSED_HEARTBEATS.suspect,
      deadMs: heartbeatMs * MISSED_HEARTBEATS.dead,
      evictMs: heartbeatMs * MISSED_HEARTBEATS.evicted,
      crossDcHeartbeatMs: crossDcMs,
      crossDcPauseMs: config.number('cross-dc-acceptable-pause'),
    },
    agreement: {
      crossDcMonitoredCount: config.number('cross-dc-connections'),
      crossDcProbability: config.number('cross-dc-gossip-percent') / 100,
    },
    splitBrain: splitBrainSettings(config),
  }
}

/** A node with a configured address is announced at that address only. */
function clientAddress(config: Config, boundHost: string, bindHosts: readonly string[]): ClientAddress {
  const configuredHost = config.text('cluster-announce-ip') || config.text('advertise')
  const host = plainHost(configuredHost || boundHost)
  return {
    host,
    hostname: config.text('cluster-announce-hostname') || hostnameOf(host),
    port: config.number('cluster-announce-port'),
    tlsPort: config.number('cluster-announce-tls-port') || config.number('tls-port'),
    listensOnAll: configuredHost === '' ? listensOnAllOf(bindHosts) : 0,
  }
}

function plainHost(host: string): string {
  return host.replace(/^\[|\]$/g, '')
}

const ROLE_HASH_LENGTH = 12

/** Shortens a role that is too long for gossip, as the name of a Kubernetes node can be. The hash keeps it unique. */
function fitRole(role: string): string {
  if (role.length <= ROLE_BYTES_MAX) return role
  return `${role.slice(0, ROLE_BYTES_MAX - ROLE_HASH_LENGTH - 1)}-${hexIdOf(role).slice(0, ROLE_HASH_LENGTH)}`
}

const WEIGHT_ROLE = 'points-'
const PRIORITY_ROLE = 'priority-'

export function weightOf(roles: readonly string[]): number {
  const virtualNodes = Number(roleValue(roles, WEIGHT_ROLE) ?? DEFAULT_VIRTUAL_NODES)
  return Number.isFinite(virtualNodes) && virtualNodes >= 0 ? virtualNodes / DEFAULT_VIRTUAL_NODES : 1
}

/** As in replica-priority: the lowest value comes first, and 0 last. */
export function priorityOf(roles: readonly string[]): number {
  const priority = Number(roleValue(roles, PRIORITY_ROLE) ?? DEFAULT_PRIORITY)
  return Number.isInteger(priority) && priority >= 0 ? priority : DEFAULT_PRIORITY
}

export function dcOf(roles: readonly string[]): string {
  return roleValue(roles, DC_ROLE) ?? ''
}
