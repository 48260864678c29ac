/*
 * Tests syncs: their methods, the base check, the gate, and progress under load.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Limits } from '../../../src/raft/limits.ts'
import type { Body } from '../../../src/raft/messages.ts'
import { keyCountOf } from '../../../src/raft/store.ts'
import { assertTranscript, Scenario, X, Y, Z } from './scenario.ts'

/** The log keeps no committed entry, so that any absence needs a sync. */
const NO_LOG = { logBytes: 0 }

/** C misses a write to X, and has the other 60 keys. */
function withLaggingC(limits: Partial<Limits> = {}): Scenario {
  const cluster = new Scenario()
  cluster.fill('A', 60)
  cluster.write('A', ['set', X, 1])
  cluster.tick()
  cluster.cut('C')
  cluster.limits = { ...cluster.limits, ...NO_LOG, ...limits }
  cluster.tick()
  cluster.write('A', ['set', X, 2])
  cluster.tick()
  cluster.limits = { ...cluster.limits, logBytes: 100_000 }
  return cluster
}

function recordSync(cluster: Scenario, pattern = /sync /): string[] {
  return cluster.record(() => {
    cluster.heal()
    cluster.converge()
  }, pattern)
}

/** Delivers a message as if the primary A had sent it now. */
function inject(cluster: Scenario, to: string, body: Body): void {
  cluster.shard('A').state.send(cluster.node(to).self, body)
  cluster.deliverAll()
}

function keysIn(lines: readonly string[], frame: 'images' | 'versions'): string[] {
  return lines.flatMap((line) => line.split(`sync ${frame} `)[1]?.split(' ') ?? [])
}

test('a deposed primary rolls back only the keys of its own entries', () => {
  const cluster = new Scenario()
  cluster.fill('A', 60)
  cluster.write('A', ['set', X, 1])
  const write = cluster.writeAlone('A', ['set', X, 2], ['set', Z, 2])
  cluster.desireOwners('BAC')
  cluster.runUntilPrimary('B')
  cluster.write('B', ['set', Y, 3])
  assertTranscript(
    recordSync(cluster),
    `
    B > A  term 2  sync begin
    A > B  term 2  sync common index 62 missing x z history
    B > A  term 2  sync images x z(absent) history
    B > A  term 2  sync versions y history
    A > B  term 2  sync ok
    A > B  term 2  sync missing y
    B > A  term 2  sync images y
    B > A  term 2  sync end
    A > B  term 2  sync ok
    A > B  term 2  sync whole
    `,
  )
  assert.deepEqual(
    [X, Y, Z].map((key) => cluster.node('A').store.get(key)),
    [1, 3, undefined],
  )
  assert.equal(write.outcome, 'lost')
})

test('with hints, a member behind the log compares only the keys that changed', () => {
  assert.deepEqual(keysIn(recordSync(withLaggingC()), 'versions').sort(), ['history', 'x'])
})

test('without hints, the Merkle descent finds the same keys with more messages', () => {
  const lines = recordSync(withLaggingC({ hintBytes: 0 }))
  assert.deepEqual(keysIn(lines, 'images').sort(), ['history', 'x'])
  assert.ok(lines.length > recordSync(withLaggingC()).length)
  assert.ok(keysIn(lines, 'versions').length < 20)
})

test('a member that is away for longer than hints are kept is repaired by the Merkle descent', () => {
  const linesAfter = (ms: number): string[] => {
    const cluster = withLaggingC({ hintAgeMs: 1000 })
    cluster.runFor(ms)
    return recordSync(cluster)
  }
  const [early, late] = [linesAfter(500), linesAfter(1500)]
  assert.deepEqual(keysIn(early, 'versions').sort(), ['history', 'x'])
  assert.deepEqual(keysIn(late, 'images').sort(), ['history', 'x'])
  assert.ok(late.length > early.length)
})

test('a replica keeps hints too, and uses them once it is the primary', () => {
  const cluster = withLaggingC()
  cluster.limits = { ...cluster.limits, ...NO_LOG }
  cluster.tick()
  cluster.write('A', ['set', Y, 1])
  cluster.tick()
  cluster.stop('A')
  cluster.heal()
  const lines = cluster.record(() =>
    cluster.runUntil('B serves', () => cluster.shard('B').primary?.readObstacle === null),
  )
  assert.deepEqual(keysIn(lines, 'versions').sort(), ['history', 'x', 'y'])
})

/** C has restarted, and its reply to `begin` is being held. */
function withEmptyC(keyCount: number, limits: Partial<Limits> = {}): [Scenario, string[]] {
  const cluster = new Scenario({ limits: { ...NO_LOG, ...limits } })
  const keys = cluster.fill('A', keyCount)
  cluster.tick()
  cluster.limits = { ...cluster.limits, logBytes: 1_000_000 }
  cluster.start('C')
  cluster.hold('C', 'A', /sync/)
  cluster.runFor(200)
  return [cluster, keys]
}

test('an empty member is sent each key once, without comparing names, although writes reach it first', () => {
  const [cluster, keys] = withEmptyC(60)
  for (const key of keys.slice(0, 12)) cluster.write('A', ['set', key, 1])
  const lines = recordSync(cluster)
  const counts = lines.map((line) => Number(/chunk of (\d+)/.exec(line)?.[1] ?? 0))
  const { store } = cluster.node('A')
  assert.equal(
    counts.reduce((sum, count) => sum + count),
    keyCountOf(store, cluster.shard('A').descriptor.slots),
  )
  assert.deepEqual(
    keysIn(lines, 'images').filter((name) => name !== 'history'),
    [],
  )
  assert.deepEqual(keysIn(lines, 'versions'), [])
})

test('writers wait while a member has reported more missing keys than the sync can send', () => {
  const [cluster, keys] = withEmptyC(200, { keysPerMessage: 1, messageBytes: 100_000 })
  const primary = cluster.shard('A').primary!
  for (const key of keys) cluster.write('A', ['add', key, 1])
  cluster.heal()
  cluster.hold('A', 'C', /sync images/)
  cluster.tick()
  assert.equal(primary.writeObstacle, 'backpressure')
  recordSync(cluster)
  assert.equal(primary.writeObstacle, null)
})

test('a sync starts again if writers that do not wait outpace it', () => {
  const [cluster, keys] = withEmptyC(600, { keysPerMessage: 1, messageBytes: 1_000_000 })
  cluster.write('A', ...keys.map((key) => ['add', key, 1] as const))
  cluster.heal()
  cluster.hold('A', 'C', /sync images/)
  cluster.tick()
  assert.equal(cluster.node('A').counters.syncsFailed, 1)
  recordSync(cluster)
})

test('a sync that the quorum needs ends, however many keys the uncommitted entries have changed', () => {
  const [cluster, keys] = withEmptyC(600, { keysPerMessage: 1, messageBytes: 1_000_000 })
  cluster.hold('B', 'A', /ack/)
  cluster.write('A', ...keys.map((key) => ['add', key, 1] as const))
  cluster.stop('B')
  cluster.heal()
  cluster.runUntil('C is whole', () => cluster.primary('A').isReplicating(cluster.node('C').self))
})

test('a whole member that has missed a bulk load is sent chunks for its empty slots', () => {
  const cluster = new Scenario({ limits: { ...NO_LOG, hintBytes: 0 } })
  cluster.write('A', ['set', X, 1])
  cluster.cut('C')
  const keys = cluster.fill('A', 60)
  cluster.tick()
  cluster.limits = { ...cluster.limits, logBytes: 1_000_000 }
  cluster.heal()
  cluster.hold('C', 'A', /sync/)
  cluster.tick()
  for (const key of keys.slice(0, 12)) cluster.write('A', ['set', key, 1])
  assert.ok(keysIn(recordSync(cluster), 'versions').length < 30)
})

test('the syncs of a node that dies during each of them back off', () => {
  const [cluster] = withEmptyC(60)
  const restartOften = (): void => {
    for (let count = 0; count < 40; count++) {
      cluster.start('C')
      cluster.hold('C', 'A', /sync/)
      cluster.runFor(250)
    }
  }
  const attempts = cluster.record(restartOften, /sync begin/).length
  assert.ok(attempts > 2 && attempts < 10, `${attempts} attempts`)
  recordSync(cluster)
})

test('the primary wins against a newer version', () => {
  const cluster = new Scenario()
  cluster.write('A', ['set', X, 1], ['set', '1:0:flushed', 1])
  // After a flush, A does not know which keys it has changed, so all versions are compared.
  cluster.writeAlone('A', ['set', X, 2], ['flush', 1])
  cluster.runUntilPrimary('B')
  assert.ok(keysIn(recordSync(cluster), 'versions').includes('x'))
  assert.deepEqual(
    [X, '1:0:flushed'].map((key) => cluster.node('A').store.get(key)),
    [1, 1],
  )
})

for (const [mode, syncBufferBytes] of [
  ['buffering', 10_000],
  ['overwriting', 0],
] as const) {
  test(`an effect is not applied to an outdated base (${mode})`, () => {
    const cluster = withLaggingC({ syncBufferBytes })
    cluster.heal()
    cluster.hold('C', 'A', /sync/)
    cluster.tick()
    cluster.write('A', ['add', X, 10])
    recordSync(cluster)
    assert.equal(cluster.node('C').store.get(X), 12)
  })

  test(`the target of a rename from an outdated key is reported as missing (${mode})`, () => {
    const cluster = withLaggingC({ syncBufferBytes })
    cluster.heal()
    cluster.hold('C', 'A', /sync/)
    cluster.tick()
    cluster.write('A', ['copy', Y, X], ['delete', X])
    assert.deepEqual(recordSync(cluster, /digests/), [])
    assert.equal(cluster.node('C').store.get(Y), 2)
  })
}

test('a member stays whole during a rollback until it is known to be below a commit', () => {
  const cluster = new Scenario({ limits: { syncBufferBytes: 0 } })
  cluster.writeAlone('A', ['set', X, 1])
  // B is elected twice and commits nothing, so that its log is longer than A's.
  cluster.lose('B', 'C', /append/)
  cluster.runUntilPrimary('B')
  cluster.shard('B').stepDown()
  cluster.runUntilPrimary('B')
  cluster.heal('AB')
  cluster.hold('B', 'A', /sync end/)
  assert.ok(cluster.record(() => cluster.runFor(100)).some((line) => line.includes('sync images')))
  assert.equal(cluster.shard('A').state.isWhole, true)

  cluster.stop('B')
  cluster.heal()
  cluster.runUntilPrimary('A')
  assert.equal(cluster.node('C').store.get(X), 1)
})

test('a rollback that does not fit into the buffer overwrites the copy, and ends', () => {
  const cluster = new Scenario({ limits: { syncBufferBytes: 0, syncBufferBytesMax: 100 } })
  cluster.writeAlone('A', ['set', X, 1])
  cluster.lose('B', 'C', /append/)
  cluster.runUntilPrimary('B')
  cluster.heal('AB')
  const attempts = cluster.record(() => cluster.runFor(5000), /B > A .*sync begin/).length
  assert.deepEqual([attempts, cluster.shard('B').state.commit.term > 1], [1, true])
  assert.equal(cluster.node('A').store.get(X), undefined)
})

function withSyncingC(): Scenario {
  const cluster = withLaggingC({ syncBufferBytes: 0 })
  cluster.heal()
  cluster.hold('A', 'C', /sync end/)
  cluster.tick()
  assert.equal(cluster.shard('C').state.isWhole, false)
  return cluster
}

test('a syncing member acknowledges no entry', () => {
  const cluster = withSyncingC()
  cluster.network.channel('A', 'C').queue = []
  const previous = cluster.shard('C').state.log.last
  const entries = [{ kind: 'cancel', term: 1, index: previous.index + 1 }] as const
  const append = {
    type: 'append',
    sequence: 0,
    previous,
    entries,
    replicatedIndex: 0,
    isClaim: true,
  } as const
  assert.match(
    cluster.record(() => inject(cluster, 'C', append), /C > A/).join(),
    /refusal at 1:62 \(syncing\)/,
  )
})

test('a syncing member votes, but does not stand', () => {
  const cluster = withSyncingC()
  cluster.stop('A')
  cluster.cut('B')
  cluster.heal('AC')
  cluster.runFor(1000)
  assert.equal(cluster.shard('C').role, 'follower')
  cluster.heal()
  cluster.runUntil('B serves', () => cluster.shard('B').primary?.writeObstacle === null)
})

test('a new term ends a sync', () => {
  const cluster = withSyncingC()
  const [end] = cluster.network.channel('A', 'C').queue
  cluster.lose('B', 'C', /sync/)
  cluster.cut('A')
  cluster.heal('AC')
  cluster.lose('A', 'C', /./)
  cluster.runUntilPrimary('B')
  assert.ok(typeof end?.content === 'object')
  cluster.node('C').table.receive(end.from, end.content)
  assert.equal(cluster.shard('C').state.isWhole, false)
})

test('a late sync does not move a position backward', () => {
  const cluster = new Scenario()
  const base = cluster.shard('A').state.log.committedBase
  cluster.write('A')
  const sync = { type: 'sync', session: 1000, answered: 0 } as const
  inject(cluster, 'C', { ...sync, number: 1, frame: { kind: 'begin', base, history: base.history } })
  inject(cluster, 'C', { ...sync, number: 2, frame: { kind: 'end', digests: [] } })
  assert.deepEqual(cluster.shard('C').state.log.last, { term: 1, index: 2 })
})

test('a new link resumes a sync', () => {
  const cluster = new Scenario({
    limits: { ...NO_LOG, hintBytes: 0, inFlightMessages: 2, keysPerMessage: 2 },
  })
  cluster.fill('A', 60)
  cluster.latencyMs = () => 10
  cluster.start('C')
  let resets = 0
  const resetOften = (): void => {
    if (cluster.nowMs % 100 !== 0 || cluster.shard('A').state.configuration.voters.length < 3) return
    resets++
    cluster.cut('A', 'C')
    cluster.heal()
  }
  const lines = cluster.record(() =>
    cluster.runUntil('C is whole', () => cluster.isConverged, 30_000, resetOften),
  )
  assert.ok(resets > 3)
  assert.ok(lines.filter((line) => line.includes('sync begin')).length <= 2)
})

test('the digests at the end of a sync find a key that was damaged', () => {
  const cluster = withSyncingC()
  cluster.node('C').store.remove('0:5:k5')
  assert.deepEqual(keysIn(recordSync(cluster), 'images'), ['k5'])
})

/** Writes in every tick until the cluster is as planned, and returns how often that was refused. */
function refusalsUntilWhole(
  cluster: Scenario,
  id: string,
  ticksMax: number,
): { isWhole: boolean; refusals: number } {
  cluster.latencyMs = () => 30
  cluster.limits = {
    ...cluster.limits,
    inFlightMessages: 1,
    messageBytes: 1,
    keysPerMessage: 2,
    logBytes: 100_000,
  }
  const isWhole = (): boolean => cluster.primary('A').isReplicating(cluster.node(id).self)
  let refusals = 0
  for (let tick = 0; tick < ticksMax && !isWhole(); tick++) {
    if (cluster.tryWrite('A', [['add', X, 1]], 0) === null) refusals++
    cluster.tick()
  }
  return { isWhole: isWhole(), refusals }
}

test('a sync that restores a voter ends at full load, by slowing writers', () => {
  const cluster = new Scenario({ limits: { ...NO_LOG, hintBytes: 0 } })
  cluster.fill('A', 60)
  cluster.start('C')
  const { isWhole, refusals } = refusalsUntilWhole(cluster, 'C', 3000)
  assert.ok(isWhole && refusals > 0)
})

test('a voluntary move does not slow writers', () => {
  const cluster = new Scenario({ nodes: 'ABCD', owners: 'ABC', limits: { ...NO_LOG, hintBytes: 0 } })
  cluster.fill('A', 60)
  cluster.desireOwners('ABD')
  assert.equal(refusalsUntilWhole(cluster, 'D', 200).refusals, 0)
})

test('a sync ends although writers keep renaming a missing key', () => {
  const cluster = withLaggingC()
  cluster.latencyMs = () => 20
  cluster.heal()
  let count = 0
  let name = X
  const rename = (): void => {
    const next = `0:0:renamed${++count}`
    if (
      cluster.tryWrite(
        'A',
        [
          ['copy', next, name],
          ['delete', name],
        ],
        0,
      ) !== null
    )
      name = next
  }
  cluster.runUntil(
    'C is whole',
    () => cluster.primary('A').isReplicating(cluster.node('C').self),
    3000,
    rename,
  )
})

test('a slow member may pause writers only for a while, if the other voters can commit without it', () => {
  const cluster = new Scenario({
    limits: { ...NO_LOG, hintBytes: 0, throttleMsMax: 200, keysPerMessage: 1, inFlightMessages: 1 },
  })
  cluster.fill('A', 60)
  cluster.moveAway('C', 500)
  cluster.start('C')
  let refusals = 0
  for (let count = 0; count < 800; count++) {
    if (cluster.tryWrite('A', [['set', X, count]], 0) === null) refusals++
    cluster.tick()
  }
  assert.ok(refusals > 0 && refusals < 200, `${refusals} of 800 writes were refused`)
})
