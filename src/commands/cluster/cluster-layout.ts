/**
 * Maps the mesh onto the Redis Cluster model, where a node is either a primary with slots or a replica of one primary.
 * Mesh roles are per slot, so a node that is primary of any slot is reported as a primary. A node that only holds
 * copies is reported as a replica of the first primary whose slots it replicates.
 */
import type { MeshInterface, MeshNode } from '../../session/mesh-interface.ts'

export interface NodeLayout {
  readonly node: MeshNode
  /** The slots this node is primary of: first, last, first, last ...; adjacent ranges are merged. */
  readonly slots: number[]
  /** The nodes that hold copies of any of these slots, as indices. */
  readonly replicas: number[]
  /** Index of the node reported as this node's primary. NO_NODE for primaries and for nodes that hold no copies. */
  replicaOf: number
}

export const NO_NODE = -1

/** Returns one entry per node, in the order of `mesh.nodes()`. */
export function layoutOf(mesh: MeshInterface): NodeLayout[] {
  const layouts = mesh
    .nodes()
    .map((node): NodeLayout => ({ node, slots: [], replicas: [], replicaOf: NO_NODE }))
  for (const { first, last, owners } of mesh.ranges()) {
    const primary = owners[0]
    if (primary === undefined) continue
    const { slots, replicas } = layouts[primary]!
    if (slots.at(-1) === first - 1) slots[slots.length - 1] = last
    else slots.push(first, last)
    for (const owner of owners) {
      if (owner === primary) continue
      if (!replicas.includes(owner)) replicas.push(owner)
      if (layouts[owner]!.replicaOf === NO_NODE) layouts[owner]!.replicaOf = primary
    }
  }
  for (const layout of layouts) if (layout.slots.length > 0) layout.replicaOf = NO_NODE
  return layouts
}

/** A joining node without slots or copies: clients must not use it yet. */
export function isJoiningWithoutSlots(layout: NodeLayout): boolean {
  const { node, slots, replicaOf } = layout
  return node.status === 'joining' && !node.isSelf && slots.length === 0 && replicaOf === NO_NODE
}
