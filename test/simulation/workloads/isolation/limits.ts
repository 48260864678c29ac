/*
 * Small limits, which a run of a few thousand requests can reach.
 */

import type { ShardHost } from '../../../../src/mesh/replication/shard-host.ts'
import type { Limits } from '../../../../src/raft/limits.ts'
import { fixLimits, SMALL_SYNC_BUFFER } from '../../fixtures/raft-scene.ts'
import type { DataNode } from '../../harness/data-node.ts'

export const LIMITS = [
  'tombstones',
  'hint-count',
  'hint-age',
  'transfer-rate',
  'window',
  'frames',
  'sync-buffer',
] as const
export type Limit = (typeof LIMITS)[number]

const DIRECTIVES: Partial<Record<Limit, Readonly<Record<string, string>>>> = {
  'hint-age': { 'hints-max-age': '1' },
  'transfer-rate': { 'rebalance-rate': '256kb', 'rebalance-concurrency': '1' },
  tombstones: { 'tombstones-min-age': '60', 'hints-max-age': '30' },
}

export function directivesOf(limits: readonly Limit[]): Record<string, string> {
  return Object.assign({}, ...limits.map((limit) => DIRECTIVES[limit]))
}

/** These limits have no directive. This is the only place where the workload depends on the inside of a node. */
export function shrinkInternalLimits(
  { mesh }: DataNode,
  limits: readonly Limit[],
  valueBytesMax: number,
): void {
  if (limits.includes('tombstones')) mesh.tombstones.limits.countMax = 16
  shrinkShardLimits(mesh.replication.host, limits, valueBytesMax)
}

function shrinkShardLimits(host: ShardHost, limits: readonly Limit[], valueBytesMax: number): void {
  const shrunk: Partial<Limits> = {
    ...(limits.includes('window') && { logBytes: 4000 + 4 * valueBytesMax, inFlightMessages: 2 }),
    ...((limits.includes('hint-count') || limits.includes('hint-age')) && {
      logBytes: 2000 + 2 * valueBytesMax,
    }),
    ...(limits.includes('hint-count') && { hintBytes: 500 }),
    ...(limits.includes('transfer-rate') && { syncBufferBytes: 200 }),
    ...(limits.includes('sync-buffer') && SMALL_SYNC_BUFFER),
    ...(limits.includes('frames') && { messageBytes: 200, keysPerMessage: 4, merkleFanOut: 8 }),
  }
  fixLimits(host, shrunk)
  if (limits.includes('frames')) host.links.limits.fragmentBytes = 1000
}
