/**
 * Defines the per-node metrics, for both standalone and mesh nodes. Command histograms have few buckets, because each
 * bucket adds one series per command. LATENCY HISTOGRAM offers finer resolution.
 */

import { VERSION } from '../../config/version.ts'
import { ADMIN } from '../../redis/commands/command.ts'
import type { DiskStats } from '../../redis/session/disk.ts'
import { boundUs } from '../../redis/stats/latency-buckets.ts'
import { TIMED_COMMANDS } from '../../redis/stats/response-times.ts'
import { DAY_MS } from '../../transport/certificate-problems.ts'
import { labeledSamples, type Metric, type Sample, type ScrapeContext, singleSample } from './metric.ts'

/** A subset of the internal histogram's bucket bounds, each about 16 times the previous one. */
const COMMAND_BUCKETS_US: readonly number[] = [66, 1056, 16_908]

function eachCommand(
  { node, table }: ScrapeContext,
  read: (number: number, name: string) => readonly Sample[],
): Sample[] {
  const { calls, failedCalls, rejectedCalls } = node.statistics
  return table.byNumber.flatMap(({ fullName, name, number }) => {
    const isUsed = calls[number]! + failedCalls[number]! + rejectedCalls[number]! > 0
    // HELP says nothing about the load, and every command costs six series.
    return isUsed && name !== 'help' ? read(number, fullName.replace('|', ' ')) : []
  })
}

/** Omits zero values, since most commands never fail. */
function perCommand(pick: (context: ScrapeContext) => Float64Array): Metric['read'] {
  return (context) =>
    eachCommand(context, (number, command) => {
      const value = pick(context)[number]!
      return value === 0 ? [] : [{ value, labels: { command } }]
    })
}

function durations(context: ScrapeContext): Sample[] {
  const { statistics } = context.node
  return eachCommand(context, (number, command) => {
    // A container command such as CLIENT has its time attributed to its subcommands.
    const { flags, fullName, group, name, run, serve } = context.table.byNumber[number]!
    // Admin commands and server subcommands such as MEMORY STATS are not application load, so they are skipped too.
    const isAdminCommand =
      (flags & ADMIN) !== 0 || (fullName !== name && (group === 'server' || group === 'cluster'))
    if ((run === undefined && serve === undefined) || isAdminCommand) return []
    const histogram = statistics.histogram(number)
    const bucket = (le: string, value: number): Sample => ({
      suffix: '_bucket',
      value,
      labels: { command, le },
    })
    return [
      ...COMMAND_BUCKETS_US.map((us) =>
        bucket(`${us / 1e6}`, histogram.findLast(({ upToUs }) => upToUs <= us)?.calls ?? 0),
      ),
      bucket('+Inf', statistics.calls[number]!),
      { suffix: '_sum', value: statistics.microseconds[number]! / 1e6, labels: { command } },
      { suffix: '_count', value: statistics.calls[number]!, labels: { command } },
    ]
  })
}

/** From 0.25 ms to 1 s, with two buckets per doubling. */
const REQUEST_BUCKETS_US: readonly number[] = Array.from({ length: 25 }, (_, step) => boundUs(16 + step))

function requestDurations({ node }: ScrapeContext): Sample[] {
  const { buckets, microseconds } = node.statistics.responseTimes
  return TIMED_COMMANDS.flatMap((command, kind) => {
    const count = buckets.counts[kind]!
    return [
      ...REQUEST_BUCKETS_US.map((us) => {
        const le = (us / 1e6).toPrecision(4)
        return { suffix: '_bucket', value: buckets.countUpTo(kind, us), labels: { command, le } }
      }),
      { suffix: '_bucket', value: count, labels: { command, le: '+Inf' } },
      { suffix: '_sum', value: microseconds[kind]! / 1e6, labels: { command } },
      { suffix: '_count', value: count, labels: { command } },
    ]
  })
}

function memoryKinds({ memory, node }: ScrapeContext): readonly Sample[] {
  const kinds = {
    used: memory.usedBytes,
    peak: memory.peakBytes,
    dataset: memory.datasetBytes,
    protected: node.space.protectedKeys?.bytes ?? 0,
    overhead: memory.overheadBytes,
    clients: memory.clientBytes,
    heap: memory.heapUsedBytes,
    resident: memory.residentBytes,
  }
  return labeledSamples('kind', Object.entries(kinds))
}

function certificateDays({ node: { certificates, ports } }: ScrapeContext): readonly Sample[] {
  if (certificates === undefined) return []
  const { authoritiesExpireMs: ca, expiresMs: node } = certificates.current
  const expiries = Object.entries({ node, ca }).filter(([, ms]) => Number.isFinite(ms))
  return labeledSamples(
    'certificate',
    expiries.map(([name, ms]) => [name, (ms - ports.wallMs()) / DAY_MS]),
  )
}

export const nodeMetrics: readonly Metric[] = [
  {
    name: 'info',
    kind: 'gauge',
    labelNames: ['version', 'node'],
    help: 'Always 1; the labels give the version and the node name.',
    read: ({ node }) => [{ value: 1, labels: { version: VERSION, node: node.mesh.nodes()[0]!.name } }],
  },
  {
    name: 'start_time_seconds',
    kind: 'gauge',
    help: 'When the node was started, in seconds since the Unix epoch.',
    read: ({ node }) => singleSample(Math.floor(node.startedMs / 1000)),
  },
  {
    name: 'certificate_days_left',
    kind: 'gauge',
    labelNames: ['certificate'],
    help: 'Days until expiry of the node certificate (label value `node`) and of the longest-valid CA certificate (`ca`). Reported only with TLS.',
    read: certificateDays,
  },
  {
    name: 'certificate_reload_failed',
    kind: 'gauge',
    help: '1 if changed TLS files could not be loaded, so that the old certificate is still in use. Reported only with TLS.',
    read: ({ node: { certificates } }) =>
      certificates === undefined ? [] : singleSample(Number(certificates.problem !== '')),
  },
  {
    name: 'command_duration_seconds',
    kind: 'histogram',
    labelNames: ['command'],
    help: 'Command execution time, excluding admin commands. Forwarded commands are timed until their reply arrives.',
    read: durations,
  },
  {
    name: 'request_duration_seconds',
    kind: 'histogram',
    labelNames: ['command'],
    help: 'Client latency of GET, SET and DEL, including time spent waiting for other nodes. In a pipeline, only the last request is measured.',
    read: requestDurations,
  },
  {
    name: 'commands_failed_total',
    kind: 'counter',
    labelNames: ['command'],
    help: 'Commands that ran and ended with an error.',
    read: perCommand(({ node }) => node.statistics.failedCalls),
  },
  {
    name: 'commands_rejected_total',
    kind: 'counter',
    labelNames: ['command'],
    help: 'Commands that were refused before they ran.',
    read: perCommand(({ node }) => node.statistics.rejectedCalls),
  },
  {
    name: 'errors_total',
    kind: 'counter',
    labelNames: ['code'],
    help: 'Error replies by error code.',
    read: ({ node }) => labeledSamples('code', node.statistics.errors),
  },
  {
    name: 'keys',
    kind: 'gauge',
    labelNames: ['database'],
    help: 'Keys stored on this node, as a primary or a replica.',
    read: ({ node }) =>
      [...node.space.keyCount].flatMap((value, database) =>
        value === 0 && database !== 0 ? [] : [{ value, labels: { database: `${database}` } }],
      ),
  },
  {
    name: 'keyspace_hits_total',
    kind: 'counter',
    help: 'Lookups that found their key.',
    read: ({ node }) => singleSample(node.space.stats.hits),
  },
  {
    name: 'keyspace_misses_total',
    kind: 'counter',
    help: 'Lookups that found nothing.',
    read: ({ node }) => singleSample(node.space.stats.misses),
  },
  {
    name: 'expired_keys_total',
    kind: 'counter',
    help: 'Keys that expired.',
    read: ({ node }) => singleSample(node.space.stats.expired),
  },
  {
    name: 'evicted_keys_total',
    kind: 'counter',
    help: 'Keys evicted because of maxmemory.',
    read: ({ node }) => singleSample(node.space.stats.evicted),
  },
  {
    name: 'memory_bytes',
    kind: 'gauge',
    labelNames: ['kind'],
    help: 'Memory usage by kind. The `used` kind counts toward `maxmemory`, `protected` estimates the part of it that `maxmemory-protected-keys` exempts from eviction, and `resident` is the RSS of the process.',
    read: memoryKinds,
  },
  {
    name: 'memory_max_bytes',
    kind: 'gauge',
    help: 'The `maxmemory` setting, or 0 if there is no limit.',
    read: ({ node }) => singleSample(node.config.number('maxmemory')),
  },
  {
    name: 'memory_budget_bytes',
    kind: 'gauge',
    help: 'The memory budget for everything outside `maxmemory`, or 0 if there is no limit.',
    read: ({ node: { memory } }) => singleSample(memory.isLimited ? memory.totalBytes : 0),
  },
  {
    name: 'memory_budget_used_bytes',
    kind: 'gauge',
    labelNames: ['consumer'],
    help: 'Usage of the memory budget by consumer.',
    read: ({ node }) => labeledSamples('consumer', node.memory.usage()),
  },
  {
    name: 'memory_delayed_requests_total',
    kind: 'counter',
    help: 'Requests that had to wait for memory.',
    read: ({ node }) => singleSample(node.memory.clients.delayedCount),
  },
  {
    name: 'evicted_clients_total',
    kind: 'counter',
    help: 'Clients that were disconnected to free memory.',
    read: ({ node }) => singleSample(node.connectionStats.evictedClients),
  },
  {
    name: 'cpu_seconds_total',
    kind: 'counter',
    labelNames: ['mode'],
    help: 'CPU time of the process.',
    read: ({ node }) => {
      const { cpuSystemSeconds, cpuUserSeconds } = node.ports.readCpuTime()
      return labeledSamples('mode', Object.entries({ user: cpuUserSeconds, system: cpuSystemSeconds }))
    },
  },
  {
    name: 'clients',
    kind: 'gauge',
    labelNames: ['state'],
    help: 'Connected clients, and how many of them are blocked or subscribed.',
    read: ({ node }) => {
      const { blockedCount: blocked, count: connected } = node.clients
      const subscribed = node.channels.subscriberCount
      return labeledSamples('state', Object.entries({ connected, blocked, subscribed }))
    },
  },
  {
    name: 'connections_total',
    kind: 'counter',
    labelNames: ['result'],
    help: 'Client connections, accepted and refused.',
    read: ({ node: { connectionStats } }) =>
      labeledSamples(
        'result',
        Object.entries({
          accepted: connectionStats.connectionsReceived,
          rejected: connectionStats.connectionsRejected,
        }),
      ),
  },
  {
    name: 'http_connections_total',
    kind: 'counter',
    labelNames: ['result'],
    help: 'Idle HTTP connections closed to admit new ones, or refused at the connection limit.',
    read: ({ node }) =>
      labeledSamples('result', Object.entries(node.httpAdmissionStats ?? { evicted: 0, refused: 0 })),
  },
  {
    name: 'http_responses_total',
    kind: 'counter',
    labelNames: ['status'],
    help: 'HTTP responses by status. Status 401 means an invalid token, and 400 includes command errors in single-command REST requests.',
    read: ({ node }) =>
      labeledSamples('status', Object.entries({ 200: 0, ...Object.fromEntries(node.httpResponses) })),
  },
  {
    name: 'client_bytes_total',
    kind: 'counter',
    labelNames: ['direction'],
    help: 'Bytes from and to clients.',
    read: ({ node: { connectionStats } }) =>
      labeledSamples(
        'direction',
        Object.entries({ in: connectionStats.bytesIn, out: connectionStats.bytesOut }),
      ),
  },
  {
    name: 'clients_dropped_total',
    kind: 'counter',
    labelNames: ['limit'],
    help: 'Clients disconnected, by the limit they reached.',
    read: ({ node: { connectionStats } }) =>
      labeledSamples(
        'limit',
        Object.entries({
          request: connectionStats.queryLimitDisconnections,
          output: connectionStats.outputLimitDisconnections,
          idle: connectionStats.idleDisconnections,
          slow_request: connectionStats.slowRequestDisconnections,
        }),
      ),
  },
  {
    name: 'event_loop_lag_seconds',
    kind: 'gauge',
    help: 'Recent delay of the event loop.',
    read: ({ node }) => singleSample(node.pressure.lagMs / 1000),
  },
]

function fromDiskStats(read: (disk: DiskStats) => readonly Sample[]): Metric['read'] {
  return ({ node }) => read(node.disk!.stats)
}

/** Only with `appendonly yes`. */
export const diskMetrics: readonly Metric[] = [
  {
    name: 'disk_bytes',
    kind: 'gauge',
    labelNames: ['part'],
    help: 'Size of the snapshot and the log, and free disk space.',
    read: fromDiskStats((disk) =>
      labeledSamples(
        'part',
        Object.entries({ snapshot: disk.snapshotBytes, log: disk.logBytes, free: disk.freeBytes }),
      ),
    ),
  },
  {
    name: 'disk_problem',
    kind: 'gauge',
    labelNames: ['kind'],
    help: '1 while the disk is nearly full or slow, the node has withdrawn from replication, corrupt files are quarantined, or the last snapshot has failed.',
    read: fromDiskStats(({ condition, damagedFiles, failuresInARow, isFull, isWithdrawn }) =>
      labeledSamples(
        'kind',
        Object.entries({
          full: Number(isFull),
          slow: Number(condition === 'slow' || condition === 'stalled'),
          withdrawn: Number(isWithdrawn),
          damage: Math.sign(damagedFiles().length),
          snapshot: Math.sign(failuresInARow),
        }),
      ),
    ),
  },
  {
    name: 'disk_events_total',
    kind: 'counter',
    labelNames: ['event'],
    help: 'Write-ahead log syncs, snapshots, and occasions when a slow disk delayed replies under `appendfsync everysec`.',
    read: fromDiskStats(({ delays, saves, syncs }) =>
      labeledSamples('event', Object.entries({ sync: syncs, snapshot: saves, delay: delays })),
    ),
  },
  {
    name: 'disk_sync_seconds_total',
    kind: 'counter',
    help: 'Time spent syncing the write-ahead log.',
    read: fromDiskStats(({ syncSeconds }) => singleSample(syncSeconds)),
  },
]
