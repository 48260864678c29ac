/**
 * Persistence commands and the INFO persistence section. There is only one kind of snapshot, so SAVE, BGSAVE and
 * BGREWRITEAOF all trigger it on the node the client is connected to.
 */
import type { NodeDisk } from '../../session/disk.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { checkTimeout } from '../blocking.ts'
import type { Call } from '../call.ts'
import {
  ADMIN,
  BLOCKING,
  type Command,
  FAST,
  LOADING,
  NO_ASYNC_LOADING,
  NO_MULTI,
  NOSCRIPT,
  STALE,
} from '../command.ts'

const NO_DISK =
  'ERR persistence is disabled on this node: start it with --dir PATH --appendonly yes, or use hypercache export'
const IS_SAVING = 'ERR Background save already in progress'

function withDisk(serve: (call: Call, disk: NodeDisk) => void): (call: Call) => void {
  return (call) => (call.node.disk === null ? call.reply.error(NO_DISK) : serve(call, call.node.disk))
}

/** Blocks only the calling client. */
function save({ reply, session }: Call, disk: NodeDisk): void {
  if (!disk.save((failure) => placeholder.fill(Buffer.from(failure ? `-ERR ${failure}\r\n` : '+OK\r\n'))))
    return reply.error(IS_SAVING)
  const placeholder = new ReplyPlaceholder(session)
  placeholder.hold()
}

function saveInBackground({ args, reply }: Call, disk: NodeDisk): void {
  if (args.count > 2 || (args.count === 2 && !args.is(1, 'SCHEDULE'))) reply.error(SYNTAX_ERROR)
  else if (disk.save()) reply.status('Background saving started')
  else reply.error(IS_SAVING)
}

function rewrite({ reply }: Call, disk: NodeDisk): void {
  if (disk.save()) reply.status('Background append only file rewriting started')
  else reply.error('ERR Background append only file rewriting already in progress')
}

function lastSave({ node, reply }: Call): void {
  reply.integer(Math.floor((node.disk?.stats.savedMs ?? node.startedMs) / 1000))
}

const NO_DISK_ERROR = 'ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.'

/** In a mesh, "local" means the primaries, whichever node the client is connected to. */
function waitForSync(call: Call): void {
  const { node, reply, session } = call
  const { disk, replicas } = node
  const [local, replicaCount, timeoutMs] = [call.integer(1), call.integer(2), call.integer(3)]
  if (Number.isNaN(local)) return reply.error(NOT_AN_INTEGER)
  if (local < 0 || local > 1) return reply.error('ERR value is out of range, value must between 0 and 1')
  if (!(replicaCount >= 0)) return reply.error('ERR value is out of range, must be positive')
  if (!checkTimeout(call, timeoutMs)) return
  if (local === 1 && disk === null && node.config.number('virtual-nodes') > 0) reply.error(NO_DISK_ERROR)
  else if (!call.mayBlock || session.isForwarded || (disk === null && replicas === null)) {
    let isSynced = false
    if (disk?.isWithdrawn === false) disk.whenSynced(() => (isSynced = true))
    reply.array(2)
    reply.integer(Number(isSynced))
    reply.integer(isSynced && node.config.text('appendfsync') === 'always' ? (replicas?.countNow() ?? 0) : 0)
  } else if (replicas !== null) {
    const wanted = replicaCount > 0 ? replicaCount + 1 : local
    // An edge node learns only from the primary whether the mesh is persistent.
    replicas.wait(session, wanted, timeoutMs, true, local === 1 ? NO_DISK_ERROR : undefined)
  } else {
    const placeholder = new ReplyPlaceholder(session)
    placeholder.hold()
    disk!.whenSynced(() => placeholder.fill(Buffer.from('*2\r\n:1\r\n:0\r\n')))
  }
}

export function persistenceLines({ node, nowMs, space }: Call): string[] {
  const disk = node.disk?.stats
  const { loading, saving } = disk ?? {}
  const keys = space.totalKeyCount()
  const seconds = (sinceMs: number): number => Math.floor((nowMs - sinceMs) / 1000)
  const status = disk?.failuresInARow ? 'err' : 'ok'
  const [last, current] = [Math.round(disk?.lastSaveSeconds ?? -1), saving ? seconds(saving.sinceMs) : -1]
  const loadedFraction = loading ? loading.bytes / Math.max(1, loading.totalBytes) : 0
  const fields = {
    loading: Number(!!loading),
    async_loading: 0,
    current_cow_peak: 0,
    current_cow_size: 0,
    current_cow_size_age: 0,
    current_fork_perc: (saving ? Math.min(100, (100 * saving.keys) / Math.max(1, keys)) : 0).toFixed(2),
    current_save_keys_processed: saving?.keys ?? 0,
    current_save_keys_total: saving ? keys : 0,
    rdb_changes_since_last_save: disk?.changesSinceSave ?? space.changes,
    rdb_bgsave_in_progress: Number(!!saving),
    rdb_last_save_time: Math.floor((disk?.savedMs ?? node.startedMs) / 1000),
    rdb_last_bgsave_status: status,
    rdb_last_bgsave_time_sec: last,
    rdb_current_bgsave_time_sec: current,
    rdb_saves: disk?.saves ?? 0,
    rdb_last_cow_size: 0,
    rdb_last_load_keys_expired: 0,
    rdb_last_load_keys_loaded: disk?.loadedKeys ?? 0,
    aof_enabled: Number(!!disk),
    aof_rewrite_in_progress: Number(!!saving),
    aof_rewrite_scheduled: 0,
    aof_last_rewrite_time_sec: last,
    aof_current_rewrite_time_sec: current,
    aof_last_bgrewrite_status: status,
    aof_rewrites: disk?.saves ?? 0,
    aof_rewrites_consecutive_failures: disk?.failuresInARow ?? 0,
    aof_last_write_status: disk?.isStuck ? 'err' : 'ok',
    aof_last_cow_size: 0,
    module_fork_in_progress: 0,
    module_fork_last_cow_size: 0,
    ...(disk && {
      aof_current_size: disk.snapshotBytes + disk.logBytes,
      aof_base_size: disk.snapshotBytes,
      aof_pending_rewrite: 0,
      aof_buffer_length: disk.backlogBytes,
      aof_pending_bio_fsync: Number(disk.isSyncPending),
      aof_delayed_fsync: disk.delays,
      disk_free_bytes: disk.freeBytes,
      disk_full: Number(disk.isFull),
      disk_condition: disk.condition,
      disk_withdrawn: Number(disk.isWithdrawn),
    }),
    ...(loading && {
      loading_start_time: Math.floor(loading.sinceMs / 1000),
      loading_total_bytes: loading.totalBytes,
      loading_loaded_bytes: loading.bytes,
      loading_loaded_perc: (100 * loadedFraction).toFixed(2),
      loading_eta_seconds:
        loadedFraction === 0 ? 1 : Math.ceil(((nowMs - loading.sinceMs) / 1000) * (1 / loadedFraction - 1)),
    }),
  }
  return Object.entries(fields).map(([name, value]) => `${name}:${value}`)
}

const SAVE_SPEC = {
  flags: ADMIN | NOSCRIPT | NO_ASYNC_LOADING,
  group: 'server',
  since: '1.0.0',
  syntax: '',
} as const

export const persistenceCommands: readonly Command[] = [
  {
    ...SAVE_SPEC,
    name: 'save',
    arity: 1,
    flags: SAVE_SPEC.flags | NO_MULTI,
    serve: withDisk(save),
    complexity: 'O(N) for N keys; other clients are not blocked',
    summary: 'Takes a snapshot on this node, and replies when it is on the disk',
  },
  {
    ...SAVE_SPEC,
    name: 'bgsave',
    arity: -1,
    serve: withDisk(saveInBackground),
    complexity: 'O(1)',
    syntax: '[SCHEDULE]',
    summary: 'Starts a background snapshot on this node',
  },
  {
    ...SAVE_SPEC,
    name: 'bgrewriteaof',
    arity: 1,
    serve: withDisk(rewrite),
    complexity: 'O(1)',
    summary: 'Starts a background snapshot on this node, which truncates its log',
  },
  {
    ...SAVE_SPEC,
    name: 'lastsave',
    arity: 1,
    flags: LOADING | STALE | FAST,
    categories: ['admin', 'dangerous'],
    serve: lastSave,
    isOpenToConfinedUsers: true,
    tips: ['nondeterministic_output'],
    complexity: 'O(1)',
    summary: 'Returns the time of the last snapshot of this node',
  },
  {
    name: 'waitaof',
    arity: 4,
    flags: BLOCKING,
    group: 'generic',
    categories: ['connection'],
    serve: waitForSync,
    isForwardable: true,
    followsEarlierRequests: true,
    tips: ['request_policy:all_shards', 'response_policy:agg_min'],
    since: '7.2.0',
    complexity: 'O(1)',
    summary:
      'Waits until the primary and the given number of replicas have synced all preceding writes to disk',
    syntax: 'numlocal numreplicas timeout',
    argumentTypes: { timeout: 'integer' },
  },
]
