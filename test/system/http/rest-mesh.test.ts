/* REST in a mesh: read-your-writes, clients that cannot follow redirections, and a thousand clients on one key. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { json } from 'node:stream/consumers'
import test from 'node:test'
import { Redis } from 'upstash-redis138'
import { startMesh } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { withMesh } from '../../support/mesh-processes.ts'

const clientAt = (url: string): Redis => new Redis({ url, token: 'local', retry: false })
const KEYS = Array.from({ length: 30 }, (_, i) => `key:${i}`)

test('a primary without a quorum serves no REST reads, so an SDK with a lagging sync token gets no stale value', () =>
  withMesh(3, ['--consistency-policy', 'key:1* READ one'], async (mesh) => {
    const owners = await mesh.primaryAndReplicas()
    const [first, second] = owners.map(({ port }) => clientAt(`http://127.0.0.1:${port + 2000}`))
    for (const key of KEYS) {
      await first!.set(key, key)
      assert.equal(await second!.get(key), key)
    }
    owners[1].freeze()
    owners[2].freeze()
    await Promise.all(KEYS.map((key) => assert.rejects(first!.get(key), /TRYAGAIN|CLUSTERDOWN|TIMEOUT/)))
  }))

test('1000 REST clients increment one key through all nodes, even with redirect moved', async () => {
  await using mesh = await startMesh({ redirect: 'moved' })
  const clients = Array.from({ length: 1000 }, (_, i) => clientAt(mesh.nodes[i % 3]!.httpUrl))
  const counts = await Promise.all(
    clients.map(async (redis, i) =>
      i % 2 === 0 ? redis.incr('n') : (await redis.multi().incr('n').exec())[0],
    ),
  )
  assert.deepEqual(
    counts.sort((a, b) => a - b),
    clients.map((_, i) => i + 1),
  )
})

test('during graceful shutdown, a node stays in the mesh until its REST requests complete', async () => {
  await using mesh = await startMesh()
  const leaving = mesh.nodes[0]!
  const headers = { expect: '100-continue' }
  const request = http.request(`${leaving.httpUrl}/pipeline`, { method: 'POST', headers, agent: false })
  await once(request, 'continue')
  void leaving.close()
  await eventually('the port is closed', () =>
    fetch(`${leaving.httpUrl}/healthz`).then(
      () => false,
      () => true,
    ),
  )
  const info = await clientAt(mesh.nodes[1]!.httpUrl).exec<string>(['cluster', 'info'])
  request.end(JSON.stringify(KEYS.map((key) => ['incr', key])))
  const [response] = await once(request, 'response')
  assert.deepEqual(
    await json(response),
    KEYS.map(() => ({ result: 1 })),
  )
  assert.match(info, /cluster_known_nodes:3/)
})
