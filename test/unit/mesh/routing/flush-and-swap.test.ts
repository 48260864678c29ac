/* FLUSHALL, FLUSHDB and SWAPDB at every node, with all copies. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key'))

const SINGLE_PRIMARY = { isSinglePrimary: true }

function filled(mode = { isSinglePrimary: false }): MeshHarness {
  const harness = new MeshHarness(3, 3, mode)
  const client = harness.nodes[0]!.client()
  client.request(`MSET ${A} 1 ${B} 2 ${C} 3`, 'SELECT 1', `MSET ${A} 1 ${B} 2`)
  return harness
}

test('FLUSHALL empties every node, copies included', () => {
  const harness = filled()
  assert.equal(harness.nodes[1]!.client().request('FLUSHALL'), '+OK\r\n')
  harness.awaitReplicas()
  for (const node of harness.nodes) assert.equal(node.keyCount, 0)
})

test('FLUSHDB empties one database everywhere and leaves the others', () => {
  const harness = filled()
  assert.equal(
    harness.nodes[2]!.client().request('SELECT 1', 'FLUSHDB ASYNC', 'DBSIZE'),
    '+OK\r\n+OK\r\n:0\r\n',
  )
  for (const node of harness.nodes) assert.equal(node.keyCount, 3)
  assert.equal(harness.nodes[0]!.client().request('DBSIZE'), ':3\r\n')
})

test('an unknown mode is refused and empties nothing', () => {
  const harness = filled()
  assert.equal(harness.nodes[0]!.client().request('FLUSHALL NOW'), '-ERR syntax error\r\n')
  assert.equal(harness.nodes[0]!.client().request('DBSIZE'), ':3\r\n')
})

test('a flush removes what the client wrote before it, and keeps what it writes after it', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const replies = client.request(
    `SET ${A} 1`,
    `SET ${B} 1`,
    `SET ${C} 1`,
    'FLUSHALL',
    `EXISTS ${A} ${B} ${C}`,
    `SET ${B} 2`,
    'DBSIZE',
  )
  assert.equal(replies, '+OK\r\n+OK\r\n+OK\r\n+OK\r\n:0\r\n+OK\r\n:1\r\n')
  harness.awaitReplicas()
  for (const node of harness.nodes) assert.equal(node.keyCount, 1)
})

test('a flush by a node whose clock is behind removes all old keys and no new ones', () => {
  const harness = new MeshHarness(3)
  harness.nodes[1]!.skewMs = 5000
  harness.nodes[2]!.skewMs = -5000
  const client = harness.nodes[2]!.client()
  client.request(`MSET ${A} 1 ${B} 2 ${C} 3`)
  assert.equal(client.request('FLUSHALL', `SET ${C} 4`), '+OK\r\n+OK\r\n')
  harness.awaitReplicas()
  for (const node of harness.nodes) assert.equal(node.keyCount, 1)
})

test('a flush is refused without effect while too few owners are reachable', () => {
  const harness = filled()
  harness.kill(1)
  harness.kill(2)
  harness.nowMs += 1000
  assert.match(harness.nodes[0]!.client().request('FLUSHALL'), /^-NOREPLICAS /)
  assert.equal(harness.nodes[0]!.keyCount, 5)
})

test('the outcome of a flush is unknown if too few nodes acknowledge it in time', () => {
  for (const mode of [undefined, SINGLE_PRIMARY]) {
    const coordinator = filled(mode).nodes[0]!
    coordinator.dropsEntriesTo.add('node-1').add('node-2')
    const client = coordinator.client()
    const reply = client.request('FLUSHALL')
    assert.ok(reply.startsWith('-TIMEOUT ') || (reply === '' && !client.isConnected), reply)
  }
})

test('a flush succeeds with a majority when one node does not reply', () => {
  const harness = filled(SINGLE_PRIMARY)
  harness.nodes[0]!.dropsFramesTo.add('node-1')
  assert.equal(harness.nodes[0]!.client().request('FLUSHALL'), '+OK\r\n')
  assert.equal(harness.nodes[2]!.keyCount, 0)
})

test('in sharded mode, a flush waits for the election of a failed primary', () => {
  const harness = filled()
  harness.kill(1)
  assert.equal(harness.nodes[0]!.client().request('FLUSHALL'), '+OK\r\n')
  assert.deepEqual([harness.nodes[0]!.keyCount, harness.nodes[2]!.keyCount], [0, 0])
})

test('a flush of a watched key fails the transaction, whichever node started the flush', () => {
  const harness = filled()
  const client = harness.nodes[0]!.client()
  client.request(`WATCH ${A}`)
  harness.nodes[1]!.client().request('FLUSHALL')
  assert.equal(client.request('MULTI', `SET ${A} 9`, 'EXEC'), '+OK\r\n+QUEUED\r\n*-1\r\n')
})

test('SWAPDB swaps the databases of all nodes, whichever node gets the request', () => {
  for (const number of [0, 1, 2]) {
    const harness = filled(SINGLE_PRIMARY)
    const client = harness.nodes[number]!.client()
    assert.equal(client.request('SWAPDB 0 1', 'DBSIZE', 'SELECT 1', 'DBSIZE'), '+OK\r\n:2\r\n+OK\r\n:3\r\n')
    harness.awaitReplicas()
    const orders = harness.nodes.map((node) => node.node.space.databaseMap.join())
    assert.equal(new Set(orders).size, 1)
    assert.equal(client.request('SWAPDB 1 0', 'DBSIZE'), '+OK\r\n:2\r\n')
  }
})

test('in sharded mode, SWAPDB is refused and swaps nothing', () => {
  const client = filled().nodes[1]!.client()
  assert.match(
    client.request('SWAPDB 0 1', 'DBSIZE'),
    /^-ERR SWAPDB is not allowed in cluster mode.*\r\n:3\r\n$/,
  )
})

test("invalid indexes are refused with Redis' errors", () => {
  const harness = filled(SINGLE_PRIMARY)
  const client = harness.nodes[1]!.client()
  assert.equal(client.request('SWAPDB 0 16'), '-ERR DB index is out of range\r\n')
  assert.equal(client.request('SWAPDB x 1'), '-ERR invalid first DB index\r\n')
  assert.equal(client.request('SWAPDB 2 2'), '+OK\r\n')
})

test('a node that was unreachable learns the order of the databases when its link is up again', () => {
  const harness = filled(SINGLE_PRIMARY)
  harness.isolate(2)
  assert.equal(harness.nodes[0]!.client().request('SWAPDB 0 5', 'SWAPDB 5 1'), '+OK\r\n+OK\r\n')
  harness.rejoin(2)
  harness.advance(500)
  assert.deepEqual(harness.nodes[2]!.node.space.databaseMap, harness.nodes[0]!.node.space.databaseMap)
})

test('a node that learns the order of the databases during a flush empties the right one', () => {
  const harness = new MeshHarness(3, 3, SINGLE_PRIMARY)
  harness.nodes[0]!.client().request('SET zero v', 'SELECT 1', 'SET one v')
  harness.isolate(2)
  assert.equal(harness.nodes[0]!.client().request('SWAPDB 0 1'), '+OK\r\n')
  harness.rejoin(2)
  const client = harness.nodes[2]!.client()
  client.send('FLUSHDB')
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '+OK\r\n')
  assert.equal(
    harness.nodes[0]!.client().request('EXISTS one', 'SELECT 1', 'EXISTS zero'),
    ':0\r\n+OK\r\n:1\r\n',
  )
})
