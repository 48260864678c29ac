/*
 * Tests ordinary elections and leadership transfers.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { TIMINGS } from '../../../src/runtime/scheduling/timings.ts'
import { assertTranscript, Scenario, X } from './scenario.ts'

test('an election between caught-up replicas compares no keys', () => {
  const cluster = new Scenario()
  cluster.fill('A', 50)
  cluster.stop('A')
  const lines = cluster.record(() => cluster.runUntilPrimary('B'))
  assertTranscript(
    lines,
    `
    B > C  term 1  pre-vote for 1:51?
    C > B  term 1  granted
    B > C  term 2  vote for 1:51?
    C > B  term 2  granted
    B > C  term 2  append after 1:51 [start]
    C > B  term 2  ack 2:52
    `,
  )
  assert.equal(cluster.primary('B').writeObstacle, null)
})

test('a voter with a better log refuses the preferred one, and stands at once', () => {
  const cluster = new Scenario()
  cluster.hold('A', 'B')
  cluster.write('A', ['set', X, 1])
  cluster.stop('A')
  cluster.heal()
  const stoppedMs = cluster.nowMs
  const lines = cluster.record(() => cluster.runUntilPrimary('C'), /vote|granted|refused/)
  assertTranscript(
    lines,
    `
    B > C  term 1  pre-vote for 1:1?
    C > B  term 1  refused
    C > B  term 1  pre-vote for 1:2?
    B > C  term 1  granted
    C > B  term 2  vote for 1:2?
    B > C  term 2  granted
    `,
  )
  assert.ok(cluster.nowMs - stoppedMs < TIMINGS.electionStaggerMs)
  assert.equal(cluster.node('B').store.get(X), 1)
})

test('a voter grants one vote per term', () => {
  const cluster = new Scenario()
  cluster.cut('A', 'BC')
  cluster.cut('B', 'C')
  cluster.tick()
  const { descriptor, configuration, commit, log } = cluster.shard('C').state
  const header = { shardId: descriptor.id, term: 2, configuration, commit }
  const credentials = { position: log.last, keyCount: 0 }
  const body = {
    type: 'vote-request',
    kind: 'ordinary',
    isPreVote: false,
    round: 1,
    credentials,
    electorate: [],
    gone: [],
  } as const
  for (const id of 'AB')
    cluster.node('C').table.receive(cluster.node(id).self, { type: 'shard', header, body })
  assert.equal(cluster.shard('C').state.votedFor, cluster.node('A').self)
})

test('a member that has lost only its link to the primary does not depose it', () => {
  const cluster = new Scenario()
  cluster.cut('B', 'A')
  cluster.runFor(5000)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.shard('A').state.term, 1)
})

test('a primary that restarts at once does not pass for its predecessor', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  cluster.start('A')
  cluster.runUntil('B serves', () => cluster.shard('B').primary?.writeObstacle === null, 200)
  cluster.converge()
  assert.equal(cluster.votersAt('A'), "A' B C")
  assert.equal(cluster.node('A').store.get(X), 1)
})

test('a restarted voter does not help to elect a node that lacks what it had acknowledged', () => {
  const cluster = new Scenario()
  cluster.cut('C')
  cluster.write('A', ['set', X, 1])
  cluster.cut('A')
  cluster.start('B')
  cluster.heal('BC')
  cluster.runFor(5000)
  assert.deepEqual([cluster.shard('B').primary, cluster.shard('C').primary], [null, null])
  cluster.heal()
  cluster.converge()
})

test('a primary without a majority stops serving, and resumes in the same term', () => {
  const cluster = new Scenario({ nodes: 'AB' })
  cluster.cut('A')
  cluster.runFor(3000)
  assert.equal(cluster.primary('A').writeObstacle, 'no-quorum')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.shard('A').state.term, 1)
})

test('a primary that reaches only a minority releases it, so that the others can elect', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.stop('E')
  cluster.cut('A', 'CD')
  cluster.runUntil('there is a new primary', () =>
    [...'BCD'].some((id) => cluster.shard(id).primary !== null),
  )
})

test('a transfer waits for the entries in flight, and needs no pre-vote', () => {
  const cluster = new Scenario()
  const write = cluster.tryWrite('A', [['set', X, 1]], 0)!
  assert.equal(cluster.primary('A').transferTo(cluster.node('C').self), true)
  assert.equal(cluster.primary('A').writeObstacle, 'transferring')
  const lines = cluster.record(() => cluster.tick(), /A > C|C > A/)
  assertTranscript(
    lines,
    `
    A > C  term 1  append after 1:1 [batch]
    C > A  term 1  ack 1:2
    A > C  term 1  take-over
    C > A  term 2  vote for 1:2? (transfer)
    A > C  term 2  withdraw
    A > C  term 2  granted
    C > A  term 2  append after 1:2 [start]
    A > C  term 2  ack 2:3
    `,
  )
  assert.equal(write.outcome, 'committed')
})

test('a transfer to a member that does not catch up is given up in the same term', () => {
  const cluster = new Scenario()
  cluster.hold('A', 'C')
  cluster.write('A', ['set', X, 1])
  assert.equal(cluster.primary('A').transferTo(cluster.node('C').self), true)
  cluster.runFor(TIMINGS.transferTimeoutMs)
  assert.equal(cluster.primary('A').writeObstacle, null)
  assert.equal(cluster.shard('A').state.term, 1)
})

test('a transfer waits for the acks of a quorum that is far away', () => {
  const cluster = new Scenario()
  const roundTripMs = 1.5 * TIMINGS.transferTimeoutMs
  cluster.desire({ roundTripMs })
  cluster.hold('B', 'A')
  cluster.hold('C', 'A')
  cluster.write('A', ['set', X, 1])
  assert.equal(cluster.primary('A').transferTo(cluster.node('C').self), true)
  cluster.runFor(roundTripMs)
  cluster.heal()
  cluster.runUntil('C is the primary', () => cluster.shard('C').primary !== null)
})

test('after sending take-over, a primary resumes only in a new term', () => {
  const cluster = new Scenario()
  cluster.hold('A', 'C', /take-over/)
  cluster.primary('A').transferTo(cluster.node('C').self)
  cluster.runUntil('A serves', () => cluster.shard('A').primary?.writeObstacle === null)
  assert.equal(cluster.shard('A').state.term, 2)
})

test('a primary that gets no acks steps down only if another node is preferred, and no replica holds a lease', () => {
  const cluster = new Scenario()
  const primary = cluster.primary('A')
  cluster.lose('B', 'A', /ack/)
  cluster.lose('C', 'A', /ack/)
  cluster.write('A', ['set', X, 1])
  cluster.runFor(2 * TIMINGS.stuckPrimaryMs)
  assert.equal(cluster.shard('A').primary, primary)

  primary.hasLeaseHolders = true
  cluster.desireOwners('BCA')
  cluster.runFor(2 * TIMINGS.stuckPrimaryMs)
  assert.equal(cluster.shard('A').primary, primary)

  primary.hasLeaseHolders = false
  cluster.runFor(TIMINGS.stuckPrimaryMs / 2)
  assert.equal(cluster.shard('A').primary, primary)
  cluster.runUntilPrimary('B')
})

test('transfers to a preferred primary that cannot win become rare', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.cut('A', 'CDE')
  cluster.runFor(20_000)
  const { term } = cluster.shard('B').state
  cluster.runFor(20_000)
  assert.ok(cluster.shard('B').state.term - term <= 5)
})

test('voters wait for a distant candidate that they have elected', () => {
  const cluster = new Scenario({ owners: 'BCA' })
  cluster.moveAway('A', 200)
  cluster.desireOwners('ABC')
  cluster.converge()
  assert.equal(cluster.shard('A').state.term, 2)
})

test('a slow primary does not hand over to a preferred one until that is no longer slow', () => {
  const cluster = new Scenario({ owners: 'BCA' })
  cluster.desire({ slow: ['A', 'B', 'C'] })
  cluster.desireOwners('ABC')
  cluster.runFor(30_000)
  assert.equal(cluster.shard('B').state.term, 1)
  cluster.desire({ slow: ['B', 'C'] })
  cluster.runUntilPrimary('A')
})

test('a slow primary that is no longer an owner hands over to a slow one', () => {
  const cluster = new Scenario({ owners: 'BCA' })
  cluster.desire({ slow: ['A', 'B', 'C'] })
  cluster.desireOwners('AC')
  cluster.runUntilPrimary('A')
})

test('voters do not wait for a candidate that has died', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.lose('B', 'CDE', /append/)
  cluster.stop('A')
  cluster.runUntilPrimary('B')
  cluster.stop('B')
  cluster.runUntil('C is the primary', () => cluster.shard('C').primary !== null, 100)
})

test('a voter that has just refused a pre-vote stands at once when it loses the primary too', () => {
  const cluster = new Scenario()
  cluster.cut('A', 'B')
  cluster.runFor(20)
  cluster.stop('A')
  cluster.runFor(30)
  assert.notEqual(cluster.shard('C').primary, null)
})

for (const latencyMs of [60, 80]) {
  test(`voters that are ${latencyMs} ms apart do not split the vote`, () => {
    const cluster = new Scenario({ nodes: 'ABCDE' })
    cluster.latencyMs = () => latencyMs
    cluster.stop('A')
    const requests = cluster.record(() => cluster.runUntilPrimary('B'), / {2}vote for/)
    assert.deepEqual(new Set(requests.map((line) => line[0])), new Set('B'))
    assert.equal(cluster.shard('B').state.term, 2)
  })
}

test('a voter gives way only once to a better-ranked one that cannot win', () => {
  const cluster = new Scenario()
  cluster.lose('C', 'B', /granted/)
  cluster.stop('A')
  const stoppedMs = cluster.nowMs
  cluster.runUntilPrimary('C')
  assert.ok(cluster.nowMs - stoppedMs < 3 * TIMINGS.electionTimeoutMs)
})
