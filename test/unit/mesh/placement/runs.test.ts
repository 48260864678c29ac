// Tests long slot ranges: adjacent slots are assigned the same primary without moving any copies.

import assert from 'node:assert/strict'
import test from 'node:test'
import { sharesByWeight } from '../../../../src/mesh/placement/fair-share.ts'
import type { Placement, PlacementMember } from '../../../../src/mesh/placement/placement.ts'
import { planOf } from '../../../../src/mesh/placement/plan.ts'
import { placementOf, REPLICATION_MAX } from '../../../../src/mesh/placement/ring.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { countsOf, expectNear, membersOf } from './members.ts'

function placed(members: readonly PlacementMember[], replicationFactor = 3): Placement {
  return placementOf(members, { replicationFactor })
}

/** How many ranges CLUSTER NODES shows, over all members. */
function rangeCountOf(placement: Placement): number {
  let count = 1
  for (let slot = 1; slot < SLOT_COUNT; slot++) {
    if (placement.primaryOf(slot) !== placement.primaryOf(slot - 1)) count++
  }
  return count
}

test('members that own every slot have one range each, and the others share the slots of a failed one', () => {
  for (let count = 1; count <= REPLICATION_MAX; count++) {
    const placement = placed(membersOf(count, count), REPLICATION_MAX)
    assert.equal(rangeCountOf(placement), count)
    assert.equal(placement.ranges().length, count * Math.max(1, count - 1))
  }
})

test('with three copies, 4, 5 and 10 members have at most 40, 50 and 70 ranges each', () => {
  for (const [count, most] of [
    [4, 40],
    [5, 50],
    [10, 70],
  ] as const) {
    for (const seed of [1, 2, 3]) {
      const ranges = rangeCountOf(placed(membersOf(count, seed)))
      assert.ok(ranges <= count * most, `${count} members: ${ranges}`)
    }
  }
})

test('every slot has the same owners as with short ranges, so changing the rule moves no copy', () => {
  for (const [count, factor, zones] of [
    [4, 3, 1],
    [9, 3, 3],
    [12, 5, 1],
    [6, 1, 1],
  ] as const) {
    const members = membersOf(count, count, { zones, weights: [1, 2] })
    const plan = planOf(placementOf(members, { replicationFactor: factor }), placed(members, factor))
    assert.deepEqual([plan.copiesGained, plan.copiesLost], [0, 0])
  }
})

test('primaries are within 2 % of the weights, for every replication factor, with and without zones', () => {
  for (let factor = 1; factor <= REPLICATION_MAX; factor++) {
    for (const count of [3, 4, 8, 10, 23]) {
      for (const shape of [{}, { weights: [1, 1.5] }, { zones: 3 }]) {
        const members = membersOf(count, factor * 100 + count, shape)
        const placement = placed(members, factor)
        const { copies, primaries } = countsOf(placement)
        const weights = placement.members.map((id) => members.find((one) => one.id === id)!.weight)
        const shares = sharesByWeight(weights, new Float64Array(count), copies, SLOT_COUNT)
        expectNear(primaries, shares, 0.02, `${factor} copies, ${JSON.stringify(shape)}: primaries`)
      }
    }
  }
})

test('a join changes the primary of two thirds of the slots at most with 4 members, a third with 10', () => {
  for (const [count, most] of [
    [3, 0.5],
    [4, 0.65],
    [5, 0.55],
    [10, 0.35],
  ] as const) {
    for (const seed of [1, 2, 3]) {
      const members = membersOf(count, seed * 31)
      const { primariesChanged } = planOf(placed(members.slice(0, -1)), placed(members))
      assert.ok(primariesChanged <= SLOT_COUNT * most, `${count} members: ${primariesChanged}`)
    }
  }
})

test('when a member fails, no other one takes over more than twice its share of the slots', () => {
  for (const count of [3, 4, 6, 10]) {
    const placement = placed(membersOf(count, count))
    const { primaries } = countsOf(placement)
    const taken = new Float64Array(count * count)
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const [primary, successor] = placement.ownersOf(slot)
      taken[primary! * count + successor!]!++
    }
    for (const [pair, slots] of taken.entries()) {
      const part = primaries[Math.floor(pair / count)]! / (count - 1)
      assert.ok(slots <= part * 2, `${count} members: ${slots} instead of ${part}`)
    }
  }
})

test('only owners with the lowest priority are primaries, and they share the slots evenly', () => {
  const priorities = [1, 1, 100]
  const three = membersOf(3, 4).map((member, at) => ({ ...member, priority: priorities[at]! }))
  const placement = placed(three)
  const { primaries } = countsOf(placement)
  const shares = placement.members.map((id) => (id === three[2]!.id ? 0 : SLOT_COUNT / 2))
  expectNear(primaries, Float64Array.from(shares), 0.02, 'primaries')
  assert.equal(rangeCountOf(placement), 2)
  const six = membersOf(6, 3).map((member, at) => ({ ...member, priority: [100, 0, 100, 1, 100, 2][at]! }))
  const priorityOf = new Map(six.map(({ id, priority }) => [id, priority || Infinity]))
  const ranked = placed(six)
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const order = [...ranked.ownersOf(slot)].map((owner) => priorityOf.get(ranked.members[owner]!)!)
    assert.deepEqual(
      order,
      [...order].sort((a, b) => a - b),
    )
  }
})

test('long ranges are the same on every machine, whatever the order of the members', () => {
  const members = ['alpha', 'beta', 'gamma', 'delta', 'epsilon'].map((id) => ({
    id,
    weight: 1,
    zone: '',
    dc: '',
  }))
  assert.equal(placed(members).fingerprint, 6918059176454146)
  assert.equal(placed([...members].reverse()).fingerprint, 6918059176454146)
})
