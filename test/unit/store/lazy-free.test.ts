// Tests that a removed collection of any type is freed incrementally, without leaks or double frees.

import assert from 'node:assert/strict'
import test from 'node:test'
import { LargeTable } from '../../../src/store/collections/large-table.ts'
import { EffectLog } from '../../../src/store/effects/effect-log.ts'
import { TYPE_SET } from '../../../src/store/entry.ts'
import { Eviction } from '../../../src/store/eviction/eviction.ts'
import { hashSecret } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { LargeSortedSet } from '../../../src/store/sorted-sets/large-sorted-set.ts'
import { Prng } from '../../support/prng.ts'

const COUNT = 20_000
const NOTHING = new Uint8Array(0)

function makeSpace(): Keyspace {
  const prng = new Prng(3)
  return new Keyspace(hashSecret(() => prng.bits()))
}

/** Creates a collection with this many members. */
function add(space: Keyspace, name: string, isSorted: boolean, count = COUNT): number {
  const key = Buffer.from(name)
  const sorted = new LargeSortedSet(space)
  const plain = new LargeTable(space)
  for (let i = 0; i < count; i++) {
    const member = Buffer.from(`member ${i}`)
    if (isSorted) sorted.add(i, member, 0, member.length)
    else plain.table.insert(member, 0, member.length, NOTHING, 0, 0, 0)
  }
  const ref = space.create(0, TYPE_SET, key, 0, key.length, 0)
  const made = space.convertToObject(ref, isSorted ? sorted : plain)
  space.changed(made)
  return made
}

for (const isSorted of [false, true]) {
  const kind = isSorted ? 'sorted set' : 'set'
  test(`a large ${kind} is removed immediately, and its memory is freed incrementally`, () => {
    const space = makeSpace()
    const emptyBytes = space.usedBytes()
    add(space, 'a', isSorted)
    const fullBytes = space.usedBytes()
    space.remove(space.peek(0, Buffer.from('a'), 0, 1))
    assert.equal(space.peek(0, Buffer.from('a'), 0, 1), 0)
    assert.equal(space.entries.large.lazyFree.waitingCount, 1)
    assert.ok(space.usedBytes() > emptyBytes + (fullBytes - emptyBytes) * 0.99)
    let lastBytes = space.usedBytes()
    let steps = 0
    while (space.entries.large.lazyFree.step()) {
      assert.ok(space.usedBytes() <= lastBytes)
      lastBytes = space.usedBytes()
      steps++
    }
    assert.ok(steps > 8, `${steps} steps`)
    assert.equal(space.usedBytes(), emptyBytes)
  })
}

test('a removal frees a few hundred elements itself, and leaves more to the background', () => {
  const space = makeSpace()
  const { lazyFree } = space.entries.large
  const emptyBytes = space.usedBytes()
  space.remove(add(space, 'a', false, 200))
  assert.equal(space.usedBytes(), emptyBytes)
  space.remove(add(space, 'a', false, 1000))
  assert.equal(lazyFree.waitingCount, 1)
  while (lazyFree.step());
  assert.equal(space.usedBytes(), emptyBytes)
})

test('removals that are faster than the background work free some memory themselves', () => {
  const space = makeSpace()
  const { lazyFree } = space.entries.large
  const emptyBytes = space.usedBytes()
  const emptied: number[] = []
  for (let i = 0; i < 272; i++) {
    const before = space.usedBytes()
    const ref = add(space, 'a', false, 1000)
    const grownBytes = space.usedBytes() - before
    space.remove(ref)
    emptied.push((before + grownBytes - space.usedBytes()) / grownBytes)
  }
  assert.ok(emptied.slice(0, 256).every((share) => share < 0.05))
  assert.ok(emptied.slice(256).every((share) => share > 0.2))
  while (lazyFree.step());
  assert.equal(space.usedBytes(), emptyBytes)
})

test('a flush also frees the memory of removed collections', () => {
  const space = makeSpace()
  space.remove(add(space, 'a', false))
  space.clear(-1)
  assert.equal(space.entries.large.lazyFree.step(), false)
  add(space, 'b', true)
  assert.equal(space.entries.large.lazyFree.waitingCount, 0)
})

test('when memory is full, removed collections are freed before anything is evicted', () => {
  const space = makeSpace()
  const eviction = new Eviction(space, new EffectLog(space), () => 7)
  eviction.settings.policy = 'allkeys-lru'
  space.remove(add(space, 'removed', false))
  add(space, 'kept', false, 2000)
  eviction.settings.maxmemoryBytes = space.usedBytes() - 500_000
  while (eviction.isOverLimit()) assert.equal(eviction.reclaimMemory(), true)
  assert.notEqual(space.peek(0, Buffer.from('kept'), 0, 4), 0)
})

test('removed collections do not keep a node above the ceiling for replicated keys', () => {
  const space = makeSpace()
  const eviction = new Eviction(space, new EffectLog(space), () => 7)
  eviction.settings.maxmemoryBytes = space.usedBytes()
  const ref = add(space, 'removed', false)
  assert.equal(eviction.isOverCeiling(), true)
  space.remove(ref)
  assert.equal(eviction.isOverCeiling(), false)
})

test('a node of a mesh that is far above its limit also frees removed collections before it evicts', () => {
  const space = makeSpace()
  const eviction = new Eviction(space, new EffectLog(space), () => 7)
  eviction.remote = { pendingBytes: 0, request: () => false }
  eviction.settings.policy = 'allkeys-lru'
  add(space, 'kept', false, 2000)
  eviction.settings.maxmemoryBytes = space.usedBytes()
  space.remove(add(space, 'removed', false))
  while (eviction.isOverLimit()) assert.equal(eviction.reclaimMemory(), true)
  assert.equal(space.stats.evicted, 0)
})
