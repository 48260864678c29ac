/* Requests over keys of several nodes: split, run at the primaries, and merged into one reply. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { errorAmong, OK } from '../../../../src/mesh/routing/forwarding/merge-replies.ts'
import { keyOf, MeshHarness, slotOfKey } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key'))

test('values of several nodes are returned in the requested order', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(client.request(`MSET ${A} a ${B} b ${C} c`), '+OK\r\n')
  assert.equal(
    client.request(`MGET ${C} nothing ${A} ${B} ${C}`),
    '*5\r\n$1\r\nc\r\n$-1\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n',
  )
  for (const node of harness.nodes) assert.equal(node.keyCount, 3, 'every owner holds every key')
})

test('a RESP3 client gets RESP3 nulls from every node', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[1]!.client()
  client.request('HELLO 3')
  assert.equal(client.request(`MGET ${A} ${B} ${C}`), '*3\r\n_\r\n_\r\n_\r\n')
})

test('counts of several nodes add up', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[2]!.client()
  client.request(`MSET ${A} 1 ${B} 2 ${C} 3`)
  assert.equal(client.request(`EXISTS ${A} ${B} ${C} ${A} none`), ':4\r\n')
  assert.equal(client.request(`TOUCH ${A} ${B} none`), ':2\r\n')
  assert.equal(client.request(`DEL ${A} ${B}`, `UNLINK ${C} ${A}`), ':2\r\n:1\r\n')
  for (const node of harness.nodes) assert.equal(node.keyCount, 0)
})

test('a request is not overtaken by later requests from the same client', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`MSET ${A} 1 ${B} 1 ${C} 1`)
  const replies = client.request(
    `MGET ${A} ${B} ${C}`,
    `SET ${A} 2`,
    `SET ${B} 2`,
    `DEL ${A} ${B}`,
    `SET ${A} 3`,
    `GET ${A}`,
  )
  const three = '*3\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n'
  assert.equal(replies, `${three}+OK\r\n+OK\r\n:2\r\n+OK\r\n$1\r\n3\r\n`)
  assert.equal(client.request(`MGET ${A} ${B}`), '*2\r\n$1\r\n3\r\n$-1\r\n')
})

test('a parked part makes the client wait, and no later request overtakes it', () => {
  const harness = new MeshHarness(3)
  harness.holdsAcks = true
  const node = harness.nodes[0]!
  const client = node.client()
  client.request(`MSET ${A} 1 ${B} 1`)
  node.standFor(slotOfKey(A!))
  client.send(`MGET ${A} ${B}`, `SET ${B} 2`)
  assert.equal(client.read(), '')
  harness.settle(() => true)
  assert.equal(client.hasReply, false)
  harness.releaseAcks()
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '*2\r\n$1\r\n1\r\n$1\r\n1\r\n+OK\r\n')
})

test('keys on several nodes are refused for a command that needs atomic access to them', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const refused = new RegExp(
    `^-CROSSSLOT Keys in request don't hash to the same slot \\('${A}' and '(${B}|${C})'`,
  )
  for (const line of [`MSETNX ${A} 1 ${B} 2`, `BLPOP ${A} ${B} 0`, `BLMOVE ${A} ${C} LEFT LEFT 0`]) {
    assert.match(client.request(line), refused, line)
  }
})

test("an incomplete key-value pair gets Redis' error, and nothing is written", () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(client.request(`MSET ${A} 1 ${B}`), "-ERR wrong number of arguments for 'mset' command\r\n")
  for (const node of harness.nodes) assert.equal(node.keyCount, 0)
})

test('a request follows slots that change their primary', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`MSET ${A} a ${B} b ${C} c`)
  client.send(`MGET ${A} ${B} ${C}`)
  harness.kill(1)
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n')
})

test('a write without a reply is reported as unknown', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  harness.nodes[0]!.dropsFramesTo.add('node-1')
  assert.match(
    client.request(`MSET ${A} a ${B} b`),
    /^-TIMEOUT .*\(other parts of the request were run\)\r\n$/,
  )
})

test('with too few owners a request over several nodes is refused', () => {
  const harness = new MeshHarness(3)
  harness.kill(1)
  harness.kill(2)
  const client = harness.nodes[0]!.client()
  harness.nowMs += 1000
  assert.match(client.request(`MSET ${A} a ${B} b`), /^-CLUSTERDOWN /)
  assert.equal(harness.nodes[0]!.keyCount, 0)
  assert.match(client.request(`MGET ${A} ${B}`), /^-CLUSTERDOWN /)
})

test('with CLIENT REPLY OFF the client gets no replies', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('CLIENT REPLY OFF')
  assert.equal(client.request(`MSET ${A} a ${B} b`, `MGET ${A} ${B}`, 'DBSIZE'), '')
  assert.equal(client.request('CLIENT REPLY ON', `EXISTS ${A} ${B}`), '+OK\r\n:2\r\n')
})

test('a write that has run in part never gets an error code that promises no effect', () => {
  for (const code of ['TRYAGAIN', 'CLUSTERDOWN', 'NOREPLICAS']) {
    const refusal = Buffer.from(`-${code} reason\r\n`)
    assert.equal(errorAmong([refusal, refusal], true), refusal)
    assert.equal(errorAmong([OK, refusal], false), refusal)
    assert.equal(
      String(errorAmong([OK, refusal], true)),
      `-TIMEOUT one part failed with ${code} reason (other parts of the request were run)\r\n`,
    )
  }
})
