/*
 * Reads over the keys of the whole mesh: each key counts once, whichever node gets the request and whichever nodes
 * have copies.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { HarnessClient } from './harness-client.ts'
import { MeshHarness } from './mesh-harness.ts'

const COUNT = 300

function filled(copies = 3): { harness: MeshHarness; names: string[] } {
  const harness = new MeshHarness(3, copies)
  const client = harness.nodes[0]!.client()
  const names = Array.from({ length: COUNT }, (_, i) => `name:${i}`)
  client.request(...names.map((name) => `SET ${name} x`))
  return { harness, names: names.sort() }
}

function bulksOf(reply: string): string[] {
  return [...reply.matchAll(/\$\d+\r\n(.*?)\r\n/g)].map(([, text]) => text!)
}

function scan(client: HarnessClient, ...options: string[]): { names: string[]; calls: number } {
  const names: string[] = []
  let cursor = '0'
  let calls = 0
  do {
    const [next, ...found] = bulksOf(client.request(['SCAN', cursor, ...options].join(' ')))
    cursor = next!
    names.push(...found)
    calls++
  } while (cursor !== '0')
  return { names, calls }
}

test('DBSIZE counts every key once, on any node and with any number of copies', () => {
  for (const copies of [1, 2, 3]) {
    const { harness } = filled(copies)
    for (const node of harness.nodes) assert.equal(node.client().request('DBSIZE'), `:${COUNT}\r\n`)
  }
})

test('each database counts only its own keys', () => {
  const { harness } = filled()
  const client = harness.nodes[1]!.client()
  client.request('SELECT 3', 'SET a 1', 'SET b 1')
  assert.equal(client.request('DBSIZE', 'SELECT 0', 'DBSIZE'), `:2\r\n+OK\r\n:${COUNT}\r\n`)
})

test('KEYS returns the keys of all nodes', () => {
  const { names, harness } = filled()
  const client = harness.nodes[2]!.client()
  assert.deepEqual(bulksOf(client.request('KEYS *')).sort(), names)
  assert.deepEqual(
    bulksOf(client.request('KEYS name:1?')).sort(),
    names.filter((name) => /^name:1.$/.test(name)),
  )
  assert.equal(client.request('KEYS nothing*'), '*0\r\n')
})

test('SCAN visits all nodes and returns every key exactly once', () => {
  const { names, harness } = filled(2)
  for (const node of harness.nodes) {
    const walk = scan(node.client(), 'COUNT', '50')
    assert.deepEqual(walk.names.sort(), names)
  }
})

test('a SCAN can continue at another node at any time', () => {
  const { names, harness } = filled()
  const clients = harness.nodes.map((node) => node.client())
  const found: string[] = []
  let cursor = '0'
  let calls = 0
  do {
    const [next, ...some] = bulksOf(clients[calls++ % 3]!.request(`SCAN ${cursor}`))
    cursor = next!
    found.push(...some)
  } while (cursor !== '0')
  assert.deepEqual(found.sort(), names)
})

test('a SCAN of a nearly empty mesh takes far fewer calls than there are slot ranges', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('SET only 1')
  const { calls, names } = scan(client)
  assert.deepEqual(names, ['only'])
  assert.ok(calls < 16384 / 200, `${calls} calls`)
})

test('COUNT limits the work of a SCAN that finds nothing', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  client.request(...Array.from({ length: COUNT }, (_, i) => `SET {one}${i} x`))
  const callsWith = (count: number): number => scan(client, 'MATCH', '*missing', 'COUNT', `${count}`).calls
  assert.ok(callsWith(10) - callsWith(COUNT) >= COUNT / 20)
})

test('an invalid cursor is refused, and one beyond the last slot ends the SCAN', () => {
  const { harness } = filled()
  const client = harness.nodes[0]!.client()
  assert.equal(client.request('SCAN nonsense'), '-ERR invalid cursor\r\n')
  assert.equal(client.request('SCAN 18446744073709551615'), '*2\r\n$1\r\n0\r\n*0\r\n')
  assert.equal(client.request('SCAN 0 COUNT nonsense'), '-ERR value is not an integer or out of range\r\n')
})

test('a SCAN continues when a node ahead of it is gone', () => {
  const { names, harness } = filled()
  const client = harness.nodes[0]!.client()
  const [cursor, ...found] = bulksOf(client.request('SCAN 0 COUNT 100'))
  harness.kill(1)
  let next = cursor!
  while (next !== '0') {
    const [after, ...some] = bulksOf(client.request(`SCAN ${next}`))
    next = after!
    found.push(...some)
  }
  assert.deepEqual(found.sort(), names)
})

test('RANDOMKEY can return a key from any node, and returns nil when there are no keys', () => {
  const { harness } = filled()
  const client = harness.nodes[0]!.client()
  const drawn = new Set<string>()
  for (let i = 0; i < 120; i++) drawn.add(bulksOf(client.request('RANDOMKEY'))[0]!)
  assert.ok(drawn.size > 60)
  const empty = harness.nodes[0]!.client()
  assert.equal(empty.request('SELECT 9', 'RANDOMKEY'), '+OK\r\n$-1\r\n')
  empty.request('HELLO 3')
  assert.equal(empty.request('RANDOMKEY'), '_\r\n')
})

test('DBSIZE waits for a primary whose slots are pending, instead of omitting its keys', () => {
  const { harness } = filled()
  harness.holdsAcks = true
  harness.kill(1)
  const client = harness.nodes[0]!.client()
  client.send('DBSIZE')
  harness.advance(500)
  assert.equal(client.read(), '')
  harness.releaseAcks()
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), `:${COUNT}\r\n`)
})

test('DBSIZE starts again when a node fails in the middle of it', () => {
  const { harness } = filled()
  const client = harness.nodes[0]!.client()
  client.send('DBSIZE', 'KEYS name:1')
  harness.kill(2)
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), `:${COUNT}\r\n*1\r\n$6\r\nname:1\r\n`)
})

test('DBSIZE is refused while some slots have no primary', () => {
  const { harness } = filled(1)
  harness.kill(1)
  const client = harness.nodes[0]!.client()
  assert.match(client.request('DBSIZE'), /^-CLUSTERDOWN /)
})
