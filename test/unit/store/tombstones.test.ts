/*
 * Tests the record of removed keys, by which WATCH notices that a missing key has existed in between.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { hashSecret, slotOf } from '../../../src/store/index/hash-slot.ts'
import { KeyState } from '../../../src/store/key-state.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import { Prng } from '../../support/prng.ts'

const NOW = 1_800_000_000_000

class Store {
  readonly space: Keyspace
  readonly tombstones: Tombstones
  /** Microseconds; each reading of the clock takes one. */
  clockUs = 0

  constructor(seed = 1) {
    const random = new Prng(seed)
    this.space = new Keyspace(hashSecret(() => random.bits()))
    this.space.nowMs = NOW
    this.space.terms.fill(7)
    this.tombstones = new Tombstones(this.space, () => this.clockUs++)
    this.space.tombstones = this.tombstones
  }

  set(key: string, database = 0): number {
    const bytes = Buffer.from(key, 'latin1')
    return this.space.setString(database, bytes, 0, bytes.length, bytes, 0, bytes.length, false)
  }

  remove(key: string, database = 0): void {
    const bytes = Buffer.from(key, 'latin1')
    this.space.remove(this.space.peek(database, bytes, 0, bytes.length))
  }

  /** Creates and removes the key, and returns the version of the removal. */
  bury(key: string, database = 0): number {
    this.set(key, database)
    this.remove(key, database)
    return this.space.newVersion
  }

  /** Returns "version term", or an empty string. */
  find(key: string, database = 0): string {
    const bytes = Buffer.from(key, 'latin1')
    const ref = this.tombstones.find(database, bytes, 0, bytes.length)
    const { entries } = this.tombstones
    return ref === 0 ? '' : `${entries.versionOf(ref)} ${entries.termOf(ref)}`
  }
}

function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key), 0, key.length)
}

test('removals and evictions leave tombstones with their new version', () => {
  const store = new Store()
  const { space } = store
  for (const key of ['removed', 'evicted']) store.set(key)
  store.remove('removed')
  assert.equal(store.find('removed'), `${space.newVersion} 7`)
  space.evict(space.peek(0, Buffer.from('evicted'), 0, 7))
  assert.equal(store.find('evicted'), `${space.newVersion} 7`)
  assert.deepEqual([store.tombstones.count, store.find('removed', 1)], [2, ''])
})

test('an expired entry leaves a tombstone with the version of the entry', () => {
  const store = new Store()
  const { space } = store
  const ref = store.set('k')
  space.setExpiry(ref, NOW + 10)
  const version = space.entries.versionOf(ref)
  space.nowMs = NOW + 10
  assert.equal(space.peek(0, Buffer.from('k'), 0, 1), 0)
  assert.equal(store.find('k'), `${version} 7`)
})

test('an entry that was installed without tombstones replaces the old one when it is removed', () => {
  const store = new Store()
  const { space, tombstones } = store
  store.bury('k')
  space.tombstones = null
  store.set('k')
  space.tombstones = tombstones
  store.remove('k')
  assert.deepEqual([store.find('k'), tombstones.count], [`${space.newVersion} 7`, 1])
})

test('an entry that is undone before it has a version leaves no tombstone, and keeps an existing one', () => {
  const store = new Store()
  const removed = store.bury('k')
  const made = store.space.create(0, 0, Buffer.from('k'), 0, 1, 0)
  assert.equal(store.find('k'), `${removed} 7`)
  store.space.remove(made)
  assert.equal(store.find('k'), `${removed} 7`)
  assert.equal(store.tombstones.count, 1)
})

test('a key that is written again has no tombstone', () => {
  const store = new Store()
  store.set('k')
  store.remove('k')
  store.set('k')
  assert.equal(store.find('k'), '')
  assert.deepEqual([store.tombstones.count, store.tombstones.counters.superseded], [0, 1])
})

test('a write after a removal is newer, even if the clock goes back by an hour in between', () => {
  const store = new Store()
  const { space } = store
  store.set('k')
  store.remove('k')
  const removed = space.newVersion
  space.nowMs = NOW - 3_600_000
  store.set('k')
  assert.ok(space.newVersion > removed)
  assert.equal(space.baseVersion, 0)
})

test('a write after a removal at another node is newer once the clock has observed that removal', () => {
  const elsewhere = new Store(2)
  elsewhere.space.nowMs = NOW + 30_000
  elsewhere.set('k')
  elsewhere.remove('k')
  const removed = elsewhere.space.newVersion
  const store = new Store()
  store.space.hlc.observe(removed)
  store.set('k')
  assert.ok(store.space.newVersion > removed)
  const ignorant = new Store()
  ignorant.set('k')
  assert.ok(ignorant.space.newVersion < removed, 'without observing it would not be')
})

test('above the limit of count or bytes the oldest tombstones are purged and counted', () => {
  const store = new Store()
  const { tombstones } = store
  const has = (key: string): boolean => store.find(key) !== ''
  tombstones.limits.countMax = 10
  for (let i = 1; i <= 15; i++) store.bury(`k${i}`)
  assert.deepEqual([tombstones.count, tombstones.counters.dropped], [10, 5])
  for (let i = 1; i <= 15; i++) assert.equal(has(`k${i}`), i > 5)
  store.bury('k6')
  store.bury('k16')
  assert.deepEqual([has('k6'), has('k7')], [true, false], 'a key that is removed again is among the newest')
  tombstones.limits.bytesMax = 100_000
  const long = ['x', 'y'].map((letter) => letter.repeat(60_000))
  for (const key of long) store.bury(key)
  assert.deepEqual(long.map(has), [false, true])
  assert.ok(tombstones.usedBytes() <= 100_000)
})

test('a tombstone is purged only when it is old enough', () => {
  const store = new Store()
  const { space, tombstones } = store
  store.bury('a')
  space.nowMs = NOW + 1000
  store.bury('b')
  tombstones.collect(NOW - 1, 1e9)
  assert.equal(tombstones.count, 2)
  tombstones.collect(NOW + 999, 1e9)
  assert.deepEqual([store.find('a'), tombstones.count], ['', 1])
  tombstones.collect(NOW + 1000, 1e9)
  assert.deepEqual([tombstones.count, tombstones.counters.collected], [0, 2])
})

test('purging stops when its time budget runs out and resumes later, despite changes in between', () => {
  const store = new Store(3)
  const { tombstones } = store
  const random = new Prng(4)
  const count = 5000
  for (let i = 1; i <= count; i++) store.bury(`k${i}`)
  let calls = 0
  let born = 0
  for (; tombstones.count > 0 && calls < 1000; calls++) {
    tombstones.collect(NOW + 1000, 3)
    // Keys are written again wherever the purge may have stopped.
    for (let i = 0; i < 3; i++) {
      const key = `k${1 + random.below(count)}`
      if (store.find(key) !== '') born++
      store.set(key)
    }
  }
  assert.ok(calls > 5, `one call did too much: ${calls}`)
  assert.equal(tombstones.count, 0)
  assert.equal(tombstones.counters.collected + born, count)
})

test('the tombstones of one slot, or all of them, can be dropped without being reported as purged', () => {
  const store = new Store()
  const { tombstones } = store
  tombstones.onPurged = () => assert.fail('nothing is purged')
  for (const key of ['{a}1', '{b}1', '{a}2']) store.bury(key)
  assert.equal(tombstones.countIn(slotOfKey('a')), 2)
  tombstones.dropSlot(slotOfKey('a'))
  assert.deepEqual([store.find('{a}1'), store.find('{a}2'), tombstones.count], ['', '', 1])
  tombstones.clear()
  assert.deepEqual(
    [store.find('{b}1'), tombstones.countIn(slotOfKey('b')), tombstones.usedBytes()],
    ['', 0, 0],
  )
  const version = store.bury('{b}1')
  assert.equal(store.find('{b}1'), `${version} 7`)
})

test('a random sequence of removals and writes agrees with a Map, and all memory is freed', () => {
  const store = new Store(6)
  const { tombstones } = store
  const random = new Prng(7)
  const keys = Array.from({ length: 300 }, (_, i) => {
    const length = random.pick([1, 5, 20, 100, 9000])
    return i.toString(36) + random.bytes(length).toString('latin1')
  })
  const model = new Map<string, string>()
  for (let step = 0; step < 20_000; step++) {
    const key = random.pick(keys)
    const database = random.below(2)
    const name = `${database}${key}`
    if (random.chance(0.5)) {
      store.set(key, database)
      model.delete(name)
    } else model.set(name, `${store.bury(key, database)} 7`)
    if (step % 100 === 0) assert.equal(tombstones.count, model.size)
  }
  for (const key of keys)
    for (const database of [0, 1])
      assert.equal(store.find(key, database), model.get(`${database}${key}`) ?? '')
  for (const key of keys) for (const database of [0, 1]) store.set(key, database)
  assert.deepEqual([tombstones.count, tombstones.usedBytes()], [0, 0])
})

test('the slot and version of each purged tombstone are reported, whatever the reason of the purge', () => {
  const store = new Store()
  const { tombstones } = store
  const purged: number[][] = []
  tombstones.onPurged = (slot, version) => void purged.push([slot, version])
  const old = store.bury('a')
  store.bury('rewritten')
  store.set('rewritten')
  tombstones.collect(NOW + 1000, 1e9)
  tombstones.limits.countMax = 1
  const dropped = store.bury('b')
  store.bury('c')
  assert.deepEqual(purged, [
    [slotOfKey('a'), old],
    [slotOfKey('b'), dropped],
  ])
})

test('the token of a key changes with each write and removal, and with the term', () => {
  const store = new Store()
  const { space } = store
  const state = new KeyState(space)
  const load = (database = 0) => {
    state.load(database, Buffer.from('k'), 0, 1)
    return [state.presence, state.ref, state.token]
  }
  assert.deepEqual(load(), ['nothing', 0, 'none 0 0'])
  const ref = store.set('k')
  assert.deepEqual(load(), ['entry', ref, `entry ${space.newVersion} 7`])
  assert.deepEqual(load(1), ['nothing', 0, 'none 0 0'])
  space.terms.fill(8)
  store.remove('k')
  assert.deepEqual(load(), ['tombstone', 0, `none ${space.newVersion} 8`])
  space.tombstones = null
  assert.deepEqual(load(), ['nothing', 0, 'none 0 0'])
})
