// Helpers for the placement tests: generate members and count the slots that each one owns.

import assert from 'node:assert/strict'
import type { Placement, PlacementMember } from '../../../../src/mesh/placement/placement.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { Prng } from '../../../support/prng.ts'

/** Members with random ids, drawn from the seed. */
export function membersOf(count: number, seed: number, shape: Partial<Shape> = {}): PlacementMember[] {
  const rng = new Prng(seed)
  const { weights = [1], zones = 1, dcs = 1 } = shape
  return Array.from({ length: count }, (_, at) => ({
    id: rng.bytes(20).toString('hex'),
    weight: weights[at % weights.length]!,
    zone: zones === 1 ? '' : `zone-${at % zones}`,
    dc: dcs === 1 ? '' : `dc-${at % dcs}`,
  }))
}

interface Shape {
  weights: readonly number[]
  zones: number
  dcs: number
}

export function countsOf(placement: Placement): { primaries: Float64Array; copies: Float64Array } {
  const primaries = new Float64Array(placement.members.length)
  const copies = new Float64Array(placement.members.length)
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    primaries[placement.primaryOf(slot)]!++
    for (const member of placement.ownersOf(slot)) copies[member]!++
  }
  return { primaries, copies }
}

/** Asserts that each count is within a relative `tolerance` of its expected share, or within one slot of it. */
export function expectNear(
  counts: Float64Array,
  shares: Float64Array,
  tolerance: number,
  what: string,
): void {
  for (const [member, share] of shares.entries()) {
    const deviation = Math.abs(counts[member]! - share)
    assert.ok(
      deviation <= Math.max(1, share * tolerance),
      `${what} of ${member}: ${counts[member]}, share ${share}`,
    )
  }
}
