/*
 * Members with disks: what must be durable before it counts, and what a member is after a restart.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { HELD_MESSAGES_MAX } from '../../../src/raft/held-messages.ts'
import type { NodeId } from '../../../src/raft/member.ts'
import { assertTranscript, Scenario, X, Y } from './scenario.ts'
import { RESTART_GRACE_MS } from './toy-node.ts'

class DiskScenario extends Scenario {
  constructor(options?: ConstructorParameters<typeof Scenario>[0]) {
    super({ ...options, hasDisks: true })
  }

  setHung(ids: string, isHung: boolean): void {
    for (const id of ids) this.node(id).disk!.isHung = isHung
  }

  losePower(ids: string): void {
    for (const id of ids) this.stop(id)
  }

  restart(ids: string): void {
    for (const id of ids) this.start(id, 'same member')
  }

  primaryAmong(ids: string): NodeId | undefined {
    return [...ids].find((id) => this.shard(id).primary?.mayPropose)
  }
}

test('a replica acknowledges an entry only once it is on its disk', () => {
  const cluster = new DiskScenario()
  cluster.setHung('BC', true)
  const write = cluster.write('A', ['set', X, 1])
  cluster.runFor(100)
  assert.deepEqual([write.outcome, cluster.node('B').store.get(X)], ['pending', 1])
  cluster.setHung('B', false)
  assertTranscript(
    cluster.record(() => cluster.tick()),
    'B > A  term 1  ack 1:2',
  )
  assert.equal(write.outcome, 'committed')
})

test('a primary counts its own copy only once it is on its disk, and commits without it', () => {
  const cluster = new DiskScenario()
  cluster.setHung('AC', true)
  const write = cluster.write('A', ['set', X, 1])
  cluster.runFor(100)
  assert.equal(write.outcome, 'pending')
  cluster.setHung('C', false)
  cluster.tick()
  assert.equal(write.outcome, 'committed')
  assert.ok(!cluster.primary('A').isConfirmedByAll({ index: write.position.index, sequence: 0 }))
})

test('a coordinator with a disk gives no early reply', () => {
  const cluster = new DiskScenario()
  assert.ok(!cluster.primary('A').allowsEarlyReplyAt(cluster.node('B').self))
})

test('a primary does not count itself toward a change of the voters that is not on its disk', () => {
  const cluster = new DiskScenario()
  cluster.setHung('A', true)
  cluster.desireOwners('AB')
  cluster.runFor(500)
  assert.equal(cluster.votersAt('B'), 'A B')
  assert.ok(!cluster.shard('A').state.configuration.isCommitted)
  cluster.setHung('A', false)
  cluster.converge()
})

test('a sole voter is not elected before its term is on its disk', () => {
  const cluster = new DiskScenario({ nodes: 'A' })
  cluster.restart('A')
  cluster.setHung('A', true)
  cluster.runFor(5000)
  assert.deepEqual([cluster.shard('A').role, cluster.shard('A').state.term], ['candidate', 2])
  cluster.setHung('A', false)
  cluster.tick()
  assert.equal(cluster.shard('A').role, 'primary')
})

test('an election succeeds although a vote takes longer to sync than any election timeout', () => {
  const cluster = new DiskScenario()
  cluster.syncMs = (id) => (id === 'C' ? 5000 : 0)
  cluster.losePower('A')
  cluster.runUntil('B is elected', () => cluster.shard('B').primary !== null, 6000)
})

test('after a power loss, all voters elect at once, as the same members and without a sync', () => {
  const cluster = new DiskScenario()
  cluster.write('A', ['set', X, 1])
  cluster.losePower('ABC')
  cluster.restart('ABC')
  cluster.runUntil(
    'there is a primary',
    () => cluster.primaryAmong('ABC') !== undefined,
    RESTART_GRACE_MS / 4,
  )
  cluster.converge()
  assert.equal(cluster.votersAt('A'), 'A B C')
  assert.equal(cluster.node('A').counters.syncsCompleted, 0)
})

test('a restarted voter does not help to replace a primary that may still rely on its promise', () => {
  const cluster = new DiskScenario()
  cluster.cut('A')
  cluster.restart('B')
  cluster.runFor(RESTART_GRACE_MS - 100)
  assert.equal(cluster.primaryAmong('BC'), undefined)
  cluster.runUntil('there is a primary', () => cluster.primaryAmong('BC') !== undefined, 600)
})

test('the best log wins after a power loss, although a disk has silently lost an entry and another lags', () => {
  const cluster = new DiskScenario()
  const outdated = cluster.node('A').disk!.durable!
  cluster.cut('B')
  assert.equal(cluster.write('A', ['set', X, 1]).outcome, 'committed')
  cluster.losePower('ABC')
  cluster.images.set('A', outdated)
  cluster.heal()
  cluster.restart('AB')
  cluster.runFor(RESTART_GRACE_MS / 2)
  cluster.restart('C')
  cluster.converge()
})

test('a member that restarts during a sync is not whole, and votes with its old position', () => {
  const cluster = new DiskScenario({ limits: { logBytes: 0, syncBufferBytes: 0 } })
  cluster.write('A', ['set', Y, 1])
  cluster.cut('C')
  cluster.fill('A', 30)
  cluster.heal()
  cluster.hold('A', 'C', /sync end/)
  cluster.runFor(200)
  cluster.cut('C')
  cluster.restart('C')
  const { isWhole, log } = cluster.shard('C').state
  assert.deepEqual([isWhole, log.lastIndex], [false, 2])
  cluster.heal()
  cluster.converge()
})

test('a new member keeps the log of its predecessor, and gets only what it has missed', () => {
  const cluster = new DiskScenario()
  cluster.fill('A', 30)
  cluster.losePower('C')
  cluster.write('A', ['set', X, 1])
  cluster.start('C', 'new member')
  cluster.converge()
  assert.equal(cluster.votersAt('A'), "A B C'")
  assert.equal(cluster.node('A').counters.keysSent, 0)
})

test('a new member keeps its copy while the primary has not added it yet', () => {
  const cluster = new DiskScenario()
  cluster.write('A', ['set', X, 1])
  cluster.losePower('C')
  cluster.start('C', 'new member')
  cluster.node('A').plan = { ...cluster.plan, shards: [{ ...cluster.plan.shards[0]!, owners: ['A', 'B'] }] }
  cluster.runFor(500)
  assert.deepEqual([cluster.votersAt('C'), cluster.node('C').store.get(X)], ['A B', 1])
})

test('a silent voter that may return is removed only once its replacement has caught up', () => {
  const cluster = new DiskScenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.losePower('C')
  cluster.hold('A', 'D', /append/)
  cluster.desireOwners('ABD')
  cluster.runFor(1000)
  assert.equal(cluster.votersAt('A'), 'A B C')
  cluster.heal()
  cluster.runFor(3000)
  assert.equal(cluster.votersAt('A'), 'A B D')
})

test('a forced election waits for the operator if most disks are lost', () => {
  const cluster = new DiskScenario()
  cluster.write('A', ['set', X, 1])
  cluster.desire({ waitsForLostDisks: true })
  cluster.start('B')
  cluster.start('C')
  cluster.runFor(5000)
  assert.equal(cluster.primaryAmong('ABC'), undefined)
  for (const id of 'ABC') assert.deepEqual(cluster.shard(id).lostDisks, ['B', 'C'])
  cluster.forget('ABC', 'B')
  cluster.converge()
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a forced election needs no operator if most nodes are new members with their data', () => {
  const cluster = new DiskScenario()
  cluster.write('A', ['set', X, 1])
  cluster.desire({ waitsForLostDisks: true })
  cluster.losePower('ABC')
  cluster.start('A')
  for (const id of 'BC') cluster.start(id, 'new member')
  cluster.converge()
  assert.equal(cluster.node('A').store.get(X), 1)
})

test('a withdrawn member is sent no entries, and catches up afterward', () => {
  const cluster = new DiskScenario()
  cluster.desire({ withdrawn: ['C'] })
  assert.equal(cluster.write('A', ['set', X, 1]).outcome, 'committed')
  cluster.runFor(500)
  assert.equal(cluster.node('C').store.get(X), undefined)
  cluster.desire({ withdrawn: ['B', 'C'] })
  assert.equal(cluster.primary('A').writeObstacle, 'no-quorum')
  cluster.desire({ withdrawn: [] })
  cluster.converge()
})

test('a member whose disk hangs holds a bounded number of replies, and drops them with the link', () => {
  const cluster = new DiskScenario()
  const { heldMessages } = cluster.node('C').table
  cluster.setHung('C', true)
  cluster.write('A', ['set', X, 1])
  for (let retry = 0; retry < HELD_MESSAGES_MAX + 10; retry++) {
    cluster.nowMs += 1000
    cluster.tick()
  }
  assert.equal(heldMessages!.count, HELD_MESSAGES_MAX)
  cluster.cut('C')
  cluster.tick()
  assert.ok(heldMessages!.count < 10)
})

test('a damaged copy does not win a forced election against an intact one', () => {
  const cluster = new DiskScenario()
  cluster.write('A', ['set', X, 1])
  cluster.cut('A')
  cluster.damage('A', [X])
  cluster.tick()
  cluster.losePower('ABC')
  cluster.heal()
  for (const id of 'ABC') cluster.start(id, 'new member')
  for (const id of 'BC') cluster.lose(id, 'ABC', /vote for/)
  cluster.runFor(3000)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('A').store.get(X), 1)
})

test('no disk is reported as lost while a node has not replied', () => {
  const cluster = new DiskScenario()
  cluster.write('A', ['set', X, 1])
  cluster.desire({ waitsForLostDisks: true })
  cluster.start('B')
  cluster.start('C')
  cluster.runFor(3000)
  cluster.losePower('A')
  cluster.runFor(3000)
  assert.deepEqual(cluster.shard('B').lostDisks, [])
})

test('a backup from a forced election that all disks have forgotten neither replaces nor stops the later one', () => {
  const cluster = new DiskScenario()
  const images = cluster.durableImages
  const writeInNewHistory = (value: number): void => {
    for (const id of 'ABC') cluster.stop(id)
    for (const id of 'ABC') cluster.restore(id, images.get(id))
    cluster.converge()
    cluster.write('A', ['set', X, value])
    cluster.converge()
  }
  writeInNewHistory(1)
  const backup = cluster.durableImages.get('C')
  writeInNewHistory(2)
  cluster.invariants.allowsTwoHistories = true
  cluster.restore('C', backup)
  cluster.runFor(1000)
  assert.equal(cluster.write('A', ['set', Y, 1]).outcome, 'committed')
  assert.equal(cluster.node('C').store.get(X), 1)
  cluster.discardHistoryOf('C')
  cluster.converge()
  assert.equal(cluster.node('C').store.get(X), 2)
})

test('new members keep the copies of their predecessors, even if the shard should move elsewhere', () => {
  const cluster = new DiskScenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.write('A', ['set', X, 1])
  cluster.converge()
  cluster.losePower('ABC')
  cluster.desireOwners('D')
  for (const id of 'ABC') {
    cluster.start(id, 'new member')
    cluster.runFor(100)
  }
  cluster.converge()
  assert.equal(cluster.node('D').store.get(X), 1)
})

test('a node outside of the shard keeps an old copy that a forced election may need', () => {
  const cluster = new DiskScenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.write('A', ['set', X, 1])
  cluster.converge()
  const backup = cluster.durableImages.get('C')
  cluster.desireOwners('ABD')
  cluster.converge()
  cluster.losePower('D')
  for (const id of 'AB') cluster.start(id)
  cluster.runFor(100)
  cluster.restore('C', backup)
  cluster.runFor(1000)
  cluster.start('D')
  cluster.converge()
  assert.equal(cluster.node('A').store.get(X), 1)
})
