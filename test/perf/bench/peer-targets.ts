/**
 * Target ratios for `npm run bench -- --peers`. They apply to unencrypted links.
 */
import { PATTERNS } from './patterns.ts'
import type { ClientPlacement, SeriesName } from './sample.ts'

export const METRICS = {
  perSecond: 'throughput',
  allUs: 'processor time of all servers',
  busiestUs: 'processor time of the busiest',
} as const
export type Metric = keyof typeof METRICS

export type Target = readonly [
  what: string,
  /** The result is either the geometric mean across the loads or the value of the worst load. */
  loads: readonly [combine: 'mean' | 'worst', ...names: string[]],
  clients: ClientPlacement,
  stat: Metric,
  /** Overrides applied to our series name to select the baseline series. */
  against: Partial<SeriesName>,
  /** Minimum ratio for throughput, maximum ratio for CPU time. */
  bound: number,
]

export const REDIS = { side: 'redis', clients: 'primary' } as const
export const VALKEY = { side: 'valkey', clients: 'primary' } as const
export const NO_LEASES = { side: 'no-leases' } as const

export const PATTERN_NAMES = PATTERNS.map(({ name }) => name)
const GET_AND_SET = ['get-1', 'get-16', 'get-64', 'set-1', 'set-16', 'set-64']
const ONE_NODE_WRITES = ['one-incr', 'one-lpush', 'one-sadd', 'one-zadd']

export const TARGETS: readonly Target[] = [
  ['patterns, geometric mean', ['mean', ...PATTERN_NAMES], 'primary', 'perSecond', REDIS, 0.95],
  ['patterns, lowest', ['worst', ...PATTERN_NAMES], 'primary', 'perSecond', REDIS, 0.7],
  ['patterns, geometric mean', ['mean', ...PATTERN_NAMES], 'all', 'perSecond', REDIS, 0.7],
  ['patterns, lowest', ['worst', ...PATTERN_NAMES], 'all', 'perSecond', REDIS, 0.5],
  ['patterns, lowest', ['worst', ...PATTERN_NAMES], 'all', 'perSecond', NO_LEASES, 1],
  ['GET and SET, geometric mean', ['mean', ...GET_AND_SET], 'primary', 'perSecond', REDIS, 1.1],
  ['SET, pipeline 1', ['worst', 'set-1'], 'primary', 'perSecond', REDIS, 0.8],
  ['GET and SET, geometric mean', ['mean', ...GET_AND_SET], 'all', 'perSecond', REDIS, 0.9],
  ['GET, pipeline 1', ['worst', 'get-1'], 'all', 'busiestUs', VALKEY, 0.6],
  ['GET, pipeline 16', ['worst', 'get-16'], 'all', 'busiestUs', VALKEY, 0.75],
  ['90/10, pipeline 1', ['worst', 'mixed-1'], 'all', 'busiestUs', VALKEY, 1],
  ['90/10, pipeline 16', ['worst', 'mixed-16'], 'all', 'busiestUs', VALKEY, 1],
  ['SET, pipeline 1', ['worst', 'set-1'], 'all', 'allUs', VALKEY, 1.5],
  ['SET, pipeline 16', ['worst', 'set-16'], 'all', 'allUs', VALKEY, 1.2],
  ['MSET of 10', ['worst', 'mset'], 'all', 'allUs', VALKEY, 2],
  ['the push of Sidekiq', ['worst', 'sidekiq'], 'primary', 'busiestUs', REDIS, 2],
  ['set_many of Django', ['worst', 'set-many'], 'all', 'busiestUs', REDIS, 1.5],
  ['a job of BullMQ', ['worst', 'bullmq'], 'all', 'busiestUs', REDIS, 2],
  ['one node, GET, pipeline 16', ['worst', 'one-get'], 'primary', 'allUs', VALKEY, 1.05],
  ['one node, writes, lowest', ['worst', ...ONE_NODE_WRITES], 'primary', 'perSecond', REDIS, 1],
]
