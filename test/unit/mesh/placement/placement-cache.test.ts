import assert from 'node:assert/strict'
import test from 'node:test'
import { PlacementCache } from '../../../../src/mesh/placement/placement-cache.ts'
import { placementOf } from '../../../../src/mesh/placement/ring.ts'

const OPTIONS = { replicationFactor: 3 }

function members(...ids: string[]): { id: string; weight: number; zone: string; dc: string }[] {
  return ids.map((id) => ({ id, weight: 1, zone: '', dc: '' }))
}

test('a cached placement is reused when an earlier member set recurs', () => {
  const known = new PlacementCache()
  const all = known.of(members('a', 'b', 'c'), OPTIONS)
  const two = known.of(members('a', 'b'), OPTIONS)
  assert.equal(known.of(members('a', 'b', 'c'), OPTIONS), all)
  assert.equal(known.of(members('a', 'b'), OPTIONS), two)
  assert.deepEqual(known.counters, { hits: 2, misses: 2 })
})

test('any difference in members or options yields a different placement', () => {
  const known = new PlacementCache()
  const placements = [
    known.of(members('a', 'b', 'c'), OPTIONS),
    known.of(members('a', 'b', 'c'), { replicationFactor: 2 }),
    known.of([...members('a', 'b'), { id: 'c', weight: 2, zone: '', dc: '' }], OPTIONS),
    known.of([...members('a', 'b'), { id: 'c', weight: 1, zone: 'z', dc: '' }], OPTIONS),
  ]
  assert.equal(new Set(placements).size, 4)
  assert.equal(placements[0]!.fingerprint, placementOf(members('a', 'b', 'c'), OPTIONS).fingerprint)
})

test("a ring is reused in a later epoch, with that epoch's fingerprint", () => {
  const known = new PlacementCache()
  const all = members('a', 'b', 'c', 'd')
  const before = known.of(all, OPTIONS)
  const after = known.of(all, { ...OPTIONS, epoch: 2 })
  assert.equal(after.owners, before.owners)
  assert.equal(after.fingerprint, placementOf(all, { ...OPTIONS, epoch: 2 }).fingerprint)
})

test('the placement cache is bounded', () => {
  const known = new PlacementCache()
  const first = known.of(members('a'), OPTIONS)
  for (let i = 0; i < 16; i++) known.of(members(`m${i}`), OPTIONS)
  assert.notEqual(known.of(members('a'), OPTIONS), first)
})
