import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { Placement } from '../../../../src/mesh/placement/placement.ts'
import { planOf } from '../../../../src/mesh/placement/plan.ts'
import { placementOf } from '../../../../src/mesh/placement/ring.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'

const LAST = SLOT_COUNT - 1

/** The same owners for every slot, except for the given ranges, each up to its last slot. */
function placed(
  ids: readonly string[],
  usual: readonly number[],
  exceptions: Record<number, readonly number[]> = {},
) {
  const owners = new Uint16Array(SLOT_COUNT * usual.length)
  for (let slot = 0; slot < SLOT_COUNT; slot++) owners.set(exceptions[slot] ?? usual, slot * usual.length)
  return new Placement(ids, usual.length, owners)
}

test('equal placements have nothing to move', () => {
  const placement = placed(['a', 'b'], [0, 1])
  assert.deepEqual(planOf(placement, placement), {
    ranges: [],
    copiesGained: 0,
    copiesLost: 0,
    primariesChanged: 0,
  })
})

test('a single replica can move, with the previous owners as sources in rank order', () => {
  const before = placed(['a', 'b', 'd'], [2, 0])
  const after = placed(['a', 'b', 'c', 'd'], [3, 0], { 7: [3, 2], 8: [3, 2] })
  assert.deepEqual(planOf(before, after), {
    ranges: [
      {
        start: 7,
        end: 8,
        before: ['d', 'a'],
        after: ['d', 'c'],
        gained: ['c'],
        lost: ['a'],
        hasNewPrimary: false,
      },
    ],
    copiesGained: 2,
    copiesLost: 2,
    primariesChanged: 0,
  })
})

test('a change of rank moves no copy, but is in the plan', () => {
  const before = placed(['a', 'b'], [0, 1])
  const after = placed(['a', 'b'], [0, 1], { [LAST]: [1, 0] })
  const plan = planOf(before, after)
  assert.deepEqual(plan.ranges, [
    {
      start: LAST,
      end: LAST,
      before: ['a', 'b'],
      after: ['b', 'a'],
      gained: [],
      lost: [],
      hasNewPrimary: true,
    },
  ])
  assert.equal(plan.copiesGained, 0)
  assert.equal(plan.primariesChanged, 1)
})

test('renumbering members does not count as a change', () => {
  const before = placed(['b', 'c'], [0, 1])
  const after = placed(['a', 'b', 'c'], [1, 2])
  assert.deepEqual(planOf(before, after).ranges, [])
})

test('from an empty placement all slots are gained without a source, to an empty one all are lost', () => {
  const empty = new Placement([], 0, new Uint16Array(0))
  const full = placed(['a', 'b'], [1, 0])
  assert.deepEqual(planOf(empty, full).ranges, [
    { start: 0, end: LAST, before: [], after: ['b', 'a'], gained: ['b', 'a'], lost: [], hasNewPrimary: true },
  ])
  assert.equal(planOf(full, empty).copiesLost, SLOT_COUNT * 2)
  assert.deepEqual(planOf(empty, empty).ranges, [])
})

test('a second member gains a copy of every slot and becomes primary of half of them', () => {
  const one = placementOf([{ id: 'b', weight: 1, zone: '', dc: '' }], { replicationFactor: 3 })
  const two = placementOf(
    ['a', 'b'].map((id) => ({ id, weight: 1, zone: '', dc: '' })),
    { replicationFactor: 3 },
  )
  const plan = planOf(one, two)
  assert.equal(plan.copiesGained, SLOT_COUNT)
  assert.equal(plan.copiesLost, 0)
  assert.ok(Math.abs(plan.primariesChanged - SLOT_COUNT / 2) <= SLOT_COUNT / 100)
})

test('a plan changes the former owners into the new ones for every slot, in maximal ranges', async () => {
  const names = fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g'), { maxLength: 7 })
  await fc.assert(
    fc.property(names, names, (idsBefore, idsAfter) => {
      const [before, after] = [idsBefore, idsAfter].map((ids) =>
        placementOf(
          ids.map((id) => ({ id, weight: 1, zone: '', dc: '' })),
          { replicationFactor: 3 },
        ),
      ) as [Placement, Placement]
      const rows = (placement: Placement): string[] =>
        Array.from({ length: SLOT_COUNT }, (_, slot) =>
          [...placement.ownersOf(slot)].map((member) => placement.members[member]).join(),
        )
      const state = rows(before)
      const plan = planOf(before, after)
      let previous: (typeof plan.ranges)[number] | undefined
      for (const range of plan.ranges) {
        assert.ok(previous === undefined || range.start > previous.end)
        const isSplit =
          previous?.end === range.start - 1 &&
          previous.before.join() === range.before.join() &&
          previous.after.join() === range.after.join()
        assert.ok(!isSplit)
        for (let slot = range.start; slot <= range.end; slot++) {
          assert.equal(state[slot], range.before.join())
          state[slot] = range.after.join()
        }
        previous = range
      }
      assert.deepEqual(state, rows(after))
    }),
    { numRuns: 30 },
  )
})

test('the plan shows each member the slots to import and the slots to drop', () => {
  const before = placed(['a', 'b'], [0])
  const after = placed(['a', 'b'], [0], { 3: [1] })
  const plan = planOf(before, after)
  assert.deepEqual(
    plan.ranges.map(({ gained, lost }) => ({ gained, lost })),
    [{ gained: ['b'], lost: ['a'] }],
  )
})
