/*
 * Tests active expiry on a whole node. Work is counted rather than timed: the clock advances only when an entry or a
 * field is examined.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { ElementTable } from '../../../src/store/collections/element-table.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Prng } from '../../support/prng.ts'
import { firstSeeds, seeded } from '../../support/seeded.ts'
import { NodeHarness } from '../../unit/redis/commands/node-harness.ts'

const COUNT = 10_000
const HOUR_MS = 3_600_000

type Write = (i: number, ttlMs: number) => string
const SHAPES = {
  // As many keys per slot as in a cache of ten million.
  'keys in full slots': (i, ttlMs) => `SET {${i % 16}}${i} v PX ${ttlMs}`,
  'keys in one slot': (i, ttlMs) => `SET {tag}${i} v PX ${ttlMs}`,
  'fields of many hashes': (i, ttlMs) => `HSETEX {${i % 16}}${i} PX ${ttlMs} FIELDS 1 f v`,
  'fields of one hash': (i, ttlMs) => `HSETEX h PX ${ttlMs} FIELDS 1 f${i} v`,
} satisfies Record<string, Write>

class World extends NodeHarness {
  override stepUs = 0

  get expiredCount(): number {
    return this.node.space.stats.expired + this.node.space.stats.expiredFields
  }

  send(line: string): string {
    return this.runList(line.split(' '))
  }

  /** From now on, each read of an expiry takes 1 µs. */
  chargeReads(t: TestContext): void {
    const world = this
    const charged = <T>(read: (this: T, ref: number) => number) =>
      function (this: T, ref: number): number {
        world.monotonicUs++
        return read.call(this, ref)
      }
    const { entries } = this.node.space
    const { scoreOf } = ElementTable.prototype
    entries.expiryOf = charged(entries.expiryOf)
    entries.flagsOf = charged(entries.flagsOf)
    ElementTable.prototype.scoreOf = charged(scoreOf)
    t.after(() => {
      ElementTable.prototype.scoreOf = scoreOf
    })
  }

  /** Runs the node's timer while the wall clock stands still. Returns the total and the longest time of its callbacks. */
  runTimer(durationMs: number): { totalUs: number; longestUs: number } {
    const busy = { totalUs: 0, longestUs: 0 }
    for (const endUs = this.monotonicUs + durationMs * 1000; this.monotonicUs < endUs;) {
      this.monotonicUs += Math.ceil(this.timer.delayMs() * 1000)
      const startUs = this.monotonicUs
      this.timer.run()
      busy.totalUs += this.monotonicUs - startUs
      busy.longestUs = Math.max(busy.longestUs, this.monotonicUs - startUs)
    }
    return busy
  }
}

for (const [name, write] of Object.entries(SHAPES)) {
  test(`${name}: the work depends on what expires, and is done in short slices`, (t) => {
    const world = new World()
    world.send('HSET h permanent v')
    for (let i = 0; i < COUNT; i++) world.send(write(i, HOUR_MS))
    for (let i = 0; i < 50; i++) world.send(write(i, 100 * (i + 1)))
    world.chargeReads(t)
    let reads = 0
    for (let i = 1; i <= 50; i++) {
      world.wallMs += 100
      reads += world.runTimer(100).totalUs
      assert.equal(world.expiredCount, i)
    }
    assert.ok(reads / 50 < 40, `${reads / 50} reads for each expiration`)
    world.wallMs += HOUR_MS
    const { longestUs } = world.runTimer(1000)
    assert.ok(longestUs < 1500, `a slice of ${longestUs} µs`)
    assert.equal(world.expiredCount, COUNT)
  })
}

test('a command does not scan a hash that has grown since its first field was set to expire', (t) => {
  const world = new World()
  for (let i = 0; i < COUNT; i++) world.send(SHAPES['fields of one hash'](i, 10 + i))
  world.chargeReads(t)
  world.wallMs += 10
  assert.equal(world.send('HLEN h'), `:${COUNT - 1}\r\n`)
  assert.ok(world.monotonicUs < 500, `${world.monotonicUs} reads`)
})

test('a TTL costs less than two bytes of used memory, however often it is rewritten', () => {
  const world = new World()
  const random = new Prng(1)
  const { space } = world.node
  for (let i = 0; i < COUNT; i++) world.send(`SET {${i % 16}}${i} v`)
  const before = space.usedBytes()
  const sizes = new Set<number>()
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < COUNT; i++) world.send(`PEXPIRE {${i % 16}}${i} ${random.between(1, HOUR_MS)}`)
    sizes.add(space.usedBytes())
  }
  assert.equal(sizes.size, 1)
  assert.ok(space.usedBytes() > before && space.usedBytes() - before < 2 * COUNT)
  for (let i = 0; i < COUNT; i++) world.send(`PERSIST {${i % 16}}${i}`)
  world.wallMs += HOUR_MS
  world.node.onCycle()
  assert.equal(space.usedBytes(), before)
})

test('a backlog takes a quarter of the time, and waits during CLIENT PAUSE', (t) => {
  const world = new World()
  for (let i = 0; i < COUNT; i++) world.send(SHAPES['keys in one slot'](i, 10))
  world.chargeReads(t)
  world.wallMs += 10
  world.runTimer(1)
  const { totalUs } = world.runTimer(20)
  assert.ok(totalUs > 4000 && totalUs < 6000, `${totalUs} µs`)
  world.send('CLIENT PAUSE 1000 WRITE')
  assert.equal(world.runTimer(500).totalUs, 0)
  world.runTimer(1000)
  assert.equal(world.expiredCount, COUNT)
})

test('a replica leaves expired fields alone without spinning, and removes them once it is the primary', (t) => {
  const world = new World()
  for (let i = 0; i < 2000; i++) world.send(SHAPES['fields of many hashes'](i, 10))
  world.node.state.servedSlots = new Uint8Array(SLOT_COUNT)
  world.chargeReads(t)
  world.wallMs += 10
  assert.ok(world.runTimer(1000).totalUs < 5000)
  assert.equal(world.expiredCount, 0)
  world.node.state.servedSlots.fill(1)
  world.runTimer(500)
  assert.equal(world.expiredCount, 2000)
})

function randomCommand(random: Prng): string {
  const anyKey = (): string => `{${random.below(3)}}${random.below(600)}`
  const [key, ttlMs, field] = [anyKey(), random.between(1, 3000), `f${random.below(200)}`]
  if (random.chance(0.001)) return random.pick(['SWAPDB 0 1', 'FLUSHDB', 'FLUSHDB', 'FLUSHALL'])
  return random.pick([
    `SET ${key} v`,
    `SET ${key} v PX ${ttlMs}`,
    `APPEND ${key} ${'v'.repeat(50)}`,
    `PEXPIRE ${key} ${ttlMs}`,
    `PERSIST ${key}`,
    `DEL ${key}`,
    `RENAME ${key} ${anyKey()}`,
    `COPY ${random.chance(0.05) ? 'large' : key} ${anyKey()} REPLACE`,
    `MOVE ${key} ${random.below(2)}`,
    `SELECT ${random.below(2)}`,
    `HSETEX ${key} PX ${ttlMs} FIELDS 1 ${field} v`,
    `HSETEX large PX ${ttlMs} FIELDS 1 ${field} v`,
    `HPERSIST large FIELDS 1 ${field}`,
  ])
}

function allRefs({ node: { space } }: World): number[] {
  const refs: number[] = []
  for (let slot = space.index.nextOccupied(0); slot < SLOT_COUNT; slot = space.index.nextOccupied(slot + 1))
    space.index.each(slot, (_hash, ref) => void refs.push(ref))
  return refs
}

/** Counts the stored strings and fields by a full scan. */
function census(world: World): { live: number; expired: number } {
  const { entries } = world.node.space
  const counts = { live: 0, expired: 0 }
  const count = (...timesMs: number[]) =>
    counts[timesMs.some((ms) => ms !== 0 && ms <= world.wallMs) ? 'expired' : 'live']++
  for (const ref of allRefs(world)) {
    const table = entries.isLarge(ref) ? entries.objectOf(ref).elements : null
    if (table === null) count(entries.expiryOf(ref))
    else table.each((element) => count(entries.expiryOf(ref), table.scoreOf(element)))
  }
  return counts
}

seeded(
  'a cycle removes exactly what a full scan finds expired, after any kind of change',
  firstSeeds(2),
  (seed) => {
    const world = new World()
    const random = new Prng(seed)
    const { space } = world.node
    for (let round = 0; round < 150; round++) {
      for (let i = 0; i < 100; i++) world.send(randomCommand(random))
      for (const ref of allRefs(world)) {
        if (random.chance(0.1)) space.relocate(ref)
        // This is how a rollback drops keys.
        else if (random.chance(0.002)) space.forgetEntry(ref)
      }
      if (random.chance(0.02)) space.dropSlot(space.index.nextOccupied(0) % SLOT_COUNT)
      world.wallMs += random.chance(0.05) ? random.between(-2000, 2000) : random.below(100)
      // Half of the cycles run out of time, so that commands run in the middle of them.
      world.stepUs = random.pick([0, 300])
      const { live } = census(world)
      world.node.onCycle()
      assert.equal(census(world).live, live)
      if (world.stepUs === 0) assert.equal(census(world).expired, 0)
    }
    assert.ok(space.stats.expired > 0 && space.stats.expiredFields > 0)
    for (const ref of allRefs(world)) space.remove(ref)
    assert.equal(space.index.arena.usedBytes, 0)
  },
)
