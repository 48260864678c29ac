/*
 * Tests the slot rule for requests that need atomic access to all their keys, in sharded and single-primary mode.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const MAIL_SLOT = slotOf(Buffer.from('bull:mail'), 0, 9)

function singlePrimaryHarness(): MeshHarness {
  return new MeshHarness(4, 3, { isSinglePrimary: true })
}

/** Sends each kind of atomic multi-key request through each node and returns the replies. */
function repliesOver(harness: MeshHarness, a: string, b: string): string[] {
  const requests = [
    [`MSETNX ${a} 1 ${b} 2`],
    ['MULTI', `SET ${a} 1`, `SET ${b} 1`, 'EXEC'],
    [`WATCH ${a}`, 'MULTI', `SET ${b} 1`, 'EXEC'],
    [`RPUSH ${b} x`, `BLPOP ${a} ${b} 0`],
    [`RPUSH ${a} x`, `BLMOVE ${a} ${b} LEFT LEFT 0`],
    [`ZADD ${b} 1 x`, `BZMPOP 0 2 ${a} ${b} MIN`],
  ]
  return harness.nodes.flatMap((node) =>
    requests.map((lines) => node.client().request(`DEL ${a} ${b}`, ...lines)),
  )
}

test('in sharded mode, keys in two slots are refused even if they have the same primary', () => {
  for (const reply of repliesOver(new MeshHarness(3), keyOf(1, 'a'), keyOf(1, 'b')))
    assert.match(reply, /^-CROSSSLOT .*placement single-primary/m)
})

test('a read of two slots at QUORUM is served with every placement, because REST reads at that level', () => {
  const [a, b, c] = [keyOf(1, 'a'), keyOf(1, 'b'), keyOf(2, 'c')]
  for (const harness of [new MeshHarness(3), singlePrimaryHarness()]) {
    harness.nodes[0]!.client().request(`SADD ${a} 1 2`, `SADD ${b} 2 3`, `SADD ${c} 1 3`)
    for (const node of harness.nodes) {
      const reply = node
        .client()
        .request('MESH CONSISTENCY READ quorum', `SINTER ${a} ${b}`, `SINTER ${a} ${c}`)
      assert.equal(reply, '+OK\r\n*1\r\n$1\r\n2\r\n*1\r\n$1\r\n1\r\n')
    }
  }
})

for (const [when, make, a, b] of [
  ['over the keys of one group', () => new MeshHarness(3), 'bull:mail:wait', 'bull:mail:17'],
  ['over any keys on one node alone', () => new MeshHarness(1), 'a', 'b'],
  ['over any keys with single-primary', singlePrimaryHarness, 'a', 'b'],
] as const) {
  test(`transactions, MSETNX and blocking commands run ${when}`, () => {
    for (const reply of repliesOver(make(), a, b)) assert.doesNotMatch(reply, /-/)
  })
}

test('in single-primary mode, a request waits until the new primary has committed an entry of its term', () => {
  for (const [lines, ending] of [
    [['RENAME w:x b', 'GET b'], '$1\r\n7\r\n'],
    [['MGET a w:x'], '$1\r\n7\r\n'],
    [['MULTI', 'SET a 1', 'INCR w:x', 'EXEC'], ':8\r\n'],
    [['SORT list BY nosort GET w:*'], '$1\r\n7\r\n'],
    [['MULTI', 'SORT list BY nosort GET w:*', 'EXEC'], '$1\r\n7\r\n'],
    [['MULTI', 'DBSIZE', 'EXEC'], ':2\r\n'],
  ] as const) {
    for (const entry of [1, 3]) {
      const harness = singlePrimaryHarness()
      const client = harness.nodes[entry]!.client()
      client.request('SET w:x 7', 'RPUSH list x')
      harness.holdsAcks = true
      harness.kill(0)
      client.send(...lines)
      harness.advance(500)
      assert.equal(client.hasReply, false, lines.join())
      harness.releaseAcks()
      harness.settle(() => client.hasReply)
      assert.equal(client.read().slice(-ending.length), ending, lines.join())
      assert.equal(harness.nodes[entry]!.scatterGather.counters.bySlot, 0)
    }
  }
})

test('in single-primary mode, a flush in a transaction reaches all owners', () => {
  const harness = singlePrimaryHarness()
  const client = harness.nodes[3]!.client()
  const keyCounts = () => {
    harness.awaitReplicas()
    return harness.nodes.map(({ keyCount }) => keyCount)
  }
  client.request('MSET a 1 b 2 c 3', 'SELECT 1', 'MSET a 1 b 2', 'MULTI', 'FLUSHDB', 'SET d 4', 'EXEC')
  assert.deepEqual(keyCounts(), [4, 4, 4, 0])
  client.request('MULTI', 'FLUSHALL', 'EXEC')
  assert.deepEqual(keyCounts(), [0, 0, 0, 0])
})

test('SWAPDB in a transaction moves the keys on all owners, whatever their size', () => {
  const harness = singlePrimaryHarness()
  const client = harness.nodes[3]!.client()
  client.request('MSET a 1 b 2', 'SELECT 1', 'RPUSH a x', 'MULTI', 'SWAPDB 0 1', 'SET c 3', 'EXEC')
  const assertSwapped = (): void => {
    harness.awaitReplicas()
    for (const node of harness.nodes.slice(0, 3)) {
      const replies = node.client().request('READONLY', 'LLEN a', 'EXISTS b', 'SELECT 1', 'GET a', 'GET c')
      assert.equal(replies, '+OK\r\n:1\r\n:0\r\n+OK\r\n$1\r\n1\r\n$1\r\n3\r\n')
    }
  }
  assertSwapped()
  client.request(`SETRANGE long ${2 ** 25} x`)
  assert.equal(
    client.request('MULTI', 'SWAPDB 1 2', 'SWAPDB 2 1', 'EXEC').endsWith('*2\r\n+OK\r\n+OK\r\n'),
    true,
  )
  assertSwapped()
})

test('a flush in a transaction is replicated without the names of the keys', () => {
  const harness = singlePrimaryHarness()
  const primary = harness.nodes[0]!
  const client = primary.client()
  for (let i = 0; i < 30; i++) client.request(`SET ${'k'.repeat(1000)}${i} 1`)
  const { bytes } = primary.replication.logWriter.counters
  assert.equal(client.request('MULTI', 'FLUSHALL', 'EXEC'), '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n')
  assert.ok(primary.replication.logWriter.counters.bytes - bytes < 1000)
  for (const { keyCount } of harness.nodes) assert.equal(keyCount, 0)
})

test('CLUSTER and MESH EXPLAIN report the slot of the key group', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  client.request('MSET bull:mail:1 a bull:video:1 b')
  assert.equal(client.request('CLUSTER KEYSLOT bull:mail:1'), `:${MAIL_SLOT}\r\n`)
  assert.equal(client.request(`CLUSTER COUNTKEYSINSLOT ${MAIL_SLOT}`), ':1\r\n')
  assert.equal(client.request(`CLUSTER GETKEYSINSLOT ${MAIL_SLOT} 9`), '*1\r\n$11\r\nbull:mail:1\r\n')
  assert.ok(
    client
      .request('MESH EXPLAIN bull:mail:1')
      .includes(`:${MAIL_SLOT}\r\n$9\r\nkey-group\r\n$6\r\nbull:*\r\n`),
  )
})

test('keys of a group that were written one by one are found by the look-ahead of a large store', () => {
  const client = new MeshHarness(1).nodes[0]!.client()
  for (let i = 0; i < 500; i++) client.request(`SET bull:mail:${i} ${'v'.repeat(1000)}`)
  assert.equal(client.request('EXISTS bull:mail:1 bull:mail:2 bull:mail:3'), ':3\r\n')
})

test('a client gets no -MOVED for a key whose slot it cannot compute', () => {
  const node = new MeshHarness(3).nodes[(MAIL_SLOT + 1) % 3]!
  node.configure('redirect', 'moved')
  const lines = [
    'RPUSH bull:mail:1 a',
    'BLPOP bull:mail:2 bull:mail:1 0',
    'MULTI',
    'INCR bull:mail:id',
    'EXEC',
  ]
  assert.doesNotMatch(node.client().request(...lines, 'SSUBSCRIBE bull:mail:news'), /-/)
  assert.match(node.client().request('GET {bull:mail}1'), /^-MOVED /)
})
