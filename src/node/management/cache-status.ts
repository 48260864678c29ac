/**
 * Describes this node's reply cache and its round trip to the primaries, for the overview, MESH INFO and the metrics.
 */

import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { Stat } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { printable } from '../../redis/stats/key-prefix.ts'
import type { MissCount } from '../../redis/stats/miss-reasons.ts'
import type { Pool } from '../../transport/pool.ts'
import { metrics } from '../metrics/mesh-metrics.ts'
import type { CacheReport, ReplyCacheReport } from './cache-reports.ts'

export interface CacheStatusDeps {
  readonly node: { readonly state: NodeState }
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly routing: MeshRouting
}

export function cacheReportOf(mesh: CacheStatusDeps): CacheReport {
  const replyCache = mesh.routing.replyCache.isOn ? replyCacheOf(mesh) : null
  return { roundTripMs: roundTripMsOf(mesh), replyCache }
}

export function missCountsOf({ routing: { replyCache } }: CacheStatusDeps): MissCount[] {
  if (!replyCache.isOn) return []
  return replyCache.missReasons.largest().map((count) => ({ ...count, prefix: printable(count.prefix) }))
}

export function replyCacheStats(mesh: CacheStatusDeps): Stat[] {
  const { cacheSubscribers, replyCache } = mesh.routing
  const cache = replyCacheOf(mesh)
  // A missing proof must not look like a new one in a chart.
  const proofAgeMs = cache.proofAgeMs ?? (cache.state === 'expired' ? cache.maxStalenessMs : 0)
  return [
    ['mesh_primary_round_trip_ms', roundTripMsOf(mesh) ?? 0, metrics.primary_round_trip_seconds],
    ['mesh_reply_cache_state', replyCache.isOn ? cache.state : 'off'],
    ['mesh_reply_cache_hits', cache.hits, metrics.reply_cache_reads_total, 'hit'],
    ['mesh_reply_cache_misses', cache.misses, metrics.reply_cache_reads_total, 'miss'],
    [
      'mesh_reply_cache_invalidations',
      cache.invalidations,
      metrics.reply_cache_removals_total,
      'invalidated',
    ],
    ['mesh_reply_cache_evictions', cache.evictions, metrics.reply_cache_removals_total, 'evicted'],
    ['mesh_reply_cache_entries', cache.entries, metrics.reply_cache_entries],
    ['mesh_reply_cache_bytes', cache.usedBytes, metrics.reply_cache_bytes],
    ['mesh_reply_cache_max_staleness_ms', cache.maxStalenessMs, metrics.reply_cache_max_staleness_seconds],
    ['mesh_reply_cache_proof_age_ms', proofAgeMs, metrics.reply_cache_proof_age_seconds],
    ['mesh_reply_cache_subscriptions', cacheSubscribers.count, metrics.reply_cache_subscriptions],
  ]
}

function replyCacheOf(mesh: CacheStatusDeps): ReplyCacheReport {
  const { replyCache } = mesh.routing
  const { maxStalenessMs, table } = replyCache
  const { bytes, entries, evictions, hits, invalidations, isActive, misses, proofAgeMs, sinceResize } =
    replyCache.stats()
  return {
    state: stateOf(mesh, isActive, proofAgeMs),
    maxStalenessMs,
    proofAgeMs: isActive && proofAgeMs !== undefined ? Math.ceil(proofAgeMs) : null,
    hits,
    misses,
    invalidations,
    evictions,
    sinceResize,
    entries,
    usedBytes: bytes,
    maxBytes: table.limits.bytesMax,
  }
}

function stateOf(
  { node, routing }: CacheStatusDeps,
  isActive: boolean,
  proofAgeMs = Number.POSITIVE_INFINITY,
): ReplyCacheReport['state'] {
  if (isActive) return proofAgeMs < routing.replyCache.maxStalenessMs ? 'fresh' : 'expired'
  const hasPolicy = routing.router.settings.policy !== null
  return hasPolicy || node.state.config.text('read-consistency') === 'one' ? 'idle' : 'bypassed'
}

/** Returns the round trip to the farthest primary, or null if no link to one has been measured. */
function roundTripMsOf({ pool, roles }: CacheStatusDeps): number | null {
  let longestMs = -1
  for (const primaryId of roles.primaryIds) {
    const roundTrip = pool.upLink(primaryId)?.roundTrip
    if (roundTrip?.sampleCount) longestMs = Math.max(longestMs, roundTrip.medianMs)
  }
  return longestMs === -1 ? null : Math.round(longestMs * 100) / 100
}
