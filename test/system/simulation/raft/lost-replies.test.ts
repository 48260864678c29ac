/*
 * The primary dies before the replies to forwarded writes have arrived (src/mesh/routing/forwarding/resolver.ts). The clients are
 * connected to a standby, which has no copy of its own to learn from.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { WAITING_RECEIPT_BYTES_MAX } from '../../../../src/mesh/replication/writes/logged-messages.ts'
import { newMark } from '../../../../src/mesh/routing/forwarding/forward-frame.ts'
import { Scene, testIdleAndLoaded } from '../../../simulation/fixtures/raft-scene.ts'
import { ignoreMessages } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'

const WITH_STANDBY = { size: 4 }

function cutRepliesToStandby(scene: Scene): void {
  const [primary, , , standby] = scene.roles
  scene.mesh.world.cut(scene.mesh.addresses[primary]!, scene.mesh.addresses[standby!]!)
}

function crashPrimarySoon(scene: Scene): void {
  const { primary } = scene
  scene.runFor(20)
  scene.mesh.crash(primary, false)
}

/** A client of a forwarded write with an unknown outcome gets -TIMEOUT, or is disconnected. */
function assertUnknownOutcome(scene: Scene, { replies, state }: ReturnType<Scene['connect']>): void {
  scene.runUntil('the client has an outcome', () => replies.length > 0 || state.isClosed)
  assert.match(replies[0] ?? 'closed', /^(-TIMEOUT|closed)/)
}

testIdleAndLoaded('the successor settles the writes that were in flight', WITH_STANDBY, (scene) => {
  const [primary, , , standby] = scene.roles
  const [replicated, unsent, script] = [0, 1, 2].map(() => scene.connect(standby!))
  cutRepliesToStandby(scene)
  replicated!.send('INCR replicated')
  scene.runFor(20)
  scene.mesh.world.pause(scene.mesh.addresses[primary]!)
  unsent!.send('INCR unsent')
  script!.send(['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'script'])
  scene.runFor(20)
  scene.mesh.crash(primary, false)
  assert.deepEqual([replicated!.take(), unsent!.take(), script!.take()], [':1', ':1', ':1'])
  assert.equal(scene.call(standby!, 'MGET replicated unsent script'), '["1", "1", "1"]')
  const counts = ['delivered', 'resent', 'unknown'].map((outcome) =>
    scene.statAt(standby!, `mesh_lost_replies_${outcome}`),
  )
  // The standby's own writer has one more request in flight.
  const expected = scene.isLoaded
    ? [
        [2, 2, 0],
        [1, 3, 0],
      ]
    : [[1, 2, 0]]
  assert.ok(
    expected.some((each) => isDeepStrictEqual(each, counts)),
    counts.join(),
  )
  scene.assertNothingLost(standby!)
})

testIdleAndLoaded(
  'a write that two primaries have died with is not sent to a third',
  { size: 6, replicationFactor: 5 },
  (scene) => {
    const standby = scene.roles.at(-1)!
    const client = scene.connect(standby)
    let victimCount = 0
    // The write kills every node that runs it, before that can replicate it.
    for (const number of scene.roles) {
      const { addresses, world } = scene.mesh
      const { logWriter } = scene.nodeAt(number).mesh.replication
      const propose = logWriter.propose.bind(logWriter)
      logWriter.propose = () => {
        const batch = logWriter.soleBatch
        if (!batch?.effects.copy().includes('poison')) return propose()
        batch.effects.clear()
        batch.receipts.clear()
        victimCount++
        scene.mesh.isolate(addresses[number]!, true)
        world.at(world.nowMs, () => scene.mesh.crash(number, false))
      }
    }
    client.send('SET poison 1')
    scene.runUntil('the client has an outcome', () => client.replies.length > 0 || client.state.isClosed)
    // Under load, the third primary may have had entries that the second lacked. Its sync has then left it no log to search.
    const wasSynced = scene.isLoaded && scene.shardAt(scene.primary).state.log.baseIndex > 0
    assert.match(client.replies[0] ?? 'closed', wasSynced ? /^(-TRYAGAIN|-TIMEOUT|closed)/ : /^-TRYAGAIN/)
    scene.assertNothingLost(standby)
    assert.equal(victimCount, 2)
  },
)

test('a write whose reply is too long for its receipt has an unknown outcome, and is not repeated', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  client.call(['RPUSH', 'list', 'x'.repeat(70_000), 'second'])
  cutRepliesToStandby(scene)
  client.send('LPOP list')
  crashPrimarySoon(scene)
  assertUnknownOutcome(scene, client)
  assert.equal(scene.call(standby, 'LRANGE list 0 -1'), '["second"]')
})

test('a write whose entry has been trimmed has an unknown outcome, and is not repeated', () => {
  const scene = new Scene({ ...WITH_STANDBY, limits: { logBytes: 2000 } })
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  cutRepliesToStandby(scene)
  client.send('INCR counter')
  scene.runFor(5)
  scene.fill('key', 600)
  crashPrimarySoon(scene)
  assertUnknownOutcome(scene, client)
  assert.equal(scene.call(standby, 'GET counter'), '"1"')
})

test('a write that changed nothing is refused rather than repeated after a later write of its connection', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  cutRepliesToStandby(scene)
  client.send('DEL key')
  client.send('SET key value')
  crashPrimarySoon(scene)
  assert.match(client.take(), /^-TRYAGAIN/)
  assert.equal(client.take(), '+OK')
  assert.equal(scene.call(standby, 'GET key'), '"value"')
})

for (const fate of ['stays down', 'restarts']) {
  test(`a blocking pop that was served in a partition returns its element if its primary then dies and ${fate}`, () => {
    const scene = new Scene()
    const [primary, replica] = scene.roles
    const address = scene.mesh.addresses[replica]!
    const client = scene.connect(replica)
    client.send('BLPOP queue 0.8')
    scene.runFor(100)
    scene.mesh.isolate(address, true)
    assert.equal(scene.call(primary, 'RPUSH queue job'), ':1')
    scene.runFor(2000)
    scene.mesh.crash(primary, false)
    if (fate === 'restarts') scene.mesh.start(primary)
    scene.mesh.isolate(address, false)
    assert.equal(client.take(), '["queue", "job"]')
  })
}

/** The primary gets the requests that `send` sends, but runs none of them. */
function loseWithPrimary(scene: Scene, send: () => void): void {
  const { primary } = scene
  scene.mesh.world.pause(scene.mesh.addresses[primary]!)
  send()
  scene.runFor(20)
  scene.mesh.crash(primary, false)
}

const FAULTS = {
  'is killed': crashPrimarySoon,
  freezes: (scene: Scene) => {
    const address = scene.mesh.addresses[scene.primary]!
    scene.runFor(20)
    scene.mesh.world.pause(address)
  },
}

for (const [fault, inject] of Object.entries(FAULTS)) {
  testIdleAndLoaded(
    `clients that have been blocked for a minute notice nothing if the primary ${fault}`,
    WITH_STANDBY,
    (scene) => {
      const [primary, replica, , standby] = scene.roles
      const [served, waiting] = [scene.connect(standby!), scene.connect(replica)]
      served.send('BLMOVE first done LEFT RIGHT 0')
      waiting.send('BLMOVE second done LEFT RIGHT 0')
      // The log is trimmed far past the point at which they blocked.
      for (let round = 0; round < 4; round++) {
        scene.call(primary, 'INCR other')
        scene.runFor(scene.isLoaded ? 3500 : 15_000)
      }
      cutRepliesToStandby(scene)
      scene.call(primary, 'RPUSH first a b')
      inject(scene)
      assert.equal(served.take(), '"a"')
      scene.call(standby!, 'RPUSH second c')
      assert.equal(waiting.take(), '"c"')
      assert.equal(scene.call(standby!, 'LRANGE done 0 -1'), '["a", "c"]')
    },
  )
}

test('a blocked client notices nothing although the log turns over several times a second', () => {
  const scene = new Scene({ ...WITH_STANDBY, limits: { logBytes: 60_000 } })
  const [primary, replica] = scene.roles
  const client = scene.connect(replica)
  client.send('BLPOP queue 0')
  for (let round = 0; round < 24; round++) {
    scene.call(primary, ['SET', 'key', 'x'.repeat(8000)])
    scene.runFor(50)
  }
  crashPrimarySoon(scene)
  scene.call(replica, 'RPUSH queue job')
  assert.equal(client.take(), '["queue", "job"]')
})

test('clients notice nothing although the log of the successor begins with a sync that has just ended', () => {
  const scene = new Scene({ ...WITH_STANDBY, isLoaded: true })
  const [, successor, , standby] = scene.roles
  const [blocked, client] = [scene.connect(standby!), scene.connect(standby!)]
  blocked.send('BLPOP queue 0')
  const { host } = scene.nodeAt(successor).mesh.replication
  host.renew()
  scene.runUntil(
    'the sync has ended',
    () => host.shards.sole?.state.isVoter === true && host.shards.sole.state.isWhole,
  )
  scene.runFor(150)
  for (const writer of scene.writers) writer.isStopped = true
  scene.runFor(20)
  // Otherwise the other survivor could win the election.
  ignoreMessages(scene.nodeAt(successor), ({ type }) => type === 'vote-request')
  loseWithPrimary(scene, () => client.send('RPUSH queue job'))
  assert.deepEqual([client.take(), blocked.take()], [':1', '["queue", "job"]'])
  assert.equal(scene.primary, successor)
})

test('a blocked client outlasts a long series of failovers', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const { addresses, world } = scene.mesh
  const client = scene.connect(standby)
  client.send('BLPOP queue 0')
  for (const endMs = world.nowMs + 12_000; world.nowMs < endMs;) {
    const { primary } = scene
    world.pause(addresses[primary]!)
    scene.awaitService(standby)
    world.resume(addresses[primary]!)
    scene.runFor(1000)
  }
  scene.call(standby, 'RPUSH queue job')
  assert.equal(client.take(), '["queue", "job"]')
})

test('a write that an edge node sends between two notices of a primary can be resolved too', () => {
  const scene = new Scene()
  const { primary } = scene
  const edges = new EdgeNodes(scene.mesh, 1)
  scene.runUntil('the edge node is ready', () => edges.areStable)
  scene.call(primary, 'INCR counter')
  scene.runFor(1500)
  const { replication, pool } = edges.nodes[0]!.mesh
  const [before, between] = [newMark(), newMark()]
  replication.receipts.markCommit(before, 0)
  const { id } = scene.nodeAt(primary).mesh.settings
  scene.mesh.crash(primary, false)
  scene.runUntil('the link is down', () => !pool.isUp(id))
  replication.receipts.markCommit(between, 0)
  assert.ok(before.index > 0)
  assert.deepEqual(between, before)
})

test('a blocking pop that only the dead primary has served goes on waiting', () => {
  const scene = new Scene(WITH_STANDBY)
  const [primary, replica, other, standby] = scene.roles
  const { addresses, world } = scene.mesh
  const [client, producer] = [scene.connect(standby!), scene.connect(primary)]
  client.send('BLPOP queue 0')
  scene.runFor(100)
  for (const number of [replica, other]) world.cut(addresses[primary]!, addresses[number]!)
  producer.send('RPUSH queue lost')
  crashPrimarySoon(scene)
  scene.call(standby!, 'RPUSH queue job')
  assert.equal(client.take(), '["queue", "job"]')
})

test('a deposed primary does not put back an element that a client got from its successor', () => {
  const scene = new Scene(WITH_STANDBY)
  const [primary, replica, , standby] = scene.roles
  const { addresses, world } = scene.mesh
  const client = scene.connect(standby!)
  client.send('BLPOP queue 0')
  scene.runFor(100)
  cutRepliesToStandby(scene)
  scene.call(primary, 'RPUSH queue job')
  FAULTS.freezes(scene)
  assert.equal(client.take(), '["queue", "job"]')
  scene.mesh.crash(standby!, false)
  world.heal()
  world.resume(addresses[primary]!)
  scene.runFor(10_000)
  assert.equal(scene.call(replica, 'LLEN queue'), ':0')
})

test('transactions and multi-key computations are sent again', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const [transaction, union] = [scene.connect(standby), scene.connect(standby)]
  for (const request of ['SADD a 1', 'SADD b 2', 'MULTI', 'INCR n', 'SUNIONSTORE c a b', 'PUBLISH news x'])
    transaction.call(request)
  loseWithPrimary(scene, () => {
    transaction.send('EXEC')
    union.send('SUNIONSTORE d a b')
  })
  assert.deepEqual([transaction.take(), union.take()], ['[:1, :2, :0]', ':2'])
})

const INCREMENT = "redis.call('INCR', 'n') redis.call('PUBLISH', 'news', 'x')"
const script = (body: string): string[] => ['EVAL', `${INCREMENT} ${body}`, '0']

test('a script that flushes and writes much is sent again, and runs once', () => {
  const scene = new Scene(WITH_STANDBY)
  const client = scene.connect(scene.roles[3]!)
  client.call('SET old 1')
  const refill = "redis.call('FLUSHDB') for i = 1, 20 do redis.call('SETRANGE', 'large' .. i, 2^20, 'x') end"
  loseWithPrimary(scene, () => client.send(['EVAL', `${refill} return redis.call('INCR', 'n')`, '0']))
  assert.equal(client.take(), ':1')
  assert.deepEqual(['EXISTS old', 'DBSIZE'].map(client.call), [':0', ':21'])
})

test('the replies to earlier pops do not crowd out those that are in doubt', () => {
  const scene = new Scene(WITH_STANDBY)
  const [primary, , , standby] = scene.roles
  const [idle, worker, writer] = [0, 1, 2].map(() => scene.connect(standby!))
  const jobs = Array.from({ length: 81 }, (_, number) => String(number).padEnd(60_000))
  scene.call(primary, ['RPUSH', 'queue', ...jobs])
  // The marks of the standby stay before all pops.
  const { descriptor, log } = scene.shardAt(primary).state
  const first = { shardId: descriptor.id, slots: descriptor.slots, index: log.commitIndex }
  scene.nodeAt(standby!).mesh.replication.receipts.markCommit = (mark) => Object.assign(mark, first)
  scene.nodeAt(primary).mesh.routing.blockingRequests.served.onTick = () => {}
  idle!.send('BLPOP nothing 0')
  for (let count = 0; count < 80; count++) worker!.call('BLPOP queue 0')
  cutRepliesToStandby(scene)
  worker!.send('BLPOP queue 0')
  writer!.send('INCR counter')
  crashPrimarySoon(scene)
  assert.match(worker!.take(), /^\["queue", "80 /)
  assert.equal(writer!.take(), ':1')
})

test('a script is sent again to a primary without replicas', () => {
  const scene = new Scene({ size: 2, replicationFactor: 1, directives: { appendonly: 'yes' } })
  const [primary, standby] = scene.roles
  const client = scene.connect(standby)
  loseWithPrimary(scene, () => client.send(script('')))
  scene.mesh.start(primary)
  assert.equal(client.take(), '(nil)')
  assert.equal(client.call('GET n'), '"1"')
})

test('a script at level ONE is sent again, because its messages are in the log too', () => {
  const scene = new Scene(WITH_STANDBY)
  const client = scene.connect(scene.roles[3]!)
  client.call('MESH CONSISTENCY WRITE ONE')
  loseWithPrimary(scene, () => client.send(script('')))
  assert.equal(client.take(), '(nil)')
  assert.equal(client.call('GET n'), '"1"')
})

for (const [name, requests] of Object.entries({
  'a transaction that only publishes': ['MULTI', 'PUBLISH news x', 'EXEC'],
  'a transaction that changes the functions': ['MULTI', 'INCR n', 'FUNCTION FLUSH', 'EXEC'],
})) {
  test(`${name} may have effects outside the log, and is not sent again`, () => {
    const scene = new Scene(WITH_STANDBY)
    const client = scene.connect(scene.roles[3]!)
    for (const request of requests.slice(0, -1)) assert.match(client.call(request), /^\+/)
    loseWithPrimary(scene, () => client.send(requests.at(-1)!))
    assertUnknownOutcome(scene, client)
  })
}

testIdleAndLoaded(
  'a client that publishes and writes on one connection gets the reply to every write that has run',
  WITH_STANDBY,
  (scene) => {
    const standby = scene.roles[3]!
    const client = scene.connect(standby)
    assert.equal(client.call('PUBLISH news registered'), ':0')
    cutRepliesToStandby(scene)
    for (const request of ['PUBLISH news 1', 'INCR n', 'SPUBLISH news 2', 'INCR n', 'PUBLISH news 3']) {
      client.send(request)
      scene.runFor(3)
    }
    crashPrimarySoon(scene)
    scene.runUntil('the client has all outcomes', () => client.replies.length === 5 || client.state.isClosed)
    // Only the last request can be in doubt, so a client that resends it repeats no write.
    assert.deepEqual(client.replies.slice(0, 4), [':0', ':1', ':0', ':2'])
    assert.equal(scene.call(standby, 'GET n'), '"2"')
  },
)

test('a connection that is closed for an unknown outcome gets no error for the writes that it may send again', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  loseWithPrimary(scene, () => client.write(Buffer.from('INCR n\r\nPUBLISH news x\r\nINCR n\r\n')))
  scene.runUntil('the connection is closed', () => client.state.isClosed)
  assert.deepEqual(client.replies, [])
  assert.equal(scene.call(standby, 'GET n'), '(nil)')
})

/** Clients at all other nodes alternate between PUBLISH and a write. `round` selects their pace, and the moment of the fault. */
function assertPublishersGetAllReplies(scene: Scene, inject: (scene: Scene) => void, round: number): void {
  const writes = [(key: string) => `RPUSH ${key} x`, (key: string) => `BLMOVE source ${key} LEFT LEFT 0`]
  const [, ...healthy] = scene.roles
  scene.call(scene.primary, ['RPUSH', 'source', ...Array<string>(3000).fill('x')])
  const publishers = healthy.flatMap((number) =>
    writes.map((write, at) => ({ client: scene.connect(number), key: `list${number}:${at}`, write })),
  )
  const { world } = scene.mesh
  for (let step = 0; step < 200; step++)
    world.at(world.nowMs + step * (1 + round), () => {
      for (const { client, key, write } of publishers)
        if (!client.state.isClosed) client.write(Buffer.from(`PUBLISH news x\r\n${write(key)}\r\n`))
    })
  scene.runFor(10 + round / 3)
  inject(scene)
  scene.runUntil('the clients have all outcomes', () =>
    publishers.every(({ client }) => client.state.isClosed || client.replies.length === 400),
  )
  scene.runFor(1000)
  for (const { client, key } of publishers) {
    const answered = client.replies.filter((reply, at) => at % 2 === 1 && !reply.startsWith('-'))
    assert.ok(answered.length > 0, `no write to ${key} succeeded in round ${round}`)
    assert.equal(scene.call(healthy[0]!, `LLEN ${key}`), `:${answered.length}`, `${key} in round ${round}`)
  }
}

/** A client of the standby keeps writing keys that expire, and more of them than fit. Keys without a TTL are not evicted. */
function sceneWithFullCache(): Scene {
  const directives = { maxmemory: '2mb', 'maxmemory-policy': 'volatile-lru' }
  const scene = new Scene({ ...WITH_STANDBY, directives })
  const client = scene.connect(scene.roles[3]!)
  const { world } = scene.mesh
  const value = 'v'.repeat(20_000)
  for (let step = 0; step < 1000; step++)
    world.at(world.nowMs + step, () => {
      if (!client.state.isClosed)
        client.send(['SET', `cached:${step}`, value, 'PX', `${10 + (step % 50) * 10}`])
    })
  scene.runFor(400)
  const stats = scene.call(scene.primary, 'INFO stats')
  assert.match(stats, /evicted_keys:[1-9]/)
  assert.match(stats, /expired_keys:[1-9]/)
  return scene
}

for (const [name, inject] of Object.entries(FAULTS)) {
  test(`no write of a publisher runs without a reply, at whichever moment the primary ${name}`, () => {
    for (let round = 0; round < 6; round++)
      assertPublishersGetAllReplies(new Scene(WITH_STANDBY), inject, round)
  })

  test(`no write of a publisher runs without a reply when the primary of a full, expiring cache ${name}`, () => {
    for (let round = 0; round < 6; round++) assertPublishersGetAllReplies(sceneWithFullCache(), inject, round)
  })
}

test('a PUBLISH gets a receipt while writes are paused', () => {
  const scene = new Scene({ ...WITH_STANDBY, limits: { logBytes: 1000 } })
  const [primary, replica, other, standby] = scene.roles
  const { addresses, world } = scene.mesh
  const { replication, roles } = scene.nodeAt(primary).mesh
  const client = scene.connect(standby!)
  assert.equal(client.call('PUBLISH news registered'), ':0')
  for (const number of [replica, other]) world.pause(addresses[number]!)
  scene.connect(primary).send(['SET', 'large', 'v'.repeat(2000)])
  scene.runFor(10)
  const { out } = replication.logWriter.soleBatch!.receipts
  assert.ok(roles.isWritePaused(0) && out.length === 0)
  assert.equal(client.call('PUBLISH news x'), ':0')
  assert.ok(out.length > 0)
})

test('the receipts of messages take few log entries and little memory while nothing is written', () => {
  const scene = new Scene(WITH_STANDBY)
  const { logWriter } = scene.nodeAt(scene.primary).mesh.replication
  const client = scene.connect(scene.roles[3]!)
  const indexBefore = logWriter.lastIndex
  for (let count = 0; count < 3000; count++) {
    assert.equal(client.call('PUBLISH news x'), ':0')
    assert.ok(logWriter.soleBatch!.receipts.out.length < 1.01 * WAITING_RECEIPT_BYTES_MAX)
  }
  const entryCount = logWriter.lastIndex - indexBefore
  assert.ok(entryCount > 0 && entryCount < 10, `${entryCount} entries`)
})

test('deferred writes run exactly once, and in order, at whichever moment the primary dies', () => {
  // A busy primary defers requests by time, which does not pass within a simulated event. These limits defer them by size.
  const onNode = ({ mesh }: DataNode): void => {
    Object.assign(mesh.routing.forwardProtocol.backlog.limits, { replyBytes: 1 })
    Object.assign(mesh.forwards.fetcher.limits, { chunkBytesMin: 8, chunkBytesMax: 8 })
  }
  const scene = new Scene({ ...WITH_STANDBY, onNode })
  const counts = ['1', '2', '3', '4', '5', '6']
  for (let round = 0; round < 16; round++) {
    const [primary, , , standby] = scene.roles
    const client = scene.connect(standby!)
    client.write(Buffer.from(`INCR counter${round}\r\n`.repeat(counts.length)))
    scene.runFor(round / 2)
    scene.mesh.crash(primary, false)
    scene.runUntil(
      'all have an outcome',
      () => client.replies.length === counts.length || client.state.isClosed,
    )
    assert.deepEqual(
      client.replies,
      counts.map((count) => `:${count}`),
      `after ${round / 2} ms`,
    )
    assert.equal(scene.call(standby!, `GET counter${round}`), '"6"')
    assert.ok(round < 8 || scene.nodeAt(standby!).mesh.forwards.fetcher.counters.fetched > 0)
    scene.mesh.start(primary)
    scene.assertHealed()
  }
})
