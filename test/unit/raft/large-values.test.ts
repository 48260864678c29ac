/*
 * Tests the transfer of large values in slices (src/raft/sync/large-transfer.ts).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Key } from '../../../src/raft/store.ts'
import { Scenario, X, Y } from './scenario.ts'
import type { ClusterOptions } from './toy-cluster.ts'
import type { Command } from './toy-store.ts'

const [BIG, OTHER_BIG] = ['0:0:big', '0:0:big2']
const SLICE_COUNT = 20

/** The empty node `to` has a part of BIG, and gets one frame in each round trip of 20 ms. */
function duringTransfer({ limits, ...options }: ClusterOptions = {}, to = 'C'): Scenario {
  const cluster = new Scenario({
    limits: { logBytes: 0, syncBufferBytes: 0, inFlightMessages: 1, ...limits },
    sliceCountOf: (key) => (key.includes('big') ? SLICE_COUNT : 0),
    ...options,
  })
  cluster.write('A', ['set', X, 1], ['set', BIG, 100])
  cluster.tick()
  cluster.limits = { ...cluster.limits, logBytes: 100_000, ...limits }
  cluster.moveAway(to, 10)
  if (to === 'C') cluster.start('C')
  else cluster.desireOwners(`AB${to}`)
  cluster.runUntil('a slice has arrived', () => cluster.node(to).store.hasPartialValue(0))
  return cluster
}

/** What the router does for a request that declares the key. */
function awaitEncoding(cluster: Scenario): void {
  for (const slices of cluster.node('A').store.openSlices) slices.encodeAhead(Number.POSITIVE_INFINITY)
}

/** Writes in every tick until C is whole. Returns the slices that were sent, and whether writers were paused. */
function syncUnder(cluster: Scenario, commands: () => Command[]): { slices: string[]; wasPaused: boolean } {
  let wasPaused = false
  const write = (): void => {
    if (cluster.primary('A').writeObstacle === null) cluster.tryWrite('A', commands(), 0)
    else wasPaused = true
  }
  const isWhole = (): boolean => cluster.shard('C').state.isWhole
  const slices = cluster.record(() => cluster.runUntil('C is whole', isWhole, 10_000, write), /slices/)
  cluster.converge()
  return { slices, wasPaused }
}

test('a value that is being written is sent once, followed by the effects that the member had to drop', () => {
  const cluster = duringTransfer()
  awaitEncoding(cluster)
  const { slices, wasPaused } = syncUnder(cluster, () => [['add', BIG, 1]])
  assert.equal(slices.filter((line) => line.includes('(last)')).length, 1)
  assert.ok(slices.length >= SLICE_COUNT && slices.length < 2 * SLICE_COUNT - 1, `${slices.length} frames`)
  assert.equal(wasPaused, false)
  assert.ok(cluster.node('C').store.get(BIG)! > 100 + SLICE_COUNT)
})

test('slices alternate with entries', () => {
  const cluster = duringTransfer()
  const lines = cluster.record(() => {
    for (let count = 0; count < 8; count++) cluster.write('A', ['add', Y, 1])
  }, /A > C.*sync/)
  assert.deepEqual(
    lines.slice(-4).map((line) => /sync (\w+)/.exec(line)![1]),
    ['entries', 'slices', 'entries', 'slices'],
  )
})

for (const command of [
  ['set', BIG, 7],
  ['delete', BIG],
  ['flush', 0],
] as const) {
  test(`a transfer ends if an entry replaces the value (${command[0]})`, () => {
    const cluster = duringTransfer()
    awaitEncoding(cluster)
    cluster.write('A', command)
    assert.ok(cluster.record(() => cluster.converge(), /slices/).length <= 1)
    assert.equal(cluster.node('C').store.get(BIG), command[0] === 'set' ? 7 : undefined)
    assert.equal(cluster.node('A').counters.syncsFailed, 0)
  })
}

test('a value that keeps changing without waiting for its encoding is encoded in one step, and writers are not paused', () => {
  const cluster = duringTransfer()
  const { slices, wasPaused } = syncUnder(cluster, () => [['add', BIG, 1]])
  assert.equal(slices.filter((line) => line.includes('(last)')).length, 1)
  assert.equal(wasPaused, false)
})

test('a sync ends although two large values keep being renamed', () => {
  const cluster = duringTransfer()
  const names: Key[] = [BIG, OTHER_BIG]
  // C cannot apply this, so it lacks both.
  cluster.write('A', ['copy', OTHER_BIG, BIG])
  let count = 2
  const { wasPaused } = syncUnder(cluster, () => {
    if (cluster.nowMs % 150 !== 0) return [['add', Y, 1]]
    const [from, to] = [names.shift()!, `0:0:big${++count}`]
    names.push(to)
    return [
      ['copy', to, from],
      ['delete', from],
    ]
  })
  assert.equal(wasPaused, true)
  assert.equal(cluster.node('C').store.get(names[0]!), 100)
})

const MANY_ADDS = Array.from({ length: 10 }, (): Command => ['add', BIG, 1])

test('a long backlog pauses writers until it has been sent', () => {
  const cluster = duringTransfer()
  cluster.limits = { ...cluster.limits, logBytes: 8000, keysPerMessage: 100 }
  awaitEncoding(cluster)
  syncUnder(cluster, () => {
    const [sync] = [...cluster.primary('A').followers].flatMap((progress) => progress.sync ?? [])
    assert.ok((sync?.heldBytes ?? 0) <= 4000, 'a write was admitted')
    return MANY_ADDS
  })
  assert.equal(cluster.node('A').counters.syncsFailed, 0)
})

test('a move starts again if its backlog outgrows the limit, because it may not pause writers', () => {
  const cluster = duringTransfer({ nodes: 'ABCD', owners: 'ABC' }, 'D')
  cluster.limits = { ...cluster.limits, logBytes: 8000 }
  awaitEncoding(cluster)
  for (let count = 0; count < SLICE_COUNT + 5; count++) cluster.write('A', ...MANY_ADDS)
  assert.equal(cluster.node('A').counters.syncsFailed, 1)
  cluster.converge()
})

test('a slice that does not continue the value aborts the sync', () => {
  const cluster = duringTransfer()
  cluster.node('C').store.remove(BIG)
  assert.equal(cluster.record(() => cluster.converge(), /aborted/).length, 1)
  assert.equal(cluster.node('C').store.get(BIG), 100)
})

test('a member that runs out of memory during a transfer aborts the sync', () => {
  const cluster = duringTransfer()
  cluster.node('C').store.isFull = true
  cluster.runFor(50)
  assert.equal(cluster.node('C').counters.syncsOutOfMemory, 1)
})

for (const hasDisks of [false, true]) {
  test(`a forced election drops a partial value${hasDisks ? ' that was loaded from disk' : ''}`, () => {
    const cluster = duringTransfer({ hasDisks })
    cluster.cut('C')
    cluster.runFor(50)
    if (hasDisks) cluster.start('C', 'same member')
    assert.ok(cluster.node('C').store.hasPartialValue(0))
    cluster.start('A', 'empty')
    cluster.start('B', 'empty')
    cluster.heal()
    cluster.converge()
    assert.deepEqual(
      [X, BIG].map((key) => cluster.node('A').store.get(key)),
      [1, undefined],
    )
  })
}

test('no write waits for a sync that has ended', () => {
  const endings = [
    (cluster: Scenario) => cluster.shard('A').stepDown(),
    (cluster: Scenario) => cluster.start('C'),
  ]
  for (const end of endings) {
    const cluster = duringTransfer()
    const [slices] = cluster.node('A').store.openSlices
    assert.ok(slices !== undefined)
    end(cluster)
    cluster.converge()
    assert.deepEqual(cluster.node('A').store.openSlices, [])
  }
})
