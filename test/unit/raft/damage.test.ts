/*
 * Tests copies whose data is not what their log says: how they are found, and how they are restored.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { nodeOf } from '../../../src/raft/member.ts'
import { SlotSet } from '../../../src/raft/slot-set.ts'
import { assertTranscript, Scenario, X, Y } from './scenario.ts'
import { SLOT_COUNT } from './toy-store.ts'

/** All copies have X and Y. Damage breaks I3 on purpose, so the invariants are not checked. */
function withTwoKeys(): Scenario {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1], ['set', Y, 1])
  cluster.runFor(50)
  cluster.invariants.check = () => {}
  return cluster
}

test('a damaged primary serves nothing, hands over, and is synced', () => {
  const cluster = withTwoKeys()
  cluster.damage('A', [X])
  assert.deepEqual([cluster.primary('A').readObstacle, cluster.primary('A').mayPropose], ['syncing', false])
  assert.equal(cluster.record(() => cluster.runFor(200), /take-over/).length, 1)
  assert.equal(cluster.shard('A').primary, null)
  assert.deepEqual([cluster.node('A').store.get(X), cluster.shard('A').state.isWhole], [1, true])
})

test('a damaged primary whose transfer stalls steps down', () => {
  const cluster = withTwoKeys()
  cluster.hold('B', 'A')
  cluster.hold('C', 'A')
  cluster.write('A', ['set', Y, 2])
  cluster.damage('A', [X])
  cluster.runUntil('A has stepped down', () => cluster.shard('A').primary === null)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('A').store.get(X), 1)
})

test('a damaged primary sends no sync, which would spread the damage', () => {
  const cluster = withTwoKeys()
  cluster.limits = { ...cluster.limits, logBytes: 0 }
  cluster.tick()
  cluster.hold('B', 'A')
  cluster.start('C')
  cluster.hold('A', 'C', /sync/)
  cluster.runUntil('C is being synced', () => [...cluster.primary('A').followers].some(({ sync }) => sync))
  cluster.write('A', ['set', Y, 2])
  cluster.damage('A', [X])
  cluster.heal('AC')
  assertTranscript(
    cluster.record(() => cluster.runFor(200), /A > .*sync (?!begin)/),
    '',
  )
})

for (const nodes of ['AB', 'ABC'])
  test(`a copy that a commit needs is synced although the difference exceeds its buffer: ${nodes}`, () => {
    const cluster = new Scenario({ nodes, limits: { syncBufferBytes: 0, syncBufferBytesMax: 100 } })
    const keys = cluster.fill('A', 20)
    cluster.stop('C')
    cluster.damage('A', keys)
    cluster.runUntil('B serves', () => cluster.shard('B').primary?.writeObstacle === null)
    assert.ok(keys.every((key) => cluster.node('A').store.get(key) === 1))
  })

/** A and B have committed X = 2, which C lacks. Then A's copy is damaged, and B is cut off. */
function withOrphanedEntry(logBytes: number): Scenario {
  const cluster = new Scenario({ limits: { logBytes } })
  cluster.write('A', ['set', X, 1], ['set', Y, 1])
  cluster.cut('C')
  cluster.write('A', ['set', X, 2])
  cluster.tick()
  cluster.cut('B')
  cluster.damage('A', [X, Y])
  cluster.runUntil('A has stepped down', () => cluster.shard('A').primary === null)
  cluster.heal('AC')
  return cluster
}

test('a copy that is not whole passes its entries on to a candidate', () => {
  const cluster = withOrphanedEntry(100_000)
  const lines = cluster.record(() => cluster.runUntilPrimary('C'), /vote|catch-up|granted|refused/)
  assertTranscript(
    lines,
    `
    C > A  term 1  pre-vote for 1:2?
    A > C  term 1  catch-up
    A > C  term 1  refused
    C > A  term 1  pre-vote for 1:3?
    A > C  term 1  granted
    C > A  term 2  vote for 1:3?
    A > C  term 2  granted`,
  )
  cluster.runUntil('C serves', () => cluster.primary('C').writeObstacle === null)
  assert.deepEqual([cluster.node('A').store.get(X), cluster.node('A').store.get(Y)], [2, 1])
})

test('a copy that is not whole does not give up while a candidate can get its entries', () => {
  const cluster = withOrphanedEntry(100_000)
  cluster.lose('A', 'C', /catch-up/)
  cluster.start('B')
  cluster.heal('AB')
  cluster.runFor(5000)
  cluster.heal()
  cluster.converge()
  assert.deepEqual([cluster.giveUpCount, cluster.node('A').store.get(X)], [0, 2])
})

test('a majority waits for the silent voter that alone has a committed write', () => {
  const cluster = withOrphanedEntry(0)
  cluster.runFor(30_000)
  assert.ok(![...'AC'].some((id) => cluster.shard(id).hasWorkingPrimary))
  cluster.heal()
  cluster.converge()
  assert.deepEqual([cluster.giveUpCount, cluster.node('C').store.get(X)], [0, 2])
})

test('once the data of the best log is lost, a forced election picks the whole copy', () => {
  const cluster = withOrphanedEntry(0)
  cluster.start('B')
  cluster.heal()
  cluster.converge()
  assert.deepEqual([cluster.giveUpCount, cluster.invariants.forcedElectionCount], [1, 1])
  assert.deepEqual([cluster.node('A').store.get(X), cluster.node('A').store.get(Y)], [1, 1])
})

test('a copy that is damaged during its forced election does not win it', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.write('A', ['set', X, 1])
  cluster.onDelivery = (from, _to, message) => {
    if (message.type !== 'shard' || message.body.type !== 'vote-request' || message.body.isPreVote) return
    cluster.damage(nodeOf(from), [X])
    cluster.onDelivery = () => {}
  }
  for (const id of 'CDE') cluster.start(id)
  cluster.converge()
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a syncing copy that has helped to commit a split does not vote for a copy without it', () => {
  const cluster = new Scenario()
  cluster.cut('C')
  cluster.write('A', ['set', X, 1])
  cluster.hold('B', 'A', /ack 1:3/)
  const halves = [SlotSet.of({ start: 0, end: 3 }), SlotSet.of({ start: 3, end: SLOT_COUNT })]
  cluster.desire({ shards: halves.map((slots) => ({ slots, owners: [...'ABC'] })) })
  cluster.runUntil('B has the split', () => cluster.shard('B').state.seal !== null)
  cluster.damage('B', [X])
  cluster.heal('AB')
  cluster.hold('A', 'B', /vote/)
  cluster.runUntil('B is in the new shard', () => cluster.shard('B').descriptor.slots.size === 3)
  cluster.cut('A')
  cluster.heal('BC')
  cluster.runFor(5000)
  assert.equal(cluster.shard('C').primary, null)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a damaged replica acknowledges nothing until it has been synced', () => {
  const cluster = withTwoKeys()
  cluster.cut('C')
  cluster.damage('B', [X])
  cluster.hold('A', 'B', /sync/)
  const write = cluster.write('A', ['set', Y, 2])
  cluster.runFor(100)
  assert.equal(write.shard.outcomeOf(write.position), 'pending')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('B').store.get(X), 1)
})

test('a write survives its primary if the replica acknowledged it, and then failed to apply it', (t) => {
  const cluster = withTwoKeys()
  cluster.cut('C')
  t.mock.method(cluster.node('B').store, 'applyBatch', () => false, { times: 1 })
  cluster.invariants.onDamaged('B')
  cluster.hold('A', 'B', /sync/)
  const write = cluster.write('A', ['set', X, 2])
  assert.equal(write.shard.outcomeOf(write.position), 'committed')
  assert.equal(cluster.shard('B').state.isWhole, false)
  cluster.cut('A')
  cluster.heal('BC')
  cluster.runUntilPrimary('C')
  assert.equal(cluster.node('C').store.get(X), 2)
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
