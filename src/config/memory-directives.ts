/**
 * Directives for memory limits, eviction, expiry and value encodings. Names, ranges and defaults match Redis 7.0 unless
 * a directive's `doc` explains the difference.
 */
import { type Directive, INT_MAX, INT64_MAX } from './directive.ts'

const lazyFree = {
  type: 'bool',
  default: 'no',
  isMutable: true,
  notice: 'large values are always freed incrementally',
} as const

const ALWAYS_INCREMENTAL = 'this work is always done in short steps'

const entriesMax = { type: 'int', min: 0, max: INT64_MAX, isMutable: true } as const
const valueBytesMax = { type: 'bytes', min: 0, max: INT64_MAX, isMutable: true } as const

const wastePercent = {
  type: 'int',
  min: 0,
  max: 1000,
  unit: 'percent',
  isMutable: true,
  isPerNode: true,
} as const
const effortPercent = {
  type: 'int',
  min: 1,
  max: 99,
  unit: 'percent',
  isMutable: true,
  isPerNode: true,
} as const

export const memoryDirectives = [
  {
    name: 'maxmemory',
    type: 'bytes',
    default: '0',
    isMutable: true,
    doc:
      'Bytes of keys and values to keep; above it maxmemory-policy decides. 0 is no limit. If it is not set, it follows the memory limit of the container ' +
      '(see docs/operations/deployment.md). Leave 256 MB and half of the rest for buffers and the process itself. In a mesh copies count too: a full node evicts keys ' +
      'it is the primary of, and asks other primaries to evict their own keys. At 1.25 times the limit it refuses further copies.',
  },
  {
    name: 'memory-cap',
    type: 'bytes',
    default: '0',
    isMutable: false,
    doc:
      'The highest maxmemory that this node accepts from CONFIG SET; a higher one, or 0, is lowered to it. 0: what the ' +
      'memory limit of the container allows, or the maxmemory that the node was started with if that is more.',
  },
  {
    name: 'maxmemory-policy',
    type: 'enum',
    default: 'noeviction',
    values: [
      'volatile-lru',
      'volatile-lfu',
      'volatile-random',
      'volatile-ttl',
      'allkeys-lru',
      'allkeys-lfu',
      'allkeys-random',
      'noeviction',
    ],
    isMutable: true,
    isMeshWide: true,
    doc:
      'What to remove when maxmemory is reached: the least recently or least frequently used, a random one, or the one that expires soonest; among all ' +
      'keys or only those with a TTL. noeviction rejects writes with an error instead. A pure cache should use allkeys-lru or allkeys-lfu.',
  },
  {
    name: 'maxmemory-samples',
    type: 'int',
    default: '5',
    min: 1,
    max: INT_MAX,
    isMutable: true,
    doc: 'How many keys are sampled per eviction. Higher values are more accurate and use more CPU; 10 comes close to true LRU.',
  },
  {
    name: 'maxmemory-eviction-tenacity',
    type: 'int',
    default: '10',
    min: 0,
    max: 100,
    isMutable: true,
    doc: 'How long eviction may run without a pause, from 0 (least delay for clients) to 100 (no limit).',
    notice: ALWAYS_INCREMENTAL,
  },
  {
    name: 'lfu-log-factor',
    type: 'int',
    default: '10',
    min: 0,
    max: INT_MAX,
    isMutable: true,
    doc: 'How slowly the LFU counter grows: with 10 a key needs about a million hits to saturate it.',
  },
  {
    name: 'lfu-decay-time',
    type: 'int',
    default: '1',
    min: 0,
    max: INT_MAX,
    unit: 'minutes',
    isMutable: true,
    doc: 'Minutes after which an unused LFU counter is decremented. 0 disables decay.',
  },
  {
    ...lazyFree,
    name: 'lazyfree-lazy-eviction',
    doc: 'Free evicted values incrementally instead of immediately.',
  },
  {
    ...lazyFree,
    name: 'lazyfree-lazy-expire',
    doc: 'Free expired values incrementally instead of immediately.',
  },
  {
    ...lazyFree,
    name: 'lazyfree-lazy-server-del',
    doc: 'Free values replaced by another command (RENAME, SET ...) incrementally instead of immediately.',
  },
  { ...lazyFree, name: 'lazyfree-lazy-user-del', doc: 'Make DEL behave as UNLINK does.' },
  {
    ...lazyFree,
    name: 'lazyfree-lazy-user-flush',
    doc: 'Make FLUSHALL and FLUSHDB behave as with ASYNC when neither ASYNC nor SYNC is given.',
  },
  {
    name: 'active-expire-effort',
    type: 'int',
    default: '1',
    min: 1,
    max: 10,
    isMutable: true,
    doc: 'How much work is spent on finding expired keys that are not accessed, from 1 to 10. Higher frees memory earlier and takes more CPU.',
  },
  {
    name: 'hz',
    isPerNode: true,
    type: 'int',
    default: '10',
    min: 0,
    max: INT_MAX,
    clamp: [1, 500],
    isMutable: true,
    doc: 'How many times per second background work (expiry, timeouts) runs. Values outside 1 to 500 are clamped.',
  },
  {
    name: 'dynamic-hz',
    isPerNode: true,
    type: 'bool',
    default: 'yes',
    isMutable: true,
    doc: 'Run the background work more often while many clients are connected.',
    notice: ALWAYS_INCREMENTAL,
  },
  {
    name: 'activerehashing',
    isPerNode: true,
    type: 'bool',
    default: 'yes',
    isMutable: true,
    doc: 'Let tables shrink in the background when they have become too large for what they hold.',
    notice: ALWAYS_INCREMENTAL,
  },
  {
    name: 'activedefrag',
    isPerNode: true,
    type: 'bool',
    default: 'yes',
    isMutable: true,
    doc:
      'Compact sparsely used pages, so that their memory can be reused for other sizes or returned to the ' +
      'system. On by default, unlike in Redis: memory is returned only in whole segments.',
  },
  {
    name: 'active-defrag-ignore-bytes',
    isPerNode: true,
    type: 'bytes',
    default: '16777216',
    min: 1,
    max: INT64_MAX,
    isMutable: true,
    doc:
      'Minimum wasted memory to start defragmentation. Lower than the 100mb of Redis because the cost is ' +
      'proportional to the gain: sparse pages are tracked, so no keyspace scan is needed.',
  },
  {
    ...wastePercent,
    name: 'active-defrag-threshold-lower',
    default: '10',
    doc: 'Fragmentation, in percent of the memory used for values, that starts defragmentation.',
  },
  {
    ...wastePercent,
    name: 'active-defrag-threshold-upper',
    default: '25',
    doc:
      'Fragmentation at which defragmentation uses its highest share of the CPU. Less than the 100 of Redis, because memory that is not freed in ' +
      'time must be taken from the system: so resident memory stays within a third of maxmemory even while all values change in size.',
  },
  {
    ...effortPercent,
    name: 'active-defrag-cycle-min',
    default: '1',
    doc: 'Share of the CPU that defragmentation takes at the lower threshold.',
  },
  {
    ...effortPercent,
    name: 'active-defrag-cycle-max',
    default: '25',
    doc: 'Share of the CPU that defragmentation takes at the upper threshold.',
  },
  {
    ...entriesMax,
    name: 'hash-max-listpack-entries',
    default: '512',
    aliases: ['hash-max-ziplist-entries'],
    doc: 'Hashes with more fields are converted from the compact encoding.',
  },
  {
    ...valueBytesMax,
    name: 'hash-max-listpack-value',
    default: '64',
    aliases: ['hash-max-ziplist-value'],
    doc: 'Hashes with a longer field or value are converted from the compact encoding.',
  },
  {
    name: 'list-max-listpack-size',
    type: 'int',
    default: '-2',
    min: -INT_MAX - 1,
    max: INT_MAX,
    isMutable: true,
    aliases: ['list-max-ziplist-size'],
    doc: 'The maximum size of a list node: a count of elements, or -1 to -5 for 4, 8, 16, 32 and 64 KB.',
  },
  {
    name: 'list-compress-depth',
    type: 'int',
    default: '0',
    min: 0,
    max: INT_MAX,
    isMutable: true,
    doc: 'How many nodes at each end of a list are never compressed. 0 compresses nothing.',
    notice: 'lists are never compressed',
  },
  {
    ...entriesMax,
    name: 'set-max-intset-entries',
    default: '512',
    doc: 'Sets of integers with more members are converted from the compact encoding.',
  },
  {
    ...entriesMax,
    name: 'zset-max-listpack-entries',
    default: '128',
    aliases: ['zset-max-ziplist-entries'],
    doc: 'Sorted sets with more members are converted from the compact encoding.',
  },
  {
    ...valueBytesMax,
    name: 'zset-max-listpack-value',
    default: '64',
    aliases: ['zset-max-ziplist-value'],
    doc: 'Sorted sets with a longer member are converted from the compact encoding.',
  },
  {
    ...valueBytesMax,
    name: 'hll-sparse-max-bytes',
    default: '3000',
    doc: 'HyperLogLogs above this size are converted to the dense encoding.',
  },
  {
    ...valueBytesMax,
    name: 'stream-node-max-bytes',
    default: '4096',
    doc: 'The maximum size of a stream node, in bytes. 0 is no limit.',
  },
  {
    ...entriesMax,
    name: 'stream-node-max-entries',
    default: '100',
    doc: 'The maximum size of a stream node, in entries. 0 is no limit.',
  },
  {
    name: 'tracking-table-max-keys',
    type: 'int',
    default: '1000000',
    min: 0,
    max: INT64_MAX,
    isMutable: true,
    doc: 'How many keys CLIENT TRACKING tracks; above it some clients receive invalidations for keys that did not change. 0 is no limit.',
  },
] as const satisfies readonly Directive[]
