/**
 * Schemas for what edge nodes and members report about their reply cache and their distance from the primaries.
 */
import { MISS_REASONS, type MissReason } from '../../redis/stats/miss-reasons.ts'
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
  entries: count(),
  usedBytes: count(),
  maxBytes: count('reply-cache-size'),
})

export const CACHE_FIELDS = {
  roundTripMs: orNull(number(), 'To the primary, or the farthest one if sharded. null: not measured.'),
  replyCache: orNull(REPLY_CACHE, 'null: max-staleness is 0.'),
}

const MISS_FIELDS = {
  prefix: text('The start of the key names. *: any other prefix, beyond the limit.'),
  reason: oneOf(Object.keys(MISS_REASONS) as MissReason[]),
  reads: count(),
}

export const MISS_COUNTS = listOf(object(MISS_FIELDS))

export const CACHE_MISSES = listOf(
  object({
    ...MISS_FIELDS,
    keys: text('The prefix, for display.'),
    explanation: text('What the reason means, and what helps.'),
  }),
  'Why nodes with a reply cache forwarded reads in the last one to two minutes, the largest counts first.',
)

export const EDGE_REPORT = object({ name: text(), ...CACHE_FIELDS, missCounts: MISS_COUNTS })

export const EDGE_NODES = listOf(
  object({
    id: text(),
    name: text('Not necessarily unique.'),
    isResponding: flag('false: the other fields come from an earlier report, or are null.'),
    ...CACHE_FIELDS,
  }),
  'By name. The values are reported by the edge nodes, and are not verified.',
)

/** The counts are merged, because those of each node would multiply the size of a long list. */
export const EDGE_LIST = object({ edgeNodes: EDGE_NODES, missCounts: MISS_COUNTS })

export type ReplyCacheReport = ValueOf<typeof REPLY_CACHE>
export type EdgeReport = ValueOf<typeof EDGE_REPORT>
export type CacheReport = Pick<EdgeReport, keyof typeof CACHE_FIELDS>
export type EdgeList = ValueOf<typeof EDGE_LIST>
export type EdgeOverview = ValueOf<typeof EDGE_NODES>[number]

export const NO_EDGE_NODES: EdgeList = { edgeNodes: [], missCounts: [] }
