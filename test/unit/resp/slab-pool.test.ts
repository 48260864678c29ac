/*
 * Tests the pool of slabs, the buffers shared by all connections. It grows on demand and shrinks when idle.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { ReplyWriter } from '../../../resp/reply-writer.ts'
import { SlabPool, slabsForClients, takesPerTrim } from '../../../resp/slab-pool.ts'

const CROWD = 40

function crowd(pool: SlabPool, count: number): void {
  const slabs = Array.from({ length: count }, () => pool.take())
  for (const slab of slabs) pool.release(slab)
}

function look(pool: SlabPool, atOnce: number): void {
  for (let taken = 0; taken < takesPerTrim; taken += atOnce) crowd(pool, atOnce)
}

test('slabs allocated during a peak are freed gradually', () => {
  const pool = new SlabPool(64, 16)
  crowd(pool, CROWD)
  look(pool, 2)
  assert.equal(pool.freeCount, CROWD, 'the crowd has only just left')
  look(pool, 2)
  assert.ok(pool.freeCount < CROWD, `${pool.freeCount}`)
  for (let i = 0; i < 10; i++) look(pool, 2)
  assert.equal(pool.freeCount, 2)
})

test('slabs for frequent peaks are kept', () => {
  const pool = new SlabPool(64, 16)
  crowd(pool, CROWD)
  for (let i = 0; i < 3; i++) {
    look(pool, 4)
    assert.equal(pool.freeCount, CROWD)
    crowd(pool, CROWD)
  }
})

test('a second burst of 2,000 connections with pending replies allocates no new buffers', () => {
  const slabs = slabsForClients()
  const writers = Array.from({ length: 2000 }, () => new ReplyWriter(slabs))
  const round = (): Buffer[] => {
    for (const [at, writer] of writers.entries()) writer.bulkBuffer(Buffer.alloc(at < 500 ? 5000 : 100))
    const held = writers.map(({ bytes }) => bytes)
    for (const writer of writers) writer.reset(true)
    return held
  }
  assert.equal(new Set([...round(), ...round()]).size, writers.length)
})

test('output is preserved as it grows through all slab sizes', () => {
  const writer = new ReplyWriter(slabsForClients())
  const sizes = new Set<number>()
  let expected = ''
  for (let n = 0; n < 20_000; n++) {
    writer.integer(n)
    expected += `:${n}\r\n`
    sizes.add(writer.bytes.length)
  }
  assert.equal(writer.bytes.toString('latin1', 0, writer.length), expected)
  assert.deepEqual([...sizes].slice(0, -1), [4096, 16_384, 131_072])
})
