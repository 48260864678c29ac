/*
 * Shared setup helpers for the replication tests that simulate several owners of the same slots.
 */
import assert from 'node:assert/strict'
import { keyOf, OwnersSimulation, type SimulatedOwner } from './owners-simulation.ts'

export type ThreeNodes = [SimulatedOwner, SimulatedOwner, SimulatedOwner]

/** Runs a write on a primary and delivers its effects only to the `reached` owners. */
export function write(primary: SimulatedOwner, request: string, ...reached: SimulatedOwner[]): void {
  const bytes = primary.effectsOf(request)
  for (const node of reached)
    assert.deepEqual(node.applyEffects(primary.id, bytes).refusals, [], `${request} at ${node.id}`)
}

/** Returns three nodes that have recovered all slots, and a key whose first two owners are nodes 0 and 1. */
export function threeOwners(): { simulation: OwnersSimulation; nodes: ThreeNodes; key: string } {
  const simulation = OwnersSimulation.recovered(3)
  return { simulation, nodes: simulation.nodes as ThreeNodes, key: keyOf(simulation, 0) }
}
