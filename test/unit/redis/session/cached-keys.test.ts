/*
 * Tests client-side caching state on the node and in the SDK: the oldest keys are evicted first, and repeated access
 * does not grow memory.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { NearCache } from '../../../../src/client/near-cache.ts'
import { collectGarbage, readHeap } from '../../../../src/redis/lua/runtime/v8.ts'
import { SessionHarness } from './session-harness.ts'

const KEYS = ['a', 'b', 'c', 'd']
const USES = 300_000

function assertKeepsNothing(use: () => void): void {
  collectGarbage()
  const before = readHeap().usedBytes
  for (let i = 0; i < USES; i++) use()
  collectGarbage()
  const bytes = (readHeap().usedBytes - before) / USES
  assert.ok(bytes < 8, `each use keeps ${bytes} bytes`)
}

test('the table of tracked keys does not grow while keys are read and invalidated', () => {
  const world = new SessionHarness()
  const [{ tracking }, { session }] = [world.node, world.client()]
  tracking.setKeysMax(3)
  for (const key of KEYS) tracking.onRead(session, key)
  assertKeepsNothing(() => {
    tracking.onChanged(0, 'b', null, false)
    tracking.onRead(session, 'b')
  })
  tracking.onRead(session, 'e')
  assert.deepEqual([...tracking.keys.keys()], ['d', 'b', 'e'])
  assertKeepsNothing(() => tracking.invalidateAll())
  assert.equal(tracking.keys.size, 0)
})

test('a near cache does not grow with its hits', () => {
  const cache = new NearCache({ maxKeys: 3, maxBytes: 1000, maxAgeMs: 1, maxSilenceMs: 1 })
  const now = { monotonicMs: 0, wallMs: 0 }
  const read = (key: string): void => cache.fill(key, cache.expect(key, now), { value: null, ttlMs: -2 })
  for (const key of KEYS) read(key)
  assertKeepsNothing(() => cache.get('b', now))
  read('e')
  assert.deepEqual(
    KEYS.filter((key) => cache.get(key, now) !== undefined),
    ['b', 'd'],
  )
})
