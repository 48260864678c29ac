/*
 * Tests how the coordinator treats forwarded requests: they appear in MONITOR, but are not subject to its own memory
 * limit.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { HarnessNode } from './harness-node.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key')) as [string, string, string]
const FULL = /^-OOM command not allowed/

/** Starts MONITOR on this node. The returned function yields the lines received, without timestamp and address. */
function startMonitor(harness: MeshHarness, number: number): () => string[] {
  const monitor = harness.nodes[number]!.client()
  assert.equal(monitor.request('MONITOR'), '+OK\r\n')
  return () => [...monitor.read().matchAll(/\] (.*)\r\n/g)].map((line) => line[1]!.replaceAll('"', ''))
}

test('MONITOR shows each request once, at every node, wherever it runs', () => {
  const harness = new MeshHarness(3)
  const shown = harness.nodes.map((_, number) => startMonitor(harness, number))
  const requests = [
    ...[`SET ${A} 1`, `SET ${B} 2`, `MGET ${A} ${B} ${C}`, `SUNION ${C} none:1`, `DEL ${A} ${C}`],
    ...['DBSIZE', `RPUSH ${A} x`, `BLPOP ${A} 0`, `RPUSH ${B} y`, `BLPOP ${B} 0`, 'FLUSHALL'],
  ]
  harness.nodes[0]!.client().request(...requests)
  assert.deepEqual(shown[0]!(), requests)
  assert.deepEqual(shown[1]!(), requests)
  assert.deepEqual(shown[2]!(), requests)
})

test('MONITOR shows a forwarded transaction: the queued commands, then EXEC', () => {
  const harness = new MeshHarness(3)
  const shown = startMonitor(harness, 0)
  harness.nodes[0]!.client().request(`WATCH ${B}`, 'MULTI', `SET ${B} 1`, `INCR ${B}`, 'EXEC')
  assert.deepEqual(shown(), [`WATCH ${B}`, 'MULTI', `SET ${B} 1`, `INCR ${B}`, 'EXEC'])
})

test('MONITOR shows no refused requests, and parked requests only once', () => {
  const harness = new MeshHarness(3)
  harness.holdsAcks = true
  const shown = startMonitor(harness, 1)
  const client = harness.nodes[1]!.client()
  client.request(`BLPOP ${A} ${B} 0`)
  harness.kill(0)
  client.send(`GET ${A}`)
  assert.deepEqual(shown(), [], 'it waits')
  harness.releaseAcks()
  client.request('DBSIZE')
  assert.deepEqual(shown(), [`GET ${A}`, 'DBSIZE'])
})

function makeFull(node: HarnessNode): void {
  node.configure('maxmemory-policy', 'noeviction')
  node.configure('maxmemory', 1)
}

test('a full node forwards writes for other nodes, and refuses those for its own keys', () => {
  const harness = new MeshHarness(3, 1)
  const client = harness.nodes[0]!.client()
  client.request(`SADD ${A} 1`, `SADD ${B} 2`)
  makeFull(harness.nodes[0]!)
  assert.match(client.request(`SET ${A} v`), FULL)
  assert.equal(client.request(`SET ${C} v`), '+OK\r\n')
  assert.match(client.request(`MSET ${A} v ${B}x v`), /OOM command not allowed/, 'its own part has no room')
  assert.equal(client.request(`SINTERCARD 2 ${A} ${B}`), ':0\r\n', 'what is fetched takes no room')
  assert.match(client.request(`SUNIONSTORE {${A}}copy ${A}`), FULL)
  assert.match(client.request('MULTI', `SET ${C} v`, 'EXEC'), /\+QUEUED\r\n\*1\r\n\+OK/)
})

test('a full primary refuses forwarded writes', () => {
  const harness = new MeshHarness(3, 1)
  makeFull(harness.nodes[1]!)
  const client = harness.nodes[0]!.client()
  assert.match(client.request(`SET ${B} v`), FULL)
  assert.match(client.request('MULTI', `SET ${B} v`, 'EXEC'), /\+QUEUED\r\n-EXECABORT/)
  assert.equal(client.request(`SET ${A} v`), '+OK\r\n')
})
