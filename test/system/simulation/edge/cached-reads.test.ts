/*
 * Tests the features of the reply cache on a healthy simulated mesh: what is cached, where, and what invalidates it.
 * The `local-reads` simulation and its rule tests cover faults.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { MISS_PREFIXES_MAX } from '../../../../src/redis/stats/miss-reasons.ts'
import { connect, createClientFixture, type Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { runUntil, SHARDED } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { encodeRequest } from '../../../support/reply.ts'

/** Long enough for an invalidation or a proof to arrive. */
const SETTLE_MS = 60

function createScenario(directives: Directives = {}, size = 3) {
  const fixture = createClientFixture(() => ({ 'max-staleness': '5000', ...directives }), size)
  const { mesh } = fixture
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node', () => edges.areStable)
  const readerAt = (node: DataNode) => {
    const client = connect(mesh, node)
    const cache = node.mesh.routing.replyCache
    const read = (request: string) => {
      const { hits } = cache.stats()
      return { reply: client.call(request), isHit: cache.stats().hits > hits }
    }
    /** Fills the cache, and checks that the next read hits. */
    const warm = (request: string): string => {
      const { reply } = read(request)
      mesh.world.runFor(SETTLE_MS)
      assert.deepEqual(read(request), { reply, isHit: true }, request)
      return reply
    }
    return { ...client, cache, read, warm }
  }
  const primaryNode = mesh.nodes[fixture.primary]!
  return {
    ...fixture,
    primaryNode,
    edgeAddress: edges.nodes[0]!.address,
    readerAt,
    edge: readerAt(edges.nodes[0]!),
    writer: fixture.at(fixture.primary),
  }
}

const CHANGES: readonly (readonly [read: string, ...writes: string[]])[] = [
  ['GET s', 'SET s 1', 'SET s 2', 'INCR s', 'APPEND s x', 'RENAME s t', 'COPY t s', 'MOVE s 1'],
  ['GET f', 'SET f 1', 'SWAPDB 0 2', 'SWAPDB 0 2', 'FLUSHDB', 'MSET f 2', 'FLUSHALL'],
  ['GET e', "EVAL redis.call('set','e',1) 0", 'PEXPIRE e 1'],
  ['MGET a b a', 'SET a 1', 'SET b 2', 'DEL a b'],
  ['EXISTS x', 'XGROUP CREATE x g $ MKSTREAM'],
  ['XRANGE x - +', 'XADD x 1-1 f v', 'XTRIM x MAXLEN 0'],
  ['HMGET h f g', 'HSET h f 1 g 2', 'HPEXPIRE h 1 FIELDS 1 f'],
  ['LRANGE l 0 -1', 'RPUSH l 1 2', 'BLPOP l 0'],
  ['SMEMBERS set', 'SADD set 1', 'SPOP set'],
  ['ZSCORE z m', 'ZADD z 1 m', 'ZINCRBY z 1 m'],
  ['PFCOUNT p', 'PFADD p 1'],
  ['JSON.GET j', 'JSON.SET j $ [1]', 'JSON.ARRAPPEND j $ 2'],
]

test('edge nodes, standbys and replicas cache all data types, and every kind of change invalidates', () => {
  const { edge, mesh, primaryNode, readerAt, writer } = createScenario({}, 4)
  const readers = [edge, ...mesh.up.filter((node) => node !== primaryNode).map(readerAt)]
  for (const [read, ...writes] of CHANGES) {
    for (const write of writes) {
      const before = writer.call(read)
      for (const reader of readers) assert.equal(reader.warm(read), before)
      writer.call(write)
      mesh.world.runFor(SETTLE_MS)
      const replies = readers.map((reader) => reader.call(read))
      const after = writer.call(read)
      assert.notEqual(after, before, write)
      for (const reply of replies) assert.equal(reply, after, write)
    }
  }
})

test('in sharded mode, an MGET across primaries is cached, and clients read their own writes and flushes', () => {
  const { edge, mesh, readerAt, writer } = createScenario(SHARDED)
  const keys = Array.from({ length: 12 }, (_, at) => `key:${at}`)
  const mget = `MGET ${keys.join(' ')}`
  for (const write of [...keys.map((key) => `SET ${key} ${key} EX 100`), 'FLUSHALL']) {
    edge.warm(mget)
    edge.call(write)
    assert.equal(edge.call(mget), writer.call(mget), write)
  }
  edge.warm(mget)
  assert.ok(new Set(edge.cache.describe().map(({ primaryId }) => primaryId)).size > 1)
  const member = readerAt(mesh.nodes[0]!)
  for (const key of keys) member.call(`GET ${key}`)
  mesh.world.runFor(SETTLE_MS)
  assert.ok(keys.some((key) => member.read(`GET ${key}`).isHit))
  assert.equal(member.call(mget), edge.call(mget))
})

test('in sharded mode, a READONLY client still reads an MGET from the local copy', () => {
  const { mesh, readerAt, writer } = createScenario(SHARDED)
  const node = mesh.nodes[0]!
  const reader = readerAt(node)
  const mget = 'MGET a b c d'
  const expected = writer.call(mget)
  const { forwarded } = node.mesh.forwards.counters
  reader.call('READONLY')
  assert.equal(reader.call(mget), expected)
  assert.equal(node.mesh.forwards.counters.forwarded, forwarded)
})

test('a hit never overtakes a muted write, and inline requests cannot be confused', () => {
  const { edge, mesh, writer } = createScenario({}, 1)
  edge.warm('GET k')
  const pipeline = ['CLIENT REPLY SKIP', 'SET k new', 'GET k']
  edge.write(Buffer.concat(pipeline.map((request) => encodeRequest(request.split(' ')))))
  assert.equal(edge.take(), writer.call('GET k'))
  writer.call('HSET h ab 1 c 2 a 3 bc 4')
  for (const request of ['HMGET h "ab" "c"', 'HMGET h "a" "bc"']) {
    edge.write(Buffer.from(`${request}\r\n`))
    assert.equal(edge.take(), writer.call(request.replaceAll('"', '')))
    mesh.world.runFor(SETTLE_MS)
  }
})

test('replies up to the limit are cached, and errors and time-dependent replies never are', () => {
  const { edge, writer } = createScenario({}, 1)
  writer.call(['SET', 'large', 'x'.repeat(40_000)])
  writer.call(['SET', 'huge', 'x'.repeat(2 ** 20)])
  edge.warm('GET large')
  edge.warm('MGET large')
  for (const request of [
    'GET huge',
    `MGET${' large'.repeat(27)}`,
    'LLEN large',
    'HTTL h FIELDS 1 f',
    'SRANDMEMBER s',
    'EXISTS a b',
  ])
    for (let round = 0; round < 2; round++)
      assert.deepEqual(edge.read(request), { reply: writer.call(request), isHit: false }, request)
})

const FIELD_WRITES = [
  'HSET h f 1 other 1',
  'HINCRBY h f 1',
  'HINCRBYFLOAT h f 0.5',
  'HDEL h absent f',
  'HSETNX h f 1',
  'HGETDEL h FIELDS 1 f',
  'HSETEX h EX 100 FIELDS 2 other 2 f 2',
  'HGETEX h PXAT 1 FIELDS 1 f',
  'HMSET h f 3',
  'HPEXPIRE h 1 FIELDS 1 f',
]

test('a write to a field keeps the replies about the other fields', () => {
  const { edge, mesh, writer } = createScenario({}, 1)
  const unrelated = ['HGET h kept', 'HEXISTS h missing', 'HMGET h kept missing', 'HSTRLEN h kept']
  const affected = ['HGET h f', 'HMGET h kept f', 'HGETALL h']
  writer.call('HSET h kept 1')
  for (const write of FIELD_WRITES) {
    for (const read of [...unrelated, ...affected]) edge.warm(read)
    const before = writer.call('HGET h f')
    writer.call(write)
    mesh.world.runFor(300)
    for (const read of unrelated)
      assert.deepEqual(edge.read(read), { reply: writer.call(read), isHit: true }, write)
    for (const read of affected) assert.equal(edge.call(read), writer.call(read), write)
    assert.notEqual(writer.call('HGET h f'), before, write)
  }
})

test('a cached field lives as long as that field and its key', () => {
  const { edge, mesh, primaryNode, writer } = createScenario({}, 1)
  writer.call('HSETEX h PX 300 FIELDS 1 brief v')
  writer.call('HSET h lasting v')
  writer.call('PEXPIRE h 2000')
  for (const field of ['brief', 'lasting']) edge.warm(`HGET h ${field}`)
  // Only the lifetimes end the entries.
  primaryNode.mesh.routing.cacheSubscribers.onChanged = () => {}
  mesh.world.runFor(400)
  assert.deepEqual([edge.read('HGET h lasting').isHit, edge.call('HGET h brief')], [true, '(nil)'])
  mesh.world.runFor(1600)
  assert.equal(edge.call('HGET h lasting'), '(nil)')
})

test('a cached TTL counts down, and follows changes of the expiry', () => {
  const { edge, mesh, writer } = createScenario({}, 1)
  const ttlOf = (reply: string): number => Number(reply.slice(1))
  for (const write of ['DEL k', 'SET k v', 'EXPIRE k 100', 'EXPIRE k 31536000', 'PERSIST k']) {
    writer.call(write)
    mesh.world.runFor(SETTLE_MS)
    for (const [read, slack] of [
      ['TTL k', 1],
      ['PTTL k', 10],
    ] as const) {
      edge.call(read)
      mesh.world.runFor(3000)
      const { isHit, reply } = edge.read(read)
      const expected = ttlOf(writer.call(read))
      assert.ok(
        isHit && Math.abs(ttlOf(reply) - expected) <= (expected < 0 ? 0 : slack),
        `${write}: ${reply}, ${expected}`,
      )
    }
  }
  writer.call('HSETEX h EX 50 FIELDS 1 f v')
  for (let round = 0; round < 2; round++) assert.deepEqual(edge.read('TTL h'), { reply: ':-1', isHit: false })
})

test('a tracking client is told of a change to a key that it read from the cache', () => {
  const { edge, mesh, writer } = createScenario()
  edge.call('HELLO 3')
  edge.warm('GET k')
  edge.call('CLIENT TRACKING on')
  assert.equal(edge.read('GET k').isHit, true)
  writer.call('SET k v')
  mesh.world.runFor(SETTLE_MS)
  assert.match(edge.take(), /"invalidate", \["k"\]/)
})

test('through another node, a script tracks the keys that it reads, and no others', () => {
  const { edge, mesh, writer } = createScenario()
  edge.call('HELLO 3')
  edge.call('CLIENT TRACKING on')
  edge.call([
    'EVAL',
    "redis.call('GET', 'undeclared') return redis.call('GET', KEYS[1])",
    '2',
    'read',
    'unread',
  ])
  for (const key of ['unread', 'undeclared', 'read']) writer.call(`SET ${key} v`)
  mesh.world.runFor(SETTLE_MS)
  for (const key of ['undeclared', 'read']) assert.match(edge.take(), new RegExp(`\\["${key}"\\]`))
})

test('the totals and hot keys of the primary include the hits of an edge node', () => {
  const { edge, mesh, primaryNode, writer } = createScenario()
  const { history, hotKeys, ports } = primaryNode.node.state
  const totalOf = (name: 'hits' | 'misses' | 'operations'): number =>
    history.since(0).reduce((sum, point) => sum + point[name], 0)
  writer.call('SET hot v')
  hotKeys.poll(ports.wallMs(), 0, 1)
  for (const key of ['hot', 'absent']) edge.warm(`GET ${key}`)
  mesh.world.runFor(1100)
  const before = [totalOf('hits'), totalOf('misses'), totalOf('operations')]
  for (let count = 0; count < 100; count++) edge.call(count % 10 === 0 ? 'GET absent' : 'GET hot')
  mesh.world.runFor(1100)
  const added = [totalOf('hits'), totalOf('misses'), totalOf('operations')].map(
    (total, at) => total - before[at]!,
  )
  assert.deepEqual(added, [90, 10, 100])
  const [hottest] = hotKeys.poll(ports.wallMs(), 0, 1)
  assert.ok(hottest?.key === 'hot' && hottest.callsPerSecond > 20, JSON.stringify(hottest))
})

test('misses are explained by key prefix, within a limit', () => {
  const { edge, mesh, writer } = createScenario({}, 1)
  const explained = (): string[] =>
    edge.cache.missReasons.largest().map(({ prefix, reads, reason }) => `${prefix} ${reason} ${reads}`)
  edge.warm('GET user:1')
  for (const value of [1, 2, 3]) {
    writer.call(`SET user:1 ${value}`)
    mesh.world.runFor(SETTLE_MS)
    edge.call('GET user:1')
  }
  for (const _ of [1, 2]) edge.call('SRANDMEMBER pool:1')
  edge.call('WATCH other')
  edge.call('GET cart:1')
  edge.call('UNWATCH')
  assert.deepEqual(explained(), [
    'user: invalidated 3',
    'pool: uncacheable 2',
    'user: cold 1',
    'cart: bypassed 1',
  ])
  for (let at = 0; at < MISS_PREFIXES_MAX + 10; at++) edge.call(`GET p${at}:1`)
  assert.equal(explained()[0], '* cold 13')
  mesh.world.runFor(121_000)
  assert.deepEqual(explained(), [])
})

test('a key that the primary evicts is invalidated', () => {
  const { edge, mesh, primaryNode, writer } = createScenario({}, 1)
  writer.call('SET k v')
  edge.warm('GET k')
  const { space } = primaryNode.node
  space.evict(space.peek(0, Buffer.from('k'), 0, 1))
  mesh.world.runFor(SETTLE_MS)
  assert.equal(edge.call('GET k'), writer.call('GET absent'))
})

test('CONFIG SET resizes the cache and turns it off and on, and an unused subscription costs nothing', () => {
  const { edge, mesh, primaryNode, writer } = createScenario({}, 1)
  const { cacheSubscribers } = primaryNode.mesh.routing
  writer.call('SETRANGE large 100000 x')
  edge.warm('GET large')
  edge.call('CONFIG SET reply-cache-size 64kb')
  assert.ok(edge.cache.stats().bytes <= 65_536)
  edge.warm('GET k')
  edge.call('CONFIG SET max-staleness 0')
  assert.equal(edge.read('GET k').isHit, false)
  assert.equal(edge.cache.stats().bytes, 0)
  edge.call('CONFIG SET max-staleness 3600000')
  edge.warm('GET k')

  mesh.world.runFor(70_000)
  assert.equal(edge.cache.stats().isActive, false)
  assert.equal(primaryNode.node.state.idleMode.isOn, true)
  cacheSubscribers.limits.keptMs = 5000
  runUntil(mesh, 'the end of the subscription', () => cacheSubscribers.count === 0)
  assert.equal(primaryNode.node.space.watcherCount, 0)
  assert.equal(primaryNode.mesh.pool.context.preamble, null)
  edge.call('SET k new')
  assert.equal(edge.warm('GET k'), writer.call('GET k'))
})

test('a subscriber that is displaced by another still reads its own writes', () => {
  const { edge, mesh, primaryNode, readerAt, replica, writer } = createScenario()
  const { cacheSubscribers } = primaryNode.mesh.routing
  cacheSubscribers.limits.countMax = 1
  edge.warm('GET k')
  readerAt(mesh.nodes[replica]!).warm('GET k')
  assert.equal(cacheSubscribers.count, 1)
  edge.call('SET k new')
  assert.equal(edge.call('GET k'), writer.call('GET k'))
})

test('too many queued invalidations empty the cache', () => {
  const { edge, primaryNode, writer } = createScenario({}, 1)
  const { cacheSubscribers } = primaryNode.mesh.routing
  cacheSubscribers.limits.queuesBytes = 100
  edge.warm('MGET a b c d')
  edge.call('MSET a 1 b 2 c 3 d 4')
  assert.deepEqual([cacheSubscribers.counters.overflows, cacheSubscribers.queuedBytes], [1, 0])
  assert.equal(edge.warm('MGET d'), writer.call('MGET d'))
})

for (const event of ['a planned failover', 'a graceful stop', 'a crash']) {
  test(`reads on a shared connection get no error during ${event} of the primary`, () => {
    const { edge, mesh, primary, primaryNode, writer } = createScenario()
    const nil = edge.warm('GET hot')
    const rounds = 1000
    for (let round = 0; round < rounds; round++) {
      edge.send(`GET cold:${round}`)
      edge.send('GET hot')
      mesh.world.runFor(round < rounds / 2 ? 0.3 : 3)
      if (round !== 50) continue
      if (event === 'a planned failover') writer.send('FAILOVER')
      else if (event === 'a graceful stop') mesh.terminate(primary, () => {})
      else mesh.crash(primary, false)
    }
    runUntil(mesh, 'all replies', () => edge.replies.length === 2 * rounds)
    assert.deepEqual(new Set(edge.replies.splice(0)), new Set([nil]))
    edge.warm('GET hot')
    assert.ok(edge.cache.describe().every(({ primaryId }) => primaryId !== primaryNode.mesh.settings.id))
  })
}

test('an isolated replica gets hits up to the bound, and errors afterwards', () => {
  const { edgeAddress, mesh, readerAt, replica } = createScenario()
  const reader = readerAt(mesh.nodes[replica]!)
  const reply = reader.warm('GET k')
  const { address } = mesh.nodes[replica]!
  for (const other of [...mesh.addresses, edgeAddress]) if (other !== address) mesh.world.cut(address, other)
  mesh.world.runFor(3500)
  assert.deepEqual(reader.read('GET k'), { reply, isHit: true })
  mesh.world.runFor(1500)
  assert.match(reader.call('GET k'), /CLUSTERDOWN/)
})
