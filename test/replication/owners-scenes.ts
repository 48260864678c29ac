/*
 * Shared setup helpers for the replication tests that simulate several owners of the same slots.
 */
import assert from 'node:assert/strict'
import { keyOf, OwnersWorld, type WorldNode } from './owners-world.ts'

export type Three = [WorldNode, WorldNode, WorldNode]

/** Runs a write on a primary and delivers its effects only to the `reached` owners. */
export function write(by: WorldNode, request: string, ...reached: WorldNode[]): void {
  const bytes = by.effectsOf(request)
  for (const node of reached)
    assert.deepEqual(node.take(by.id, bytes).refusals, [], `${request} at ${node.id}`)
}

/** Returns three nodes that have recovered all slots, and a key whose first two owners are nodes 0 and 1. */
export function three(): { world: OwnersWorld; nodes: Three; key: string } {
  const world = OwnersWorld.noteRecovered(3)
  return { world, nodes: world.nodes as Three, key: keyOf(world, 0) }
}
