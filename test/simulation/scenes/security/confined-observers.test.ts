/*
 * A user who is confined to one database learns nothing about the keys of another by watching: through tracking, keyspace
 * notifications, reply caches or the administrative views. confined-commands.test.ts covers the replies to its commands.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { connect, createClientFixture } from '../../fixtures/client-fixture.ts'
import { runUntil } from '../../harness/data-helpers.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'

type Client = ReturnType<typeof connect>

const PLACES = ['the primary', 'a replica', 'an edge node', 'a node with an edge key'] as const
const ADMIN_VIEWS = ['MONITOR', 'SLOWLOG GET', 'CLIENT LIST', 'ACL LOG']

/** `shop` is confined to database 3, although it has been granted the views. `bank` uses database 0, and `peer` database 3. */
function createScenario(place: (typeof PLACES)[number]) {
  const { at, mesh, other, primary, replica } = createClientFixture(() => ({
    'mesh-secret': 'a secret of the simulated mesh',
    'notify-keyspace-events': 'KEA',
    'max-staleness': '60000',
  }))
  const [bank, peer] = [at(other), at(other)]
  peer.call('SELECT 3')
  const views = '+monitor +slowlog +client|list +acl|log'
  assert.equal(bank.call(`ACL SETUSER shop on >secret db=3 ~* &* +@all -@admin ${views}`), '+OK')
  const startEdge = (user?: string): DataNode => {
    const edges = new EdgeNodes(mesh, 1, user)
    runUntil(mesh, 'the edge node serves', () => edges.areStable)
    return edges.nodes[0]!
  }
  const node = {
    'the primary': () => mesh.nodes[primary]!,
    'a replica': () => mesh.nodes[replica]!,
    'an edge node': () => startEdge(),
    'a node with an edge key': () => startEdge('shop'),
  }[place]()
  /** Logs in with RESP3, and sends these requests. */
  const shop = (...requests: string[]): Client => {
    const client = connect(mesh, node)
    for (const request of ['HELLO 3 AUTH shop secret', ...requests])
      assert.doesNotMatch(client.call(request), /^-/, request)
    return client
  }
  /** The messages that have reached a client since the last call. */
  const messagesOf = ({ replies }: Client): string => {
    mesh.world.runFor(200)
    return replies.splice(0).join('\n')
  }
  return { bank, mesh, messagesOf, node, peer, shop }
}

for (const place of PLACES) {
  test(`a confined user is told only of changes in its own database: ${place}`, () => {
    const { bank, messagesOf, peer, shop } = createScenario(place)
    const target = shop()
    shop(`CLIENT TRACKING ON BCAST REDIRECT ${target.call('CLIENT ID').slice(1)}`)
    const clients = [shop('CLIENT TRACKING ON', 'GET same'), shop('CLIENT TRACKING ON BCAST'), target]
    bank.call('MSET same 1 vault 1')
    bank.call('SET vault 1 PX 10')
    assert.deepEqual(clients.map(messagesOf), ['', '', ''])
    // The write to the other database has not used up the entry of the key.
    peer.call('SET same 1')
    for (const client of clients) assert.match(messagesOf(client), /^[^\n]*invalidate\W*same\W*$/)
  })

  test(`a confined user receives only the notifications of its own database: ${place}`, () => {
    const { bank, messagesOf, peer, shop } = createScenario(place)
    const clients = [shop('PSUBSCRIBE *'), shop('PSUBSCRIBE __keyspace@*', 'PSUBSCRIBE __keyevent@*__:set')]
    // Long messages take another path.
    for (const name of ['vault', 'vault'.repeat(20_000)]) bank.call(`SET ${name} 1`)
    peer.call('SET cart 1')
    for (const messages of clients.map(messagesOf)) {
      assert.match(messages, /__keyspace@3__:cart.*\n.*__keyevent@3__:set/)
      assert.doesNotMatch(messages, /vault|@0__/)
    }
    bank.call('PUBLISH news shared')
    assert.match(messagesOf(clients[0]!), /shared/)
  })

  test(`a confined user can neither use nor list the channels of another database: ${place}`, () => {
    const { bank, messagesOf, peer, shop } = createScenario(place)
    bank.call('SUBSCRIBE __keyspace@0__:vault')
    peer.call('SUBSCRIBE __keyspace@3__:cart')
    messagesOf(peer)
    const client = shop()
    for (const request of [
      'SUBSCRIBE __keyevent@0__:expired',
      'PSUBSCRIBE __keyspace@0__:*',
      'PUBLISH __keyspace@0__:vault del',
      'PUBLISH __keyspace@35__:vault del',
      'PUBLISH __keyevent@x__:del vault',
    ])
      assert.match(client.call(request), /^-NOPERM/, request)
    const run = (call: string): string => client.call(['EVAL', `return redis.call(${call})`, '0'])
    assert.match(run("'PUBLISH', '__keyspace@0__:vault', 'del'"), /No permissions/)
    for (const channels of [client.call('PUBSUB CHANNELS'), run("'PUBSUB', 'CHANNELS'")])
      assert.match(channels, /^\W*__keyspace@3__:cart\W*$/)
    assert.match(client.call('PUBSUB NUMSUB __keyspace@0__:vault __keyspace@3__:cart'), /vault\W+0.*cart\W+1/)
    assert.equal(messagesOf(bank), '')
  })

  test(`a confined user is refused the views of other clients, even if a rule grants them: ${place}`, () => {
    const client = createScenario(place).shop()
    for (const request of ADMIN_VIEWS) assert.match(client.call(request), /^-NOPERM/, request)
  })
}

for (const place of ['a replica', 'an edge node'] as const)
  test(`the reply cache of ${place} keeps the databases apart, and serves no revoked one`, () => {
    const { bank, mesh, messagesOf, node, peer, shop } = createScenario(place)
    bank.call('SET same of-the-bank')
    peer.call('SET same of-the-shop')
    const [client, neighbor] = [shop(), connect(mesh, node)]
    for (let round = 0; round < 3; round++) {
      assert.match(neighbor.call('GET same'), /of-the-bank/)
      assert.match(client.call('GET same'), /of-the-shop/)
      messagesOf(client)
    }
    assert.ok(node.mesh.routing.replyCache.stats().hits >= 2)
    bank.call('ACL SETUSER shop db=4')
    messagesOf(client)
    assert.match(client.call('GET same'), /^-NOPERM/)
  })

test('a node with the edge key of a confined user is sent no key name of another database', (context) => {
  const { bank, messagesOf, node, peer, shop } = createScenario('a node with an edge key')
  const { channels, tracking } = node.node.state
  const client = shop('CLIENT TRACKING ON BCAST', 'PSUBSCRIBE *', 'GET same', 'HGET hash field')
  const changes = context.mock.method(tracking, 'onChanged').mock
  const events = context.mock.method(channels, 'publish').mock
  const received = () => ({
    names: changes.calls.map(({ arguments: [, name] }) => name),
    events: events.calls.map(({ arguments: [channel] }) => channel).filter((name) => /keyspace/.test(name)),
    channels: [...channels.remote.byName.channel.keys()],
    cacheInvalidations: node.mesh.routing.replyCache.stats().invalidations,
  })
  for (const request of ['SET same 1', 'HSET hash field 1', 'SUBSCRIBE __keyspace@0__:vault'])
    bank.call(request)
  messagesOf(client)
  assert.deepEqual(received(), { names: [], events: [], channels: [], cacheInvalidations: 0 })

  for (const request of ['SET same 1', 'HSET hash field 1', 'SUBSCRIBE __keyspace@3__:cart'])
    peer.call(request)
  messagesOf(client)
  assert.deepEqual(received(), {
    names: ['same', 'hash'],
    events: ['__keyspace@3__:same', '__keyspace@3__:hash'],
    channels: ['__keyspace@3__:cart'],
    cacheInvalidations: 2,
  })
})

test('after SWAPDB, a confined user observes the keys that now have the number of its database', () => {
  const { bank, messagesOf, peer, shop } = createScenario('a replica')
  bank.call('SWAPDB 0 3')
  const client = shop('CLIENT TRACKING ON BCAST', 'PSUBSCRIBE __keyspace@*')
  bank.call('SET vault 1')
  assert.equal(messagesOf(client), '')
  peer.call('SET cart 1')
  assert.equal(messagesOf(client).match(/cart/g)?.length, 2)
})

test('a client that loses a database drops its cache, and its subscription to that database ends', () => {
  const { bank, messagesOf, shop } = createScenario('a replica')
  bank.call('ACL SETUSER other on >secret db=4 ~* +@all -@admin')
  const [reader, switcher] = [shop('CLIENT TRACKING ON', 'GET cart'), shop('CLIENT TRACKING ON', 'GET cart')]
  const subscriber = shop('SUBSCRIBE __keyspace@3__:cart')
  switcher.send('AUTH other secret')
  assert.match(messagesOf(switcher), /invalidate.*null/)
  assert.equal(messagesOf(reader), '')
  bank.call('ACL SETUSER shop db=4')
  assert.match(messagesOf(reader), /invalidate.*null/)
  assert.ok(subscriber.state.isClosed)
})

test('a monitor is disconnected when its user becomes confined', () => {
  const { bank, messagesOf, shop } = createScenario('a replica')
  bank.call('ACL SETUSER shop alldbs')
  const monitor = shop('MONITOR')
  bank.call('ACL SETUSER shop db=3')
  bank.call('SET vault 1')
  assert.doesNotMatch(messagesOf(monitor), /vault/)
  assert.ok(monitor.state.isClosed)
})
