/*
 * Tests copies whose data is not what their log says: how they are found, and how they are restored.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Key } from '../../../src/replication/raft/store.ts'
import { assertTranscript, Scenario, X, Y } from './scenario.ts'

/** All copies have X and Y. Damage breaks I3 on purpose, so the invariants are not checked. */
function withTwoKeys(nodes = 'ABC'): Scenario {
  const cluster = new Scenario({ nodes })
  cluster.write('A', ['set', X, 1], ['set', Y, 1])
  cluster.runFor(50)
  cluster.invariants.check = () => {}
  return cluster
}

/** What the rollback of a script does at the primary. */
function rollBack(cluster: Scenario, keys: Key[] | null): void {
  cluster.node('A').store.remove(X)
  cluster.shard('A').state.markDamaged(keys && new Set(keys))
}

test('a damaged primary serves nothing until it has fetched its keys, and keeps its term', () => {
  const cluster = withTwoKeys()
  rollBack(cluster, [X])
  assert.equal(cluster.primary('A').readObstacle, 'restoring')
  const lines = cluster.record(() => cluster.runFor(20), /fetch/)
  assert.equal(lines.length, 2)
  assert.deepEqual(
    [cluster.node('A').store.get(X), cluster.primary('A').writeObstacle, cluster.shard('A').state.term],
    [1, null, 1],
  )
})

test('a damaged primary does not fetch from a member that lacks an entry', () => {
  const cluster = withTwoKeys()
  cluster.hold('A', 'B')
  cluster.write('A', ['set', X, 2])
  rollBack(cluster, [X])
  cluster.runFor(50)
  assert.equal(cluster.node('A').store.get(X), 2)
})

test('a damaged primary sends no sync, which would spread the damage', () => {
  const cluster = withTwoKeys()
  cluster.limits = { ...cluster.limits, logBytes: 0 }
  cluster.tick()
  cluster.hold('B', 'A')
  rollBack(cluster, [X])
  assertTranscript(
    cluster.record(() => {
      cluster.start('C')
      cluster.runFor(200)
    }, /sync/),
    '',
  )
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a primary that does not know its damaged keys hands over, and is synced', () => {
  const cluster = withTwoKeys()
  rollBack(cluster, null)
  cluster.runFor(200)
  assert.equal(cluster.shard('A').primary, null)
  assert.deepEqual([cluster.node('A').store.get(X), cluster.shard('A').state.damage], [1, null])
})

test('a damaged replica acknowledges nothing until it has been synced', () => {
  const cluster = withTwoKeys()
  cluster.cut('C')
  cluster.node('B').store.remove(X)
  cluster.shard('B').state.markDamaged(null)
  cluster.hold('A', 'B', /sync/)
  const write = cluster.write('A', ['set', Y, 2])
  cluster.runFor(100)
  assert.equal(write.shard.outcomeOf(write.position), 'pending')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('B').store.get(X), 1)
})

test('anti-entropy finds equal copies equal, also while entries are in flight', () => {
  const cluster = withTwoKeys()
  cluster.moveAway('C', 30)
  cluster.primary('A').antiEntropy.checkAll()
  for (let value = 2; value < 20; value++) cluster.write('A', ['set', X, value])
  const { checksDiffering, checksEqual } = cluster.node('A').counters
  assert.deepEqual([checksEqual, checksDiffering], [1, 0])
})

test('anti-entropy repairs a replica that differs', () => {
  const cluster = withTwoKeys()
  cluster.node('C').store.remove(X)
  cluster.primary('A').antiEntropy.checkAll()
  cluster.runFor(100)
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a primary that anti-entropy outvotes is repaired, and does not overwrite the others', () => {
  const cluster = withTwoKeys()
  cluster.node('A').store.remove(X)
  cluster.primary('A').antiEntropy.checkAll()
  cluster.runFor(200)
  assert.deepEqual(
    [...'ABC'].map((id) => cluster.node(id).store.get(X)),
    [1, 1, 1],
  )
})

test('read repair compares only the keys that were read', () => {
  const cluster = withTwoKeys()
  cluster.node('C').store.remove(X)
  cluster.primary('A').antiEntropy.checkKey(Y)
  cluster.runFor(100)
  assert.equal(cluster.node('C').store.get(X), undefined)
  cluster.primary('A').antiEntropy.checkKey(X)
  cluster.runFor(100)
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a member whose memory is full gives up its sync, and completes a later one', () => {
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
  cluster.node('C').store.isFull = false
  cluster.converge()
})
