/*
 * Tests how a primary replicates, commits, confirms reads and trims its log.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Message } from '../../../src/raft/messages.ts'
import { TIMINGS } from '../../../src/runtime/scheduling/timings.ts'
import { assertTranscript, Scenario, X, Y } from './scenario.ts'
import type { Command } from './toy-store.ts'

function carries(message: Message, kind: string): boolean {
  return (
    message.type === 'shard' &&
    message.body.type === 'append' &&
    message.body.entries.some((entry) => entry.kind === kind)
  )
}

test('a write takes one round trip, the commit follows with the next tick, and then the shard is silent', () => {
  const cluster = new Scenario()
  const lines = cluster.record(() => {
    assert.equal(cluster.write('A', ['set', X, 1]).outcome, 'committed')
    cluster.runFor(5000)
  }, /B/)
  assertTranscript(
    lines,
    `
    A > B  term 1  append after 1:1 [batch]
    B > A  term 1  ack 1:2
    A > B  term 1  append after 1:2
    B > A  term 1  ack 1:2
    `,
  )
})

test('a replica acknowledges an entry before applying it only if it fits any copy, and there is no disk', () => {
  const valueAtAck = (command: Command, hasDisks: boolean): number | undefined => {
    const cluster = new Scenario({ hasDisks })
    const replica = cluster.node('B')
    const send = replica.send.bind(replica)
    const values: (number | undefined)[] = []
    replica.send = (to, message) => {
      values.push(replica.store.get(X))
      send(to, message)
    }
    cluster.write('A', command)
    cluster.runFor(100)
    assert.equal(replica.store.get(X), 1)
    return values[0]
  }
  assert.equal(valueAtAck(['set', X, 1], false), undefined)
  assert.equal(valueAtAck(['add', X, 1], false), 1)
  assert.equal(valueAtAck(['set', X, 1], true), 1)
})

test('a write commits with a majority, and not before', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.hold('A', 'CDE')
  const write = cluster.write('A', ['set', X, 1])
  assert.equal(write.outcome, 'pending')
  cluster.heal('AC')
  cluster.tick()
  assert.equal(write.outcome, 'committed')
})

test('an entry of an earlier term does not commit merely because a majority has it', () => {
  const cluster = new Scenario({ limits: { messageBytes: 1 } })
  const write = cluster.writeAlone('A', ['set', X, 1])
  cluster.lose('B', 'C', /append/)
  cluster.runUntilPrimary('B')
  cluster.cut('B')
  cluster.heal('AC')
  // Once A has found C's position, C gets the write but not the `start` entry after it.
  cluster.network.channel('A', 'C').isLost = (message) =>
    cluster.shard('A').primary?.isReplicating(cluster.node('C').self) === true && carries(message, 'start')
  cluster.runUntil('C has the write', () => cluster.node('C').store.get(X) === 1)
  cluster.runFor(100)
  assert.equal(write.outcome, 'pending')

  // B has a later term than C, so it can still win and remove the write.
  cluster.cut('A')
  cluster.heal('BC')
  cluster.runUntil('C rolls back', () => cluster.node('C').store.get(X) === undefined)
  cluster.heal()
  cluster.converge()
  assert.equal(write.outcome, 'lost')
})

test('a deposed primary does not report a write as lost until its successor has committed', () => {
  const cluster = new Scenario()
  const write = cluster.writeAlone('A', ['set', X, 1])
  cluster.lose('B', 'C', /append/)
  cluster.runUntilPrimary('B')
  cluster.heal('AB')
  cluster.lose('B', 'A', /sync/)
  cluster.runFor(100)
  assert.equal(cluster.shard('A').state.term, 2)
  assert.equal(write.outcome, 'pending')

  cluster.stop('B')
  cluster.heal()
  cluster.runUntil('the write is settled', () => write.outcome !== 'pending')
  assert.equal(write.outcome, 'committed')
})

test('a new primary accepts no request until its start entry has committed', () => {
  const cluster = new Scenario()
  cluster.hold('B', 'C', /start/)
  cluster.stop('A')
  cluster.runUntilPrimary('B')
  assert.deepEqual(
    [cluster.primary('B').readObstacle, cluster.primary('B').writeObstacle],
    ['starting', 'starting'],
  )
  cluster.heal()
  cluster.tick()
  assert.equal(cluster.primary('B').writeObstacle, null)
})

test('reads share one round of messages', () => {
  const cluster = new Scenario()
  const reads = [cluster.tryRead('A')!, cluster.tryRead('A')!]
  assert.equal(cluster.record(() => cluster.tick()).length, 4)
  assert.ok(reads.every(({ isConfirmed }) => isConfirmed))
})

test('a primary that does not know of its successor cannot confirm a read', () => {
  const cluster = new Scenario()
  for (const id of 'BC') cluster.network.channel(id, 'A').isHeld = () => true
  cluster.cut('A')
  cluster.runUntilPrimary('B')
  cluster.write('B', ['set', X, 1])
  const read = cluster.tryRead('A')!
  cluster.runFor(2000)
  assert.equal(read.isConfirmed, false)
})

test('an early reply is allowed only if the primary and the coordinator are a majority', () => {
  const allows = (nodes: string, owners: string, coordinator: string): boolean => {
    const cluster = new Scenario({ nodes, owners })
    return cluster.primary('A').allowsEarlyReplyAt(cluster.node(coordinator).self)
  }
  assert.equal(allows('ABC', 'ABC', 'B'), true)
  assert.equal(allows('ABCD', 'ABC', 'D'), false)
  assert.equal(allows('ABCD', 'ABCD', 'B'), false)
})

test('a member that has missed entries gets them from the log', () => {
  const cluster = new Scenario()
  cluster.cut('C')
  cluster.write('A', ['set', X, 1])
  cluster.write('A', ['add', X, 1])
  const lines = cluster.record(() => {
    cluster.heal()
    cluster.tick()
  }, /A > C|C > A/)
  assertTranscript(
    lines,
    `
    A > C  term 1  append after 1:3
    C > A  term 1  refusal at 1:1
    A > C  term 1  append after 1:1 [batch, batch]
    C > A  term 1  ack 1:3
    `,
  )
})

test('a stalled member is sent no more than the window', () => {
  const cluster = new Scenario({ limits: { inFlightMessages: 3, messageBytes: 1 } })
  cluster.hold('A', 'C')
  cluster.fill('A', 20)
  assert.equal(cluster.network.channel('A', 'C').queue.length, 3)
  cluster.heal()
  cluster.converge()
})

test('read rounds do not pile up for a stalled member, which confirms reads again once it responds', () => {
  const cluster = new Scenario()
  cluster.hold('A', 'C')
  for (let count = 0; count < 2000; count++) {
    cluster.tryRead('A')
    cluster.tick()
  }
  assert.ok(cluster.network.channel('A', 'C').queue.length < 1500)
  cluster.heal()
  cluster.hold('A', 'B')
  const read = cluster.tryRead('A')!
  cluster.runFor(20)
  assert.ok(read.isConfirmed)
})

test('uncommitted entries are never trimmed, and cause backpressure', () => {
  const cluster = new Scenario({ limits: { logBytes: 1000 } })
  cluster.hold('A', 'BC')
  const writes = []
  while (cluster.primary('A').writeObstacle === null && writes.length < 20)
    writes.push(cluster.write('A', ['add', X, 1]))
  assert.equal(cluster.primary('A').writeObstacle, 'backpressure')
  cluster.heal()
  cluster.runFor(50)
  assert.ok(writes.every(({ outcome }) => outcome === 'committed'))
  assert.equal(cluster.primary('A').writeObstacle, null)
})

test('entries are freed some time after all members have them, and kept while one does not', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  cluster.cut('C')
  cluster.write('A', ['set', Y, 1])
  cluster.runFor(2 * TIMINGS.retentionMs)
  for (const id of 'AB') assert.equal(cluster.shard(id).state.log.baseIndex, 2)
})

test('a member that freezes does not slow writers when it falls behind the log', () => {
  const cluster = new Scenario({ limits: { logBytes: 1000, inFlightMessages: 1, messageBytes: 1 } })
  cluster.node('C').isFrozen = true
  assert.equal(cluster.fill('A', 50).length, 50)
  cluster.node('C').isFrozen = false
  cluster.converge()
})

test('a voter that keeps falling behind the log slows writers, unless it has stalled', () => {
  const cluster = new Scenario({ limits: { logBytes: 1000, inFlightMessages: 1, messageBytes: 1 } })
  for (let overruns = 0; overruns < 2; overruns++) {
    cluster.hold('A', 'C')
    cluster.fill('A', 20)
    cluster.heal()
    cluster.converge()
  }
  cluster.hold('A', 'C')
  for (let count = 0; count < 20 && cluster.primary('A').writeObstacle === null; count++)
    cluster.write('A', ['add', X, 1])
  assert.equal(cluster.primary('A').writeObstacle, 'backpressure')
  cluster.runFor(TIMINGS.stallMs)
  assert.equal(cluster.primary('A').writeObstacle, null)
})

test('a transfer waits until no replica holds a lease', () => {
  const cluster = new Scenario()
  const primary = cluster.primary('A')
  primary.hasLeaseHolders = true
  assert.ok(primary.transferTo(cluster.node('B').self))
  cluster.runFor(200)
  assert.equal(cluster.shard('B').primary, null)
  primary.hasLeaseHolders = false
  cluster.runFor(20)
  assert.notEqual(cluster.shard('B').primary, null)
})
