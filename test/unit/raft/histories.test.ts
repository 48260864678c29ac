/*
 * Members are forgotten while they keep running, and the two sides meet again (src/raft/lineage.ts).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { conflictWith, ELECTIONS_MAX, EMPTY_LINEAGE, withElections } from '../../../src/raft/lineage.ts'
import { NO_POSITION } from '../../../src/raft/log/position.ts'
import { SlotSet } from '../../../src/raft/slot-set.ts'
import { Scenario, X } from './scenario.ts'
import { ALL_SLOTS, type ClusterOptions, descriptorsOf } from './toy-cluster.ts'
import { SLOT_COUNT } from './toy-store.ts'

function partitioned(side: string, options?: ClusterOptions): Scenario {
  const cluster = new Scenario(options)
  cluster.write('A', ['set', X, 1])
  cluster.invariants.allowsTwoHistories = true
  cluster.cut(side)
  return cluster
}

/** The nodes of this side forget all others, and elect the first of them. */
function goOnAlone(cluster: Scenario, side: string, owners = side): void {
  const unlisted = cluster.nodeIds.filter((id) => !side.includes(id))
  const shards = [{ slots: ALL_SLOTS, owners: [...owners] }]
  cluster.forget(side, unlisted.join(''))
  for (const id of side) cluster.node(id).plan = { ...cluster.plan, shards, unlisted, needsSecondCopy: false }
  cluster.runFor(3000)
}

function meet(cluster: Scenario): void {
  cluster.heal()
  cluster.runFor(1000)
  cluster.desire({})
  cluster.runFor(5000)
}

function overruledIn({ nodes }: Scenario): string {
  const overruled = [...nodes.values()].filter(({ table }) => table.isOverruled)
  return overruled
    .map(({ id }) => id)
    .sort()
    .join('')
}

function valuesIn(cluster: Scenario): (number | undefined)[] {
  return cluster.nodeIds.map((id) => cluster.node(id).store.get(X))
}

/** C has forgotten A and B. Both sides have written since. */
function withForgottenMajority(options?: ClusterOptions): Scenario {
  const cluster = partitioned('C', options)
  goOnAlone(cluster, 'C')
  cluster.write('A', ['set', X, 2])
  cluster.write('C', ['set', X, 3])
  return cluster
}

/** Of four voters, A and B have forgotten C and D, and the other way around. Only C and D have needed a forced election. */
function withMutualForgetting(): Scenario {
  const cluster = partitioned('AB', { nodes: 'ABCD' })
  goOnAlone(cluster, 'AB')
  goOnAlone(cluster, 'CD')
  cluster.write('A', ['set', X, 2])
  cluster.write('C', ['set', X, 3])
  return cluster
}

test('a forgotten majority stops and keeps its writes, while the other side serves', () => {
  const cluster = withForgottenMajority()
  meet(cluster)
  assert.deepEqual([overruledIn(cluster), valuesIn(cluster)], ['AB', [2, 2, 3]])
  assert.equal(cluster.write('C', ['set', X, 4]).outcome, 'committed')
})

for (const [discarded, value] of [
  ['A', 3],
  ['C', 2],
] as const)
  test(`the operator may discard the history of ${discarded}`, () => {
    const cluster = withForgottenMajority()
    meet(cluster)
    cluster.discardHistoryOf(discarded)
    cluster.converge()
    assert.deepEqual(valuesIn(cluster), [value, value, value])
  })

test('an overruled side stays stopped after a restart, and after a new partition', () => {
  const cluster = withForgottenMajority({ hasDisks: true })
  meet(cluster)
  cluster.cut('C')
  for (const id of 'AB') cluster.start(id, 'same member')
  for (const id of 'AB') cluster.node(id).plan = { ...cluster.plan, unlisted: ['C'] }
  cluster.runFor(10_000)
  assert.deepEqual([cluster.shard('A').primary, cluster.shard('B').primary], [null, null])
})

test('forgotten members that have nothing more than the winner simply join it', () => {
  const cluster = partitioned('C')
  goOnAlone(cluster, 'C')
  cluster.write('C', ['set', X, 3])
  meet(cluster)
  cluster.converge()
  assert.deepEqual(valuesIn(cluster), [3, 3, 3])
})

test('members that learn in time that they were forgotten provide the best copy', () => {
  const cluster = partitioned('C')
  cluster.write('A', ['set', X, 2])
  cluster.forget('C', 'AB')
  meet(cluster)
  cluster.converge()
  assert.deepEqual(valuesIn(cluster), [2, 2, 2])
})

test('a forgotten side that has reached a higher epoch does not replace the other', () => {
  const cluster = withForgottenMajority()
  const halves = [SlotSet.of({ start: 0, end: 1 }), SlotSet.of({ start: 1, end: SLOT_COUNT })]
  for (const slotSets of [halves, [ALL_SLOTS]]) {
    const shards = slotSets.map((slots) => ({ slots, owners: ['A', 'B'] }))
    for (const id of 'AB') cluster.node(id).plan = { ...cluster.plan, shards }
    cluster.runFor(10_000)
  }
  assert.deepEqual([cluster.shard('A').descriptor.epoch, cluster.shard('C').descriptor.epoch], [3, 2])
  meet(cluster)
  assert.deepEqual([overruledIn(cluster), valuesIn(cluster)], ['AB', [2, 2, 3]])
})

test('a forgotten side is recognized although the other has forced another election since', () => {
  const cluster = partitioned('CD', { nodes: 'ABCD', owners: 'ABC' })
  goOnAlone(cluster, 'CD')
  cluster.write('A', ['set', X, 2])
  cluster.stop('D')
  goOnAlone(cluster, 'C')
  cluster.start('D')
  cluster.node('D').plan = cluster.node('C').plan
  for (const id of 'CD') cluster.node(id).markForgotten(cluster.node('C').self)
  cluster.runFor(3000)
  assert.equal(cluster.shard('C').descriptor.epoch, 3)
  meet(cluster)
  assert.equal(overruledIn(cluster), 'AB')
})

test('if each side has forgotten the other, both stop until one is discarded', () => {
  const cluster = withMutualForgetting()
  meet(cluster)
  assert.deepEqual([overruledIn(cluster), valuesIn(cluster)], ['ABCD', [2, 2, 3, 3]])
  cluster.discardHistoryOf('A')
  cluster.converge()
  assert.deepEqual(valuesIn(cluster), [3, 3, 3, 3])
})

test('a node without data waits for the operator too', () => {
  const cluster = partitioned('BD', { nodes: 'ABCDE', owners: 'ABC' })
  cluster.stop('A')
  cluster.desire({ departed: ['A'] })
  goOnAlone(cluster, 'BD', 'B')
  goOnAlone(cluster, 'CE', 'C')
  for (const id of 'BC') cluster.stop(id)
  cluster.heal()
  cluster.runFor(1000)
  // If one gave up its history by itself, the other would stay stopped for a conflict that no running node has.
  assert.equal(overruledIn(cluster), 'DE')
})

test('without an operator, exactly one of two forced elections remains', () => {
  const cluster = partitioned('B')
  cluster.stop('A')
  cluster.desire({ departed: ['A'], mayDiscardHistory: true })
  cluster.desireOwners('BC')
  for (const [id, value] of Object.entries({ B: 2, C: 3 })) {
    goOnAlone(cluster, id)
    cluster.write(id, ['set', X, value])
  }
  const members = ['B', 'C'].map((id) => cluster.node(id).self)
  cluster.heal()
  cluster.deliverAll()
  assert.equal(['B', 'C'].filter((id, at) => cluster.node(id).table.mustYieldTo(members[1 - at]!)).length, 1)
  meet(cluster)
  cluster.converge()
  assert.match(['B', 'C'].map((id) => cluster.node(id).store.get(X)).join(), /^(2,2|3,3)$/)
})

test('a node of a discarded history that returns later stops nobody', () => {
  const cluster = partitioned('CD', { nodes: 'ABCD', owners: 'ABC', hasDisks: true })
  goOnAlone(cluster, 'CD')
  cluster.write('A', ['set', X, 2])
  cluster.stop('D')
  meet(cluster)
  cluster.discardHistoryOf('C')
  cluster.start('D', 'same member')
  cluster.runFor(1000)
  assert.equal(overruledIn(cluster), '')
  assert.equal(cluster.node('C').table.historyId, cluster.node('A').table.historyId)
})

test('only the latest forced elections are recorded, and a dropped one causes no conflict', () => {
  const message = descriptorsOf(new Scenario().node('A'))
  const elections = Array.from({ length: ELECTIONS_MAX + 1 }, (_, at) => ({
    id: at.toString(16).padStart(16, '0'),
    slots: ALL_SLOTS,
    epoch: 2 + at,
    position: NO_POSITION,
    hasForgotten: true,
  }))
  const lineage = withElections(EMPTY_LINEAGE, elections)
  assert.deepEqual(lineage.elections, elections.slice(1))
  const behind = withElections(EMPTY_LINEAGE, elections.slice(0, 1))
  const descriptors = message.descriptors.map((descriptor) => ({ ...descriptor, epoch: 2 + ELECTIONS_MAX }))
  assert.equal(conflictWith(behind, [], { ...message, descriptors, elections: lineage.elections }), null)
})
