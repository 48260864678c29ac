/*
 * Tests MULTI, WATCH and EXEC on keys that are not on the coordinator.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { Parking } from '../../../../src/mesh/routing/forwarding/parking.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import { ReplyPlaceholder } from '../../../../src/redis/session/reply-placeholder.ts'
import { keyOf, MeshHarness, slotOfKey } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key'))
const B2 = `{${B}}other`
const CURE = 'give the keys a common {tag} or a key-groups rule, or run hypercache placement single-primary'
const cross = (other: string): string =>
  `CROSSSLOT Keys in request don't hash to the same slot ('${A}' and '${other}'): ${CURE}\r\n`
const aborted = (other: string): string =>
  `-${cross(other)}-EXECABORT Transaction discarded because of: ${cross(other)}`

test('a transaction runs at the primary of its keys, and returns one reply', () => {
  const harness = new MeshHarness(3)
  for (const node of harness.nodes) {
    const client = node.client()
    client.request(`DEL ${B} ${B2}`)
    assert.equal(
      client.request('MULTI', `SET ${B} 1`, `INCR ${B2}`, `GET ${B}`, `HGET ${B} f`, 'EXEC', `GET ${B2}`),
      '+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n' +
        '*4\r\n+OK\r\n:1\r\n$1\r\n1\r\n-WRONGTYPE Operation against a key holding the wrong kind of value\r\n' +
        '$1\r\n1\r\n',
    )
  }
})

test('keys of several nodes are refused when they are queued, and EXEC discards the transaction', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(
    client.request('MULTI', `SET ${A} 1`, `SET ${B} 1`, 'EXEC', `EXISTS ${A}`),
    `+OK\r\n+QUEUED\r\n${aborted(B!)}:0\r\n`,
  )
  assert.equal(client.request('MULTI', `MSET ${A} 1 ${C} 1`, 'EXEC'), `+OK\r\n${aborted(C!)}`)
})

test('a node that is the primary of all slots accepts any keys', () => {
  const harness = new MeshHarness(1)
  const client = harness.nodes[0]!.client()
  assert.equal(
    client.request('MULTI', `SET ${A} 1`, `SET ${B} 1`, 'DBSIZE', 'EXEC'),
    '+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n:2\r\n',
  )
})

test('a command over all nodes cannot be part of a transaction', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.match(client.request('MULTI', 'FLUSHALL', 'EXEC'), /^\+OK\r\n-CROSSSLOT .*\r\n-EXECABORT .*\r\n$/)
})

test("a transaction without keys runs at the client's node", () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(client.request('MULTI', 'PING', 'EXEC'), '+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n')
})

test('a transaction can use many keys with the same hash tag', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[2]!.client()
  assert.equal(
    client.request(
      `WATCH {${B}}x`,
      'MULTI',
      `SET {${B}}x 1`,
      `SET {${B}}y 2`,
      `MGET {${B}}x {${B}}y`,
      'EXEC',
    ),
    '+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n',
  )
})

for (const [title, change] of [
  ['written', `SET ${B} 2`],
  ['removed', `DEL ${B}`],
  ['given a time to live', `EXPIRE ${B} 100`],
] as const) {
  test(`a watched key of another node that is ${title} meanwhile fails the transaction`, () => {
    const harness = new MeshHarness(3)
    const client = harness.nodes[0]!.client()
    client.request(`SET ${B} 1`)
    assert.equal(client.request(`WATCH ${B}`), '+OK\r\n')
    harness.nodes[2]!.client().request(change)
    assert.equal(
      client.request('MULTI', `SET ${B2} 9`, 'EXEC', `EXISTS ${B2}`),
      '+OK\r\n+QUEUED\r\n*-1\r\n:0\r\n',
    )
    // The failed EXEC has ended the watch.
    assert.equal(client.request('MULTI', `SET ${B2} 9`, 'EXEC'), '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n')
  })
}

test('an aborted EXEC returns null to RESP3 clients', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('HELLO 3', `WATCH ${B}`)
  harness.nodes[1]!.client().request(`SET ${B} 2`)
  assert.equal(client.request('MULTI', `SET ${B} 9`, 'EXEC'), '+OK\r\n+QUEUED\r\n_\r\n')
})

test('creating and removing a watched key fails the transaction', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`WATCH ${B}`)
  harness.nodes[2]!.client().request(`SET ${B} 1`, `DEL ${B}`)
  assert.equal(client.request('MULTI', `SET ${B} 9`, 'EXEC'), '+OK\r\n+QUEUED\r\n*-1\r\n')
})

test('a transaction runs if its watched keys are unchanged', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${B} 1`)
  const lines = [`WATCH ${B} ${B2}`, `GET ${B}`, 'MULTI', `SET ${B} 2`, 'EXEC', `GET ${B}`]
  assert.equal(client.request(...lines), '+OK\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n$1\r\n2\r\n')
})

test('UNWATCH and DISCARD also end the watches at other nodes', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const other = harness.nodes[1]!.client()
  client.request(`WATCH ${B}`, 'UNWATCH')
  other.request(`SET ${B} 2`)
  assert.equal(client.request('MULTI', `GET ${B}`, 'EXEC'), '+OK\r\n+QUEUED\r\n*1\r\n$1\r\n2\r\n')
  client.request(`WATCH ${B}`, 'MULTI', 'DISCARD')
  other.request(`SET ${B} 3`)
  assert.equal(client.request('MULTI', `GET ${B}`, 'EXEC'), '+OK\r\n+QUEUED\r\n*1\r\n$1\r\n3\r\n')
})

test('EXEC is refused if the watched keys are on several nodes', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(
    client.request(`WATCH ${A} ${B}`, 'MULTI', `SET ${A} 1`, 'EXEC', `EXISTS ${A}`),
    `+OK\r\n+OK\r\n+QUEUED\r\n-${cross(B!)}:0\r\n`,
  )
})

test('WATCH detects changes to both local and remote keys', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`WATCH ${A}`)
  harness.nodes[1]!.client().request(`SET ${A} 2`)
  assert.equal(client.request('MULTI', `SET ${A} 9`, 'EXEC'), '+OK\r\n+QUEUED\r\n*-1\r\n')
  assert.equal(
    client.request('MULTI', `WATCH ${B}`, 'DISCARD'),
    '+OK\r\n-ERR WATCH inside MULTI is not allowed\r\n+OK\r\n',
  )
})

test('SELECT in a forwarded transaction also changes the database of the client', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(
    client.request(
      'MULTI',
      `SET ${B} 0`,
      'SELECT 2',
      `SET ${B} 2`,
      'EXEC',
      `GET ${B}`,
      'SELECT 0',
      `GET ${B}`,
    ),
    '+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n2\r\n+OK\r\n$1\r\n0\r\n',
  )
})

test('a request that runs on the coordinator uses the database selected at its position in the queue', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  const queue = [`GET ${B}`, 'CLIENT INFO', 'SELECT 2', 'SELECT 99', 'CLIENT INFO']
  assert.deepEqual(client.request('MULTI', ...queue, 'EXEC').match(/db=\d+/g), ['db=0', 'db=2'])
})

test('READONLY and READWRITE in a forwarded transaction change the session of the client', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  assert.match(client.request('MULTI', `SET ${B} 1`, 'READONLY', 'EXEC', 'CLIENT INFO'), / flags=r /)
  assert.match(client.request('MULTI', `SET ${B} 1`, 'READWRITE', 'EXEC', 'CLIENT INFO'), / flags=N /)
})

test('a transaction follows its slots to their new primary', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${B} 1`)
  harness.awaitReplicas()
  harness.prefer([0, 2, 1])
  harness.nodes[2]!.standFor(slotOfKey(B!))
  assert.equal(harness.nodes[0]!.roles.primaryId(slotOfKey(B!)), 'node-1')
  client.send('MULTI', `INCR ${B}`, 'EXEC')
  harness.settle(() => client.hasReply)
  assert.equal(harness.nodes[0]!.roles.primaryId(slotOfKey(B!)), 'node-2')
  assert.equal(client.read(), '+OK\r\n+QUEUED\r\n*1\r\n:2\r\n')
})

test('a transaction waits while its slot is pending', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${B} 0`, `WATCH ${B}`)
  harness.holdsAcks = true
  harness.nodes[1]!.standFor(slotOfKey(B!))
  client.send('MULTI', `INCR ${B}`, `INCR ${B}`, 'EXEC')
  harness.settle(() => true)
  assert.equal(client.hasReply, false)
  harness.releaseAcks()
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:2\r\n')
})

test('with too few owners EXEC is refused and nothing has run', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('MULTI', `SET ${A} 1`)
  harness.kill(1)
  harness.kill(2)
  harness.nowMs += 1000
  assert.match(client.request('EXEC'), /^-EXECABORT Transaction discarded because of: NOREPLICAS /)
  assert.equal(harness.nodes[0]!.keyCount, 0)
})

test('clients cannot use the internal commands between nodes', () => {
  const harness = new MeshHarness(3)
  assert.match(harness.nodes[0]!.client().request(`MESH-VERSIONS ${A}`), /^-ERR unknown command/)
})

test('cluster clients get -MOVED when they queue a command', () => {
  const harness = new MeshHarness(3)
  harness.nodes[0]!.configure('redirect', 'moved')
  const client = harness.nodes[0]!.client()
  assert.match(client.request('MULTI', `SET ${B} 1`, 'EXEC'), /^\+OK\r\n-MOVED \d+ node-1:6379\r\n-EXECABORT/)
})

test('a transaction that is routed again does not release a later request that is parked', () => {
  const session = createInternalSession()
  const transaction = new ReplyPlaceholder(session)
  session.requestCount++
  new Parking(
    () => {},
    () => {},
    () => 0,
    () => [],
    () => {},
  ).park(session, Args.from('GET', 'key'), 0)
  transaction.hold()
  transaction.fill(Buffer.from('*0\r\n'))
  assert.ok(session.isBlocked)
})

for (const mode of ['ALL', 'WRITE']) {
  test(`CLIENT PAUSE ${mode} at the primary holds a forwarded transaction as a whole, with its watches`, () => {
    const harness = new MeshHarness(3)
    const [entry, primary] = harness.nodes
    const [operator, writer] = [primary!.client(), primary!.client()]
    operator.session.isNodeScope = true
    const [plain, watching] = [entry!.client(), harness.nodes[2]!.client()]
    const watched = `{${B}}watched`
    assert.equal(watching.request(`WATCH ${watched}`), '+OK\r\n')
    assert.equal(operator.request(`CLIENT PAUSE 60000 ${mode}`), '+OK\r\n')
    writer.send(`SET ${watched} changed`)
    plain.send('MULTI', `SET ${B} 1`, `SET ${B2} 2`, 'EXEC')
    watching.send('MULTI', `SET ${watched} stale`, 'EXEC')
    harness.settle(() => true)
    assert.deepEqual([plain.read(), watching.read()], ['+OK\r\n+QUEUED\r\n+QUEUED\r\n', '+OK\r\n+QUEUED\r\n'])
    operator.request('CLIENT UNPAUSE')
    assert.deepEqual([plain.request(), watching.request()], ['*2\r\n+OK\r\n+OK\r\n', '*-1\r\n'])
    assert.equal(plain.request(`MGET ${B} ${B2} ${watched}`), '*3\r\n$1\r\n1\r\n$1\r\n2\r\n$7\r\nchanged\r\n')
  })
}
