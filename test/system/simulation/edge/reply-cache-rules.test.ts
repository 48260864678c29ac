/*
 * One counterexample for each rule of docs/internals/reply-cache.md. Each scenario runs twice: it must give the correct
 * result with all rules, and the predicted wrong result without its rule (local-reads/rules.ts).
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { failOver } from '../../../simulation/fixtures/failover-helpers.ts'
import {
  keyAt,
  runUntil,
  runUntilStable,
  SHARDED,
  withoutRelays,
} from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { setRoundTrip } from '../../../simulation/workloads/local-reads/distance.ts'
import {
  CacheFixture,
  type FixtureOptions,
  NEW,
  OLD,
  ROUND_TRIP_MS,
  stepUntil,
} from '../../../simulation/workloads/local-reads/fixture.ts'
import { RestClient } from '../../../simulation/workloads/local-reads/rest-client.ts'
import { REPLY_CACHE_RULES } from '../../../simulation/workloads/local-reads/rules.ts'

/** A request from the edge node is about to reach the primary after this time. */
const ALMOST_THERE_MS = ROUND_TRIP_MS / 2 - 3

interface Counterexample extends FixtureOptions {
  readonly rule: keyof typeof REPLY_CACHE_RULES
  /** The results with and without the rule. By default, the new and the old value. */
  readonly results?: readonly [correct: unknown, wrong: unknown]
  run(fixture: CacheFixture): unknown
}

function counterexample(name: string, { results = [NEW, OLD], rule, run, ...options }: Counterexample): void {
  test(name, () => {
    const fixture = new CacheFixture(options)
    assert.deepEqual(run(fixture), results[0])
    fixture.assertNoFaults()
    const wrong = run(new CacheFixture({ ...options, onNode: REPLY_CACHE_RULES[rule] }))
    assert.deepEqual(wrong, results[1], `without ${rule}, the result is ${wrong}`)
  })
}

function awaitSuccessor({ mesh, primary }: CacheFixture): DataNode {
  const find = () => mesh.up.find((node) => node !== primary && node.mesh.roles.roles[0] === SERVING)
  stepUntil(mesh, () => find() !== undefined)
  return find()!
}

function errorCodeOf(reply: string): string {
  return reply.split(' ', 1)[0]!
}

counterexample('1: a pool reads its write on another connection, even to an undeclared key', {
  rule: 'invalidations-precede-frames',
  run(fixture) {
    fixture.atEdge.warm()
    fixture.connect(fixture.edge).call(['EVAL', "return redis.call('SET', 'k', 'new')", '0'])
    return fixture.atEdge.call('GET k')
  },
})

counterexample('2: a subscriber sees the write that a message announces', {
  rule: 'invalidations-precede-frames',
  run(fixture) {
    const subscriber = fixture.connect(fixture.edge, 'SUBSCRIBE changes')
    // The first message waits for the witnesses, and so would let the invalidation overtake it.
    fixture.atPrimary.call('PUBLISH changes none')
    subscriber.take()
    fixture.atEdge.warm()
    fixture.atPrimary.call('SET k new', 'PUBLISH changes k')
    subscriber.take()
    return fixture.atEdge.call('GET k')
  },
})

counterexample('2: a worker sees the job that it has popped', {
  rule: 'invalidations-precede-frames',
  run({ atEdge, atPrimary, world }) {
    atEdge.warm()
    atEdge.send('BRPOP jobs 0')
    world.runFor(2 * ROUND_TRIP_MS)
    atPrimary.call('SET k new', 'LPUSH jobs k')
    atEdge.take()
    return atEdge.call('GET k')
  },
})

counterexample("2: the holder of a lock sees the previous holder's write", {
  rule: 'invalidations-precede-frames',
  run({ atEdge, atPrimary, world }) {
    atPrimary.call('SET lock first')
    atEdge.warm()
    atEdge.send('SET lock second NX')
    world.runFor(ALMOST_THERE_MS)
    atPrimary.call('SET k new', 'DEL lock')
    assert.equal(atEdge.take(), '+OK')
    return atEdge.call('GET k')
  },
})

counterexample('2: a message from another node than the primary does not overtake an invalidation', {
  rule: 'foreign-data-suspends-hits',
  run(fixture) {
    const { atEdge, edge, primary, replica, world } = fixture
    const subscriber = fixture.connect(edge, 'SUBSCRIBE changes')
    atEdge.warm()
    world.cut(primary.address, edge.address)
    fixture.set('new')
    // The replica publishes locally, as it does while it knows of no primary.
    replica.mesh.routing.router.route = () => true
    fixture.connect(replica).call('PUBLISH changes k')
    subscriber.take()
    return fixture.readAndHeal()
  },
})

counterexample('3: after a miss has shown the new flag, no hit shows the old data', {
  rule: 'invalidations-precede-frames',
  run({ atEdge, atPrimary, world }) {
    atEdge.warm()
    atEdge.send('GET flag')
    world.runFor(ALMOST_THERE_MS)
    atPrimary.call('SET k new', 'SET flag new')
    assert.equal(atEdge.take(), NEW)
    return atEdge.call('GET k')
  },
})

counterexample('4: a fill that its invalidation has overtaken is not stored', {
  rule: 'invalidations-cancel-fills',
  run(fixture) {
    const { atEdge, mesh, primary, world } = fixture
    atEdge.warm('GET other')
    setRoundTrip(mesh, primary.address, 30)
    atEdge.send('GET k')
    world.runFor(ROUND_TRIP_MS / 2 + 5)
    fixture.set('new')
    assert.equal(atEdge.take(), OLD)
    return fixture.readLater()
  },
})

counterexample('5: an invalidation that is lost with its link is detected', {
  rule: 'lost-invalidations-clear',
  run(fixture) {
    const { atEdge, edge, mesh, primary, world } = fixture
    atEdge.warm()
    fixture.set('new')
    world.runFor(25)
    mesh.wires.resetConnections(edge.address, primary.address, true)
    world.runFor(1)
    assert.equal(atEdge.call('GET k'), OLD, 'a lost link alone does not stop hits')
    fixture.awaitLinks()
    atEdge.warm()
    return atEdge.call('GET k')
  },
})

counterexample('5: a new link does not rely on a subscription that the primary has dropped', {
  rule: 'new-links-suspend-hits',
  run(fixture) {
    const { atEdge, edge, mesh, primary, world } = fixture
    const subscribers = primary.mesh.routing.cacheSubscribers
    atEdge.warm()
    mesh.wires.resetConnections(edge.address, primary.address, true)
    world.runFor(1)
    subscribers.onTick(Number.POSITIVE_INFINITY)
    fixture.set('new', atEdge)
    return atEdge.call('GET k')
  },
})

counterexample('6: a proof that has waited in the socket of a frozen node is not fresh', {
  rule: 'proofs-age-from-request',
  boundMs: 600,
  run(fixture) {
    const { atEdge, edge, mesh, primary, world } = fixture
    atEdge.warm()
    const confirm = test.mock.method(primary.mesh.routing.cacheSubscribers.proofs, 'confirm')
    stepUntil(mesh, () => confirm.mock.callCount() > 0)
    world.pause(edge.address)
    world.runFor(ROUND_TRIP_MS)
    world.cut(primary.address, edge.address)
    fixture.set('new')
    world.runFor(700)
    world.resume(edge.address)
    return fixture.readAndHeal()
  },
})

counterexample('6: a proof ages while a virtual machine is suspended', {
  rule: 'proofs-age-by-wall-clock',
  boundMs: 600,
  run(fixture) {
    const { atEdge, edge, primary, world } = fixture
    atEdge.warm()
    world.cut(primary.address, edge.address)
    fixture.set('new')
    world.pause(edge.address)
    world.runFor(700)
    world.processAt(edge.address).suspendedMs += 700
    world.resume(edge.address)
    return fixture.readAndHeal()
  },
})

counterexample('7: a deposed primary gives no proofs', {
  rule: 'proofs-need-a-quorum',
  boundMs: 200,
  run(fixture) {
    const { atEdge, edge, mesh, primary, world } = fixture
    withoutRelays(mesh)
    atEdge.warm()
    // A firewall makes the replicas take the primary for dead, and nothing notifies the primary or the edge node.
    for (const replica of mesh.up.filter((node) => node !== primary)) {
      fixture.disconnect(edge, [replica])
      world.setLink(replica.address, primary.address, { areDatagramsBlocked: true })
      world.setLink(primary.address, replica.address, { areDatagramsBlocked: true })
      mesh.wires.setRejecting(replica.address, primary.address, true)
      mesh.wires.resetConnections(replica.address, primary.address, false)
    }
    fixture.set('new', fixture.connect(awaitSuccessor(fixture)))
    world.runFor(210)
    return fixture.readAndHeal()
  },
})

counterexample('8: a fill does not show a write that is then lost', {
  rule: 'fills-need-a-quorum',
  results: [OLD, '"lost"'],
  run(fixture) {
    const { atEdge, atPrimary, mesh, primary, world } = fixture
    atEdge.warm('GET other')
    fixture.set('old')
    fixture.disconnect(primary)
    atPrimary.send('SET k lost')
    atEdge.send('GET k')
    world.runFor(ROUND_TRIP_MS + 10)
    mesh.crash(mesh.nodes.indexOf(primary), true)
    return atEdge.take()
  },
})

counterexample("8: a repair of the primary's copy invalidates its key", {
  rule: 'repairs-invalidate',
  results: [OLD, '"bad"'],
  run(fixture) {
    const { atEdge, mesh, primary, world } = fixture
    const { space } = primary.node
    world.runFor(100)
    const ref = space.peek(0, Buffer.from('k'), 0, 1)
    space.entries.valueBuffer(ref).write('bad', space.entries.valueStart(ref))
    mesh.corruptedKeys.add('k')
    atEdge.warm()
    const { pass } = primary.mesh.replication.scrubber.startDeep(-1)
    runUntil(mesh, 'the repair ends', () => pass.isDone)
    return fixture.readLater()
  },
})

counterexample("9: a write at the new primary ends hits under the old primary's proof", {
  rule: 'new-primaries-clear',
  run(fixture) {
    const { atEdge, mesh, primary, world } = fixture
    atEdge.warm()
    mesh.crash(mesh.nodes.indexOf(primary), false)
    awaitSuccessor(fixture)
    world.runFor(2 * ROUND_TRIP_MS)
    fixture.set('new', atEdge)
    return atEdge.call('GET k')
  },
})

test('9: a replica that has been the primary in the meantime does not use its old entries', () => {
  const fixture = new CacheFixture({ directives: { 'max-staleness': '60000' } })
  const { mesh, primary, replica } = fixture
  const atReplica = fixture.connect(replica)
  atReplica.warm()
  assert.equal(failOver(mesh, 0, mesh.nodes.indexOf(replica)), 'OK')
  fixture.set('new', atReplica)
  assert.equal(atReplica.call('GET k'), NEW)
  runUntilStable(mesh)
  assert.equal(failOver(mesh, 0, mesh.nodes.indexOf(primary)), 'OK')
  assert.equal(atReplica.call('GET k'), NEW)
})

counterexample('10: a hit does not overtake a write in its pipeline', {
  rule: 'hits-wait-for-earlier-requests',
  run({ atEdge }) {
    atEdge.warm()
    return atEdge.call('SET k new', 'GET k')
  },
})

counterexample('11: a shared connection returns to hits after a miss', {
  rule: 'blocked-hits-are-hedged',
  results: ['caught up', 'behind'],
  run({ atEdge, world }) {
    const count = 100
    atEdge.warm()
    for (let sent = 0; sent < count; sent++) {
      atEdge.send(sent === 0 ? 'GET cold' : 'GET k')
      world.runFor(5)
    }
    return atEdge.replies.length === count ? 'caught up' : 'behind'
  },
})

for (const [what, write, read] of [
  ['key', 'SET e old PX 500', 'GET e'],
  ['hash field', 'HSETEX e PX 500 FIELDS 1 f old', 'HGET e f'],
] as const) {
  counterexample(`12: a cached ${what} expires without an invalidation`, {
    rule: 'entries-expire',
    results: ['(nil)', OLD],
    run(fixture) {
      const { atEdge, atPrimary, edge, world } = fixture
      const expiredMs = world.nowMs + 502
      atPrimary.call(write)
      atEdge.warm(read)
      fixture.disconnect(edge)
      world.run(expiredMs)
      return fixture.readAndHeal(read)
    },
  })
}

counterexample('13: a cached nil is invalidated when the key is created', {
  rule: 'absent-keys-are-tracked',
  results: [NEW, '(nil)'],
  run(fixture) {
    fixture.atEdge.warm('GET absent')
    fixture.atPrimary.call('SET absent new')
    return fixture.readLater('GET absent')
  },
})

test('13: errors are never cached', () => {
  const { atEdge } = new CacheFixture()
  atEdge.warm()
  assert.deepEqual([atEdge.probe('LLEN k'), atEdge.probe('LLEN k')], ['miss', 'miss'])
})

counterexample('a write to a field invalidates the reads of that field', {
  rule: 'field-writes-invalidate',
  run(fixture) {
    fixture.atPrimary.call('HSET h f old')
    fixture.atEdge.warm('HGET h f')
    fixture.atPrimary.call('HSET h other 1', 'HSET h f new')
    return fixture.readLater('HGET h f')
  },
})

counterexample('a change of the whole key invalidates the reads of its fields', {
  rule: 'key-changes-invalidate-fields',
  run(fixture) {
    fixture.atPrimary.call('HSET h f old', 'HSET next f new')
    fixture.atEdge.warm('HGET h f')
    fixture.atPrimary.call('HSET h other 1', 'RENAME next h')
    return fixture.readLater('HGET h f')
  },
})

counterexample('a tracking client gets hits, and is flushed when the proof expires', {
  rule: 'tracking-clients-are-flushed',
  boundMs: 1000,
  results: [true, false],
  run(fixture) {
    const client = fixture.connect(fixture.edge, 'HELLO 3', 'CLIENT TRACKING on')
    client.warm()
    fixture.world.runFor(70_000)
    assert.equal(
      client.replies.length,
      0,
      'the proofs are renewed for a client that reads from its own cache',
    )
    fixture.disconnect(fixture.edge)
    fixture.world.runFor(1100)
    return client.replies.some((message) => message.includes('invalidate'))
  },
})

counterexample('14: MGET does not combine a cached key with one from the primary', {
  rule: 'mget-hits-all-or-nothing',
  results: [`[${NEW}, ${NEW}]`, `[${OLD}, ${NEW}]`],
  run({ atEdge, atPrimary }) {
    atEdge.warm('MGET k')
    atPrimary.call('MSET k new other new')
    return atEdge.call('MGET k other')
  },
})

counterexample('14: the nil that MGET returns for a list is not a reply to GET', {
  rule: 'entries-are-per-command',
  results: ['-WRONGTYPE', '(nil)'],
  run({ atEdge }) {
    atEdge.call('RPUSH list x')
    atEdge.warm('MGET list')
    return errorCodeOf(atEdge.call('GET list'))
  },
})

for (const setup of [['WATCH other'], ['MESH CONSISTENCY READ quorum']]) {
  counterexample(`15: reads bypass the cache after ${setup.at(-1)}`, {
    rule: 'sessions-bypass',
    run(fixture) {
      const client = fixture.connect(fixture.edge, ...setup.slice(0, -1))
      client.warm()
      assert.equal(client.call(setup.at(-1)!), '+OK')
      fixture.set('new')
      return client.call('GET k')
    },
  })
}

test('15: transactions, scripts and reads that may block bypass the cache', () => {
  const { atEdge, atPrimary } = new CacheFixture()
  atEdge.warm()
  atPrimary.call('SET k new', 'XADD stream 1 f v')
  assert.equal(atEdge.call('MULTI', 'GET k', 'EXEC'), `[${NEW}]`)
  atEdge.warm()
  for (const read of [
    ['EVAL_RO', "return redis.call('GET', 'k')", '1', 'k'],
    'XREAD BLOCK 1 STREAMS stream 0',
  ])
    assert.deepEqual([atEdge.probe(read), atEdge.probe(read)], ['miss', 'miss'])
})

counterexample('16: an edge key that loses a right loses its cached replies', {
  rule: 'user-changes-reach-caches',
  directives: {
    'mesh-secret': 'a secret of the simulated mesh',
    ...SHARDED,
    user: 'shop on >secret ~* +@all -@dangerous',
  },
  edgeUser: 'shop',
  results: ['-NOPERM', OLD],
  run(fixture) {
    fixture.atEdge.warm()
    // The primary of slot 0 makes the change, and another node serves `k`.
    const changing = fixture.mesh.up.find((node) => node.mesh.roles.roles[0] === SERVING)!
    fixture.disconnect(fixture.edge, [changing])
    assert.equal(fixture.connect(changing).call('ACL SETUSER shop resetkeys ~shop:*'), '+OK')
    fixture.world.runFor(ROUND_TRIP_MS)
    return errorCodeOf(fixture.atEdge.call('GET k'))
  },
})

counterexample('17: a RESP2 client does not get RESP3 bytes', {
  rule: 'entries-are-per-session-state',
  results: ['(nil)', '(null)'],
  run(fixture) {
    fixture.connect(fixture.edge, 'HELLO 3').warm('GET absent')
    return fixture.atEdge.call('GET absent')
  },
})

counterexample('17: each database has its own entries', {
  rule: 'entries-are-per-session-state',
  results: ['(nil)', OLD],
  run({ atEdge }) {
    atEdge.warm()
    return atEdge.call('SELECT 1', 'GET k')
  },
})

for (const command of ['FLUSHDB', 'SWAPDB 0 1']) {
  counterexample(`17: ${command} clears the cache`, {
    rule: 'flushes-clear',
    results: ['(nil)', OLD],
    run({ atEdge }) {
      atEdge.warm()
      assert.equal(atEdge.call(command), '+OK')
      return atEdge.call('GET k')
    },
  })
}

counterexample('18: the primary does not take a key with many hits for an idle one', {
  rule: 'hits-are-reported',
  directives: { maxmemory: '100mb', 'maxmemory-policy': 'allkeys-lru' },
  results: ['in use', 'idle'],
  run({ atEdge, atPrimary, world }) {
    atEdge.warm()
    for (let seconds = 0; seconds < 16; seconds++) {
      world.runFor(1000)
      assert.equal(atEdge.probe('GET k'), 'hit')
    }
    return Number(atPrimary.call('OBJECT IDLETIME k').slice(1)) <= 12 ? 'in use' : 'idle'
  },
})

counterexample('19: a node does not resume from a freeze with old values', {
  rule: 'thaws-suspend-hits',
  run(fixture) {
    const { atEdge, edges, world } = fixture
    atEdge.warm()
    edges.freeze()
    world.runFor(6000)
    fixture.set('new')
    edges.thaw()
    return atEdge.call('GET k')
  },
})

counterexample('19: a node does not resume from a freeze with an empty cache', {
  rule: 'subscriptions-outlive-links',
  results: ['hit', 'miss'],
  run(fixture) {
    const { atEdge, edges, world } = fixture
    atEdge.warm()
    atEdge.warm('GET unchanged')
    edges.freeze()
    world.runFor(8000)
    fixture.set('new')
    edges.thaw()
    atEdge.warm()
    assert.equal(atEdge.call('GET k'), NEW)
    return atEdge.probe('GET unchanged')
  },
})

counterexample('20: a key that the primary stops tracking is invalidated', {
  rule: 'evictions-invalidate',
  run(fixture) {
    fixture.primary.mesh.routing.cacheSubscribers.keys.limits.bytesMax = 1000
    fixture.atEdge.warm()
    fixture.atEdge.call(...Array.from({ length: 50 }, (_, at) => `GET other:${at}`))
    fixture.set('new')
    return fixture.readLater()
  },
})

counterexample('20: a full invalidation queue clears the cache', {
  rule: 'overflows-clear',
  run(fixture) {
    fixture.primary.mesh.routing.cacheSubscribers.limits.queueBytes = 0
    fixture.atEdge.warm()
    fixture.set('new')
    return fixture.readLater()
  },
})

counterexample('22: a REST client reads its write at another node', {
  rule: 'tokens-need-a-new-proof',
  run(fixture) {
    const rest = new RestClient(fixture.world)
    fixture.atEdge.warm()
    assert.equal(fixture.callRest(rest, fixture.replica, 'SET k new'), '+OK')
    return fixture.callRest(rest, fixture.edge, 'GET k')
  },
})

counterexample("22: a node's own token still covers an earlier write to another primary", {
  rule: 'tokens-inherit',
  directives: SHARDED,
  run(fixture) {
    const { atEdge, edge, mesh, world } = fixture
    const [first, second] = [keyAt(mesh, 0), keyAt(mesh, 1)]
    const rest = new RestClient(world)
    atEdge.call(`SET ${first} old`)
    atEdge.warm(`GET ${first}`)
    world.cut(mesh.addresses[0]!, edge.address)
    world.at(world.nowMs + 2 * ROUND_TRIP_MS, () => world.heal())
    assert.equal(fixture.callRest(rest, fixture.replica, `SET ${first} new`), '+OK')
    assert.equal(fixture.callRest(rest, edge, `SET ${second} new`), '+OK')
    return fixture.callRest(rest, edge, `GET ${first}`)
  },
})
