// Key prefetching is only an optimization: results are the same with and without it, even after entries have moved.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../resp/index.ts'
import { removeElement } from '../../../src/store/collections/elements.ts'
import { tableOf } from '../../../src/store/collections/large-table.ts'
import { HEADER_BYTES, TYPE_SET } from '../../../src/store/entry.ts'
import { hashOf, slotOf } from '../../../src/store/index/hash-slot.ts'
import {
  BATCHES_WITHOUT_SCAN,
  EXPECTED_SPANS_MAX,
  HOT_SCANS_MAX,
} from '../../../src/store/index/look-ahead.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { setAdd, setHas } from '../../../src/store/sets/set.ts'

const SECRET = { key0: 0x9e3779b1, key1: 7 }

/** Requests one after the other in one buffer, as in a received chunk: `key` or `key next`. */
function laidOut(requests: readonly string[]) {
  const starts = new Int32Array(64)
  const ends = new Int32Array(64)
  const nextStarts = new Int32Array(64)
  const nextEnds = new Int32Array(64)
  let at = 0
  requests.forEach((request, i) => {
    const [key = '', next] = request.split(' ')
    starts[i] = at
    ends[i] = at + key.length
    if (next !== undefined) {
      nextStarts[i] = ends[i]! + 1
      nextEnds[i] = at + request.length
    }
    at += request.length
  })
  const bytes = Buffer.from(requests.join(''), 'latin1')
  return { bytes, starts, ends, nextStarts, nextEnds, count: requests.length }
}

function filled(count: number): Keyspace {
  const space = new Keyspace(SECRET)
  const value = Buffer.from('value')
  for (let i = 0; i < count; i++) {
    const key = Buffer.from(`key:${i}`)
    space.setString(0, key, 0, key.length, value, 0, value.length, false)
  }
  return space
}

test('slot and hash are correct whether or not the key was prefetched', () => {
  const space = filled(10_000)
  const keys = Array.from({ length: 40 }, (_, i) => (i % 3 === 0 ? `{tag${i}}x` : `key:${i * 131}`))
  const requests = laidOut(keys)
  const { bytes, starts, ends } = requests
  const check = (start: number, end: number) => {
    space.lookAhead.hashKey(bytes, start, end)
    assert.equal(space.lookAhead.slot, slotOf(bytes, start, end))
    assert.equal(space.lookAhead.hash, hashOf(SECRET, bytes, start, end))
  }
  space.lookAhead.expect(requests)
  for (let i = 0; i < keys.length; i += 2) check(starts[i]!, ends[i]!)
  check(starts[1]!, ends[1]!)
  check(starts[30]!, ends[30]! - 1)
  check(starts[31]! + 1, ends[31]!)
  space.lookAhead.forget()
  bytes.write('other', starts[32]!)
  for (let i = 0; i < keys.length; i++) check(starts[i]!, ends[i]!)
})

test('the keys of one request are prefetched up to the capacity limit', () => {
  const space = filled(10_000)
  const args = Args.from('MSET', ...Array.from({ length: 400 }, (_, i) => `key:${i * 7}`))
  const { bytes, ends, starts } = args
  for (const step of [1, 2]) {
    space.lookAhead.expectKeys(args, step)
    assert.equal(space.lookAhead.keys.count, EXPECTED_SPANS_MAX)
    for (let i = 1; i < args.count; i++) {
      space.lookAhead.hashKey(bytes, starts[i]!, ends[i]!)
      assert.equal(space.lookAhead.slot, slotOf(bytes, starts[i]!, ends[i]!))
      assert.equal(space.lookAhead.hash, hashOf(SECRET, bytes, starts[i]!, ends[i]!))
    }
  }
})

test('a prefetched key that has since been removed, created or moved is found in its current state', () => {
  const space = filled(10_000)
  const requests = laidOut(['key:1', 'key:2', 'new', 'key:3'])
  const { bytes, starts, ends } = requests
  space.lookAhead.expect(requests)
  const find = (i: number) => space.lookupRead(0, bytes, starts[i]!, ends[i]!)
  space.remove(find(0))
  assert.equal(find(0), 0)
  const long = Buffer.alloc(500, 'x')
  const moved = space.setString(0, bytes, starts[1]!, ends[1]!, long, 0, 500, false)
  assert.equal(find(1), moved)
  assert.equal(find(2), 0)
  const made = space.setString(0, bytes, starts[2]!, ends[2]!, long, 0, 500, false)
  assert.equal(find(2), made)
  space.clear(-1)
  assert.equal(find(3), 0)
})

test('a prefetched key is found in a slot with a directory of tables', () => {
  const space = new Keyspace(SECRET)
  const value = Buffer.from('v')
  for (let i = 0; i < 20_000; i++) {
    const key = Buffer.from(`{one}${i}`)
    space.setString(0, key, 0, key.length, value, 0, 1, false)
  }
  const requests = laidOut(['{one}5', '{one}19999', '{one}x'])
  const { bytes, starts, ends } = requests
  space.lookAhead.expect(requests)
  assert.notEqual(space.lookupRead(0, bytes, starts[0]!, ends[0]!), 0)
  assert.notEqual(space.lookupRead(0, bytes, starts[1]!, ends[1]!), 0)
  assert.equal(space.lookupRead(0, bytes, starts[2]!, ends[2]!), 0)
})

/** A large set under `key` with the members member:0 to member:count-1. */
function addSet(space: Keyspace, name: string, count: number): number {
  const key = Buffer.from(name)
  let ref = space.create(0, TYPE_SET, key, 0, key.length, 0)
  for (let i = 0; i < count; i++) {
    const member = Buffer.from(`member:${i}`)
    ref = setAdd(space, ref, member, 0, member.length) || ref
  }
  return ref
}

test('prefetched members of a large set are found in their current state, even if added or removed since', () => {
  const space = filled(10_000)
  const ref = addSet(space, 'set', 20_000)
  const names = ['member:1', 'member:19999', 'none', 'member:7', 'new']
  const requests = laidOut(names.map((name) => `set ${name}`))
  const { bytes, nextStarts, nextEnds } = requests
  const has = (i: number) => setHas(space, ref, bytes, nextStarts[i]!, nextEnds[i]!)
  space.lookAhead.expect(requests)
  assert.equal(has(0), true)
  removeElement(space, ref, bytes, nextStarts[1]!, nextEnds[1]!)
  assert.equal(has(1), false)
  assert.equal(has(2), false)
  assert.equal(has(3), true)
  setAdd(space, ref, bytes, nextStarts[4]!, nextEnds[4]!)
  assert.equal(has(4), true)
  assert.equal(tableOf(space, ref).count, 20_000)
})

test('most request batches on one or two hot keys skip the scan, and all other batches are scanned', () => {
  const space = filled(10_000)
  addSet(space, 'set', 1000)
  const turns = 10 * (1 + BATCHES_WITHOUT_SCAN)
  /** The clients take turns. Returns the number of scans. */
  const scansOf = (...clients: readonly (readonly string[])[]): number => {
    let scans = 0
    for (let turn = 0; turn < turns; turn++) {
      if (!space.lookAhead.shouldScan()) continue
      space.lookAhead.expect(laidOut(clients[turn % clients.length]!))
      scans++
    }
    return scans
  }
  const hot = ['key:1', 'key:1', 'key:2', 'key:1']
  const many = ['key:1', 'key:2', 'key:1', 'key:3']
  assert.equal(scansOf(many), turns)
  assert.equal(scansOf(['set member:1', 'set member:2']), turns)
  assert.equal(scansOf(hot, hot, many), turns)
  assert.equal(scansOf(hot), HOT_SCANS_MAX + 10)
  assert.ok(scansOf(many) >= turns - BATCHES_WITHOUT_SCAN)
})

test("a member's hash is correct even if it is read out of order or its bytes have changed", () => {
  const space = filled(10_000)
  addSet(space, 'set', 1000)
  const requests = laidOut(['set member:1', 'set member:2', 'set', 'set member:3', 'other member:4'])
  const { bytes, nextStarts, nextEnds } = requests
  const check = (start: number, end: number) =>
    assert.equal(space.lookAhead.hashOfName(bytes, start, end), hashOf(SECRET, bytes, start, end))
  space.lookAhead.expect(requests)
  for (const i of [0, 1, 3, 4, 0]) check(nextStarts[i]!, nextEnds[i]!)
  check(nextStarts[0]!, nextEnds[0]! - 1)
  space.lookAhead.forget()
  bytes.write('x', nextStarts[1]!)
  for (const i of [0, 1, 3]) check(nextStarts[i]!, nextEnds[i]!)
})

test('every byte of a key is compared with its cell, whether or not the key was prefetched', () => {
  const space = filled(10_000)
  for (let length = 1; length <= 13; length++) {
    const key = Buffer.alloc(length, 0xfe)
    const ref = space.setString(0, key, 0, length, key, 0, length, false)
    for (let changed = -1; changed < length; changed++) {
      const chunk = laidOut(['a', key.toString('latin1')])
      if (changed !== -1) chunk.bytes[1 + changed] = 0x7e
      const isInCell = (): boolean => space.lookAhead.isInCell(ref, HEADER_BYTES, chunk.bytes, 1, 1 + length)
      assert.equal(isInCell(), changed === -1, `byte ${changed} of ${length}`)
      space.lookAhead.expect(chunk)
      assert.equal(isInCell(), changed === -1, `expected byte ${changed} of ${length}`)
    }
  }
})
