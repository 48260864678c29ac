/**
 * The stats of replication, in the format of stats.ts.
 */

import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { Resolver } from '../../mesh/routing/forwarding/resolver.ts'
import type { Stat } from '../../redis/session/mesh-interface.ts'
import { metrics } from '../metrics/mesh-metrics.ts'

export function replicationStats(replication: MeshReplication, resolver: Resolver): Stat[] {
  return [
    ...shardStats(replication),
    ...writeStats(replication),
    ...replyStats(replication, resolver),
    ...syncStats(replication),
    ...repairStats(replication),
  ]
}

/** With several shards, the stats of a single one are those of slot 0. */
function shardStats({ host: { counters, shards } }: MeshReplication): Stat[] {
  const shard = shards.at(0)
  const state = shard?.state
  return [
    ['mesh_shards', shards.all.length],
    ['mesh_shards_led', shards.led.length],
    ['mesh_shard_role', shard?.role ?? 'none'],
    ['mesh_shard_copy', state?.isWhole === false ? 'syncing' : 'whole'],
    ['mesh_shard_epoch', shard?.descriptor.epoch ?? 0],
    ['mesh_shard_term', state?.term ?? 0],
    ['mesh_shard_voters', state?.configuration.voters.length ?? 0],
    ['mesh_shard_learners', state?.configuration.learners.length ?? 0],
    ['mesh_log_first_index', (state?.log.baseIndex ?? 0) + 1],
    ['mesh_log_commit_index', state?.log.commitIndex ?? 0],
    ['mesh_log_last_index', state?.log.lastIndex ?? 0],
    ['mesh_elections_won', counters.electionsWon, metrics.elections_won_total],
    ['mesh_elections_forced', counters.forcedElectionsWon],
  ]
}

function writeStats({ host: { counters, replies, store, writer } }: MeshReplication): Stat[] {
  return [
    ['mesh_batches_sent', writer.counters.batches, metrics.batches_sent_total],
    ['mesh_batches_unconfirmed', replies.counters.expired, metrics.batches_unconfirmed_total, 'expired'],
    ['mesh_batches_refused', replies.counters.discarded, metrics.batches_unconfirmed_total, 'refused'],
    ['mesh_effects_applied', store.counters.applied, metrics.effects_applied_total],
    ['mesh_effects_gaps', counters.entriesNotApplied, metrics.effects_gaps_total],
  ]
}

function replyStats({ host: { replies } }: MeshReplication, { counters }: Resolver): Stat[] {
  return [
    ['mesh_reads_refused', replies.counters.readsRefused],
    ['mesh_lost_replies_delivered', counters.delivered, metrics.lost_replies_total, 'delivered'],
    ['mesh_lost_replies_resent', counters.resent, metrics.lost_replies_total, 'resent'],
    ['mesh_lost_replies_unknown', counters.unknown, metrics.lost_replies_total, 'unknown'],
  ]
}

function syncStats({ host: { counters } }: MeshReplication): Stat[] {
  const [throttledMs, yieldedMs] = [Math.round(counters.moveThrottledMs), Math.round(counters.moveYieldedMs)]
  return [
    ['mesh_syncs_by_changed_keys', counters.syncsByChangedKeys],
    ['mesh_syncs_by_merkle_tree', counters.syncsByMerkleTree],
    ['mesh_syncs_completed', counters.syncsCompleted, metrics.syncs_total, 'completed'],
    ['mesh_syncs_failed', counters.syncsFailed, metrics.syncs_total, 'failed'],
    ['mesh_sync_keys_compared', counters.keysCompared],
    ['mesh_rebalance_keys_in', counters.keysReceived, metrics.rebalance_keys_total, 'in'],
    ['mesh_rebalance_bytes_in', counters.bytesReceived, metrics.rebalance_bytes_total, 'in'],
    ['mesh_rebalance_keys_out', counters.keysSent, metrics.rebalance_keys_total, 'out'],
    ['mesh_rebalance_bytes_out', counters.bytesSent, metrics.rebalance_bytes_total, 'out'],
    ['mesh_rebalance_throttled_ms', throttledMs, metrics.rebalance_waited_milliseconds_total, 'throttle'],
    ['mesh_rebalance_yielded_ms', yieldedMs, metrics.rebalance_waited_milliseconds_total, 'clients'],
    ['mesh_hints_queued', counters.hintsQueued, metrics.hints_total, 'queued'],
    ['mesh_hints_replayed', counters.hintsReplayed, metrics.hints_total, 'replayed'],
    ['mesh_hints_dropped', counters.hintsDropped, metrics.hints_total, 'dropped'],
  ]
}

function repairStats({ host: { counters }, repairSchedule }: MeshReplication): Stat[] {
  const { bytes, clean, dirty, failed, keysRepaired, lastMs } = repairSchedule.counters
  return [
    ['mesh_read_repairs_compared', counters.readKeysChecked, metrics.read_repairs_total, 'compared'],
    ['mesh_read_repairs_repaired', counters.readRepairs, metrics.read_repairs_total, 'repaired'],
    ['mesh_repair_cycles', clean + dirty + failed],
    ['mesh_repair_cycles_clean', clean, metrics.repair_cycles_total, 'clean'],
    ['mesh_repair_cycles_dirty', dirty, metrics.repair_cycles_total, 'dirty'],
    ['mesh_repair_cycles_failed', failed, metrics.repair_cycles_total, 'failed'],
    ['mesh_repair_keys_pushed', keysRepaired, metrics.repair_keys_total],
    ['mesh_repair_bytes', bytes, metrics.repair_bytes_total],
    ['mesh_repair_last_ms', lastMs, metrics.repair_last_seconds],
  ]
}
