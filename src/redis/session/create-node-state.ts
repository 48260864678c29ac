/**
 * Creates and wires up the `NodeState` that all sessions of a new node share.
 */

import type { ConnectionStats } from '../../../resp/index.ts'
import { NEAR_LIMIT_SHARE } from '../../config/container-memory.ts'
import type { Config } from '../../config/index.ts'
import type { Log } from '../../runtime/log/log.ts'
import { IdleMode } from '../../runtime/scheduling/idle-mode.ts'
import { Pause } from '../../runtime/scheduling/pause.ts'
import { Pressure } from '../../runtime/scheduling/pressure.ts'
import { Spans } from '../../runtime/tracing/spans.ts'
import type { ExpiryCycle } from '../../store/eviction/expiry.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Defragmentation } from '../../store/memory/defragmentation.ts'
import { FunctionLibraries } from '../scripting/function-libraries.ts'
import { RefusedScripts } from '../scripting/refused-scripts.ts'
import { ScriptCache } from '../scripting/script-cache.ts'
import { History } from '../stats/history.ts'
import { HotKeys } from '../stats/hot-keys.ts'
import { LatencyMonitor } from '../stats/latency-monitor.ts'
import { SlowLog } from '../stats/slow-log.ts'
import { Statistics } from '../stats/statistics.ts'
import type { CommandNames } from '../users/selector.ts'
import { Users } from '../users/users.ts'
import { Channels } from './channels.ts'
import { ClientHandoff } from './client-handoff.ts'
import { Clients } from './clients.ts'
import { publishKeyspaceEvent } from './keyspace-events.ts'
import { revalidateSessions } from './logins.ts'
import { MemoryBudget } from './memory-budget.ts'
import { Monitors } from './monitors.ts'
import type { NodePorts, NodeState } from './node-state.ts'
import { defaultRequestLimits } from './request-limits.ts'
import type { Scripting } from './scripting.ts'
import { SingleNodeMesh } from './single-node-mesh.ts'
import { SyncTokens } from './sync-tokens.ts'
import { Tracking } from './tracking.ts'
import { Waiters } from './waiters.ts'
import { Watches } from './watches.ts'

/** Hooks that the mesh installs later (src/node/wiring/mesh-node.ts). */
const WITHOUT_MESH = {
  directivePeers: null,
  catalogOrder: null,
  router: null,
  replicas: null,
  broadcaster: null,
  others: null,
  servedSlots: null,
  shardSlots: null,
  readCounters: null,
}

const WITHOUT_ADAPTERS = { authenticator: null, transfers: null, disk: null }

export function createNodeState(
  config: Config,
  log: Log,
  ports: NodePorts,
  runId: string,
  space: Keyspace,
  connectionStats: ConnectionStats,
  commands: CommandNames,
  expiry: ExpiryCycle,
  defragmentation: Defragmentation,
): NodeState {
  const [clients, channels] = [new Clients(), new Channels()]
  const state: NodeState = {
    config,
    log,
    ports,
    space,
    runId,
    connectionStats,
    httpAdmissionStats: null,
    httpResponses: new Map(),
    expiry,
    defragmentation,
    pressure: new Pressure(),
    idleMode: new IdleMode(),
    scripting: createScripting(ports, log),
    pause: new Pause(),
    spans: createSpans(config, log, ports, runId),
    channels,
    clients,
    memory: createMemoryBudget(config, log, ports, connectionStats),
    users: new Users(config, commands, (path) => ports.readFile(path)),
    handoff: new ClientHandoff(clients, config, () => state.mesh, ports),
    waiters: new Waiters(space, ports),
    watches: new Watches(space),
    tracking: new Tracking(space, clients, channels),
    syncTokens: new SyncTokens(ports),
    monitors: new Monitors((line) => state.broadcaster?.show(line)),
    ...createStats(commands, ports, space, clients),
    startedMs: ports.wallMs(),
    startedUs: ports.monotonicUs(),
    mesh: new SingleNodeMesh(config, runId, () => state.port),
    ...WITHOUT_MESH,
    ...WITHOUT_ADAPTERS,
    port: config.number('port'),
    configFile: '',
    notifyFlags: 0,
    pausedUntilMs: 0,
    pausesWritesOnly: false,
    pausesPeersFromMs: 0,
    isActiveExpireOn: true,
    requestLimits: defaultRequestLimits(),
    replicasMin: 0,
    isShuttingDown: false,
    isDraining: false,
    onError: rethrow,
    runNested() {},
    reauthorizeBlocked() {},
    notifyKeyspace: (...event) => publishKeyspaceEvent(state, ...event),
  }
  watchUserChanges(state)
  return state
}

function createMemoryBudget(
  config: Config,
  log: Log,
  ports: NodePorts,
  stats: ConnectionStats,
): MemoryBudget {
  return new MemoryBudget({
    isProcessNearLimit: () => ports.readProcess().residentBytes >= config.memoryBytes * NEAR_LIMIT_SHARE,
    onEvicted(count, largest) {
      stats.evictedClients += count
      log.warning(
        'closing the clients that hold the most memory, because the memory budget is spent: look for clients that do not read their replies, or add memory',
        { count, largest },
      )
    },
  })
}

function watchUserChanges(state: NodeState): void {
  const { config, users } = state
  let wasKnown = true
  users.onChanged = () => {
    revalidateSessions(state, wasKnown)
    state.tracking.caches?.onUsersChanged()
    wasKnown = users.isKnown
  }
  users.restart(state.startedMs, true)
  config.onChange('requirepass', () => users.refresh())
}

function createStats(commands: CommandNames, ports: NodePorts, space: Keyspace, clients: Clients) {
  const statistics = new Statistics(commands.count)
  return {
    slowLog: new SlowLog(),
    latency: new LatencyMonitor(),
    statistics,
    history: new History(space, statistics, clients),
    hotKeys: new HotKeys(ports.random32),
  }
}

function createSpans(config: Config, log: Log, ports: NodePorts, runId: string): Spans | null {
  const tracer = config.is('tracing') && ports.openTracer?.(log)
  return tracer ? new Spans(tracer, config.text('id') || runId) : null
}

function rethrow(_what: string, error: unknown): never {
  throw error
}

/** The limits are set from the directives (src/node/standalone/settings.ts). */
function createScripting(ports: NodePorts, log: Log): Scripting {
  const limits = { memoryBytesMax: 0, keptBytes: 0, replyBytesMax: 0 }
  return {
    cache: new ScriptCache(ports.lua),
    libraries: new FunctionLibraries(ports, limits, log),
    refused: new RefusedScripts(() => ports.monotonicUs() / 1000),
    limits,
    busyAfterMs: 0,
    isMemoryFull: false,
    long: null,
    remote: null,
    peers: null,
    run() {},
  }
}
