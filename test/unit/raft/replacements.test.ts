/*
 * Tests the replacement of one voter by another through a joint configuration.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Configuration } from '../../../src/raft/descriptor.ts'
import { SlotSet } from '../../../src/raft/slot-set.ts'
import { Scenario, X } from './scenario.ts'

/** A is the primary. All nodes have the joint configuration on the way from A B C to `owners`, which is not yet committed. */
function inJointConfiguration(owners = 'ABD', hasDisks = false): Scenario {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC', hasDisks })
  cluster.write('A', ['set', X, 1])
  cluster.desireOwners(owners)
  cluster.runUntil('the configuration is joint', () => configurationAt(cluster, 'A').replacement !== null)
  return cluster
}

function configurationAt(cluster: Scenario, id: string): Configuration {
  return cluster.shard(id).state.configuration
}

function primaryAmong(cluster: Scenario, ids: string): string | undefined {
  return [...ids].find((id) => cluster.shard(id).primary?.writeObstacle === null)
}

function nextVotersAt(cluster: Scenario, id: string): string {
  const voters = cluster.votersAt(id)
  cluster.runUntil('the voters change', () => cluster.votersAt(id) !== voters)
  return cluster.votersAt(id)
}

test('a shard survives the loss of any host at any step of moving all copies within their hosts', () => {
  const hosts = ['AF', 'BE', 'CD']
  for (const lost of hosts) {
    for (let stepCount = 0, isMoved = false; !isMoved; stepCount++) {
      const cluster = new Scenario({ nodes: 'ABCDEF', owners: 'ABC' })
      const stamps = (): string =>
        cluster.nodeIds
          .map((id) => configurationAt(cluster, id))
          .map(({ term, version }) => `${term}.${version}`)
          .join()
      cluster.write('A', ['set', X, 1])
      cluster.desire({ hosts: hosts.map((ids) => [...ids]) })
      cluster.desireOwners('DEF')
      for (let step = 0; step < stepCount; step++) {
        const before = stamps()
        cluster.runUntil('the next step', () => cluster.isConverged || stamps() !== before)
      }
      isMoved = cluster.isConverged
      for (const id of lost) cluster.stop(id)
      const others = hosts.filter((ids) => ids !== lost).join('')
      cluster.runUntil(`${others} serve`, () => primaryAmong(cluster, others) !== undefined)
      assert.equal(cluster.write(primaryAmong(cluster, others)!, ['add', X, 1]).outcome, 'committed')
    }
  }
})

for (const [side, voters, absent] of [
  ['old', 'BC', 'D'],
  ['new', 'BD', 'C'],
] as const) {
  test(`a majority of only the ${side} voters elects no primary`, () => {
    const cluster = inJointConfiguration()
    cluster.stop('A')
    cluster.cut(absent)
    cluster.runFor(3000)
    for (const id of voters) assert.equal(cluster.shard(id).state.term, 1)
    cluster.heal()
    cluster.runUntil('the three serve', () => primaryAmong(cluster, 'BCD') !== undefined)
  })
}

test('a write needs both majorities', () => {
  for (const [held, outcome] of [
    ['BC', 'pending'],
    ['BD', 'pending'],
    ['B', 'committed'],
    ['D', 'committed'],
  ] as const) {
    // As the outgoing voter, A cannot end the replacement.
    const cluster = inJointConfiguration('DBC')
    cluster.hold('A', held)
    assert.equal(cluster.write('A', ['set', X, 2]).outcome, outcome, `without ${held}`)
  }
})

test('a voter that is gone stays until the replacement has ended', () => {
  const cluster = inJointConfiguration()
  cluster.node('A').markGone(cluster.node('B').self)
  cluster.start('B')
  assert.equal(nextVotersAt(cluster, 'A'), 'A B D')
  assert.equal(nextVotersAt(cluster, 'A'), 'A D')
  cluster.converge()
})

test('a replacement is undone if the incoming voter fails', () => {
  const cluster = inJointConfiguration()
  cluster.stop('D')
  cluster.deliverAll()
  assert.equal(nextVotersAt(cluster, 'A'), 'A B C')
})

test('a replacement is undone if the outgoing voter is desired again', () => {
  const cluster = inJointConfiguration()
  cluster.desireOwners('ABC')
  assert.equal(nextVotersAt(cluster, 'A'), 'A B C')
})

test('a primary that is to be replaced undoes that if another voter is gone', () => {
  const cluster = inJointConfiguration('DBC')
  cluster.start('B')
  assert.equal(nextVotersAt(cluster, 'A'), 'A B C')
  assert.equal(nextVotersAt(cluster, 'A'), 'A C')
  cluster.converge()
})

test('a forced election waits for the operator if a joint quorum has lost its disks', () => {
  const cluster = inJointConfiguration('DBC', true)
  cluster.desire({ waitsForLostDisks: true })
  cluster.runUntil(
    'it is committed',
    () => configurationAt(cluster, 'D').isCommitted && configurationAt(cluster, 'D').replacement !== null,
  )
  for (const id of 'BC') cluster.stop(id)
  for (const id of 'BC') cluster.start(id)
  cluster.runFor(5000)
  assert.equal(primaryAmong(cluster, 'ABCD'), undefined)
  assert.deepEqual(cluster.shard('A').lostDisks, ['B', 'C'])
})

for (const [title, hosts, voters] of [
  ['a learner replaces a silent voter first', [], 'A B D'],
  ['a learner replaces the voter on its own host before a silent one', [['B', 'D']], 'A C D'],
] as const)
  test(title, () => {
    const cluster = new Scenario({ nodes: 'ABCDE', owners: 'ABC', hasDisks: true })
    cluster.stop('C')
    cluster.cut('E')
    cluster.desire({ hosts })
    cluster.desireOwners('ADE')
    assert.equal(nextVotersAt(cluster, 'A'), 'A B C D')
    assert.equal(nextVotersAt(cluster, 'A'), voters)
  })

test('a voter that is gone is not restored on the host of another, although a learner there is ready', () => {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.desire({ hosts: [['B', 'D']] })
  cluster.hold('A', 'D', /append|sync/)
  cluster.desireOwners('ADC')
  cluster.runFor(500)
  cluster.stop('C')
  cluster.start('C')
  assert.equal(nextVotersAt(cluster, 'A'), 'A B')
  assert.equal(nextVotersAt(cluster, 'A'), "A B C'")
})

test('a learner stays one while it can replace no voter', () => {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.desire({ replicationFactor: 3 })
  cluster.desireOwners('ABCD')
  cluster.runFor(1000)
  assert.equal(cluster.votersAt('A'), 'A B C')
  assert.ok(cluster.primary('A').isCaughtUp(cluster.node('D').self))
})

test('a split waits until the replacement has ended', () => {
  const cluster = inJointConfiguration('DBC')
  const halves = [SlotSet.of({ start: 0, end: 3 }), SlotSet.of({ start: 3, end: 6 })]
  cluster.desire({ shards: halves.map((slots) => ({ slots, owners: [...'DBC'] })) })
  cluster.runUntil('the shard is split', () => cluster.shard('B').descriptor.epoch > 1)
  assert.equal(cluster.votersAt('B'), 'B C D')
})
