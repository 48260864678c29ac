/*
 * Tests the limits on syncs that only move a copy.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Limits } from '../../../src/raft/limits.ts'
import { MovePacing } from '../../../src/raft/sync/move-pacing.ts'
import { Scenario, X } from './scenario.ts'

/** The log is too short for a new member, which therefore needs a sync. */
function filledCluster(limits: Partial<Limits>): Scenario {
  const cluster = new Scenario({ nodes: 'ABCDE', owners: 'ABC', limits: { logBytes: 3000, ...limits } })
  cluster.fill('A', 200)
  return cluster
}

function syncingIds(cluster: Scenario): string[] {
  return [...cluster.primary('A').followers].filter(({ sync }) => sync !== null).map(({ nodeId }) => nodeId)
}

test('a move keeps to its rate, without slowing writers or starting again', () => {
  const moveBytesPerSecond = 100
  const cluster = filledCluster({ moveBytesPerSecond })
  const { counters } = cluster.node('A')
  const startMs = cluster.nowMs
  cluster.desireOwners('ABD')
  for (let count = 0; count < 300; count++)
    assert.equal(cluster.write('A', ['add', X, 1]).outcome, 'committed')
  assert.deepEqual(syncingIds(cluster), ['D'])
  const allowedBytes = (moveBytesPerSecond * (cluster.nowMs - startMs)) / 1000
  assert.ok(
    counters.bytesSent > allowedBytes / 2 && counters.bytesSent < 2 * allowedBytes,
    `${counters.bytesSent}`,
  )
  assert.ok(counters.moveThrottledMs > 0)

  cluster.limits = { ...cluster.limits, moveBytesPerSecond: 0 }
  cluster.converge()
  assert.equal(counters.syncsFailed, 0)
})

test('the rate does not apply to a sync that restores a copy', () => {
  const cluster = filledCluster({ moveBytesPerSecond: 1 })
  cluster.start('C')
  cluster.converge()
  assert.equal(cluster.node('A').counters.moveThrottledMs, 0)
})

test('a move waits for its turn, however slow the one before it is', () => {
  const cluster = filledCluster({ movesMax: 1, moveBytesPerSecond: 1 })
  cluster.desireOwners('ADE')
  cluster.runFor(10_000)
  assert.deepEqual(syncingIds(cluster), ['D'])
  cluster.limits = { ...cluster.limits, moveBytesPerSecond: 0 }
  cluster.converge()
})

test('a move that has stalled does not hold up the next', () => {
  const cluster = filledCluster({ movesMax: 1 })
  cluster.hold('A', 'D', /sync/)
  cluster.desireOwners('ADE')
  cluster.runUntil('E is a voter', () => cluster.votersAt('A') === 'A B C E')
})

test('moves that yield get their share of the time', () => {
  const host = new Scenario({ limits: { moveMsPerSecond: 250 } }).node('A')
  const pacing = new MovePacing(host, () => 0)
  let spentMs = 0
  for (let nowMs = 0; nowMs < 1000; nowMs++) {
    if (!pacing.admitFrame(nowMs)) continue
    pacing.onFrame(0, 1)
    spentMs++
  }
  assert.ok(spentMs >= 250 && spentMs <= 255, `${spentMs} ms`)
  assert.ok(pacing.isWaiting && host.counters.moveYieldedMs > 0)
})

test('the running moves are counted once per flush, however many are waiting', (context) => {
  const countMoves = context.mock.fn(() => 1)
  const pacing = new MovePacing(new Scenario({ limits: { movesMax: 3 } }).node('A'), countMoves)
  for (const flushCount of [1, 2]) {
    pacing.beforeFlush()
    const admitted = Array.from({ length: 100 }, () => pacing.admitMove()).filter(Boolean)
    assert.deepEqual([admitted.length, countMoves.mock.callCount()], [2, flushCount])
  }
})
