/**
 * INFO: returns the requested sections, deduplicated and in a fixed order.
 *
 * Libraries send INFO whenever they connect, and thousands of clients reconnect after a failover. No field may therefore
 * visit the clients, their subscriptions or their blocked requests.
 */

import { availabilityZoneOf } from '../../../config/roles.ts'
import { REDIS_VERSION, VERSION } from '../../../config/version.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'
import { lruClock } from '../../../store/eviction/access.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { Scripting } from '../../session/scripting.ts'
import type { Call } from '../call.ts'
import { clusterLines, modeOf } from '../cluster/server-mode.ts'
import { type Command, LOADING, STALE } from '../command.ts'
import { commandTableOf } from '../command-table.ts'
import { humanBytes, memoryStats, ratio } from './memory-stats.ts'
import { moduleLines } from './modules.ts'
import { persistenceLines } from './persistence.ts'

function info(call: Call): void {
  const { args, reply } = call
  const requested = new Set<InfoSection>()
  for (let i = 1; i < args.count; i++) {
    const name = args.text(i).toLowerCase()
    for (const section of infoSections) if (matchesSection(section, name)) requested.add(section)
  }
  if (args.count === 1) for (const section of infoSections) if (section.isDefault) requested.add(section)
  const texts: string[] = []
  for (const section of infoSections) if (requested.has(section)) texts.push(textOf(section, call))
  reply.verbatim('txt', texts.join('\r\n'))
}

function matchesSection(section: InfoSection, name: string): boolean {
  if (name === 'all' || name === 'everything') return true
  if (name === 'modules') return section.name === 'module_list'
  return name === 'default' ? section.isDefault : name === section.name
}

function textOf(section: InfoSection, call: Call): string {
  // `join` would flatten each line separately. The reply writer flattens the concatenation once.
  let text = `# ${section.title}\r\n`
  for (const line of section.lines(call)) text += `${line}\r\n`
  return text
}

const SAMPLES_PER_DATABASE = 64
const WALK_COUNT = 64
const SLOTS_MAX = 512

/**
 * The lines `db0:keys=..,expires=..,avg_ttl=..,subexpiry=..` of INFO, one for each database that has keys. avg_ttl is
 * sampled on each INFO, so that no running average has to be maintained.
 */
function keyspaceLines(space: Keyspace, nowMs: number, firstSlot: number): string[] {
  const averages = averageTtls(space, nowMs, firstSlot)
  const lines: string[] = []
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const physical = space.databaseMap[database]!
    const keys = space.keyCount[physical]!
    if (keys === 0) continue
    const average = Math.round(averages[physical]!)
    lines.push(
      `db${database}:keys=${keys},expires=${space.expiries.perDatabase[physical]},avg_ttl=${average},` +
        `subexpiry=${space.entries.large.withFieldExpiry[physical]}`,
    )
  }
  return lines
}

function averageTtls(space: Keyspace, nowMs: number, firstSlot: number): Float64Array {
  const sums = new Float64Array(DATABASE_COUNT)
  const counts = new Float64Array(DATABASE_COUNT)
  const refs: number[] = []
  let visited = 0
  let samplesLeft = space.expiries.perDatabase.reduce(
    (sum, count) => sum + Math.min(count, SAMPLES_PER_DATABASE),
    0,
  )
  for (let i = 0; i < SLOT_COUNT && visited < SLOTS_MAX && samplesLeft > 0; i++) {
    const slot = (firstSlot + i) % SLOT_COUNT
    if (space.expiries.perSlot[slot] === 0) {
      i += space.index.nextOccupied(slot + 1) - (slot + 1)
      continue
    }
    visited++
    refs.length = 0
    space.index.walk(slot, 0, WALK_COUNT, refs)
    for (const ref of refs) {
      const database = space.entries.databaseOf(ref)
      const expiryMs = space.entries.expiryOf(ref)
      if (expiryMs <= nowMs || counts[database]! >= SAMPLES_PER_DATABASE) continue
      sums[database]! += expiryMs - nowMs
      counts[database]!++
      samplesLeft--
    }
  }
  for (let database = 0; database < DATABASE_COUNT; database++)
    sums[database]! /= Math.max(1, counts[database]!)
  return sums
}

interface InfoSection {
  /** The lowercase section name used in requests. */
  readonly name: string
  readonly title: string
  /** Whether INFO without arguments includes the section. Others must be requested by name or with `all`. */
  readonly isDefault: boolean
  readonly lines: (call: Call) => readonly string[]
}

function server(call: Call): string[] {
  const { node, nowMs } = call
  const { host } = node.ports
  const uptimeSeconds = Math.max(0, Math.floor((nowMs - node.startedMs) / 1000))
  const hz = node.config.number('hz')
  return [
    `redis_version:${REDIS_VERSION}`,
    'redis_git_sha1:00000000',
    'redis_git_dirty:0',
    'redis_build_id:0',
    `redis_mode:${modeOf(call)}`,
    `hypercache_version:${VERSION}`,
    `node_version:${host.nodeVersion}`,
    `os:${host.platform} ${host.architecture}`,
    'arch_bits:64',
    'monotonic_clock:performance.now',
    'multiplexing_api:libuv',
    'atomicvar_api:none',
    `process_id:${host.pid}`,
    'process_supervised:no',
    `run_id:${node.runId}`,
    `tcp_port:${node.port || node.config.number('tls-port')}`,
    `server_time_usec:${Math.floor(nowMs * 1000)}`,
    `uptime_in_seconds:${uptimeSeconds}`,
    `uptime_in_days:${Math.floor(uptimeSeconds / 86400)}`,
    `hz:${hz}`,
    `configured_hz:${hz}`,
    `lru_clock:${lruClock(nowMs)}`,
    `executable:${host.executable}`,
    `config_file:${node.configFile}`,
    'io_threads_active:0',
    `availability_zone:${availabilityZoneOf(node.config.list('roles'))}`,
  ]
}

function clients({ node }: Call): string[] {
  const { blockedCount, count, recentMax } = node.clients
  return [
    `connected_clients:${count}`,
    'cluster_connections:0',
    `maxclients:${node.config.number('maxclients')}`,
    `client_recent_max_input_buffer:${recentMax.inputBytes}`,
    `client_recent_max_output_buffer:${recentMax.outputBytes}`,
    `blocked_clients:${blockedCount}`,
    `tracking_clients:${node.tracking.sessions.size}`,
    `pubsub_clients:${node.channels.subscriberCount}`,
    `watching_clients:${node.watches.sessionCount}`,
    'clients_in_timeout_table:0',
    `total_watched_keys:${node.watches.keyCount}`,
    `total_blocking_keys:${node.waiters.keyCount}`,
    `total_blocking_keys_on_nokey:${node.waiters.conditionalKeyCount}`,
  ]
}

function memory({ node }: Call): string[] {
  const usage = memoryStats(node)
  const { held, usedBytes, peakBytes, datasetBytes, residentBytes } = usage
  const maxmemory = node.config.number('maxmemory')
  return [
    `used_memory:${usedBytes}`,
    `used_memory_human:${humanBytes(usedBytes)}`,
    `used_memory_rss:${residentBytes}`,
    `used_memory_rss_human:${humanBytes(residentBytes)}`,
    `used_memory_peak:${peakBytes}`,
    `used_memory_peak_human:${humanBytes(peakBytes)}`,
    `used_memory_peak_perc:${(ratio(usedBytes, peakBytes) * 100).toFixed(2)}%`,
    `used_memory_overhead:${usage.overheadBytes}`,
    'used_memory_startup:0',
    `used_memory_dataset:${datasetBytes}`,
    `used_memory_dataset_perc:${(ratio(datasetBytes, usedBytes) * 100).toFixed(2)}%`,
    `allocator_allocated:${held.allocatedBytes}`,
    `allocator_active:${held.activeBytes}`,
    `allocator_resident:${held.residentBytes}`,
    'allocator_muzzy:0',
    `total_system_memory:${usage.systemBytes}`,
    `total_system_memory_human:${humanBytes(usage.systemBytes)}`,
    ...scriptMemory(node.scripting),
    `maxmemory:${maxmemory}`,
    `maxmemory_human:${humanBytes(maxmemory)}`,
    `maxmemory_policy:${node.config.text('maxmemory-policy')}`,
    ...protectedMemory(node, maxmemory),
    `allocator_frag_ratio:${ratio(held.activeBytes, held.allocatedBytes).toFixed(2)}`,
    `allocator_frag_bytes:${held.activeBytes - held.allocatedBytes}`,
    `allocator_rss_ratio:${ratio(held.residentBytes, held.activeBytes).toFixed(2)}`,
    `allocator_rss_bytes:${held.residentBytes - held.activeBytes}`,
    `rss_overhead_ratio:${ratio(residentBytes, held.residentBytes).toFixed(2)}`,
    `rss_overhead_bytes:${residentBytes - held.residentBytes}`,
    `mem_fragmentation_ratio:${ratio(residentBytes, usedBytes).toFixed(2)}`,
    `mem_fragmentation_bytes:${residentBytes - usedBytes}`,
    'mem_not_counted_for_evict:0',
    'mem_replication_backlog:0',
    'mem_total_replication_buffers:0',
    'mem_clients_slaves:0',
    `mem_clients_normal:${usage.clientBytes}`,
    'mem_cluster_links:0',
    'mem_aof_buffer:0',
    'mem_allocator:arena',
    'mem_overhead_db_hashtable_rehashing:0',
    `mem_heap_used:${usage.heapUsedBytes}`,
    `mem_heap_total:${usage.heapTotalBytes}`,
    `mem_external:${usage.externalBytes}`,
    ...budgetMemory(node),
    `active_defrag_running:${Math.ceil(node.defragmentation.effortPercent)}`,
    `lazyfree_pending_objects:${node.space.entries.large.lazyFree.waitingCount}`,
    `lazyfreed_objects:${node.space.entries.large.lazyFree.freedCount}`,
  ]
}

/** The percentage is of maxmemory, or 0 if there is no limit. */
function protectedMemory({ config, space }: Call['node'], maxmemory: number): string[] {
  const bytes = space.protectedKeys?.bytes ?? 0
  return [
    `maxmemory_protected_keys:${config.list('maxmemory-protected-keys').join(' ')}`,
    `protected_keys:${space.protectedKeys?.count ?? 0}`,
    `used_memory_protected:${bytes}`,
    `used_memory_protected_perc:${(maxmemory === 0 ? 0 : (100 * bytes) / maxmemory).toFixed(2)}%`,
  ]
}

/** As with maxmemory, 0 means no limit. */
function budgetMemory({ config, memory }: Call['node']): string[] {
  return [
    `mem_limit:${memory.isLimited ? config.memoryBytes : 0}`,
    `mem_budget:${memory.isLimited ? memory.totalBytes : 0}`,
    ...memory.usage().map(([name, bytes]) => `mem_budget_${name}:${bytes}`),
    `mem_waiting_clients:${memory.clients.waitingCount}`,
    `mem_delayed_requests:${memory.clients.delayedCount}`,
  ]
}

/** Lua has no heap of its own: the values of a running script count in mem_heap_used. */
function scriptMemory({ cache, libraries }: Scripting): string[] {
  const bytes = cache.bytes + libraries.catalog.bytes
  return [
    'used_memory_lua:0',
    'used_memory_vm_eval:0',
    'used_memory_lua_human:0B',
    `used_memory_scripts_eval:${cache.bytes}`,
    `number_of_cached_scripts:${cache.count}`,
    `number_of_functions:${libraries.functionCount}`,
    `number_of_libraries:${libraries.count}`,
    'used_memory_vm_functions:0',
    'used_memory_vm_total:0',
    'used_memory_vm_total_human:0B',
    `used_memory_functions:${libraries.catalog.bytes}`,
    `used_memory_scripts:${bytes}`,
    `used_memory_scripts_human:${humanBytes(bytes)}`,
  ]
}

function stats(call: Call): string[] {
  return [...traffic(call), ...keyStats(call), ...replyStats(call), ...aclStats(call)]
}

function aclStats({ node }: Call): string[] {
  const { denials } = node.users.log
  return [
    `acl_access_denied_auth:${denials.auth}`,
    `acl_access_denied_cmd:${denials.command}`,
    `acl_access_denied_key:${denials.key}`,
    `acl_access_denied_channel:${denials.channel}`,
    `acl_access_denied_db:${denials.database}`,
  ]
}

function traffic({ node }: Call): string[] {
  const { statistics, connectionStats } = node
  return [
    `total_connections_received:${connectionStats.connectionsReceived}`,
    `total_commands_processed:${statistics.commandsProcessed}`,
    `instantaneous_ops_per_sec:${statistics.opsPerSecond}`,
    `total_net_input_bytes:${connectionStats.bytesIn}`,
    `total_net_output_bytes:${connectionStats.bytesOut}`,
    'total_net_repl_input_bytes:0',
    'total_net_repl_output_bytes:0',
    `instantaneous_input_kbps:${(statistics.bytesInPerSecond / 1024).toFixed(2)}`,
    `instantaneous_output_kbps:${(statistics.bytesOutPerSecond / 1024).toFixed(2)}`,
    'instantaneous_input_repl_kbps:0.00',
    'instantaneous_output_repl_kbps:0.00',
    `rejected_connections:${connectionStats.connectionsRejected}`,
    'sync_full:0',
    'sync_partial_ok:0',
    'sync_partial_err:0',
  ]
}

function keyStats({ node, space }: Call): string[] {
  const { expiry, channels, defragmentation } = node
  const { moved, stuck, totalUs } = defragmentation.stats
  return [
    `expired_keys:${space.stats.expired}`,
    `expired_subkeys:${space.stats.expiredFields}`,
    `expired_stale_perc:${expiry.stalePercent.toFixed(2)}`,
    `expired_time_cap_reached_count:${expiry.timeLimitReached}`,
    'expire_cycle_cpu_milliseconds:0',
    `evicted_keys:${space.stats.evicted}`,
    `evicted_clients:${node.connectionStats.evictedClients}`,
    `evicted_scripts:${node.scripting.cache.evictedCount}`,
    'total_eviction_exceeded_time:0',
    'current_eviction_exceeded_time:0',
    `keyspace_hits:${space.stats.hits}`,
    `keyspace_misses:${space.stats.misses}`,
    `pubsub_channels:${channels.channelCount}`,
    `pubsub_patterns:${channels.patternCount}`,
    `pubsubshard_channels:${channels.shardChannelCount}`,
    'latest_fork_usec:0',
    'total_forks:0',
    'migrate_cached_sockets:0',
    'slave_expires_tracked_keys:0',
    `active_defrag_hits:${moved}`,
    `active_defrag_misses:${stuck}`,
    // Each allocation holds one key, and defragmentation moves every key it visits.
    `active_defrag_key_hits:${moved}`,
    'active_defrag_key_misses:0',
    `total_active_defrag_time:${Math.floor((totalUs + defragmentation.currentUs) / 1000)}`,
    `current_active_defrag_time:${Math.floor(defragmentation.currentUs / 1000)}`,
    `tracking_total_keys:${node.tracking.keys.size}`,
    `tracking_total_items:${node.tracking.readerCount}`,
    `tracking_total_prefixes:${node.tracking.prefixes.size}`,
  ]
}

function replyStats({ node }: Call): string[] {
  const { statistics, connectionStats } = node
  return [
    `unexpected_error_replies:${connectionStats.internalErrors}`,
    `total_error_replies:${statistics.errorReplies + connectionStats.protocolErrors}`,
    'dump_payload_sanitizations:0',
    `total_reads_processed:${connectionStats.requests}`,
    `total_writes_processed:${statistics.commandsProcessed}`,
    'io_threaded_reads_processed:0',
    'io_threaded_writes_processed:0',
    'reply_buffer_shrinks:0',
    'reply_buffer_expands:0',
    `client_query_buffer_limit_disconnections:${connectionStats.queryLimitDisconnections}`,
    `client_output_buffer_limit_disconnections:${connectionStats.outputLimitDisconnections}`,
    `idle_disconnections:${connectionStats.idleDisconnections}`,
    `slow_request_disconnections:${connectionStats.slowRequestDisconnections}`,
  ]
}

/** Health checks look for `role:master`, so a node that is not ready appears as a replica that has lost its master. */
const DISCONNECTED_REPLICA = [
  'role:slave',
  'master_host:?',
  'master_port:0',
  'master_link_status:down',
  'master_last_io_seconds_ago:-1',
  'master_sync_in_progress:0',
]

/** Every ready node reports itself as a master, because clients would refuse to write to a replica. */
function replication({ node }: Call): string[] {
  return [
    ...(node.mesh.health.isReady ? ['role:master'] : DISCONNECTED_REPLICA),
    'connected_slaves:0',
    `master_failover_state:${node.mesh.isFailingOver ? 'failover-in-progress' : 'no-failover'}`,
    `master_replid:${node.runId}`,
    `master_replid2:${'0'.repeat(40)}`,
    `master_repl_offset:${node.mesh.replicationOffset(node.mesh.selfId)}`,
    'second_repl_offset:-1',
    'repl_backlog_active:0',
    `repl_backlog_size:${1024 * 1024}`,
    'repl_backlog_first_byte_offset:0',
    'repl_backlog_histlen:0',
  ]
}

function cpu({ node }: Call): string[] {
  const { cpuSystemSeconds, cpuUserSeconds } = node.ports.readCpuTime()
  return [
    `used_cpu_sys:${cpuSystemSeconds.toFixed(6)}`,
    `used_cpu_user:${cpuUserSeconds.toFixed(6)}`,
    'used_cpu_sys_children:0.000000',
    'used_cpu_user_children:0.000000',
  ]
}

function commandStats(call: Call): string[] {
  const { node } = call
  const { calls, microseconds, rejectedCalls, failedCalls } = node.statistics
  const lines: string[] = []
  for (const spec of commandTableOf(call).byNumber) {
    const count = calls[spec.number]!
    const rejected = rejectedCalls[spec.number]!
    const failed = failedCalls[spec.number]!
    if (count + rejected + failed === 0) continue
    const us = microseconds[spec.number]!
    lines.push(
      `cmdstat_${spec.fullName}:calls=${count},usec=${Math.floor(us)},usec_per_call=${ratio(us, count).toFixed(2)},` +
        `rejected_calls=${rejected},failed_calls=${failed}`,
    )
  }
  return lines
}

function errorStats({ node }: Call): string[] {
  const codes = [...node.statistics.errors].sort(([a], [b]) => (a < b ? -1 : 1))
  return codes.map(([code, count]) => `errorstat_${code}:count=${count}`)
}

function latencyStats(call: Call): string[] {
  const { node } = call
  if (!node.config.is('latency-tracking')) return []
  const percentiles = node.config.list('latency-tracking-info-percentiles')
  const lines: string[] = []
  const { router, statistics } = node
  for (const spec of commandTableOf(call).byNumber) {
    if (statistics.calls[spec.number] === 0) continue
    const fields = percentiles.map((percentile) => {
      const quantile = Number(percentile) / 100
      const measured =
        router === null ? undefined : statistics.responseTimes.percentileUs(spec.fullName, quantile)
      const us = measured ?? statistics.percentileUs(spec.number, quantile)
      return `p${percentile}=${us.toFixed(3)}`
    })
    lines.push(`latency_percentiles_usec_${spec.fullName}:${fields.join(',')}`)
  }
  return lines
}

/**
 * The INFO sections and fields, with the names of Redis 7.4 because dashboards depend on them. All values are
 * real; unsupported features (forks, Redis replicas) report what Redis reports when they are unused.
 */
const infoSections: readonly InfoSection[] = [
  { name: 'server', title: 'Server', isDefault: true, lines: server },
  { name: 'clients', title: 'Clients', isDefault: true, lines: clients },
  { name: 'memory', title: 'Memory', isDefault: true, lines: memory },
  { name: 'persistence', title: 'Persistence', isDefault: true, lines: persistenceLines },
  { name: 'stats', title: 'Stats', isDefault: true, lines: stats },
  { name: 'replication', title: 'Replication', isDefault: true, lines: replication },
  { name: 'cpu', title: 'CPU', isDefault: true, lines: cpu },
  { name: 'module_list', title: 'Modules', isDefault: true, lines: moduleLines },
  { name: 'commandstats', title: 'Commandstats', isDefault: false, lines: commandStats },
  { name: 'errorstats', title: 'Errorstats', isDefault: true, lines: errorStats },
  { name: 'latencystats', title: 'Latencystats', isDefault: false, lines: latencyStats },
  { name: 'cluster', title: 'Cluster', isDefault: true, lines: clusterLines },
  {
    name: 'mesh',
    title: 'Mesh',
    // It would double the size and the cost of the INFO that libraries send on every new connection.
    isDefault: false,
    lines: ({ node }) => node.mesh.stats().map(([name, value]) => `${name}:${value}`),
  },
  {
    name: 'keyspace',
    title: 'Keyspace',
    isDefault: true,
    lines: ({ space, nowMs, node }) => keyspaceLines(space, nowMs, node.ports.random32() >>> 18),
  },
]

export const infoCommand: Command = {
  name: 'info',
  arity: -1,
  flags: LOADING | STALE,
  group: 'server',
  categories: ['dangerous'],
  serve: info,
  restAccess: 'read',
  followsEarlierRequests: true,
  tips: ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'],
  since: '1.0.0',
  complexity: 'O(1)',
  syntax: '[section [section ...]]',
  summary: 'Returns information and statistics about the node',
}
