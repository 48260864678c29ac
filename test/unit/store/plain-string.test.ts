// Tests the fast path for plain strings whose keys do not exist yet, and the cases that need the normal path.

import assert from 'node:assert/strict'
import test from 'node:test'
import { HEADER_BYTES, TYPE_SET } from '../../../src/store/entry.ts'
import { hashSecret, slotOf } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { applyPlain, NO_EXPIRY, setPlain } from '../../../src/store/plain-string.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import { Prng } from '../../support/prng.ts'

const NOW_MS = 1_800_000_000_000
const VERSION = 4096 * 1_000_000

function freshSpace(): Keyspace {
  const random = new Prng(1)
  const space = new Keyspace(hashSecret(() => random.bits()))
  space.tombstones = new Tombstones(space, () => 0)
  space.nowMs = NOW_MS
  space.accessClock = 77
  return space
}

function bear(space: Keyspace, name: string, value: Buffer, expiryMs = 0): boolean {
  const bytes = Buffer.concat([Buffer.from(name), value])
  const put = { database: 3, version: VERSION, term: 5, expiryMs, keyStart: 0, keyEnd: name.length }
  return applyPlain(space, put, bytes, name.length, bytes.length)
}

function peek(space: Keyspace, name: string): number {
  return space.peek(3, Buffer.from(name), 0, name.length)
}

test('a replicated SET creates the same entry as the normal path, byte for byte', () => {
  for (const length of [0, 1, 100, 256, 257, 4096]) {
    const value = Buffer.from(new Prng(length).bytes(length))
    const [short, long] = [freshSpace(), freshSpace()]
    assert.equal(bear(short, 'name', value), true)
    long.forcedVersion = VERSION
    long.forcedTerm = 5
    long.setString(3, Buffer.from('name'), 0, 4, value, 0, length, false)
    const [ref, expected] = [peek(short, 'name'), peek(long, 'name')]
    const { entries } = short
    const start = entries.valueStart(ref)
    assert.deepEqual(entries.valueBuffer(ref).subarray(start, start + length), value)
    assert.equal(entries.metaOf(ref), long.entries.metaOf(expected))
    assert.deepEqual(
      [entries.versionOf(ref), entries.termOf(ref), entries.accessOf(ref), entries.expiryOf(ref)],
      [VERSION, 5, 77, 0],
    )
    assert.deepEqual(short.digest.sums, long.digest.sums)
    assert.deepEqual(short.keyCount, long.keyCount)
    assert.equal(short.index.countOf(slotOf(Buffer.from('name'), 0, 4)), 1)
    assert.deepEqual(
      [short.changes, short.baseVersion, short.newVersion, short.newTerm, short.newSlot],
      [long.changes, long.baseVersion, long.newVersion, long.newTerm, long.newSlot],
    )
  }
})

test("the fast path keeps a key's expiry and registers it with the slot", () => {
  const space = freshSpace()
  assert.equal(bear(space, 'name', Buffer.from('v'), NOW_MS + 50), true)
  assert.equal(space.entries.expiryOf(peek(space, 'name')), NOW_MS + 50)
  assert.equal(space.expiries.index.boundOf(slotOf(Buffer.from('name'), 0, 4)), NOW_MS + 50)
})

test('the fast path does nothing if the write needs the normal path', () => {
  const value = Buffer.from('v')
  const name = Buffer.from('name')
  const held = freshSpace()
  held.changed(held.create(3, TYPE_SET, name, 0, 4, 0))
  const watched = freshSpace()
  watched.watcherCount = 1
  for (const space of [held, watched]) {
    const before = [space.changes, space.keyCount[3], ...space.digest.sums]
    assert.equal(bear(space, 'name', value), false)
    assert.deepEqual([space.changes, space.keyCount[3], ...space.digest.sums], before)
  }
  assert.equal(bear(freshSpace(), 'n'.repeat(70_000), value), false)
  assert.equal(bear(freshSpace(), 'name', Buffer.alloc(70_000)), false)
})

test("a client's SET creates the same entry as the normal path, and drops the tombstone", () => {
  const [name, value] = [Buffer.from('name'), Buffer.from('value')]
  const [short, long] = [freshSpace(), freshSpace()].map((space) => {
    space.terms.fill(5)
    space.nextLfuState = (access) => (access === -1 ? 9 : 10)
    space.remove(space.setString(3, name, 0, 4, value, 0, 5, false))
    assert.equal(space.tombstones!.count, 1)
    return space
  }) as [Keyspace, Keyspace]
  assert.notEqual(setPlain(short, 3, name, 0, 4, value, 0, 5, NO_EXPIRY), 0)
  long.setString(3, name, 0, 4, value, 0, 5, true)
  const stateOf = (space: Keyspace) => {
    const { baseTerm, baseVersion, changes, digest, entries, keyCount, newSlot, newTerm, newVersion } = space
    const ref = peek(space, 'name')
    const end = entries.valueStart(ref) + 5
    const cell = entries.valueBuffer(ref).subarray(entries.keyStart(ref) - HEADER_BYTES, end)
    return { baseTerm, baseVersion, cell, changes, digest, keyCount, newSlot, newTerm, newVersion }
  }
  assert.deepEqual(stateOf(short), stateOf(long))
  assert.equal(short.tombstones!.count, 0)
})

test('SET reports a new key to the observer that asks for it', () => {
  const space = freshSpace()
  const created: number[] = []
  space.observer = { onCreated: (_, ref) => void created.push(ref), onChanged() {}, onRemoved() {} }
  const ref = space.setString(3, Buffer.from('name'), 0, 4, Buffer.from('v'), 0, 1, false)
  assert.deepEqual(created, [ref])
})

test('an overwrite keeps its fast path while keys are observed, and reports the change', () => {
  const space = freshSpace()
  bear(space, 'name', Buffer.from('v'))
  const ref = peek(space, 'name')
  const changes: number[][] = []
  space.observer = { onCreated: null, onChanged: (...change) => void changes.push(change), onRemoved() {} }
  for (const watcherCount of [0, 1]) {
    space.watcherCount = watcherCount
    assert.equal(setPlain(space, 3, Buffer.from('name'), 0, 4, Buffer.from('w'), 0, 1, NO_EXPIRY), ref)
  }
  assert.deepEqual(changes, [[3, ref]])
})
