/*
 * Tests that protected keys are never evicted, and that their counts stay exact.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { GlobSet } from '../../../src/config/glob.ts'
import { EffectLog } from '../../../src/store/effects/effect-log.ts'
import { Eviction } from '../../../src/store/eviction/eviction.ts'
import { hashSecret, SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { NO_EXPIRY, setPlain } from '../../../src/store/plain-string.ts'
import { Prng } from '../../support/prng.ts'

const LATER_MS = 1_800_000_000_000
const VALUE = Buffer.alloc(100, 'v')
const JOBS = new GlobSet(['job:*', '{job}*'])

function createFixture(policy: string, seed = 1) {
  const prng = new Prng(seed)
  const space = new Keyspace(hashSecret(() => prng.bits()))
  const eviction = new Eviction(space, new EffectLog(space), () => prng.bits())
  eviction.settings.policy = policy
  eviction.refresh(0)
  const find = (name: string, database = 0): number => space.peek(database, Buffer.from(name), 0, name.length)
  const set = (name: string, expiryMs = LATER_MS, database = 0): void => {
    const ref = space.setString(database, Buffer.from(name), 0, name.length, VALUE, 0, VALUE.length, false)
    space.setExpiry(ref, expiryMs)
  }
  const fill = (prefix: string, count: number): void => {
    for (let i = 0; i < count; i++) set(prefix + i)
  }
  /** Evicts until nothing more can be. */
  const evictAll = (): void => {
    eviction.settings.maxmemoryBytes = 1
    while (eviction.reclaimMemory());
  }
  return { evictAll, eviction, fill, find, prng, set, space }
}

function assertCountsAreExact(space: Keyspace): void {
  const protectedKeys = space.protectedKeys!
  const [perSlot, volatilePerSlot] = [new Uint32Array(SLOT_COUNT), new Uint32Array(SLOT_COUNT)]
  for (let slot = 0; slot < SLOT_COUNT; slot++)
    space.index.each(slot, (_hash, ref) => {
      if (!protectedKeys.has(ref)) return
      perSlot[slot]!++
      if (space.entries.expiryOf(ref) !== 0) volatilePerSlot[slot]!++
    })
  assert.deepEqual([protectedKeys.perSlot, protectedKeys.volatilePerSlot], [perSlot, volatilePerSlot])
  const totals = [perSlot, volatilePerSlot].map((counts) => counts.reduce((sum, count) => sum + count))
  assert.deepEqual([protectedKeys.count, protectedKeys.volatileCount], totals)
}

for (const scope of ['allkeys', 'volatile'])
  for (const criterion of ['lru', 'lfu', 'random'])
    test(`${scope}-${criterion} evicts every unprotected key, and no other`, () => {
      const { evictAll, eviction, fill, space } = createFixture(`${scope}-${criterion}`)
      eviction.protect(JOBS)
      fill('job:', 1000)
      fill('{job}', 1000)
      fill('page:', 300)
      evictAll()
      assert.deepEqual(
        [space.stats.evicted, space.keyCount[0], space.protectedKeys!.count],
        [300, 2000, 2000],
      )
      assert.equal(eviction.makeRoom(), false)
    })

test('a key that became protected after it was sampled is not evicted, even before it has been counted', () => {
  const { evictAll, eviction, fill, space } = createFixture('allkeys-lru')
  fill('job:', 10_000)
  eviction.settings.maxmemoryBytes = space.usedBytes() - 1
  eviction.reclaimMemory()
  eviction.protect(JOBS)
  assert.ok(space.protectedKeys!.isCounting)
  evictAll()
  assert.equal(space.stats.evicted, 1)
})

test('keys become evictable as soon as their pattern is removed', () => {
  const { evictAll, eviction, fill, space } = createFixture('allkeys-lru')
  eviction.protect(JOBS)
  fill('job:', 100)
  evictAll()
  eviction.protect(null)
  evictAll()
  assert.equal(space.keyCount[0], 0)
})

for (const [where, prefix, readsMax] of [
  ['spread over all slots', 'job:', 150],
  ['in one slot', '{job}', 15],
] as const)
  test(`an eviction reads few entries if 95 % of the keys are protected and ${where}`, (t) => {
    const { eviction, fill, space } = createFixture('allkeys-lru')
    eviction.protect(JOBS)
    fill(prefix, 19_000)
    fill('page:', 1000)
    const has = t.mock.method(space.protectedKeys!, 'has')
    eviction.settings.maxmemoryBytes = space.usedBytes() - 100 * 150
    while (eviction.isOverLimit()) assert.ok(eviction.reclaimMemory())
    const readsPerEviction = has.mock.callCount() / space.stats.evicted
    assert.ok(readsPerEviction < readsMax, `${readsPerEviction} reads`)
  })

test('no eviction reads a whole queue for one cache entry in its slot, unless nothing else is left', () => {
  const jobCount = 50_000
  const { evictAll, eviction, fill, set, space } = createFixture('allkeys-lru')
  eviction.protect(new GlobSet(['{job}:*']))
  fill('{job}:', jobCount)
  fill('page:', 100)
  set('{job}-page')
  let reads = 0
  const protectedKeys = space.protectedKeys!
  const has = protectedKeys.has.bind(protectedKeys)
  // A mock would record millions of calls.
  protectedKeys.has = (ref) => {
    reads++
    return has(ref)
  }
  for (let i = 0; i < 50; i++) {
    reads = 0
    assert.ok(eviction.evictFor(null, 1) > 0)
    assert.ok(reads < jobCount / 2, `${reads} reads`)
  }
  evictAll()
  assert.equal(space.keyCount[0], jobCount)
})

test('a write is refused without any search once only protected keys are left', (t) => {
  const { eviction, fill, space } = createFixture('allkeys-lru')
  eviction.protect(JOBS)
  fill('job:', 1000)
  const eachInPart = t.mock.method(space.index, 'eachInPart')
  eviction.settings.maxmemoryBytes = 1
  assert.deepEqual([eviction.makeRoom(), eachInPart.mock.callCount()], [false, 0])
})

test('the counts are exact although keys change while the existing ones are counted', () => {
  const { eviction, fill, find, prng, set, space } = createFixture('allkeys-lru')
  const prefixes = ['job:', '{job}', 'page:']
  for (const prefix of prefixes) fill(prefix, 8000)
  eviction.protect(JOBS)
  const changeKey = (): void => {
    const [name, database] = [prng.pick(prefixes) + prng.below(10_000), Number(prng.chance(0.1))]
    const key = Buffer.from(name)
    const ref = find(name, database)
    const expiring = prng.chance(0.5) ? NO_EXPIRY : { expiryMs: LATER_MS - prng.below(1000) }
    if (prng.chance(0.3)) setPlain(space, database, key, 0, key.length, VALUE, 0, VALUE.length, expiring)
    else if (ref === 0) space.changed(space.create(database, 0, key, 0, key.length, 0))
    else if (prng.chance(0.5)) set(name, expiring.expiryMs, database)
    else space.remove(ref)
  }
  for (let step = 0; step < 20; step++) {
    for (let i = 0; i < 1000; i++) changeKey()
    if (step % 3 === 0) space.clear(1)
    space.protectedKeys!.step()
  }
  assert.equal(space.protectedKeys!.isCounting, false)
  assertCountsAreExact(space)
  space.clear(-1)
  fill('job:', 10)
  assertCountsAreExact(space)
})

test('the estimate of the protected memory follows the keys', () => {
  const { eviction, fill, space } = createFixture('allkeys-lru')
  eviction.protect(JOBS)
  fill('page:', 5000)
  const otherBytes = space.usedBytes()
  fill('{job}', 5000)
  const protectedKeys = space.protectedKeys!
  for (let step = 0; step < 4; step++) protectedKeys.step()
  const ratio = protectedKeys.bytes / (space.usedBytes() - otherBytes)
  assert.ok(ratio > 0.9 && ratio < 1.1, `${ratio}`)
  space.clear(-1)
  assert.equal(protectedKeys.bytes, 0)
})
