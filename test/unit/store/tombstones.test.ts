import assert from 'node:assert/strict'
import test from 'node:test'
import { wallMsOf } from '../../../src/store/hybrid-logical-clock.ts'
import { hashSecret, SLOT_COUNT, slotOf } from '../../../src/store/index/hash-slot.ts'
import { KeyState } from '../../../src/store/key-state.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import { Prng } from '../../support/prng.ts'

const NOW = 1_800_000_000_000
const TTL_MS = 60_000
const ALWAYS = (): boolean => true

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

  addTombstone(key: string, version: number, term = 9, database = 0): void {
    const bytes = Buffer.from(key, 'latin1')
    this.tombstones.addTombstone(database, bytes, 0, bytes.length, version, term, wallMsOf(version))
  }

  /** Returns "version term", or an empty string. */
  find(key: string, database = 0): string {
    const bytes = Buffer.from(key, 'latin1')
    const ref = this.tombstones.find(database, bytes, 0, bytes.length)
    const { entries } = this.tombstones
    return ref === 0 ? '' : `${entries.versionOf(ref)} ${entries.termOf(ref)}`
  }
}

test('a single node keeps no tombstones', () => {
  const { space } = new Store()
  space.tombstones = null
  const key = Buffer.from('k')
  space.remove(space.setString(0, key, 0, 1, key, 0, 1, false))
  space.clear(-1)
  assert.equal(space.tombstones, null)
})

test('removals and evictions leave tombstones with their new version, expiries leave none', () => {
  const store = new Store()
  const { space } = store
  for (const key of ['removed', 'evicted', 'expired']) store.set(key)
  store.remove('removed')
  assert.equal(store.find('removed'), `${space.newVersion} 7`)
  space.evict(space.peek(0, Buffer.from('evicted'), 0, 7))
  assert.equal(store.find('evicted'), `${space.newVersion} 7`)
  space.removeUnstamped(space.peek(0, Buffer.from('expired'), 0, 7), 'expired')
  assert.equal(store.find('expired'), '')
  assert.equal(store.tombstones.count, 2)
})

test('in a mesh, an expired entry leaves a tombstone with the version of the entry', () => {
  const store = new Store()
  const { space, tombstones } = store
  tombstones.keepsExpired = true
  const ref = store.set('k')
  space.setExpiry(ref, NOW + 10)
  const version = space.entries.versionOf(ref)
  space.nowMs = NOW + 10
  assert.equal(space.peek(0, Buffer.from('k'), 0, 1), 0)
  assert.equal(store.find('k'), `${version} 7`)
  assert.equal(tombstones.removedMsOf(tombstones.find(0, Buffer.from('k'), 0, 1)), NOW + 10)
})

test('the tombstone of an expired entry is purged after half a minute, because no owner needs it longer', () => {
  const store = new Store()
  const { space, tombstones } = store
  tombstones.keepsExpired = true
  space.setExpiry(store.set('expired'), NOW + 10)
  store.set('removed')
  store.remove('removed')
  space.nowMs = NOW + 10
  assert.equal(space.peek(0, Buffer.from('expired'), 0, 7), 0)
  assert.equal(tombstones.collect(NOW + 20_000, TTL_MS, 1e9, ALWAYS), 0)
  assert.equal(tombstones.collect(NOW + 40_000, TTL_MS, 1e9, ALWAYS), 1)
  assert.equal(store.find('expired'), '')
  assert.notEqual(store.find('removed'), '')
})

test('a replayed removal leaves a tombstone with the version and term of the primary', () => {
  const store = new Store()
  store.set('k')
  store.space.forcedVersion = store.space.newVersion + 5
  store.space.forcedTerm = 99
  store.remove('k')
  assert.equal(store.find('k'), `${store.space.forcedVersion} 99`)
})

test('an entry that is undone before it has a version leaves no tombstone, and keeps an existing one', () => {
  const store = new Store()
  store.addTombstone('k', 1000)
  const made = store.space.create(0, 0, Buffer.from('k'), 0, 1, 0)
  assert.equal(store.find('k'), '1000 9')
  store.space.remove(made)
  assert.equal(store.find('k'), '1000 9')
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
  store.addTombstone('k', removed)
  store.set('k')
  assert.ok(store.space.newVersion > removed)
  const ignorant = new Store()
  ignorant.set('k')
  assert.ok(ignorant.space.newVersion < removed, 'without observing it would not be')
})

test('a newer tombstone replaces an older one, and never the reverse', () => {
  const store = new Store()
  store.addTombstone('k', 1000, 9)
  store.addTombstone('k', 1001, 8)
  store.addTombstone('k', 999, 9)
  assert.equal(store.find('k'), '1000 9')
  store.addTombstone('k', 1001, 9)
  store.addTombstone('k', 999, 10)
  assert.equal(store.find('k'), '999 10')
  assert.equal(store.tombstones.count, 1)
})

test('above the limit of count or bytes the oldest tombstones are purged and counted', () => {
  const store = new Store()
  const { tombstones } = store
  tombstones.limits.countMax = 10
  for (let i = 1; i <= 15; i++) store.addTombstone(`k${i}`, i)
  assert.equal(tombstones.count, 10)
  assert.equal(tombstones.counters.dropped, 5)
  for (let i = 1; i <= 15; i++) assert.equal(store.find(`k${i}`), i <= 5 ? '' : `${i} 9`)
  store.addTombstone('k6', 16)
  store.addTombstone('k16', 17)
  assert.equal(store.find('k6'), '16 9', 'a removal made known again is among the newest')
  assert.equal(store.find('k7'), '')
  tombstones.limits.bytesMax = 100_000
  store.addTombstone('x'.repeat(60_000), 18)
  store.addTombstone('y'.repeat(60_000), 19)
  assert.equal(store.find('x'.repeat(60_000)), '')
  assert.equal(store.find('y'.repeat(60_000)), '19 9')
  assert.ok(tombstones.usedBytes() <= 100_000)
})

test('a tombstone is purged only when it is old enough and every owner of its slot knows it', () => {
  const store = new Store()
  const { space, tombstones } = store
  for (const key of ['a', 'b']) {
    store.set(key)
    store.remove(key)
  }
  const slot = slotOf(Buffer.from('a'), 0, 1)
  const onlyA = (other: number): boolean => other === slot
  assert.equal(tombstones.collect(NOW + TTL_MS - 1, TTL_MS, 1e9, ALWAYS), 0)
  assert.equal(tombstones.collect(NOW + TTL_MS + 20_000, TTL_MS, 1e9, onlyA), 1)
  assert.deepEqual([store.find('a'), store.find('b') === ''], ['', false])
  assert.equal(tombstones.collect(NOW + TTL_MS + 40_000, TTL_MS, 1e9, ALWAYS), 1)
  assert.equal(tombstones.count, 0)
  assert.equal(space.index.countOf(slot), 0)
})

test('purging stops when its time budget runs out and resumes later, despite changes in between', () => {
  const store = new Store(3)
  const { tombstones } = store
  const random = new Prng(4)
  const count = 5000
  for (let i = 1; i <= count; i++) store.addTombstone(`k${i}`, i)
  let calls = 0
  let born = 0
  for (; tombstones.count > 0 && calls < 1000; calls++) {
    tombstones.collect(NOW + calls * 20_000, TTL_MS, 3, ALWAYS)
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

test('purging checks all tombstones only at intervals', () => {
  const store = new Store()
  store.addTombstone('k', 1)
  let requestCount = 0
  const never = (): boolean => {
    requestCount++
    return false
  }
  for (let ms = 0; ms < 60_000; ms += 100) store.tombstones.collect(NOW + ms, TTL_MS, 1e9, never)
  assert.ok(requestCount <= 6, `asked ${requestCount} times`)
  store.tombstones.collect(NOW - 3_600_000, TTL_MS, 1e9, never)
  assert.ok(requestCount <= 7, 'nor does a clock that goes back stop it')
  assert.equal(store.tombstones.collect(NOW - 3_500_000, TTL_MS, 1e9, ALWAYS), 1)
})

test('a flush removes every key up to its version, and none after it', () => {
  const store = new Store()
  const { space, tombstones } = store
  const keyState = new KeyState(space)
  store.set('a')
  store.remove('a')
  store.set('b')
  const before = space.hlc.last
  space.clear(-1)
  assert.equal(tombstones.count, 0)
  const flushed = tombstones.flushVersion[0]!
  assert.ok(flushed > before)
  for (const key of ['a', 'b', 'never seen']) {
    keyState.load(0, Buffer.from(key), 0, key.length)
    assert.deepEqual([keyState.presence, keyState.flushed], ['nothing', flushed])
    assert.deepEqual([keyState.isOlderThan(flushed, 99), keyState.isOlderThan(flushed + 1, 0)], [false, true])
  }
  store.set('b')
  assert.ok(space.newVersion > flushed)
  store.addTombstone('late', before)
  assert.equal(tombstones.count, 0, 'the mark says it already')
})

test('a flush of one database keeps the tombstones of the others', () => {
  const store = new Store()
  const { space, tombstones } = store
  for (const database of [2, 3]) {
    store.set('k', database)
    store.remove('k', database)
  }
  const kept = store.find('k', 3)
  space.clear(2)
  assert.equal(tombstones.flushVersion[3], 0)
  assert.ok(tombstones.flushVersion[2]! > 0)
  assert.equal(store.find('k', 3), kept)
  // Tombstones covered by the flush are removed immediately, regardless of their age and of which owners have them.
  assert.equal(
    tombstones.collect(NOW, TTL_MS, 1e9, () => false),
    1,
  )
  assert.deepEqual([store.find('k', 2), store.find('k', 3)], ['', kept])
})

test('a random sequence of removals, writes and scans agrees with a Map, and all memory is freed', () => {
  const store = new Store(6)
  const { space, tombstones } = store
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
    } else if (space.peek(database, Buffer.from(key, 'latin1'), 0, key.length) !== 0) {
      store.remove(key, database)
      model.set(name, `${space.newVersion} 7`)
    } else {
      const version = space.hlc.next(NOW, 0)
      store.addTombstone(key, version, 9, database)
      model.set(name, `${version} 9`)
    }
    if (step % 100 === 0) assert.equal(tombstones.count, model.size)
  }
  for (const key of keys)
    for (const database of [0, 1])
      assert.equal(store.find(key, database), model.get(`${database}${key}`) ?? '')
  const listed: string[] = []
  const walked: number[] = []
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    tombstones.each(slot, (ref) => {
      const start = tombstones.entries.keyStart(ref)
      const key = tombstones.entries
        .keyBuffer(ref)
        .toString('latin1', start, start + tombstones.entries.keyLength(ref))
      listed.push(`${tombstones.entries.databaseOf(ref)}${key}`)
      assert.equal(tombstones.slotOfRef(ref), slot)
    })
    for (let hash = tombstones.walk(slot, 0, 1, walked); hash !== 0; )
      hash = tombstones.walk(slot, hash, 1, walked)
  }
  assert.deepEqual(listed.sort(), [...model.keys()].sort())
  assert.equal(walked.length, model.size)
  for (const key of keys) for (const database of [0, 1]) store.set(key, database)
  assert.deepEqual([tombstones.count, tombstones.usedBytes()], [0, 0])
})

test('the digest of a slot includes its tombstones, except those of expired and flushed keys', () => {
  const store = new Store()
  const { space, tombstones } = store
  tombstones.keepsExpired = true
  const slot = slotOf(Buffer.from('{s}a'), 0, 4)
  const sumOf = (): number => tombstones.sums[slot]!
  for (const key of ['{s}a', '{s}b']) store.set(key)
  store.remove('{s}a')
  const ofA = sumOf()
  assert.notEqual(ofA, 0)
  store.remove('{s}b')
  assert.notEqual(sumOf(), ofA)
  store.set('{s}b')
  assert.equal(sumOf(), ofA, 'a key that is back is no removal')
  space.setExpiry(store.set('{s}c'), NOW + 5)
  space.nowMs = NOW + 10
  const key = Buffer.from('{s}c')
  space.peek(0, key, 0, key.length)
  assert.equal(tombstones.count, 2)
  assert.equal(sumOf(), ofA, 'each owner sees for itself what expires')
  store.set('{s}d', 3)
  store.remove('{s}d', 3)
  assert.notEqual(sumOf(), ofA)
  space.clear(3)
  assert.equal(sumOf(), ofA, 'the mark says as much')
  store.addTombstone('{s}a', space.hlc.next(NOW, 0))
  assert.notEqual(sumOf(), ofA, 'a newer removal of the same key')
  space.clear(-1)
  assert.equal(sumOf(), 0)
  assert.equal(tombstones.count, 0)
})

test('the highest version of purged tombstones is remembered, whatever the reason of the purge', () => {
  const store = new Store()
  const { tombstones } = store
  store.set('a')
  store.remove('a')
  const [version] = store.find('a').split(' ').map(Number)
  assert.equal(
    tombstones.collect(NOW + TTL_MS + 1, TTL_MS, 1e9, () => false),
    0,
  )
  assert.equal(tombstones.purgedUpTo, 0)
  assert.equal(tombstones.collect(NOW + TTL_MS + 20_000, TTL_MS, 1e9, ALWAYS), 1)
  assert.equal(tombstones.purgedUpTo, version)
  tombstones.limits.countMax = 1
  for (const key of ['b', 'c']) {
    store.set(key)
    store.remove(key)
  }
  assert.deepEqual([tombstones.count, tombstones.counters.dropped], [1, 1])
  const [ofC] = store.find('c').split(' ').map(Number)
  assert.ok(tombstones.purgedUpTo > version! && tombstones.purgedUpTo < ofC!)
})
