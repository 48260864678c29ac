/**
 * Schemas for what edge nodes and members report about their reply cache and their distance from the primaries.
 */
import { MISS_REASONS, type MissReason } from '../../stats/miss-reasons.ts'
import { count, flag, listOf, number, object, oneOf, orNull, text, type ValueOf } from './schema.ts'

const REPLY_CACHE = object({
  state: oneOf(
    ['fresh', 'idle', 'expired', 'bypassed'],
    'idle: no recent reads. expired: no freshness proof within max-staleness. bypassed: read-consistency is above one.',
  ),
  maxStalenessMs: count(),
  proofAgeMs: orNull(count(), 'No hit is staler than this. null: the node is idle, or has no proof.'),
  hits: count('Since the start of the node, as are the next three fields.'),
  misses: count(),
  invalidations: count(),
  evictions: count(),
  sinceResize: object({
    reads: count('Hits and misses since reply-cache-size last changed.'),
    evictions: count(),
  }),
  missReasons: listOf(
    object({
      prefix: text('The start of the key names. *: any other prefix, beyond the limit.'),
      reason: oneOf(Object.keys(MISS_REASONS) as MissReason[]),
      reads: count(),
    }),
    'Why reads were forwarded in the last one to two minutes, the largest counts first.',
  ),
  entries: count(),
  usedBytes: count(),
  maxBytes: count('reply-cache-size'),
})

export const CACHE_FIELDS = {
  roundTripMs: orNull(number(), 'To the primary, or the farthest one if sharded. null: not measured.'),
  replyCache: orNull(REPLY_CACHE, 'null: max-staleness is 0.'),
}

export const EDGE_REPORT = object({ name: text(), ...CACHE_FIELDS })

export const EDGE_NODES = listOf(
  object({
    id: text(),
    name: text('Not necessarily unique.'),
    isResponding: flag('false: the other fields come from an earlier report, or are null.'),
    ...CACHE_FIELDS,
  }),
  'By name. The values are reported by the edge nodes, and are not verified.',
)

export type ReplyCacheReport = ValueOf<typeof REPLY_CACHE>
export type EdgeReport = ValueOf<typeof EDGE_REPORT>
export type CacheReport = Omit<EdgeReport, 'name'>
export type EdgeOverview = ValueOf<typeof EDGE_NODES>[number]
