/**
 * Connects the components that every node has to its memory budget. src/node/wiring/memory-consumers.ts adds those of a mesh.
 */
import { largePoolBytes, limitLargePool } from '../../../resp/index.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { Snapshots } from './snapshots.ts'

export function registerMemoryConsumers(node: NodeState, snapshots: Snapshots): void {
  const { config, defragmentation, memory, scripting, space, tracking, waiters } = node
  memory.register(
    'clients',
    () => memory.clients.usedBytes,
    (bytes) => {
      // An operator who raises these directives expects one such request to succeed.
      const oneClientBytes = config.number('client-query-buffer-limit') + config.number('proto-max-reply-len')
      memory.clients.setLimit(Math.max(bytes, oneClientBytes))
    },
  )
  memory.register('buffer_pool', largePoolBytes, limitLargePool)
  memory.register(
    'client_tracking',
    () => tracking.bytes,
    (bytes) => (tracking.bytesMax = bytes),
  )
  memory.register('blocking', () => waiters.bytes)
  memory.scale(waiters.limits, 'bytesMax', 3 / 8)
  memory.register('exports', () => snapshots.heldBytes)
  memory.scale(snapshots.limits, 'bytesMax', 1 / 4)
  memory.register(
    'scripts',
    () => scripting.cache.bytes + scripting.libraries.catalog.bytes + scripting.limits.keptBytes,
  )
  memory.scale(scripting.cache, 'evictableBytesMax', 1 / 16)
  memory.register('fragmentation', () => {
    const allowedBytes = config.number('maxmemory') || space.usedBytes()
    return Math.max(0, space.usedBytes() + defragmentation.wasteBytes - allowedBytes)
  })
}
