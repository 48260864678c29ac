/**
 * The pure logic behind `hypercache mesh`: derives each node's arguments from one command line, decides what to do when
 * a node exits, and formats the messages. supervise.ts spawns the processes.
 *
 * Node i listens on port + i, bus port + i and HTTP port + i. Every node gets all bus addresses as seeds, so one node
 * bootstraps the mesh on the first start and a restarted node rejoins it. When joining an existing mesh, a node's seeds
 * exclude its own address, so it never bootstraps.
 */

import { joinAddress } from '../../gossip/index.ts'
import { specificHost } from '../config/bind.ts'
import { maxmemoryWithin } from '../config/container-memory.ts'
import { upstashVariables } from '../config/http-tokens.ts'
import { type Config, type Loaded, withoutSecrets } from '../config/index.ts'
import { isTlsOnly, portsOf } from '../config/ports.ts'
import { fromLatin1 } from '../config/tokens.ts'

/** Flags of `hypercache mesh` that `hypercache start` does not have. */
export const OWN_FLAGS: readonly string[] = ['nodes']
/** The message that a node sends to its parent process, over their IPC channel, when it is ready. */
export const READY = 'ready'
/** The message that asks a node to shut down gracefully. On Windows, any signal would kill it at once. */
export const STOP = 'stop'
/** Flags that are set per node instead of being passed through. */
const PER_NODE_FLAGS: readonly string[] = [
  'nodes',
  'id',
  'port',
  'bus-port',
  'http-port',
  'tls-port',
  'https-port',
  'seeds',
  'mesh',
  'dir',
  'unixsocket',
]
export const NODES_DEFAULT = '3'
export const NODES_MAX = 64
export const NODE_COUNT_ERROR = `--nodes: argument must be a number from 1 to ${NODES_MAX}`
const PORT_MAX = 65535
export const LOOPBACK = '127.0.0.1'

/** Exponential backoff for restarting a node that keeps exiting. */
const RESTART_MS = 500
const RESTART_MS_MAX = 30_000
/** A run of at least this length resets the backoff. */
const STABLE_UPTIME_MS = 60_000

export interface PlannedNode {
  readonly name: string
  /** The address at which this process reaches the node. */
  readonly host: string
  readonly port: number
  /** Undefined with `--http no`. */
  readonly httpUrl: string | undefined
  readonly argv: readonly string[]
  /** How many primaries the node sees once the mesh has formed: one, or all nodes in sharded mode (`placement sharded`). */
  readonly primaryCount: number
}

export interface LocalMesh {
  readonly nodes: readonly PlannedNode[]
  /** Secrets for all nodes. They are not passed as arguments, because other users of the machine can read those. */
  readonly environment: Readonly<Record<string, string>>
  readonly errors: readonly string[]
}

/** `isTerminal` is true if the nodes' output ends up on a terminal, even though each node writes to a pipe. */
export function planLocalMesh(argv: readonly string[], loaded: Loaded, isTerminal: boolean): LocalMesh {
  const { config } = loaded
  const errors = [...loaded.errors]
  const count = parseNodeCount(loaded.own.get('nodes') ?? NODES_DEFAULT)
  if (count === 0) errors.push(NODE_COUNT_ERROR)
  const first = portsOf(config)
  errors.push(...portErrors(config, count))
  if (errors.length > 0) return { nodes: [], environment: {}, errors }
  const host = hostOf(config.list('bind'))
  const buses = Array.from({ length: count }, (_, i) => joinAddress(host, first.busPort + i))
  const externalSeeds = config.list('seeds')
  const { args, environment } = withoutSecrets(withoutPerNodeFlags(argv))
  const shared = [...args, ...defaultFlags(config, isTerminal)]
  if (loaded.containerBytes !== undefined) {
    const share = maxmemoryWithin(loaded.containerBytes, count)
    shared.push('--maxmemory', share)
    if (config.source('memory-cap') === 'default') shared.push('--memory-cap', share)
  }
  const primaryCount = config.text('placement') === 'sharded' ? count : 1
  const socketPath = fromLatin1(config.text('unixsocket'))
  const nodes = buses.map((bus, i): PlannedNode => {
    const name = `${config.text('id') || 'node'}-${i + 1}`
    const ports = firstPorts(config).flatMap(([flag, port]) => [`--${flag}`, `${port + i}`])
    const nodeFlags = ['--id', name, ...ports, ...(isTlsOnly(config) ? ['--port', '0'] : []), '--mesh', 'yes']
    if (config.source('unixsocket') !== 'default')
      nodeFlags.push('--unixsocket', socketPath && socketPathOf(socketPath, i))
    const seeds =
      externalSeeds.length === 0 ? buses : [...externalSeeds, ...buses.filter((address) => address !== bus)]
    const dir = isPersistent(config) ? ['--dir', `${fromLatin1(config.text('dir'))}/${name}`] : []
    if (dir.length > 0 && !config.is('appendonly')) dir.push('--appendonly', 'yes')
    const argv = ['start', ...shared, ...nodeFlags, ...dir, '--seeds', seeds.join(',')]
    const [scheme, httpPort] = first.httpPort === 0 ? ['https', first.httpsPort] : ['http', first.httpPort]
    const httpUrl = config.is('http') ? `${scheme}://${joinAddress(host, httpPort + i)}` : undefined
    return { name, host, port: (first.port || first.tlsPort) + i, httpUrl, argv, primaryCount }
  })
  return { nodes, environment, errors }
}

/** The `--dir` flag implies persistence, but `dir` in a redis.conf does not. */
function isPersistent(config: Config): boolean {
  return (
    config.is('appendonly') || (config.source('dir') === 'flag' && config.source('appendonly') === 'default')
  )
}

/** Returns the first node's ports with their flag names. */
function firstPorts(config: Config): [flag: string, port: number][] {
  const { busPort, httpPort, httpsPort, port, tlsPort } = portsOf(config)
  const all = {
    port,
    'bus-port': busPort,
    'http-port': httpPort,
    'tls-port': tlsPort,
    'https-port': httpsPort,
  }
  return Object.entries(all).filter(([, number]) => number !== 0)
}

/** Parses the value of `--nodes`. Returns 0 if it is invalid. */
export function parseNodeCount(text: string): number {
  const count = /^[0-9]{1,4}$/.test(text) ? Number(text) : 0
  return count <= NODES_MAX ? count : 0
}

function portErrors(config: Config, count: number): string[] {
  if (config.number('port') === 0 && !isTlsOnly(config))
    return ['--port: argument must be the port of the first node, not 0']
  const ranges = firstPorts(config)
  const errors: string[] = []
  for (const [i, [name, from]] of ranges.entries()) {
    const last = from + count - 1
    if (last > PORT_MAX) errors.push(`--${name}: ${from} to ${last} are not ports: at most ${PORT_MAX}`)
    for (const [other, start] of ranges.slice(i + 1)) {
      const isDisjoint = Math.abs(start - from) >= count
      if (!isDisjoint) errors.push(`--${name}, --${other}: the nodes would need the same ports`)
    }
  }
  return errors
}

/** Removes the per-node flags, keeping all other arguments including a leading file name. */
function withoutPerNodeFlags(argv: readonly string[]): string[] {
  const kept: string[] = []
  let isKept = true
  for (const arg of argv) {
    if (arg.startsWith('--')) isKept = !PER_NODE_FLAGS.includes(arg.slice(2).split('=')[0]!.toLowerCase())
    if (isKept) kept.push(arg)
  }
  return kept
}

/** Default flags for all nodes, where the user has not set them. */
function defaultFlags(config: Config, isTerminal: boolean): string[] {
  const args: string[] = []
  if (isTerminal && config.text('log-format') === 'auto') args.push('--log-format', 'pretty')
  // Without a secret only local peers may connect, and without a password only local clients, so announce the loopback
  // address.
  const allowsRemoteAccess = config.text('mesh-secret') !== '' && config.text('requirepass') !== ''
  const hasAddress = config.text('advertise') !== '' || specificHost(config.list('bind')) !== undefined
  if (!allowsRemoteAccess && !hasAddress) args.push('--advertise', LOOPBACK)
  return args
}

/** The first node keeps the configured path, so that clients of a single Redis need no change. */
export function socketPathOf(path: string, index: number): string {
  return index === 0 ? path : `${path}.${index + 1}`
}

/** The address at which this machine reaches a node with this `bind`. */
export function hostOf(bind: readonly string[]): string {
  return specificHost(bind) ?? LOOPBACK
}

export type ExitAction =
  /** The node shut down on request. It is not restarted, and the others keep running. */
  | { readonly kind: 'gone' }
  /** The mesh cannot start with this configuration, so all nodes are stopped. */
  | { readonly kind: 'failed' }
  | { readonly kind: 'restart'; readonly delayMs: number }

/** `earlyExits` is the number of consecutive short runs before this one. */
export function actionAfterExit(code: number | null, hasMeshFormed: boolean, earlyExits: number): ExitAction {
  if (code === 0) return { kind: 'gone' }
  if (!hasMeshFormed && (code === 1 || code === 2)) return { kind: 'failed' }
  return { kind: 'restart', delayMs: Math.min(RESTART_MS * 2 ** earlyExits, RESTART_MS_MAX) }
}

export function isEarlyExit(uptimeMs: number): boolean {
  return uptimeMs < STABLE_UPTIME_MS
}

/** True if the CLUSTER INFO reply reports state ok and at least the given numbers of nodes and primaries. */
export function isMeshFormed(clusterInfo: string, count: number, primaryCount: number): boolean {
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(clusterInfo)?.[1] ?? 0)
  const isOk = /^cluster_state:ok\r?$/m.test(clusterInfo)
  return isOk && field('cluster_known_nodes') >= count && field('cluster_size') >= primaryCount
}

export function readyText(nodes: readonly PlannedNode[], config: Config): string {
  const [first, last] = [nodes[0]!, nodes.at(-1)!]
  const where = first === last ? `port ${first.port}` : `ports ${first.port} to ${last.port}`
  const at = (isTlsOnly(config) ? '--tls ' : '') + (first.host === LOOPBACK ? '' : `-h ${first.host} `)
  return [
    `the mesh is ready: ${nodes.length} ${first === last ? 'node' : 'nodes'} on ${where}; any of them serves all keys`,
    `connect with: redis-cli ${at}-p ${first.port}   (cluster-aware clients: redis-cli ${at}-c -p ${last.port})`,
    ...(first.httpUrl === undefined
      ? []
      : [`REST: ${upstashVariables(first.httpUrl, config)}`, `see it in a browser: ${first.httpUrl}/`]),
    'Ctrl-C stops all nodes',
  ].join('\n')
}
