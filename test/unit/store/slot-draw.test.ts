import assert from 'node:assert/strict'
import test from 'node:test'
import { SlotSampler } from '../../../src/store/eviction/slot-sampler.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Prng } from '../../support/prng.ts'

test('no slot is sampled from an empty store', () => {
  assert.equal(
    new SlotSampler(() => 0).draw(() => 1),
    -1,
  )
})

test('slots are sampled in proportion to their key counts, including the first and last slot', () => {
  const prng = new Prng(1)
  const counts = new Map([
    [0, 1],
    [77, 6],
    [SLOT_COUNT - 1, 3],
  ])
  const slots = new SlotSampler((slot) => counts.get(slot) ?? 0)
  const times = new Map<number, number>()
  for (let i = 0; i < 20_000; i++) {
    const slot = slots.draw(() => prng.bits())
    times.set(slot, (times.get(slot) ?? 0) + 1)
  }
  for (const [slot, count] of counts) assert.ok(Math.abs(times.get(slot)! / 20_000 - count / 10) < 0.015)
  assert.equal(times.size, 3)
})

test('removals since the last count make no slot more likely than its share', () => {
  const prng = new Prng(2)
  let crowdedDraws = 0
  const rounds = 1500
  const drawsPerRound = 8
  for (let round = 0; round < rounds; round++) {
    // One slot with 3000 keys and 1000 slots with one; then half of all entries are removed evenly.
    let left = 1
    const slots = new SlotSampler((slot) =>
      slot === 5 ? 3000 * left : slot > 15_000 && slot <= 15_000 + 1000 * left ? 1 : 0,
    )
    slots.draw(() => prng.bits())
    left = 0.5
    for (let i = 0; i < drawsPerRound; i++) if (slots.draw(() => prng.bits()) === 5) crowdedDraws++
  }
  const share = crowdedDraws / (rounds * drawsPerRound)
  assert.ok(Math.abs(share - 0.75) < 0.013, `${share} of the draws`)
})

test('if all counted slots are empty, the keys are counted again', () => {
  const prng = new Prng(3)
  let full = 10
  const slots = new SlotSampler((slot) => (slot === full ? 5 : 0))
  assert.equal(
    slots.draw(() => prng.bits()),
    10,
  )
  full = 9000
  assert.equal(
    slots.draw(() => prng.bits()),
    9000,
  )
  full = -1
  assert.equal(
    slots.draw(() => prng.bits()),
    -1,
  )
})
