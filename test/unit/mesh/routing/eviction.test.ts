/*
 * Maxmemory in a mesh: which node evicts what if replica keys fill a node, and what happens if nothing can be
 * evicted.
 */
// runner: slots 16384

import assert from 'node:assert/strict'
import test from 'node:test'
import type { HarnessNode } from './harness-node.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const VALUE = 'v'.repeat(500)
const OK = '+OK\r\n'
const OUT_OF_MEMORY = /^-OOM command not allowed/

/** A hash tag whose primary is this node. */
function tagOf(node: number): string {
  return `{${keyOf(node, 't')}}`
}

function limit(node: HarnessNode, policy: string, bytes: number): void {
  const { settings } = node.node.eviction
  settings.policy = policy
  settings.maxmemoryBytes = node.node.space.usedBytes() + bytes
}

function countOf(harness: MeshHarness, tag: string): number {
  const keys = harness.nodes[0]!.client().request(`KEYS ${tag}*`)
  return Number(/^\*(\d+)/.exec(keys)![1])
}

test('a node that is full of replica keys refuses no writes, and keeps the keys of its own slots', () => {
  const harness = new MeshHarness(3)
  const [tenant, other] = [tagOf(0), tagOf(1)]
  for (const node of harness.nodes) limit(node, 'allkeys-lru', 1_000_000)
  const [first, second] = [harness.nodes[0]!.client(), harness.nodes[1]!.client()]
  for (let i = 0; i < 3000; i++) assert.equal(first.request(`SET ${tenant}:${i} ${VALUE}`), OK)
  for (let i = 0; i < 300; i++) assert.equal(second.request(`SET ${other}:${i} ${VALUE}`), OK)
  harness.settle()
  for (const { node } of harness.nodes) assert.ok(!node.eviction.isOverLimit(), `${node.space.usedBytes()}`)
  const [tenants, others] = [countOf(harness, tenant), countOf(harness, other)]
  assert.ok(others > 200, `${others} of 300 are left`)
  assert.ok(tenants > 1000, `${tenants} of 3000 are left`)
})

test('a full node requests the eviction of no more memory than it needs', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const tags = [0, 1, 2].map(tagOf)
  for (let i = 0; i < 3000; i++) client.request(`SET ${tags[i % 3]}:${i} ${VALUE}`)
  for (const node of harness.nodes) limit(node, 'allkeys-random', -1_000_000)
  for (const { node } of harness.nodes) node.eviction.reclaimMemory(4096)
  harness.settle()
  for (const { node } of harness.nodes) {
    const { settings } = node.eviction
    const usedBytes = node.space.usedBytes()
    assert.ok(
      usedBytes <= settings.maxmemoryBytes && usedBytes > settings.maxmemoryBytes * 0.8,
      `${usedBytes} of ${settings.maxmemoryBytes}`,
    )
  }
})

test('with noeviction, a write is refused as soon as one owner is full and succeeds once memory is freed', () => {
  const harness = new MeshHarness(3)
  const tag = tagOf(0)
  for (const node of harness.nodes) limit(node, 'noeviction', node.id === 'node-2' ? 20_000 : 10_000_000)
  const client = harness.nodes[0]!.client()
  let stored = 0
  while (stored < 1000 && client.request(`SET ${tag}:${stored} ${VALUE}`) === OK) {
    harness.awaitReplicas()
    stored++
  }
  assert.ok(stored > 10 && stored < 100, `${stored}`)
  assert.match(client.request(`SET ${tag} v`), OUT_OF_MEMORY)
  assert.match(harness.nodes[1]!.client().request(`SET ${tag} v`), OUT_OF_MEMORY)
  assert.match(client.request(`GET ${tag}:1`), /^\$500/)
  for (let i = 0; i < 10; i++) client.request(`DEL ${tag}:${i}`)
  harness.awaitReplicas()
  assert.equal(client.request(`SET ${tag} v`), OK)
})

test('a full node evicts keys of its own slots if the other primary is unreachable', () => {
  const harness = new MeshHarness(3)
  const [tenant, own] = [tagOf(0), tagOf(1)]
  const client = harness.nodes[1]!.client()
  for (let i = 0; i < 100; i++) client.request(`SET ${tenant}:${i} ${VALUE}`, `SET ${own}:${i} ${VALUE}`)
  harness.nodes[1]!.dropsFramesTo.add('node-0')
  limit(harness.nodes[1]!, 'allkeys-lru', -10_000)
  for (let i = 100; i < 300; i++) assert.equal(client.request(`SET ${own}:${i} ${VALUE}`), OK)
})
