// Tests an edge node embedded in an application, such as a serverless function, and its management routes.
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { type EmbeddedNode, startMesh, startNode } from '../../../src/index.ts'
import type { Finding, Overview } from '../../../src/node/management/reports.ts'
import { pause } from '../../perf/soak/workload.ts'

async function request<Body>({ httpUrl }: EmbeddedNode, path: string, body?: unknown): Promise<Body> {
  const post = { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
  return (await (
    await fetch(httpUrl + path, body === undefined ? { headers: { authorization: 'Bearer local' } } : post)
  ).json()) as Body
}

test('an embedded edge node serves REST, shows its mesh, and passes the checkup', async (context) => {
  const mesh = await startMesh({ nodes: 2, replicationFactor: 2 })
  context.after(() => mesh.close())
  const edge = await mesh.add({ id: 'edge', edge: true, replicationFactor: 3 })
  assert.deepEqual(await request(edge, '/', ['SET', 'k', 'v']), { result: 'OK' })
  assert.deepEqual(await request(mesh.nodes[0], '/get/k'), { result: 'v' })
  const { nodes, replicationFactor } = await request<Overview>(edge, '/cluster/overview')
  assert.deepEqual([replicationFactor, ...nodes.map(({ name }) => name)], [2, 'edge', 'node-1', 'node-2'])
  const { findings } = await request<{ findings: Finding[] }>(edge, '/cluster/doctor')
  assert.deepEqual(
    findings.filter(({ level }) => level !== 'ok').map(({ text }) => text),
    ['Some or all keys have only 2 copies: one more failure makes them unavailable.'],
  )
  assert.match(
    (await request<{ error: string }>(edge, '/cluster/leave', { node: 'edge' })).error,
    /not a member/,
  )
})

test('an edge node follows a data node that restarts with another id', {
  timeout: 60_000,
}, async (context) => {
  const first = await startNode({ mesh: true })
  context.after(() => first.kill())
  const edge = await startNode({ edge: true, seeds: [first.busAddress] })
  context.after(() => edge.close())
  await first.kill()
  const second = await startNode({ mesh: true, busPort: Number(first.busAddress.split(':')[1]) })
  context.after(() => second.kill())
  await request(second, '/', ['SET', 'k', 'second'])
  while ((await request<{ result?: string }>(edge, '/get/k')).result !== 'second') await pause(50)
})

test('options that contradict edge are refused', async () => {
  const edge = { edge: true, seeds: ['127.0.0.1:1'] }
  await assert.rejects(startNode({ edge: true }), /^TypeError: an edge node needs seeds/)
  await assert.rejects(startNode({ ...edge, virtualNodes: 8 }), /virtualNodes: an edge node stores no data/)
  await assert.rejects(startNode({ ...edge, appendonly: true }), /appendonly: an edge node has no data/)
  await assert.rejects(startNode({ ...edge, mesh: false }), /mesh: an edge node forwards/)
  await assert.rejects(startNode({ ...edge, edge: false, virtualNodes: 0 }), /edge: false contradicts/)
  await assert.rejects(startNode({ edge: 'yes' as never }), /edge: argument must be true or false/)
  await assert.rejects(startMesh(edge), /startMesh starts data nodes/)
})

test('an added edge node does not inherit the storage options of its mesh', async (context) => {
  const dir = mkdtempSync(join(tmpdir(), 'hypercache-edge-'))
  context.after(() => rmSync(dir, { recursive: true }))
  await using mesh = await startMesh({ nodes: 1, appendonly: true, dir, virtualNodes: 32 })
  const edge = await mesh.add({ edge: true })
  assert.deepEqual(await request(edge, '/', ['SET', 'k', 'v']), { result: 'OK' })
  assert.deepEqual(readdirSync(dir), ['node-1'])
})
