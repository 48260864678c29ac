import assert from 'node:assert/strict'
import test from 'node:test'
import { ExpiryCycle } from '../../../src/store/eviction/expiry.ts'
import { hashSecret, SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { Prng } from '../../support/prng.ts'

const START_MS = 1_800_000_000_000
const UNLIMITED_US = 1e12

class World {
  readonly prng: Prng
  readonly space: Keyspace
  readonly cycle: ExpiryCycle
  readings = 0
  usPerReading = 0

  constructor(seed: number) {
    this.prng = new Prng(seed)
    this.space = new Keyspace(hashSecret(() => this.prng.bits()))
    this.space.nowMs = START_MS
    this.cycle = new ExpiryCycle(this.space, () => this.readings++ * this.usPerReading)
  }

  set(key: string, expiryMs: number): void {
    const bytes = Buffer.from(key)
    const ref = this.space.setString(0, bytes, 0, bytes.length, bytes, 0, bytes.length, false)
    if (expiryMs !== 0) this.space.setExpiry(ref, expiryMs)
  }

  find(key: string): number {
    const bytes = Buffer.from(key)
    return this.space.peek(0, bytes, 0, bytes.length)
  }
}

test('a cycle with enough time removes all expired keys, and no others', () => {
  const world = new World(1)
  for (let i = 0; i < 20_000; i++) world.set(`key:${i}`, i % 4 === 0 ? 0 : START_MS + (i % 4) * 1000)
  assert.equal(world.cycle.run(START_MS + 999, UNLIMITED_US), 0)
  assert.equal(world.cycle.run(START_MS + 1000, UNLIMITED_US), 5000)
  assert.equal(world.space.keyCount[0], 15_000)
  assert.equal(world.cycle.run(START_MS + 1000, UNLIMITED_US), 0)
  assert.equal(world.cycle.run(START_MS + 3000, UNLIMITED_US), 10_000)
  assert.equal(world.space.keyCount[0], 5000)
  assert.equal(world.space.expiries.perDatabase[0], 0)
  assert.equal(world.space.stats.expired, 15_000)
  assert.equal(world.cycle.timeLimitReached, 0)
})

test('a cycle stops when its time budget runs out, and later cycles finish the work', () => {
  const world = new World(2)
  for (let i = 0; i < 5000; i++) world.set(`key:${i}`, START_MS + 10)
  world.usPerReading = 100
  let cycles = 0
  while (world.space.keyCount[0] !== 0) {
    const readingsBefore = world.readings
    world.cycle.run(START_MS + 20, 5000)
    assert.ok(world.readings - readingsBefore <= 53, 'no work after the budget')
    assert.ok(++cycles < 500)
  }
  assert.ok(cycles > 50)
  assert.equal(world.cycle.timeLimitReached, cycles - 1)
})

test('a very large slot is processed in many slices', () => {
  const world = new World(3)
  for (let i = 0; i < 30_000; i++) world.set(`{slot}:${i}`, START_MS + 10 + (i % 2) * 1000)
  world.usPerReading = 10_000
  let cycles = 0
  while (world.space.keyCount[0] !== 15_000) {
    const before = world.space.keyCount[0]!
    world.cycle[cycles === 0 ? 'run' : 'resume'](START_MS + 20, 25_000)
    assert.ok(before - world.space.keyCount[0]! <= 100)
    assert.ok(++cycles < 5000)
  }
  assert.ok(cycles > 3)
  world.usPerReading = 0
  assert.equal(world.cycle.run(START_MS + 2000, UNLIMITED_US), 15_000)
})

test('a cycle without expired keys does not read the clock', () => {
  const world = new World(4)
  for (let i = 0; i < 1000; i++) world.set(`key:${i}`, START_MS + 1_000_000)
  world.cycle.run(START_MS, UNLIMITED_US)
  assert.equal(world.readings, 0)
  world.cycle.run(START_MS + 1_000_000, UNLIMITED_US)
  assert.equal(world.space.keyCount[0], 0)
})

test('the lower bound of each slot never exceeds its next expiry under random changes, and no expiry is missed', () => {
  const world = new World(5)
  const { prng, space } = world
  const model = new Map<string, number>()
  let nowMs = START_MS
  // A few slots with many keys, so that changes happen between the parts of a scan.
  const keyAt = (): string => `{tag${prng.below(3)}}:${prng.below(4000)}`
  for (let step = 0; step < 40_000; step++) {
    const key = keyAt()
    const roll = prng.below(100)
    if (roll < 45) {
      const expiryMs = prng.chance(0.7) ? nowMs + prng.between(1, 400) : 0
      world.set(key, expiryMs)
      model.set(key, expiryMs)
    } else if (roll < 97) {
      const ref = world.find(key)
      if (ref === 0) model.delete(key)
      else if (roll < 75) {
        const expiryMs = nowMs + prng.between(1, 400)
        space.setExpiry(ref, expiryMs)
        model.set(key, expiryMs)
      } else if (roll < 85) {
        space.setExpiry(ref, 0)
        model.set(key, 0)
      } else {
        space.remove(ref)
        model.delete(key)
      }
    } else {
      nowMs += prng.below(20)
      space.nowMs = nowMs
      world.usPerReading = 100
      world.cycle.run(nowMs, 150)
    }
    if (step % 2000 === 0) checkAfterFullCycle(world, model, nowMs)
  }
})

function checkAfterFullCycle(world: World, model: Map<string, number>, nowMs: number): void {
  const { space, cycle } = world
  world.usPerReading = 0
  cycle.run(nowMs, UNLIMITED_US)
  for (const [key, expiryMs] of model) if (expiryMs !== 0 && expiryMs <= nowMs) model.delete(key)
  assert.equal(space.keyCount[0], model.size)
  let expiring = 0
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (space.index.countOf(slot) === 0) continue
    let next = Number.POSITIVE_INFINITY
    let count = 0
    space.index.each(slot, (_hash, ref) => {
      const expiryMs = space.entries.expiryOf(ref)
      if (expiryMs === 0) return
      count++
      next = Math.min(next, expiryMs)
    })
    assert.ok(space.expiries.index.boundOf(slot) <= next)
    assert.equal(space.expiries.perSlot[slot], count)
    expiring += count
  }
  assert.equal(space.expiries.perDatabase[0], expiring)
}

test('the cycle tolerates a flush of the keyspace in the middle of a scan', () => {
  const world = new World(6)
  for (let i = 0; i < 8000; i++) world.set(`{slot}:${i}`, START_MS + 10)
  world.usPerReading = 1000
  world.cycle.run(START_MS + 20, 500)
  assert.ok(world.space.keyCount[0]! < 8000 && world.space.keyCount[0]! > 0)
  world.space.clear(-1)
  for (let i = 0; i < 3000; i++) world.set(`{slot}:${i}`, START_MS + 40)
  world.usPerReading = 0
  world.cycle.run(START_MS + 30, UNLIMITED_US)
  assert.equal(world.space.keyCount[0], 3000)
  world.cycle.run(START_MS + 50, UNLIMITED_US)
  assert.equal(world.space.keyCount[0], 0)
})
