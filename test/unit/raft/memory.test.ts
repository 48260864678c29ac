/*
 * Members whose store has no room for more keys.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Scenario } from './scenario.ts'

test('a member whose memory is full stays a learner, gives up its syncs, and completes a later one', () => {
  const cluster = new Scenario({ limits: { logBytes: 0 } })
  cluster.fill('A', 20)
  cluster.start('C')
  cluster.node('C').store.isFull = true
  cluster.runFor(10_000)
  const { keysReceived, syncsOutOfMemory } = cluster.node('C').counters
  assert.ok(
    keysReceived === 0 && syncsOutOfMemory > 1 && syncsOutOfMemory < 10,
    `${syncsOutOfMemory} attempts`,
  )
  assert.equal(cluster.votersAt('A'), 'A B')
  cluster.node('C').store.isFull = false
  cluster.converge()
})

test('a learner that has caught up by the log is not promoted while its memory is full', () => {
  const cluster = new Scenario()
  cluster.fill('A', 3)
  cluster.start('C')
  cluster.node('C').store.isFull = true
  cluster.runFor(10_000)
  assert.equal(cluster.votersAt('A'), 'A B')
  assert.ok(cluster.node('C').counters.syncsOutOfMemory < 10)
  cluster.node('C').store.isFull = false
  cluster.converge()
})

test('a voter exceeds its memory if the primary can commit nothing without it', () => {
  const cluster = new Scenario({ limits: { logBytes: 0 } })
  cluster.cut('C')
  cluster.fill('A', 20)
  cluster.runFor(100)
  cluster.node('C').store.isFull = true
  cluster.stop('A')
  cluster.heal()
  cluster.runUntil('B serves', () => cluster.shard('B').primary?.writeObstacle === null)
})
