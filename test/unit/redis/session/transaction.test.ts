import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { Transaction } from '../../../../src/redis/session/transaction.ts'
import { SessionHarness } from './session-harness.ts'

test('queued requests run at EXEC, each with its own reply', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('MULTI'), '+OK')
  assert.equal(client.request('SET a b'), '+QUEUED')
  client.requestAll('INCR a', 'GET a', 'SELECT 3', 'CLIENT SETNAME bob', 'ECHO hi')
  assert.equal(
    client.request('EXEC'),
    '*6 +OK -ERR value is not an integer or out of range $1 b +OK +OK $2 hi',
  )
  assert.equal(client.session.database, 3)
  assert.equal(client.session.name, 'bob')
  assert.equal(client.request('EXEC'), '-ERR EXEC without MULTI')
})

test('a request that cannot be queued makes EXEC fail; nested MULTI and WATCH do not', () => {
  const client = new SessionHarness().client()
  client.request('MULTI')
  assert.equal(client.request('MULTI'), '-ERR MULTI calls can not be nested')
  assert.equal(client.request('WATCH a'), '-ERR WATCH inside MULTI is not allowed')
  assert.equal(client.request('EXEC'), '*0')
  client.requestAll('MULTI', 'FOO', 'SET a 1')
  assert.equal(client.request('EXEC'), '-EXECABORT Transaction discarded because of previous errors.')
  assert.equal(client.request('GET a'), '$-1')
})

test('DISCARD drops the queue and the watches', () => {
  const world = new SessionHarness()
  const [client, other] = [world.client(), world.client()]
  assert.equal(client.request('DISCARD'), '-ERR DISCARD without MULTI')
  client.requestAll('WATCH k', 'MULTI', 'SET a 1')
  other.request('SET k 1')
  assert.equal(client.request('DISCARD'), '+OK')
  client.requestAll('MULTI', 'PING')
  assert.equal(client.request('EXEC'), '*1 +PONG')
  assert.equal(client.request('GET a'), '$-1')
})

test('EXEC returns nil if and only if a watched key was changed, by any client', () => {
  const world = new SessionHarness()
  const [client, other] = [world.client(), world.client()]
  client.requestAll('SET k 1', 'WATCH k')
  other.request('SET j 1')
  client.request('MULTI')
  assert.equal(client.request('EXEC'), '*0')
  client.request('WATCH k')
  other.request('SET k 2')
  assert.match(client.request('CLIENT INFO'), / flags=d /)
  client.requestAll('MULTI', 'SET k 3')
  assert.equal(client.request('EXEC'), '*-1')
  assert.equal(client.request('GET k'), '$1 2')
  client.requestAll('HELLO 3', 'WATCH k', 'SET k 4', 'MULTI')
  assert.equal(client.request('EXEC'), '_')
  client.requestAll('WATCH k', 'SET k 5', 'UNWATCH', 'MULTI')
  assert.equal(client.request('EXEC'), '*0')
  assert.equal(world.node.watches.keyCount, 0)
})

test('a watched key that expires counts as changed; one that had expired before does not', () => {
  const world = new SessionHarness()
  const client = world.client()
  client.requestAll('SET k v PX 50', 'WATCH k')
  world.nowMs += 100
  client.request('MULTI')
  assert.equal(client.request('EXEC'), '*-1')
  client.request('SET k v PX 50')
  world.nowMs += 100
  client.requestAll('WATCH k', 'GET k', 'MULTI')
  assert.equal(client.request('EXEC'), '*0')
})

test('watches belong to the logical database: SWAPDB changes keys that exist in either database', () => {
  const world = new SessionHarness()
  const client = world.client()
  client.request('WATCH k')
  world.space.swapDatabases(0, 1)
  world.node.watches.onSwapped(0, 1)
  client.request('MULTI')
  assert.equal(client.request('EXEC'), '*0')
  client.requestAll('SELECT 1', 'SET k 1', 'SELECT 0', 'WATCH k')
  world.space.swapDatabases(0, 1)
  world.node.watches.onSwapped(0, 1)
  client.request('MULTI')
  assert.equal(client.request('EXEC'), '*-1')
  client.requestAll('SELECT 5', 'WATCH k', 'SELECT 0', 'SET k 9', 'MULTI')
  assert.equal(client.request('EXEC'), '*0')
})

test('flushing a database changes the watched keys that exist in it', () => {
  const world = new SessionHarness()
  const client = world.client()
  const { watches } = world.node
  client.request('WATCH k')
  watches.onClearing(-1)
  client.request('MULTI')
  assert.equal(client.request('EXEC'), '*0')
  client.requestAll('SET k 1', 'WATCH k')
  watches.onClearing(1)
  client.request('MULTI')
  assert.equal(client.request('EXEC'), '*0')
  for (const database of [0, -1]) {
    client.request('WATCH k')
    watches.onClearing(database)
    client.request('MULTI')
    assert.equal(client.request('EXEC'), '*-1')
  }
})

test('RESET inside MULTI drops the transaction', () => {
  const client = new SessionHarness().client()
  client.request('MULTI')
  assert.equal(client.request('RESET'), '+RESET')
  assert.equal(client.request('EXEC'), '-ERR EXEC without MULTI')
})

test('a client that kills itself in a transaction gets no further replies', () => {
  const client = new SessionHarness().client()
  client.requestAll('MULTI', 'SET a 1', 'CLIENT KILL TYPE normal SKIPME no', 'SET a 2', 'PING')
  assert.equal(client.request('EXEC'), '*4 +OK :1')
  assert.ok(client.connection.isClosing)
})

test('messages and subscriptions inside a transaction keep the order of its replies', () => {
  const client = new SessionHarness().client()
  client.requestAll('MULTI', 'SUBSCRIBE z', 'SSUBSCRIBE y', 'MONITOR', 'PING')
  assert.equal(
    client.request('EXEC'),
    "*4 *3 $9 subscribe $1 z :1 -ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client " +
      "-ERR MONITOR isn't allowed for DENY BLOCKING client *2 $4 pong $0",
  )
})

test('the queue keeps requests with any bytes unchanged while it grows', () => {
  const transaction = new Transaction(1 << 20, 1)
  const sent: Args[] = []
  for (let i = 0; i < 300; i++) {
    const args = Args.from('SET', Buffer.from([i & 255, 0, 13, 10]), 'x'.repeat(i))
    sent.push(args)
    assert.equal(
      transaction.queue({ flags: i === 200 ? 1 : 2, number: 0, isForwardable: true }, args),
      undefined,
    )
  }
  assert.ok(transaction.hasWrites)
  for (const args of sent) {
    const taken = transaction.next()!.args
    assert.equal(taken.count, 3)
    for (let i = 0; i < 3; i++) assert.deepEqual(taken.copy(i), args.copy(i))
    const raw = taken.bytes.subarray(taken.requestStart, taken.requestEnd)
    assert.deepEqual(raw, args.bytes.subarray(args.requestStart, args.requestEnd))
  }
  assert.equal(transaction.next(), undefined)
})

test('a transaction above the size limit is refused, with an error at EXEC', () => {
  const world = new SessionHarness()
  const client = world.client()
  client.request('MULTI')
  client.request('SET', 'k', 'x'.repeat(1 << 20))
  assert.match(client.request('EXEC'), /^-EXECABORT/)
  const transaction = new Transaction(10000, 1)
  let count = 0
  while (transaction.queue({ flags: 0, number: 0, isForwardable: true }, Args.from('PING')) === undefined)
    count++
  assert.ok(count > 10 && transaction.queuedBytes <= 10000)
})
