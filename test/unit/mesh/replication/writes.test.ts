/*
 * Tests what the reply to a write promises, and that failovers keep that promise. The nodes run real routing and replication.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import type { Level } from '../../../../src/redis/session/consistency-level.ts'
import type { HarnessClient } from '../routing/harness-client.ts'
import type { HarnessNode } from '../routing/harness-node.ts'
import { keyOf, MeshHarness, slotOfKey } from '../routing/mesh-harness.ts'

const KEY = keyOf(0, 'key')
const OK = '+OK\r\n'
const NIL = '$-1\r\n'

/** The first node is the primary of KEY, and the second is preferred as its successor. */
function setup() {
  const harness = new MeshHarness(3)
  const [primary, second, third] = harness.nodes as [HarnessNode, HarnessNode, HarnessNode]
  assert.equal(clientAt(primary, 'all').request(`SET ${KEY} old`), OK)
  return { harness, primary, second, third }
}

function clientAt(node: HarnessNode, level: Level = 'quorum'): HarnessClient {
  const client = node.client()
  client.session.readLevel = client.session.writeLevel = level
  return client
}

/** Of this node's own copy, or 0 if it lacks the key. */
function versionAt({ node: { space } }: HarnessNode): number {
  const ref = space.peek(0, Buffer.from(KEY), 0, KEY.length)
  return ref === 0 ? 0 : space.entries.versionOf(ref)
}

test('with three owners, one ack satisfies QUORUM and two satisfy ALL', () => {
  const { harness, primary, second, third } = setup()
  const clients = [clientAt(primary, 'quorum'), clientAt(primary, 'all')]
  primary.dropsEntriesTo.add(second.id).add(third.id)
  for (const client of clients) client.send(`SET ${KEY} new`)
  const replies = [[], [second], [third]].map((reachable) => {
    for (const { id } of reachable) primary.dropsEntriesTo.delete(id)
    for (const { id } of reachable) harness.relink(0, harness.ids.indexOf(id))
    harness.advance(300)
    return clients.map((client) => client.read())
  })
  assert.deepEqual(replies, [
    ['', ''],
    [OK, ''],
    ['', OK],
  ])
})

test('a client that waits too long for a quorum gets -TIMEOUT: the outcome is unknown', () => {
  const { harness, primary, second, third } = setup()
  primary.dropsEntriesTo.add(second.id).add(third.id)
  assert.match(clientAt(primary).request(`SET ${KEY} new`), /^-TIMEOUT .* its outcome is unknown/)
  primary.dropsEntriesTo.clear()
  harness.advance(2000)
  assert.equal(clientAt(third).request(`GET ${KEY}`), '$3\r\nnew\r\n')
})

test('a write lost in a link failure is sent again and committed', () => {
  const { harness, primary, second, third } = setup()
  const client = clientAt(primary)
  primary.dropsEntriesTo.add(second.id).add(third.id)
  client.send(`APPEND ${KEY} er`)
  harness.advance(100)
  primary.dropsEntriesTo.clear()
  for (const number of [1, 2]) harness.relink(0, number)
  assert.equal(client.request(`GET ${KEY}`), ':5\r\n$5\r\nolder\r\n')
})

test('a primary that cannot reach a quorum refuses writes, even at level ONE', () => {
  const { harness, primary } = setup()
  const version = versionAt(primary)
  for (const number of [1, 2]) harness.isolate(number)
  assert.match(clientAt(primary, 'one').request(`SET ${KEY} new`), /^-NOREPLICAS /)
  assert.equal(versionAt(primary), version)
})

test('a primary that loses its quorum serves only stale reads, and serves normally once it is back', () => {
  const { harness, primary } = setup()
  const client = clientAt(primary, 'one')
  for (const number of [1, 2]) harness.isolate(number)
  assert.match(client.request(`GET ${KEY}`), /^-CLUSTERDOWN /)
  primary.configure('allow-stale-reads', 'yes')
  assert.equal(client.request(`GET ${KEY}`), '$3\r\nold\r\n')
  assert.match(client.request(`SET ${KEY} new`), /^-NOREPLICAS /)
  for (const number of [1, 2]) harness.rejoin(number)
  harness.awaitPrimaries()
  assert.equal(client.request(`SET ${KEY} new`), OK)
})

test('an owner that has voted for a new primary refuses writes from the old one, so they cannot commit', () => {
  const { harness, primary, second, third } = setup()
  second.dropsFramesTo.add(primary.id)
  second.standFor(slotOfKey(KEY))
  harness.settle(() => second.roles.roles[slotOfKey(KEY)] === SERVING)
  assert.equal(primary.roles.roles[slotOfKey(KEY)], SERVING, 'it has heard nothing')
  const version = versionAt(third)
  const client = clientAt(primary)
  client.send(`SET ${KEY} late`)
  harness.advance(500)
  assert.notEqual(client.read(), OK)
  assert.deepEqual([versionAt(second), versionAt(third)], [version, version])
})

test('a new primary has every committed write before it serves', () => {
  const { harness, primary, second } = setup()
  primary.dropsEntriesTo.add(second.id)
  assert.equal(clientAt(primary).request(`SET ${KEY} new`), OK)
  harness.kill(0)
  assert.equal(clientAt(second, 'one').request(`GET ${KEY}`), '$3\r\nnew\r\n')
})

test('a new primary issues versions above any it has seen, even if its clock is behind', () => {
  const { harness, primary, second, third } = setup()
  const version = versionAt(primary)
  second.skewMs = third.skewMs = -3_600_000
  harness.kill(0)
  assert.equal(clientAt(second).request(`SET ${KEY} new`), OK)
  assert.ok(versionAt(second) > version)
})

for (const [removal, request] of [
  ['deleted', `DEL ${KEY}`],
  ['expired', `PEXPIRE ${KEY} 100`],
] as const) {
  test(`a key that was ${removal} while an owner was away stays absent, although no log, hint or tombstone is left`, () => {
    const { harness, primary, second, third } = setup()
    for (const node of harness.nodes)
      Object.assign(node.replication.host.limits, { logBytes: 3000, hintBytes: 0 })
    harness.isolate(1)
    const client = clientAt(primary)
    assert.equal(client.request(request), ':1\r\n')
    harness.advance(200)
    assert.equal(client.request(`GET ${KEY}`), NIL)
    for (let i = 0; i < 50; i++) assert.equal(client.request(`SET {${KEY}}other ${'x'.repeat(100)}`), OK)
    harness.advance(1200)
    assert.equal(primary.node.space.tombstones, null)
    assert.notEqual(versionAt(second), 0)
    harness.rejoin(1)
    harness.kill(0)
    assert.equal(clientAt(second).request(`GET ${KEY}`), NIL)
    assert.deepEqual([versionAt(second), versionAt(third)], [0, 0])
  })
}
