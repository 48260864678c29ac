/**
 * Maps the mesh onto the Redis Cluster model, where a node is either a primary with slots or a replica of one primary.
 * Mesh roles are per slot, so a node that is primary of any slot is reported as a primary. A node that only holds
 * copies is reported as a replica of the first primary whose slots it replicates.
 */
import type { MeshInterface, NodeInfo, SlotRange } from '../../session/mesh-interface.ts'

interface SlotLayout {
  /** The slots this node is primary of: first, last, first, last ...; adjacent ranges are merged. */
  readonly slots: readonly number[]
  /** The same as fields of CLUSTER NODES, such as ` 0-99 105`. */
  readonly slotsText: string
  /** The nodes that hold copies of any of these slots, as indices. */
  readonly replicas: readonly number[]
  /** Index of the node reported as this node's primary. NO_NODE for primaries and for nodes that hold no copies. */
  readonly replicaOf: number
}

export interface NodeLayout extends SlotLayout {
  readonly node: NodeInfo
}

export const NO_NODE = -1

/** A large mesh has thousands of ranges. It returns the same array until they or its nodes change. */
const cachedLayouts = new WeakMap<readonly SlotRange[], readonly SlotLayout[]>()

/** Returns one entry per node, in the order of `mesh.nodes()`. */
export function layoutOf(mesh: MeshInterface): NodeLayout[] {
  const nodes = mesh.nodes()
  const ranges = mesh.ranges()
  let layouts = cachedLayouts.get(ranges)
  if (layouts?.length !== nodes.length) {
    layouts = slotLayoutsOf(ranges, nodes.length)
    cachedLayouts.set(ranges, layouts)
  }
  return layouts.map((layout, at) => ({ ...layout, node: nodes[at]! }))
}

function slotLayoutsOf(ranges: readonly SlotRange[], nodeCount: number): SlotLayout[] {
  const layouts = Array.from({ length: nodeCount }, () => ({
    slots: [] as number[],
    replicas: [] as number[],
    replicaOf: NO_NODE,
  }))
  for (const { first, last, owners } of ranges) {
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
  return layouts.map(({ replicaOf, replicas, slots }) => ({
    slots,
    slotsText: slotsTextOf(slots),
    replicas,
    replicaOf: slots.length > 0 ? NO_NODE : replicaOf,
  }))
}

function slotsTextOf(slots: readonly number[]): string {
  const fields: string[] = []
  for (let i = 0; i < slots.length; i += 2)
    fields.push(slots[i] === slots[i + 1] ? ` ${slots[i]}` : ` ${slots[i]}-${slots[i + 1]}`)
  return fields.join('')
}

/** A joining node without slots or copies: clients must not use it yet. */
export function isJoiningWithoutSlots(layout: NodeLayout): boolean {
  const { node, slots, replicaOf } = layout
  return node.status === 'joining' && !node.isSelf && slots.length === 0 && replicaOf === NO_NODE
}
