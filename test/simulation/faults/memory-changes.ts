/*
 * Restarts nodes of a full cache with another `maxmemory`, and disturbs the primary while they catch up.
 */
import { comparePositions } from '../../../src/raft/log/position.ts'
import { isPrimary } from '../harness/data-helpers.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import type { Request } from '../workloads/workload.ts'

/** The keys without a TTL of every workload fit into half of this. */
const LARGE_BYTES = 2_880_000
const SIZES = [LARGE_BYTES / 2, LARGE_BYTES / 2, LARGE_BYTES / 2, LARGE_BYTES * 0.75, LARGE_BYTES]
export const PADDING = 'x'.repeat(24_000)
const SECOND_FAULT_SHARE = 0.6
/** A node links, is promoted, and syncs within this time. */
const SECOND_FAULT_MS_MAX = 1500

export const RESIZED_CACHE = {
  directives: { maxmemory: String(LARGE_BYTES), 'maxmemory-policy': 'volatile-lru' },
  paddingCount: LARGE_BYTES / PADDING.length,
}

export function paddingWrite(number: number, ttlSeconds: string): Request {
  return ['SET', `padding:${number}`, PADDING, 'EX', ttlSeconds]
}

/** Starts a stopped node with a random `maxmemory`, and returns that. Often calls `disturb` with a primary soon afterward. */
export function startResized(mesh: DataMesh, number: number, disturb: (primary: number) => void): number {
  const { world } = mesh
  const maxmemory = SIZES[world.rng.below(SIZES.length)]!
  mesh.changedDirectives.set(number, { maxmemory: String(maxmemory) })
  mesh.start(number)
  if (!world.rng.chance(SECOND_FAULT_SHARE)) return maxmemory
  world.at(world.nowMs + world.rng.between(0, SECOND_FAULT_MS_MAX), () => {
    const primary = mesh.nodes.findIndex(
      (_, other) => mesh.isActive(other) && isPrimary(mesh, other, 'any key'),
    )
    if (primary !== -1) disturb(primary)
  })
  return maxmemory
}

/**
 * Whether all nodes run, and another one has every entry that this one has. Its restart then loses nothing, even if it leads to a
 * forced election.
 */
export function hasSpareCopies(mesh: DataMesh, number: number): boolean {
  if (mesh.nodes.some((_, other) => !mesh.isActive(other))) return false
  const node = mesh.nodes[number]!
  return node.mesh.replication.host.shards.all.every(({ descriptor, state }) =>
    mesh.up.some((other) => {
      const copy = other.mesh.replication.host.shards.at(descriptor.slots.first)?.state
      if (other === node || copy?.descriptor.id !== descriptor.id) return false
      return copy.isVoter && copy.isWhole && comparePositions(copy.log.last, state.log.last) >= 0
    }),
  )
}
