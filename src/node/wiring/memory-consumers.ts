/**
 * Connects the queues and tables of a mesh node to its memory budget (session/memory-budget.ts).
 */

import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { MeshObservers } from '../../mesh/services/observers.ts'
import type { MeshPubsub } from '../../mesh/services/pubsub.ts'
import type { MemoryBudget } from '../../redis/session/memory-budget.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { Tombstones } from '../../store/tombstones.ts'
import type { Pool } from '../../transport/pool.ts'

interface MeshComponents {
  readonly observers: MeshObservers
  readonly pool: Pool
  readonly pubsub: MeshPubsub
  readonly replication: MeshReplication
  readonly routing: MeshRouting
  readonly tombstones: Tombstones
}

export function registerMeshMemoryConsumers(node: NodeState, mesh: MeshComponents): void {
  const { memory, pause } = node
  const { observers, pool, pubsub, routing } = mesh
  const { inbox, streams } = pubsub.broadcaster
  // The limit applies to each link, so that one peer that does not read cannot take the others' space.
  memory.register(
    'links',
    () => pool.bufferedBytes + pause.bytes + routing.cacheSubscribers.queuedBytes,
    (bytes) => (pool.context.limits.outputBytesMax = bytes),
  )
  memory.scale(pool.context.limits, 'replyBytesMax', 1 / 2)
  memory.scale(pause, 'bytesMax', 1 / 8)
  memory.scale(streams.limits, 'edgeBytes', 1 / 8)
  memory.scale(routing.cacheSubscribers.limits, 'queuesBytes', 1 / 16)

  memory.register('pubsub', () => streams.backlog.bytes + inbox.order.bytes + observers.counts.bytes)
  memory.scale(streams.backlog.limits, 'bytesMax', 1 / 4)
  memory.scale(inbox.order.limits, 'bytesMax', 1 / 8)
  memory.scale(observers.counts.limits, 'bytesMax', 1 / 8)

  registerRouting(memory, routing)
}

function registerRouting(
  memory: MemoryBudget,
  { parking, replyCache, forwardProtocol, blockingRequests }: MeshRouting,
): void {
  const { backlog, forwards } = forwardProtocol
  memory.register(
    'forwarding',
    () =>
      parking.bytes +
      forwards.bytes +
      forwards.fetcher.budget.bytes +
      backlog.bytes +
      blockingRequests.served.replies.bytes +
      blockingRequests.undelivered.byteCount,
  )
  memory.scale(parking.limits, 'bytesMax', 1 / 4)
  memory.scale(forwards.limits, 'bytesMax', 1 / 4)
  memory.scale(forwards.flow.limits, 'totalBytes', 1 / 8)
  memory.scale(forwards.fetcher.limits, 'heldBytes', 1 / 8)
  memory.scale(backlog.limits, 'heldBytes', 1 / 16)
  memory.scale(blockingRequests.served.replies.limits, 'bytesMax', 1 / 32)
  memory.scale(blockingRequests.undelivered.limits, 'bytesMax', 1 / 4)
  memory.register(
    'reply_cache',
    () => replyCache.table.bytes,
    (bytes) => (replyCache.table.limits.budgetBytes = bytes),
  )
}

/** An edge node stores no data, so it leaves these reservations to its reply cache and its clients. */
export function registerDataMemoryConsumers(node: NodeState, mesh: MeshComponents): void {
  const { memory } = node
  const { replication, routing, tombstones } = mesh
  const { keys } = routing.cacheSubscribers
  memory.register(
    'tombstones',
    () => tombstones.usedBytes(),
    (bytes) => (tombstones.limits.bytesMax = bytes),
  )
  registerLog(node, replication)
  memory.scale(replication.scrubber.limits, 'savedBytesMax', 1 / 4)
  memory.register(
    'cache_tracking',
    () => keys.bytes,
    (bytes) => (keys.limits.bytesMax = bytes),
  )
}

function registerLog({ config, memory }: NodeState, { host }: MeshReplication): void {
  const { limits } = host
  const defaults = { ...limits }
  let hintBudgetBytes = Number.POSITIVE_INFINITY
  const limitHints = (): void => {
    limits.hintBytes = config.is('hinted-handoff')
      ? Math.min(hintBudgetBytes, config.number('hints-max-bytes'))
      : 0
    limits.hintCount = config.number('hints-max-count')
    limits.hintAgeMs = 1000 * config.number('hints-max-age')
  }
  limitHints()
  for (const name of ['hinted-handoff', 'hints-max-bytes', 'hints-max-count', 'hints-max-age'] as const)
    config.onChange(name, limitHints)
  memory.register(
    'hints',
    () => host.shards.hintBytes,
    (bytes) => {
      hintBudgetBytes = bytes
      limitHints()
    },
  )
  memory.register(
    'replication',
    () => host.shards.logBytes + host.shards.transferBytes + host.store.slabPool.bytes,
    (bytes) => {
      // The other half is for a sync that must be buffered.
      limits.logBytes = Math.min(defaults.logBytes, Math.floor(bytes / 2))
      limits.syncBufferBytesMax = Math.min(defaults.syncBufferBytesMax, bytes)
    },
  )
}
