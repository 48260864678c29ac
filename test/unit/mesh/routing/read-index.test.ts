// Tests the read index, which decides when a command that changed nothing (a quorum read or a no-op write) may reply.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { HarnessClient } from './harness-client.ts'
import type { HarnessNode } from './harness-node.ts'
import { keyOf, MeshHarness, slotOfKey } from './mesh-harness.ts'

const KEY = keyOf(0, 'key')
const SLOT = slotOfKey(KEY)
const OTHER = keyOf(0, 'other')

interface Scenario {
  readonly harness: MeshHarness
  /** The primary of KEY, and the two other owners. */
  readonly primary: HarnessNode
  readonly second: HarnessNode
  readonly third: HarnessNode
  /** A client at the primary with both levels at QUORUM. */
  readonly client: HarnessClient
}

function scenario(...requests: string[]): Scenario {
  const harness = new MeshHarness(3)
  const [primary, second, third] = harness.nodes as [HarnessNode, HarnessNode, HarnessNode]
  const client = primary.client()
  client.session.readLevel = 'quorum'
  for (const request of requests) assert.doesNotMatch(client.request(request), /^-/)
  return { harness, primary, second, third, client }
}

/** Long enough for the primary to repeat a message that was dropped, but too short for a request to time out. */
const RETRY_MS = 1200
const BRIEF_MS = 500

function silence(by: HarnessNode, ...others: readonly HarnessNode[]): void {
  for (const other of others) by.dropsFramesTo.add(other.id)
}

/** The first write of a term at this level waits for its commit. */
function writerAtLevelOne(harness: MeshHarness, primary: HarnessNode): HarnessClient {
  const writer = primary.client()
  writer.session.writeLevel = 'one'
  writer.request(`SET ${OTHER} first`)
  harness.advance(BRIEF_MS)
  return writer
}

/** This node's local value of the key. */
function valueAt({ node }: HarnessNode): string | undefined {
  const ref = node.space.peek(0, Buffer.from(KEY), 0, KEY.length)
  return ref === 0
    ? undefined
    : node.space.entries.valueBuffer(ref).toString('latin1', ...bounds(node.space, ref))
}

function bounds({ entries }: HarnessNode['node']['space'], ref: number): [number, number] {
  const start = entries.valueStart(ref)
  return [start, start + entries.valueLength(ref)]
}

/** Elects the second node and lets it write KEY, without the primary hearing of that. Returns a function that ends its deafness. */
function replacePrimary({ primary, second }: Scenario): () => void {
  const deliverInput = primary.holdInput()
  second.standFor(SLOT)
  assert.equal(second.client().request(`SET ${KEY} new`), '+OK\r\n')
  assert.equal(primary.roles.primaryId(SLOT), primary.id)
  return deliverInput
}

test('the reply to a command that changed nothing waits until a quorum has confirmed the primary', () => {
  const { client, primary, second, harness, third } = scenario(`SADD ${KEY} m`)
  silence(primary, second, third)
  client.send(`SREM ${KEY} other`, `SET ${OTHER} v XX`, `SISMEMBER ${KEY} m`)
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.delete(second.id)
  harness.advance(RETRY_MS)
  assert.equal(client.read(), ':0\r\n$-1\r\n:1\r\n')
})

test('all replies in one event loop iteration share one round, however many keys they read', (context) => {
  const { client, primary } = scenario(`SADD ${KEY} m`)
  const rounds = context.mock.method(primary.replication.host.shards.at(SLOT)!.primary!, 'nextSequence')
  const reads = Array.from({ length: 50 }, (_, i) => `SISMEMBER ${KEY} ${i}`)
  assert.equal(client.request(...reads), ':0\r\n'.repeat(50))
  assert.equal(rounds.mock.callCount(), 2, 'one append for each replica')
  assert.equal(primary.replication.logWriter.waitingCount, 0)
})

test('a round goes at once only to the fastest replica, and the other takes its place if it stalls', () => {
  const { client, harness, primary, second, third } = scenario()
  const delayed = (): HarnessNode[] =>
    [second, third].filter(({ id }) => primary.pool.upLink(id)!.queuedBytes > 0)
  const timeRead = (): number => {
    const startMs = harness.nowMs
    assert.equal(client.request(`GET ${KEY}`), '$-1\r\n')
    return harness.nowMs - startMs
  }
  harness.advance(RETRY_MS)
  assert.deepEqual([timeRead(), timeRead()], [0, 0])
  assert.equal(delayed().length, 1)
  const fastest = delayed()[0] === second ? third : second
  fastest.holdInput()
  assert.deepEqual([timeRead(), timeRead()], [5, 0])
  assert.deepEqual(delayed(), [fastest])
})

test('an error that depends on the data waits for a quorum too', () => {
  const { client, harness, primary, second, third } = scenario(`SADD ${KEY} m`)
  silence(primary, second, third)
  client.send(`INCR ${KEY}`)
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.clear()
  harness.advance(RETRY_MS)
  assert.match(client.read(), /^-WRONGTYPE /)
})

test('at level ONE, commands that changed nothing reply immediately', () => {
  const { client, primary, second, third } = scenario(`SADD ${KEY} m`)
  silence(primary, second, third)
  client.session.readLevel = 'one'
  client.session.writeLevel = 'one'
  client.send(`SISMEMBER ${KEY} m`, `SREM ${KEY} other`, `INCR ${KEY}`)
  assert.match(client.read(), /^:1\r\n:0\r\n-WRONGTYPE /)
})

test('reads in a transaction also wait for a quorum to confirm the primary', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v`)
  silence(primary, second, third)
  client.send('MULTI', `GET ${KEY}`, 'EXEC')
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '+OK\r\n+QUEUED\r\n')
  primary.dropsFramesTo.clear()
  harness.advance(RETRY_MS)
  assert.equal(client.read(), '*1\r\n$1\r\nv\r\n')
})

test('a read at ALL waits for every owner, and is refused while one is unreachable', () => {
  const { client, primary, harness, third } = scenario(`SET ${KEY} v`)
  client.session.readLevel = 'all'
  silence(primary, third)
  client.send(`GET ${KEY}`)
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.clear()
  harness.advance(RETRY_MS)
  assert.equal(client.read(), '$1\r\nv\r\n')
  harness.kill(2)
  assert.match(client.request(`GET ${KEY}`), /^-CLUSTERDOWN /)
})

test('a read without a quorum of votes in time is refused, with nothing changed', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v`)
  silence(primary, second, third)
  client.send(`GET ${KEY}`, `GET ${OTHER}`)
  harness.advance(1500)
  assert.equal(client.read(), '')
  harness.advance(1500)
  assert.match(
    client.read(),
    /^-TRYAGAIN the slot moved to another primary: nothing was changed\r\n$/,
    'the other one runs again',
  )
  harness.settle(() => client.hasReply)
  assert.match(client.read(), /^-CLUSTERDOWN /)
  assert.equal(primary.replication.logWriter.waitingCount, 0)
})

test('a primary that does not know it was deposed serves no reads', () => {
  const all = scenario(`SET ${KEY} old`)
  const { client, harness } = all
  replacePrimary(all)
  client.send(`GET ${KEY}`, 'PING')
  harness.advance(3000)
  assert.match(client.read(), /^-TRYAGAIN .*\r\n\+PONG\r\n$/)
})

test('an acknowledgment sent before the command ran does not count as a vote', () => {
  const { client, harness, primary, second, third } = scenario(`SET ${KEY} old`)
  const deliverAcks = primary.holdInput()
  const writer = primary.client()
  writer.send(`SET ${KEY} own`)
  harness.advance(20)
  silence(primary, second, third)
  client.send(`SET ${KEY} other NX`)
  deliverAcks()
  primary.holdInput()
  harness.advance(BRIEF_MS)
  assert.deepEqual([writer.read(), client.read()], ['+OK\r\n', ''])
})

test('a quorum read returns a value written at level ONE only after a quorum has stored it', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v1`)
  const writer = writerAtLevelOne(harness, primary)
  for (const owner of [second, third]) primary.dropsEntriesTo.add(owner.id)
  assert.equal(writer.request(`SET ${KEY} v2`), '+OK\r\n')
  client.send(`GET ${KEY}`)
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '', 'v2 is nowhere else')
})

test('a write whose entry was lost is sent again before a read returns it', () => {
  const { client, harness, primary, second, third } = scenario(`SET ${KEY} v1`)
  const writer = writerAtLevelOne(harness, primary)
  for (const owner of [second, third]) primary.dropsEntriesTo.add(owner.id)
  assert.equal(writer.request(`SET ${KEY} v2`), '+OK\r\n')
  primary.dropsEntriesTo.clear()
  assert.equal(client.request(`GET ${KEY}`), '$2\r\nv2\r\n')
  assert.ok([second, third].some((owner) => valueAt(owner) === 'v2'))
})

for (const [change, request, reply] of [
  ['value', `SET ${KEY} v2`, '$2\r\nv2\r\n'],
  ['deletion', `DEL ${KEY}`, '$-1\r\n'],
] as const) {
  test(`a new primary reveals a ${change} of an earlier term only after committing it`, () => {
    const { harness, primary, second, third } = scenario(`SET ${KEY} v1`)
    primary.dropsEntriesTo.add(third.id)
    primary.client().request(request)
    second.dropsEntriesTo.add(third.id)
    harness.kill(0)
    const client = second.client()
    client.session.readLevel = 'quorum'
    client.send(`GET ${KEY}`)
    harness.advance(BRIEF_MS)
    assert.deepEqual([client.read(), valueAt(third)], ['', 'v1'])
    second.dropsEntriesTo.clear()
    harness.settle(() => client.hasReply)
    assert.deepEqual([client.read(), valueAt(third)], [reply, valueAt(second)])
  })
}

test('a read reports a key as expired only once a quorum has its expiry', () => {
  const { client, harness, primary, second, third } = scenario(`SET ${KEY} v PX 5000`)
  primary.skewMs = 60_000
  for (const owner of [second, third]) primary.dropsEntriesTo.add(owner.id)
  client.send(`GET ${KEY}`)
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '')
  primary.dropsEntriesTo.clear()
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '$-1\r\n')
  assert.ok([second, third].some((owner) => valueAt(owner) === undefined))
})

test('votes are counted only in the term in which the command ran', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v`)
  silence(primary, second, third)
  client.send(`GET ${KEY}`, 'PING')
  harness.advance(100)
  primary.dropsFramesTo.clear()
  primary.standFor(SLOT)
  harness.advance(3000)
  assert.match(client.read(), /^-TRYAGAIN .*\r\n\+PONG\r\n$/)
})

test('a command does not run again if its client has written after it', () => {
  const all = scenario(`SET ${KEY} old`)
  const { client, harness } = all
  const reconnect = replacePrimary(all)
  client.send(`GET ${KEY}`, `SET ${KEY} later`, `GET ${KEY}`)
  reconnect()
  harness.advance(5000)
  const [first] = client.read().split('\r\n')
  assert.match(first!, /^-TRYAGAIN /)
})

test('a command is rerun on the new primary if its client has sent nothing since, whichever node the client uses', () => {
  const local = scenario(`SET ${KEY} old`)
  const reconnect = replacePrimary(local)
  local.client.send(`GET ${KEY}`)
  reconnect()
  local.harness.settle(() => local.client.hasReply)
  assert.equal(local.client.read(), '$3\r\nnew\r\n')

  const { harness, primary, second, third } = scenario(`SET ${KEY} old`)
  const client = third.client()
  client.session.readLevel = 'all'
  silence(primary, second)
  client.send(`GET ${KEY}`)
  harness.advance(100)
  assert.equal(client.hasReply, false)
  second.standFor(SLOT)
  second.client().send(`SET ${KEY} new`)
  primary.dropsFramesTo.clear()
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '$3\r\nnew\r\n')
})

test('a read over the keys of several primaries waits for votes', () => {
  const remote = keyOf(1, 'set')
  const { client, primary, harness, third } = scenario(`SADD ${KEY} 1 2`, `SADD ${remote} 2 3`)
  assert.equal(client.request(`SINTERCARD 2 ${KEY} ${remote}`), ':1\r\n')
  client.session.readLevel = 'all'
  silence(primary, third)
  client.send(`SINTERCARD 2 ${KEY} ${remote}`)
  harness.advance(BRIEF_MS)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.clear()
  harness.advance(RETRY_MS)
  assert.equal(client.read(), ':1\r\n')
})
