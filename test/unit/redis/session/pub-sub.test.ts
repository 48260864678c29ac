import assert from 'node:assert/strict'
import test from 'node:test'
import {
  BEHIND_BYTES,
  SUBSCRIPTION_BYTES_MAX,
  SUBSCRIPTIONS_MAX,
  WAIT_MS_MAX,
} from '../../../../src/redis/session/channels.ts'
import { SessionHarness } from './session-harness.ts'

test('a message reaches the channel and every matching pattern, and PUBLISH returns how many', () => {
  const world = new SessionHarness()
  const [listener, publisher] = [world.client(), world.client()]
  listener.requestAll('SUBSCRIBE news', 'PSUBSCRIBE n* n?ws x*')
  assert.equal(publisher.request('PUBLISH news hi'), ':3')
  assert.equal(
    listener.read(),
    '*3 $7 message $4 news $2 hi *4 $8 pmessage $2 n* $4 news $2 hi *4 $8 pmessage $4 n?ws $4 news $2 hi',
  )
  assert.ok(listener.connection.dirtyCount > 0)
  assert.equal(publisher.request('PUBLISH other hi'), ':0')
})

test('messages published by the node itself reach only subscriptions that name its channels, not the pattern *', () => {
  const world = new SessionHarness()
  const [named, chosen, any] = [world.client(), world.client(), world.client()]
  named.request('SUBSCRIBE __system.a')
  chosen.request('PSUBSCRIBE __system.*')
  any.request('PSUBSCRIBE *')
  const bytes = Buffer.from('x')
  assert.equal(world.node.channels.publish('__system.a', bytes, 0, 1, '__system.'), 2)
  assert.equal(any.read(), '')
  assert.equal(any.request('PING'), '*2 $4 pong $0')
  assert.equal(world.client().request('PUBLISH __system.a x'), ':3', 'clients may publish there as anywhere')
})

test('RESP3 subscribers get pushes and can run any command', () => {
  const world = new SessionHarness()
  const client = world.client()
  client.request('HELLO 3')
  assert.equal(client.request('SUBSCRIBE c'), '>3 $9 subscribe $1 c :1')
  assert.equal(world.client().request('PUBLISH c m'), ':1')
  assert.equal(client.read(), '>3 $7 message $1 c $1 m')
  assert.equal(client.request('PING'), '+PONG')
})

test('a subscribed RESP2 client can only (un)subscribe, PING, QUIT and RESET', () => {
  const world = new SessionHarness()
  const client = world.client()
  assert.equal(
    client.request('SUBSCRIBE a b a'),
    '*3 $9 subscribe $1 a :1 *3 $9 subscribe $1 b :2 *3 $9 subscribe $1 a :2',
  )
  assert.match(client.request('CLIENT LIST'), /^-ERR Can't execute 'client\|list': only \(P\|S\)SUBSCRIBE/)
  assert.equal(client.request('PING'), '*2 $4 pong $0')
  assert.equal(client.request('PING x'), '*2 $4 pong $1 x')
  assert.equal(client.request('UNSUBSCRIBE'), '*3 $11 unsubscribe $1 a :1 *3 $11 unsubscribe $1 b :0')
  assert.equal(client.request('UNSUBSCRIBE'), '*3 $11 unsubscribe $-1 :0')
  assert.equal(client.request('GET a'), '$-1')
})

test('shard channels are separate from channels', () => {
  const world = new SessionHarness()
  const [listener, publisher] = [world.client(), world.client()]
  listener.request('SUBSCRIBE x')
  assert.equal(listener.request('SSUBSCRIBE s t'), '*3 $10 ssubscribe $1 s :1 *3 $10 ssubscribe $1 t :2')
  assert.equal(publisher.request('SPUBLISH s m'), ':1')
  assert.equal(listener.read(), '*3 $8 smessage $1 s $1 m')
  assert.equal(publisher.request('PUBLISH s m'), ':0')
  assert.equal(publisher.request('PUBSUB SHARDNUMSUB s q'), '*4 $1 s :1 $1 q :0')
  assert.equal(publisher.request('PUBSUB SHARDCHANNELS t*'), '*1 $1 t')
  assert.equal(listener.request('SUNSUBSCRIBE'), '*3 $12 sunsubscribe $1 s :1 *3 $12 sunsubscribe $1 t :0')
})

test('PUBSUB returns channels, subscribers and patterns', () => {
  const world = new SessionHarness()
  const [a, b] = [world.client(), world.client()]
  a.requestAll('SUBSCRIBE c d', 'PSUBSCRIBE p*')
  a.session.writer.reset(false)
  b.request('HELLO 3')
  b.requestAll('SUBSCRIBE c', 'PSUBSCRIBE p*')
  assert.equal(b.request('PUBSUB CHANNELS'), '*2 $1 c $1 d')
  assert.equal(b.request('PUBSUB CHANNELS d'), '*1 $1 d')
  assert.equal(b.request('PUBSUB NUMSUB c d x'), '*6 $1 c :2 $1 d :1 $1 x :0')
  assert.equal(b.request('PUBSUB NUMPAT'), ':1')
  assert.match(
    b.request('PUBSUB CHANNELS c d'),
    /^-ERR unknown subcommand or wrong number of arguments for 'CHANNELS'/,
  )
})

test('channel names and messages can contain any bytes', () => {
  const world = new SessionHarness()
  const [listener, publisher] = [world.client(), world.client()]
  const name = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
  listener.request('SUBSCRIBE', name, '__proto__')
  publisher.request('PUBLISH', name, name)
  const sent = listener.session.writer.detach()
  const body = Buffer.concat([Buffer.from('$256\r\n'), name, Buffer.from('\r\n')])
  assert.deepEqual(sent, Buffer.concat([Buffer.from('*3\r\n$7\r\nmessage\r\n'), body, body]))
})

test('a disconnected client gets no messages, and its subscriptions are removed', () => {
  const world = new SessionHarness()
  const client = world.client()
  client.requestAll('SUBSCRIBE a', 'PSUBSCRIBE b*', 'SSUBSCRIBE c')
  assert.ok(client.connection.isListening)
  world.node.channels.forget(client.session)
  const { channels } = world.node
  assert.deepEqual([channels.channelCount, channels.patternCount, channels.shardChannelCount], [0, 0, 0])
  assert.equal(client.session.subscriptions, null)
  assert.equal(client.connection.isListening, false)
})

test('the subscriptions of one client are limited', () => {
  const world = new SessionHarness()
  const { session } = world.client()
  const { channels } = world.node
  channels.subscribe(session, 'channel', 'x'.repeat(1000))
  assert.equal(channels.refusal(session, SUBSCRIPTIONS_MAX - 1, 0), undefined)
  assert.match(channels.refusal(session, SUBSCRIPTIONS_MAX, 0)!, /^ERR too many subscriptions/)
  assert.equal(channels.refusal(session, 1, SUBSCRIPTION_BYTES_MAX - 1000), undefined)
  assert.match(channels.refusal(session, 1, SUBSCRIPTION_BYTES_MAX - 999)!, /^ERR the names .* too long/)
})

test('keyspace events are published on two channels, one per key and one per event, with the logical database', () => {
  const world = new SessionHarness()
  const [listener, writer] = [world.client(), world.client()]
  listener.request('PSUBSCRIBE __*')
  world.setNotifyFlags('KEA')
  writer.requestAll('SELECT 1', 'SET q 1')
  assert.equal(
    listener.read(),
    '*4 $8 pmessage $3 __* $16 __keyspace@1__:q $3 set *4 $8 pmessage $3 __* $18 __keyevent@1__:set $1 q',
  )
  world.setNotifyFlags('E$')
  writer.request('SET q 2')
  assert.equal(listener.read(), '*4 $8 pmessage $3 __* $18 __keyevent@1__:set $1 q')
  world.setNotifyFlags('Kl')
  writer.request('SET q 3')
  assert.equal(listener.read(), '')
})

test('a publisher of long messages waits for a slow subscriber, but at most a second', () => {
  const world = new SessionHarness()
  const [listener, publisher] = [world.client(), world.client()]
  const { slow } = world.node.channels
  const publish = () => publisher.request('PUBLISH', 'c', 'x'.repeat(100_000))
  listener.request('SUBSCRIBE c')
  publish()
  assert.equal(publisher.connection.holdsCount, 0)

  listener.connection.queuedBytes = BEHIND_BYTES
  publish()
  let isCaughtUp = false
  slow.whenCaughtUp(() => (isCaughtUp = true))
  assert.deepEqual([publisher.connection.holdsCount, isCaughtUp], [1, false])
  listener.connection.queuedBytes = BEHIND_BYTES / 2 - 1
  slow.onDrain(listener.session)
  assert.deepEqual([publisher.connection.holdsCount, isCaughtUp], [0, true])

  listener.connection.queuedBytes = BEHIND_BYTES
  publish()
  slow.onTick(0)
  slow.onTick(WAIT_MS_MAX - 1)
  assert.equal(publisher.connection.holdsCount, 1)
  slow.onTick(WAIT_MS_MAX)
  assert.equal(publisher.connection.holdsCount, 0)
  publish()
  assert.equal(publisher.connection.holdsCount, 0, 'it has been waited for')

  slow.forget(listener.session)
  publish()
  assert.equal(publisher.connection.holdsCount, 1)
  world.node.channels.forget(listener.session)
  assert.equal(publisher.connection.holdsCount, 0, 'it has gone')
})
