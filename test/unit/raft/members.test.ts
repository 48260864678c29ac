/*
 * Tests changes of the members, and forced elections.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { keyCountOf } from '../../../src/raft/store.ts'
import { assertTranscript, Scenario, X, Y } from './scenario.ts'
import { ALL_SLOTS, descriptorsOf } from './toy-cluster.ts'

/** The successive voters at the primary A until the cluster is as planned. */
function stepsOf(cluster: Scenario): string[] {
  const steps = [cluster.votersAt('A')]
  cluster.runUntil('the cluster is as planned', () => {
    if (steps.at(-1) !== cluster.votersAt('A')) steps.push(cluster.votersAt('A'))
    return cluster.isConverged
  })
  return steps
}

function keyCountAt(cluster: Scenario, id: string): number {
  return keyCountOf(cluster.node(id).store, ALL_SLOTS)
}

test('a restarted replica is replaced without an election or a pause', () => {
  const cluster = new Scenario()
  cluster.start('C')
  for (let count = 0; count < 5; count++) assert.equal(cluster.write('A', ['add', X, 1]).outcome, 'committed')
  cluster.converge()
  assert.equal(cluster.votersAt('A'), "A B C'")
  assert.equal(cluster.shard('A').state.term, 1)
})

test('a copy moves by adding the new voter before removing the old one', () => {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.write('A', ['set', X, 1])
  cluster.desireOwners('ABD')
  assert.deepEqual(stepsOf(cluster), ['A B C', 'A B C D', 'A B D'])
})

test('a removed voter keeps its data until its removal is committed', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  cluster.tick()
  cluster.hold('B', 'A')
  cluster.desireOwners('AB')
  cluster.runFor(500)
  assert.equal(cluster.votersAt('C'), 'A B')
  assert.equal(cluster.node('C').store.get(X), 1)
  cluster.heal()
  cluster.converge()
  assert.equal(keyCountAt(cluster, 'C'), 0)
})

test('the voters change again only after a majority has the previous change', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.hold('A', 'BCDE')
  cluster.desireOwners('A')
  cluster.runFor(500)
  assert.equal(cluster.shard('A').state.configuration.voters.length, 4)
})

test('a change is not committed until a majority has the entries that an early reply may have acknowledged', () => {
  const cluster = new Scenario()
  cluster.lose('A', 'B', /batch/)
  cluster.hold('C', 'A')
  const write = cluster.tryWrite('A', [['set', X, 1]], 0, cluster.node('C').self)!
  cluster.tick()
  cluster.desireOwners('AB')
  cluster.runFor(1500)
  assert.equal(write.outcome, 'committed')
  assert.equal(cluster.votersAt('B'), 'A B')
  assert.equal(cluster.shard('A').state.configuration.isCommitted, false)
})

test('a candidate with an outdated configuration gets no vote', () => {
  const cluster = new Scenario()
  cluster.cut('C')
  cluster.desireOwners('AB')
  cluster.runUntil('C is removed', () => cluster.votersAt('B') === 'A B')
  cluster.cut('A')
  cluster.heal('BC')
  cluster.lose('B', 'C', /descriptors|pre-vote/)
  assert.deepEqual(
    cluster.record(() => cluster.runFor(3000), /B > C/),
    ['B > C  term 1  refused'],
  )
})

test('a learner becomes a voter only once most data nodes know of it', () => {
  const cluster = new Scenario({ nodes: 'ABCDE', owners: 'A' })
  cluster.cut('CDE')
  cluster.desireOwners('AB')
  cluster.runFor(1000)
  assert.equal(cluster.votersAt('A'), 'A')
  cluster.heal('AC')
  cluster.runFor(100)
  assert.equal(cluster.votersAt('A'), 'A B')
})

test('a mesh drains to one node and grows again', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  for (const owners of ['BC', 'C', 'CA', 'ABC']) {
    cluster.desireOwners(owners)
    cluster.converge()
    assert.equal(cluster.write(owners[0]!, ['add', X, 1]).outcome, 'committed')
  }
  assert.equal(cluster.node('B').store.get(X), 5)
})

test('with one node dead for good, another can still restart', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  cluster.stop('C')
  cluster.desireOwners('AB')
  cluster.converge()
  cluster.start('B')
  cluster.converge()
  assert.equal(cluster.votersAt('A'), "A B'")
  assert.equal(cluster.invariants.forcedElectionCount, 0)
})

test('after a crash of one of two voters, no write is acknowledged with a single copy', () => {
  const cluster = new Scenario({ nodes: 'AB' })
  cluster.hold('A', 'B')
  const write = cluster.write('A', ['set', X, 1])
  cluster.start('B')
  cluster.hold('A', 'B', /batch|sync/)
  cluster.runFor(3000)
  assert.equal(write.outcome, 'pending')
  assert.notEqual(cluster.primary('A').writeObstacle, null)
  cluster.heal()
  cluster.converge()
  assert.equal(write.outcome, 'committed')
})

test('the last node waits for a silent peer, until the operator forgets it', () => {
  const cluster = new Scenario({ nodes: 'AB' })
  cluster.write('A', ['set', X, 1])
  cluster.stop('A')
  cluster.desireOwners('B')
  cluster.runFor(5000)
  assert.equal(cluster.shard('B').primary, null)
  cluster.desire({ departed: ['A'], needsSecondCopy: false })
  cluster.converge()
  assert.equal(cluster.node('B').store.get(X), 1)
})

test('when most voters restart, the survivor wins a forced election and is the only voter at first', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  cluster.start('A')
  cluster.start('B')
  const lines = cluster.record(
    () => cluster.runUntil('C wins', () => cluster.shard('C').descriptor.origin.kind === 'forced'),
    /A' > C|C > A'/,
  )
  assertTranscript(
    lines,
    `
    A' > C  term 1  pre-vote for 0:0? (forced)
    C > A'  term 1  refused
    C > A'  term 1  pre-vote for 1:2? (forced)
    A' > C  term 1  granted
    C > A'  term 2  vote for 1:2? (forced)
    A' > C  term 2  granted
    `,
  )
  assert.equal(cluster.votersAt('C'), 'C')
  cluster.converge()
  assert.equal(cluster.node('A').store.get(X), 1)
})

test('empty nodes wait for the survivor, although they are a majority', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1])
  cluster.start('A')
  cluster.start('B')
  cluster.hold('C', 'AB', /./)
  cluster.node('A').table.receive(cluster.node('C').self, descriptorsOf(cluster.node('C')))
  cluster.runFor(5000)
  assert.equal(cluster.invariants.forcedElectionCount, 0)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('B').store.get(X), 1)
})

test('an outdated survivor asks nodes that are not its voters, and learns that the shard has moved', () => {
  const cluster = new Scenario({ nodes: 'ABCDE', owners: 'ABC' })
  cluster.cut('C')
  cluster.desireOwners('DE')
  cluster.runUntil('the shard has moved', () => cluster.votersAt('D') === 'D E')
  cluster.runFor(100)
  cluster.write('D', ['set', X, 1])
  cluster.cut('DE')
  cluster.start('A')
  cluster.start('B')
  cluster.heal('ABC')
  cluster.runFor(5000)
  assert.equal(cluster.invariants.forcedElectionCount, 0)
  cluster.heal()
  cluster.converge()
})

test('a forced vote is refused if another process has replaced one that was asked', () => {
  const cluster = new Scenario({ nodes: 'ABC', owners: 'AB' })
  cluster.stop('A')
  cluster.hold('B', 'C', /^vote/)
  cluster.start('A')
  cluster.runUntil('B stands', () => cluster.shard('B').role === 'candidate')
  const request = cluster.network.channel('B', 'C').queue[0]!
  cluster.lose('B', 'C', /vote/)
  cluster.network.channel('B', 'C').queue = []
  // C is now linked to another process of A than the one that has voted.
  cluster.cut('A', 'B')
  cluster.start('A')
  cluster.tick()
  assert.ok(typeof request.content === 'object')
  cluster.node('C').table.receive(request.from, request.content)
  assert.equal(cluster.shard('C').state.votedFor, null)
})

test('survivors keep their logs in a forced election, and need no sync', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.hold('A', 'E')
  cluster.write('A', ['set', X, 1])
  for (const id of 'ABC') cluster.start(id)
  cluster.heal()
  assert.deepEqual(
    cluster.record(() => cluster.converge(), /> E .*sync/),
    [],
  )
})

test('if only a syncing copy has data, it is declared whole', () => {
  const cluster = new Scenario({ limits: { logBytes: 0, hintBytes: 0, syncBufferBytes: 0 } })
  cluster.write('A', ['set', X, 1], ['set', Y, 2])
  cluster.start('C')
  cluster.hold('A', 'C', /sync end/)
  cluster.runFor(200)
  assert.equal(cluster.shard('C').state.isWhole, false)
  cluster.start('A')
  cluster.start('B')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('A').store.get(Y), 2)
})

test('a write from before a forced election is not acknowledged with a single copy', () => {
  const cluster = new Scenario()
  const { position, shard } = cluster.writeAlone('A', ['set', X, 1])
  cluster.start('B')
  cluster.start('C')
  cluster.heal()
  cluster.hold('A', 'BC', /append|sync/)
  cluster.runFor(2000)
  assert.equal(cluster.votersAt('A'), 'A')
  assert.equal(shard.outcomeOf(position), 'unknown')
})

test('a survivor keeps its copy until the winner of a forced election has a second one', () => {
  const cluster = new Scenario({ nodes: 'ABCDE' })
  cluster.write('A', ['set', X, 1])
  for (const id of 'BCD') cluster.start(id)
  cluster.desireOwners('AB')
  cluster.lose('A', 'B', /append|sync/)
  cluster.runFor(2000)
  assert.equal(cluster.votersAt('E'), 'A')
  assert.equal(cluster.node('E').store.get(X), 1)
})

test('after a forced vote, the descriptors of an earlier winner that has restarted are ignored', () => {
  const cluster = new Scenario({ owners: 'A' })
  cluster.start('A')
  cluster.lose('A', 'BC', /descriptors/)
  cluster.runUntil('A wins', () => cluster.node('A').shardOf(0)?.descriptor.origin.kind === 'forced')
  const late = { from: cluster.node('A').self, message: descriptorsOf(cluster.node('A')) }
  cluster.cut('A', 'C')
  cluster.start('A')
  cluster.heal('AB')
  cluster.lose('A', 'B', /pre-vote/)
  cluster.lose('B', 'C', /descriptors/)
  cluster.lose('C', 'B', /pre-vote/)
  cluster.runUntil('B wins', () => cluster.shard('B').descriptor.origin.kind === 'forced')
  assert.equal(cluster.node('C').isGone(late.from), true)
  cluster.node('C').table.receive(late.from, late.message)
  assert.equal(cluster.shard('C').descriptor.epoch, 1)
})

test('a learner that replaces a healthy voter is synced before its promotion, even as the fifth', () => {
  const cluster = new Scenario({ nodes: 'ABCDE', owners: 'ABCD' })
  cluster.write('A', ['set', X, 1])
  cluster.hold('A', 'E', /append|sync/)
  cluster.desireOwners('ABDE')
  cluster.runFor(1000)
  assert.equal(cluster.votersAt('A'), 'A B C D')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.votersAt('A'), 'A B D E')
})
