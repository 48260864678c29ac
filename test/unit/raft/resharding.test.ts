/*
 * Tests splits and merges.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Message } from '../../../src/raft/messages.ts'
import { SlotSet } from '../../../src/raft/slot-set.ts'
import { TIMINGS } from '../../../src/runtime/scheduling/timings.ts'
import { assertTranscript, Scenario, X } from './scenario.ts'
import { descriptorsOf } from './toy-cluster.ts'
import { describeBody, nameOf } from './transcript.ts'

const [LOW, HIGH] = [SlotSet.of({ start: 0, end: 3 }), SlotSet.of({ start: 3, end: 6 })]
const HIGH_SLOT = 5
const HIGH_KEY = '0:5:x'

function desireSplit(cluster: Scenario, low = 'ABC', high = low): void {
  cluster.desire({
    shards: [
      { slots: LOW, owners: [...low] },
      { slots: HIGH, owners: [...high] },
    ],
  })
}

/** A leads both shards. In a merge, HIGH is the source. */
function withTwoShards(nodes = 'ABC'): Scenario {
  const cluster = new Scenario({ nodes })
  desireSplit(cluster, nodes)
  cluster.converge()
  cluster.write('A', ['set', X, 1])
  cluster.write('A', ['set', HIGH_KEY, 2])
  cluster.runFor(50)
  return cluster
}

function epochsAt(cluster: Scenario, id: string): number[] {
  return Array.from(cluster.node(id).table.shards, ({ descriptor }) => descriptor.epoch)
}

test('a split moves no data, and its primary is elected in each child before it transfers any', () => {
  const cluster = new Scenario()
  cluster.fill('A', 20)
  desireSplit(cluster, 'ABC', 'BAC')
  assertTranscript(
    cluster.record(() => cluster.converge(), /> C .*(\[|sync| {2}vote)/),
    `
    A > C  term 1  append after 1:21 [split]
    A > C  term 2  vote for 1:1? (transfer)
    A > C  term 2  vote for 1:1? (transfer)
    A > C  term 2  append after 1:1 [start]
    A > C  term 2  append after 1:1 [start]
    B > C  term 3  vote for 2:2? (transfer)
    B > C  term 3  append after 2:2 [start]
    `,
  )
})

test('a split takes effect only when it is committed', () => {
  const cluster = new Scenario()
  cluster.hold('A', 'BC')
  desireSplit(cluster)
  cluster.runFor(500)
  assert.equal(cluster.primary('A').writeObstacle, 'resharding')
  assert.deepEqual(epochsAt(cluster, 'A'), [1])
})

test('a new primary completes a split that it has inherited', () => {
  const cluster = new Scenario()
  cluster.hold('B', 'A')
  cluster.hold('C', 'A')
  desireSplit(cluster)
  cluster.tick()
  cluster.stop('A')
  cluster.desireOwners('BC')
  cluster.runUntil('the split takes effect', () => epochsAt(cluster, 'C').length === 2)
})

test('a member that has missed a split is not whole in the children', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', HIGH_KEY, 1])
  cluster.cut('C')
  cluster.write('A', ['set', HIGH_KEY, 2])
  desireSplit(cluster)
  cluster.runFor(200)
  cluster.heal()
  cluster.hold('A', 'C', /sync/)
  cluster.tick()
  assert.equal(cluster.shard('C', HIGH_SLOT).state.isWhole, false)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('C').store.get(HIGH_KEY), 2)
})

test('a member that has missed a split and a merge is not whole, although the slots are the same', () => {
  const cluster = new Scenario({ nodes: 'ABCD' })
  cluster.write('A', ['set', X, 1])
  cluster.cut('D')
  desireSplit(cluster)
  cluster.runUntil(
    'D is removed',
    () => epochsAt(cluster, 'A').length === 2 && cluster.votersAt('A') === 'A B C',
  )
  cluster.desireOwners('ABC')
  cluster.runUntil('the shards have merged', () => `${epochsAt(cluster, 'A')}` === '3')
  cluster.desireOwners('ABCD')
  cluster.heal()
  cluster.hold('A', 'D', /sync/)
  cluster.tick()
  assert.deepEqual([epochsAt(cluster, 'D'), cluster.shard('D').state.isWhole], [[3], false])
  cluster.heal()
  cluster.converge()
})

test('a merge moves no data', () => {
  const cluster = withTwoShards()
  cluster.desireOwners('ABC')
  assertTranscript(
    cluster.record(() => cluster.converge(), /> C .*(\[|sync| {2}vote)/),
    `
    A > C  term 2  append after 2:3 [freeze]
    A > C  term 2  append after 2:3 [merge]
    A > C  term 3  vote for 2:1? (transfer)
    A > C  term 3  append after 2:1 [start]
    `,
  )
  assert.equal(cluster.write('A', ['copy', X, HIGH_KEY]).outcome, 'committed')
  assert.equal(cluster.node('C').store.get(X), 2)
})

test('a merge waits for every voter, and is cancelled if one does not answer', () => {
  const cluster = withTwoShards()
  cluster.hold('A', 'C', /freeze/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  assert.equal(cluster.primary('A', HIGH_SLOT).writeObstacle, 'resharding')
  assert.equal(cluster.primary('A').writeObstacle, null)
  cluster.runFor(TIMINGS.mergeTimeoutMs + 500)
  assert.equal(cluster.write('A', ['add', HIGH_KEY, 1]).outcome, 'committed')
  cluster.heal()
  cluster.converge()
})

test('a source stays frozen while a later primary of the target may still commit the merge', () => {
  const cluster = withTwoShards()
  cluster.network.channel('B', 'A').isLost = () => cluster.shard('B').state.seal?.kind === 'merge'
  cluster.lose('A', 'C', /merge/)
  cluster.desireOwners('ABC')
  cluster.runUntil('B has the merge', () => cluster.shard('B').state.seal?.kind === 'merge')
  const targetId = cluster.shard('B').descriptor.id
  cluster.network.channel('B', 'C').isLost = (message) =>
    message.type === 'shard' && message.header.shardId === targetId && message.body.type === 'append'
  cluster.stop('A')
  cluster.runFor(5000)
  assert.ok(cluster.shard('B').state.term > 2)
  assert.equal(cluster.primary('B', HIGH_SLOT).writeObstacle, 'resharding')
  cluster.heal()
  cluster.runUntil('the shards have merged', () => `${epochsAt(cluster, 'C')}` === '3')
})

test('a source resumes if the primary of both shards dies before the merge', () => {
  const cluster = withTwoShards()
  cluster.lose('A', 'BC', /merge/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  cluster.stop('A')
  cluster.runUntil(
    'the source serves',
    () => cluster.shard('B', HIGH_SLOT).primary?.writeObstacle === null,
    1000,
  )
})

test('a learner that gets an inherited merge is not whole in the merged shard', () => {
  const cluster = withTwoShards()
  cluster.lose('A', 'BC', /merge/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)

  // B leads the target without the merge. It commits nothing, but adds D as a learner.
  cluster.cut('A')
  cluster.start('D')
  cluster.desireOwners('ABCD')
  cluster.lose('B', 'CD', /append/)
  cluster.lose('C', 'B', /vote for/)
  cluster.runUntil('D is a learner', () => cluster.shard('C').state.configuration.learners.length > 0)

  // A returns with the merge and B's configuration, and syncs D in the target before it can commit.
  cluster.cut('B')
  cluster.heal('ACD')
  cluster.lose('A', 'C', /append/)
  cluster.runUntil('D has the merge', () => cluster.shard('D').state.seal?.kind === 'merge')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('D').store.get(HIGH_KEY), 2)
})

test('a voter whose frozen source is being synced is whole in the merged shard', () => {
  const cluster = withTwoShards()
  const sourceId = cluster.shard('A', HIGH_SLOT).descriptor.id
  cluster.lose('A', 'BC', /merge/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)

  // C misses the `start` of the source's next term, so it needs a sync, which has no buffer and never ends.
  cluster.limits = { ...cluster.limits, logBytes: 0, syncBufferBytes: -1 }
  const isLostToC = (message: Message): boolean =>
    message.type === 'shard' && /merge|start|sync end/.test(describeBody(message.body))
  cluster.network.channel('A', 'C').isLost = isLostToC
  cluster.shard('A', HIGH_SLOT).stepDown()
  const followers = () => [...(cluster.shard('A', HIGH_SLOT).primary?.followers ?? [])]
  cluster.runUntil('C is being synced', () => followers().some(({ sync }) => sync?.method))

  cluster.network.channel('A', 'C').isLost = (message) =>
    message.type === 'shard' && message.header.shardId === sourceId
  cluster.runUntil('the shards have merged', () => `${epochsAt(cluster, 'C')}` === '3')
  assert.deepEqual([cluster.shard('C').state.isWhole, cluster.node('C').store.get(HIGH_KEY)], [true, 2])
})

test('a voter whose frozen source is damaged is not whole in the merged shard', () => {
  const cluster = withTwoShards()
  cluster.hold('A', 'C', /merge/)
  cluster.desireOwners('ABC')
  cluster.runUntil('A has merged', () => `${epochsAt(cluster, 'A')}` === '3')
  cluster.damage('C', [HIGH_KEY], HIGH_SLOT)
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.node('C').store.get(HIGH_KEY), 2)
})

test('a sealed shard keeps its voters', () => {
  const cluster = new Scenario()
  cluster.lose('A', 'BC', /split/)
  desireSplit(cluster)
  cluster.tick()
  cluster.desireOwners('AB')
  cluster.runFor(500)
  assert.equal(cluster.votersAt('A'), 'A B C')
})

test('the target of a freeze keeps its voters', () => {
  const cluster = withTwoShards()
  cluster.lose('A', 'C', /freeze/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  cluster.desireOwners('AB')
  cluster.runFor(500)
  assert.equal(cluster.votersAt('A'), 'A B C')
})

test('shards with different voters do not merge', () => {
  const cluster = withTwoShards()
  desireSplit(cluster, 'ABC', 'AB')
  cluster.converge()
  // C cannot join the source.
  cluster.node('A').desiredOwners = ({ slots: { first } }) => [...(LOW.has(first) ? 'ABC' : 'AB')]
  cluster.desireOwners('ABC')
  cluster.runFor(500)
  assert.deepEqual(epochsAt(cluster, 'A'), [2, 2])
})

test('a target does not merge in a later term than the freeze names', () => {
  const cluster = withTwoShards()
  cluster.hold('A', 'C', /freeze/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  cluster.shard('A').stepDown()
  cluster.runUntil('the source serves', () => cluster.primary('A', HIGH_SLOT).writeObstacle === null)
  cluster.heal()
  cluster.runFor(100)
  assert.deepEqual(epochsAt(cluster, 'A'), [2, 2])
})

test('a source resumes if its target splits instead of merging', () => {
  const cluster = withTwoShards()
  cluster.hold('A', 'C', /freeze/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  assert.equal(cluster.primary('A', HIGH_SLOT).writeObstacle, 'resharding')
  const parts = [SlotSet.of({ start: 0, end: 1 }), SlotSet.of({ start: 1, end: 3 }), HIGH]
  cluster.desire({ shards: parts.map((slots) => ({ slots, owners: [...'ABC'] })) })
  cluster.runFor(100)
  assert.equal(cluster.primary('A', HIGH_SLOT).writeObstacle, null)
})

test('the acknowledgment of a member that is gone does not commit a merge', () => {
  const cluster = withTwoShards('ABCDE')
  cluster.hold('A', 'CDE', /merge/)
  cluster.desireOwners('ABCDE')
  cluster.runUntil('B has the merge', () => cluster.shard('B').state.seal?.kind === 'merge')
  // A learns this by voting in a forced election for the source, whose winner will accept writes.
  cluster.node('A').markGone(cluster.node('B').self)
  cluster.heal('AC')
  cluster.runFor(100)
  assert.deepEqual(epochsAt(cluster, 'A'), [2, 2])
})

test('a forced election voids a freeze', () => {
  const cluster = withTwoShards()
  cluster.lose('A', 'BC', /merge/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  desireSplit(cluster)
  cluster.start('A')
  cluster.start('B')
  cluster.heal()
  cluster.converge()
  assert.equal(cluster.write('A', ['add', HIGH_KEY, 1]).outcome, 'committed')
  assert.equal(cluster.node('B').store.get(HIGH_KEY), 3)
})

test('a forced election voids an uncommitted split', () => {
  const cluster = new Scenario()
  cluster.hold('B', 'A')
  cluster.hold('C', 'A')
  desireSplit(cluster)
  cluster.tick()
  cluster.desireOwners('ABC')
  cluster.start('A')
  cluster.start('B')
  cluster.converge()
  const origins = Array.from(cluster.node('A').table.shards, ({ descriptor }) => descriptor.origin.kind)
  assert.deepEqual(origins, ['forced'])
})

test('descriptors that do not fit the known ones are ignored', () => {
  const cluster = new Scenario()
  const { table } = cluster.node('B')
  const half = { ...cluster.shard('A').descriptor, id: 'other', slots: LOW, epoch: 5 }
  table.receive(cluster.node('A').self, { ...descriptorsOf(cluster.node('A')), descriptors: [half] })
  assert.deepEqual([epochsAt(cluster, 'B'), table.conflicts.size], [[1], 1])
})

test('a node that is no member is sent only the shard that has changed, and only by its primary', () => {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC' })
  desireSplit(cluster)
  cluster.converge()
  const received = new Set<string>()
  cluster.onDelivery = (from, to, message) => {
    if (to !== cluster.node('D') || message.type === 'shard') return
    received.add(`${nameOf(from)}: ${message.descriptors.map(({ slots }) => slots).join(' and ')}`)
  }
  desireSplit(cluster, 'ABC', 'BAC')
  cluster.converge()
  assert.deepEqual([...received], [`B: ${HIGH}`])
  assert.deepEqual(cluster.shard('D', HIGH_SLOT).descriptor, cluster.shard('B', HIGH_SLOT).descriptor)
})

test('reports from before a node was removed do not count toward its next promotion', () => {
  const cluster = new Scenario({ nodes: 'ABCDEFG', owners: 'ABC' })
  for (const owners of ['ABC', 'ABD', 'ABC']) {
    desireSplit(cluster, owners, 'ABC')
    cluster.converge()
  }
  cluster.lose('A', 'EFG', /descriptors/)
  cluster.lose('D', 'A', /descriptors/)
  desireSplit(cluster, 'ABD', 'ABC')
  cluster.runFor(5000)
  assert.equal(cluster.votersAt('A'), 'A B C')
  cluster.lose('A', 'EFG', /nothing/)
  cluster.converge()
  assert.equal(cluster.votersAt('A'), 'A B D')
})

test('a node that has missed a split asks for all descriptors when it hears of one child', () => {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC' })
  cluster.lose('A', 'D', /descriptors/)
  desireSplit(cluster, 'ABC', 'BAC')
  cluster.runUntil('D knows both shards', () => epochsAt(cluster, 'D').length === 2, 5000)
  assert.equal(cluster.node('D').table.conflicts.size, 0)
})

test('a frozen source that cannot reach the primary of the target learns from others that the merge is off', () => {
  const cluster = withTwoShards()
  cluster.lose('A', 'BC', /merge/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  desireSplit(cluster, 'BAC', 'CAB')
  const sourceId = cluster.shard('C', HIGH_SLOT).descriptor.id
  cluster.stop('A')
  // C hears of the target only in replies to its own descriptors.
  cluster.network.channel('B', 'C').isLost = (message) =>
    message.type !== 'shard' ? message.isReplyWanted : message.header.shardId !== sourceId
  cluster.runUntilPrimary('C', HIGH_SLOT)
  cluster.runFor(100)
  const { configuration } = cluster.shard('B').state
  const term = cluster.shard('B').state.term + 1
  cluster.shard('B').adoptConfiguration({ ...configuration, term, committedTerm: term, isCommitted: true })
  cluster.runUntil('the source serves', () => cluster.primary('C', HIGH_SLOT).writeObstacle === null, 2000)
})

test('merges that a slow voter keeps failing become rare', () => {
  const cluster = withTwoShards()
  cluster.moveAway('C', TIMINGS.mergeTimeoutMs)
  cluster.desireOwners('ABC')
  cluster.runFor(20_000)
  assert.ok(cluster.record(() => cluster.runFor(20_000), /A > B .*freeze/).length <= 1)
})

test('a primary that has lost most voters does not act on a merge that another has committed', () => {
  const cluster = withTwoShards()
  cluster.hold('A', 'BC', /merge/)
  cluster.desireOwners('ABC')
  cluster.runFor(100)
  for (const id of 'BC') cluster.node('A').markGone(cluster.node(id).self)
  const { state } = cluster.shard('A')
  state.learnCommit(state.log.last)
  cluster.node('A').table.flush()
  assert.deepEqual(epochsAt(cluster, 'A'), [2, 2])
})

/** A leads three shards, and each of them should be split. */
function beforeThreeSplits(): Scenario {
  const cluster = new Scenario()
  const divide = (size: number): void => {
    const starts = [0, 1, 2, 3, 4, 5].filter((slot) => slot % size === 0)
    cluster.desire({
      shards: starts.map((start) => ({
        slots: SlotSet.of({ start, end: start + size }),
        owners: [...'ABC'],
      })),
    })
  }
  divide(2)
  cluster.converge()
  cluster.moveAway('A', 20)
  divide(1)
  return cluster
}

function pausedSlotCount(cluster: Scenario): number {
  return [0, 1, 2, 3, 4, 5].filter((slot) => !cluster.shard('A', slot).primary?.mayPropose).length
}

test('a node splits one shard at a time', () => {
  const cluster = beforeThreeSplits()
  let pausedMax = 0
  cluster.runUntil('all are split', () => {
    pausedMax = Math.max(pausedMax, pausedSlotCount(cluster))
    return cluster.isConverged
  })
  assert.equal(pausedMax, 2)
})

test('a split that does not end holds up the next only for a while', () => {
  const cluster = beforeThreeSplits()
  cluster.hold('A', 'BC', /split/)
  cluster.runFor(TIMINGS.pauseTurnMsMax - 500)
  assert.equal(pausedSlotCount(cluster), 2)
  cluster.runFor(1000)
  assert.equal(pausedSlotCount(cluster), 4)
})
