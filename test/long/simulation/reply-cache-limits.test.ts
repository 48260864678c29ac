/*
 * The floods of test/system/simulation/edge/reply-cache-limits.test.ts at full size, with the default limits.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import {
  forgeSyncTokens,
  freezeEdgeNodes,
  readDistinctKeys,
  reconnectAtOnce,
} from '../../simulation/workloads/local-reads/bad-input.ts'
import { CacheFixture } from '../../simulation/workloads/local-reads/fixture.ts'

/** Allows for the spare capacity of hash tables, and for the histories of the test's own clients. */
const MEMORY_SLACK = 1.3

function retainedBytes(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  const { arrayBuffers, heapUsed } = process.memoryUsage()
  return arrayBuffers + heapUsed
}

test('ten million distinct keys take no more real memory than the limits allow', (context) => {
  const fixture = new CacheFixture()
  const bytesBefore = retainedBytes()
  readDistinctKeys(fixture, 10_000_000)
  const bytes = retainedBytes() - bytesBefore
  const { table } = fixture.edge.mesh.routing.replyCache
  const { keys } = fixture.primary.mesh.routing.cacheSubscribers
  const bytesMax = table.limits.bytesMax + keys.limits.bytesMax
  context.diagnostic(`${bytes} bytes retained, with limits of ${bytesMax}`)
  assert.ok(bytes < MEMORY_SLACK * bytesMax)
})

test('200,000 forged sync tokens cost only their senders hits', () => {
  forgeSyncTokens(new CacheFixture(), 200_000)
})

test('edge nodes that are frozen for an hour show no old value', () => {
  freezeEdgeNodes(new CacheFixture(), 3_600_000)
})

test('100 edge nodes that reconnect at once keep their unchanged entries', () => {
  reconnectAtOnce(new CacheFixture(), 100)
})
