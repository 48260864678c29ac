/*
 * Checks that the management routes report the state of real meshes accurately and that their actions work as
 * documented.
 */
// runner: mostly-waits

import assert from 'node:assert/strict'
import test from 'node:test'
import { type EmbeddedNode, startMesh, startNode } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import {
  agreed,
  type Checked,
  callApi,
  divided,
  eventsOf,
  fill,
  get,
  NO_EVICTION,
  overviewWhen,
  send,
  settled,
  until,
} from './operator.ts'

async function pagesOf(node: EmbeddedNode, query: string): Promise<string[][]> {
  const pages: string[][] = []
  let cursor = 0
  do {
    const { keys, nextCursor } = await get(node, `/internal/keys?${query}&cursor=${cursor}`)
    pages.push(keys.map(({ key }: Checked) => key))
    cursor = nextCursor
  } while (cursor !== 0)
  return pages
}

test('a mesh is ok as soon as all nodes are serving, before gossip has propagated their readiness', async () => {
  for (let run = 0; run < 10; run++) {
    await using mesh = await startMesh()
    let overviews: Checked[] = []
    // On a busy machine, a report can miss its deadline. Any other state must fail the test at once.
    await eventually('all nodes report in time', async () => {
      overviews = await Promise.all(mesh.nodes.map((node) => get(node, '/cluster/overview')))
      return overviews.every(({ nodes }) => nodes.every(({ state }: Checked) => state !== 'slow'))
    })
    for (const { summary } of overviews) assert.equal(summary, '3 nodes, all keys are served.')
  }
})

test('one node reports for a whole mesh', async (context) => {
  await using mesh = await startMesh({ nodes: 4, placement: 'sharded', maxmemory: '64mb', ...NO_EVICTION })
  const [a, b, , d] = mesh.nodes
  await divided(a)
  await fill(b, 300)

  await context.test('the overview has the slots, keys, memory and latency of each node', async () => {
    const total = (numbers: number[]): number => numbers.reduce((sum, number) => sum + number)
    const { keys, nodes } = await overviewWhen(
      a,
      (one) => total(one.nodes.map(({ stats }) => stats?.keys ?? 0)) === 900,
    )
    assert.equal(keys, 300)
    assert.equal(total(nodes.map(({ primarySlots }) => primarySlots)), 16384)
    assert.equal(total(nodes.map(({ totalSlots }) => totalSlots)), 3 * 16384)
    assert.deepEqual(
      nodes.map(({ stats }) => stats!.latency !== null),
      [false, true, false, false],
    )
    assert.equal(nodes[3]!.stats!.maxBytes, 64 * 2 ** 20)
  })

  await context.test('the stream keeps sending overviews', async () => {
    const events = await eventsOf(await fetch(`${a.httpUrl}/cluster/events`), 2)
    const [first, second] = events.map((event) =>
      JSON.parse(/^event: overview\ndata: (.*)$/m.exec(event)![1]!),
    )
    assert.ok(second.atMs > first.atMs && second.nodes.length === 4)
  })

  await context.test(
    'the owners of a binary key are those of the ring, and each has its version',
    async () => {
      const key = 'a/\xff+'
      const [, , slot, item] = await send(
        a,
        ['SELECT', '2'],
        ['HSET', key, 'f', 'v'],
        ['CLUSTER', 'KEYSLOT', key],
        ['MESH', 'ITEM', key],
      )
      const found = await agreed(a, 'a/%ff%2b?database=2')
      assert.deepEqual([found.slot, found.keyEncoding], [Number(slot), 'base64'])
      for (const { copy } of found.owners)
        assert.deepEqual([copy!.type, copy!.version], ['hash', Number(item[5].value)])
      const { ranges } = await get(b, '/cluster/ring')
      assert.deepEqual(
        ranges.find(({ last }: Checked) => last >= found.slot).owners,
        found.owners.map(({ name }) => name),
      )
      assert.match((await agreed(a, 'a/%ff%2b')).summary, /does not exist/)
    },
  )

  await context.test('after a WATCH, a removed key leaves a tombstone at its primary only', async () => {
    for (const node of mesh.nodes) await send(node, ['WATCH', '{key:0}missing'], ['UNWATCH'])
    await send(a, ['CONFIG', 'SET', 'tombstones-min-age', '3600'], ['DEL', 'key:0'])
    const { owners, summary } = await agreed(a, 'key:0')
    const counts = owners.map(async ({ name }) => {
      return (await get(mesh.nodes.find((node) => node.name === name)!, '/dist/tombstones')).count
    })
    assert.deepEqual(await Promise.all(counts), [1, 0, 0])
    assert.match(summary, /deleted|does not exist/)
  })

  await context.test('two nodes have the same Merkle tree over the slots that they share', async () => {
    const tree = await get(a, '/internal/merkle?peer=node-2&level=2')
    assert.equal(tree.hashes.length, 1024)
    assert.deepEqual(await get(b, '/internal/merkle?peer=node-1&level=2'), tree)
    assert.notEqual((await get(a, '/internal/merkle')).root, (await get(b, '/internal/merkle')).root)
  })

  await context.test(
    'a dead node is unreachable, gets hints, blocks drains, and is removed only by forget',
    async () => {
      await d.kill()
      const { nodes, state } = await overviewWhen(
        a,
        ({ events, summary }) =>
          summary.startsWith(
            'All keys are served, but node-4 is unreachable. Some or all keys have only 2 copies',
          ) && /node-4/.test(events[0]?.text ?? ''),
      )
      assert.deepEqual([state, nodes[3]!.stats], ['degraded', null])
      await fill(a, 100)
      await until(
        () => get(a, '/dist/hints'),
        (hints) => hints.nodes[0]?.name === 'node-4' && hints.nodes[0].count > 0,
      )
      const { peers } = await get(a, '/cluster/heartbeat')
      assert.deepEqual(
        peers.flatMap(({ isLinkUp, name }: Checked) => (isLinkUp ? [] : name)),
        ['node-4'],
      )
      assert.equal((await callApi(a, 'POST /cluster/drain', { node: 'node-2' })).body.code, 'UNSAFE')
      assert.equal((await callApi(a, 'POST /cluster/leave', { node: 'node-4' })).body.code, 'UNREACHABLE')
      assert.equal((await callApi(a, 'POST /cluster/forget', { node: 'node-4' })).status, 202)
      await settled(b, 3)
    },
  )

  await context.test('without a quorum the mesh is down', async () => {
    await Promise.all([b.kill(), mesh.nodes[2].kill()])
    const summary =
      'No keys are served: the mesh is waiting for node-2 and node-3. node-1 has no quorum; node-2 and node-3 are unreachable.'
    await overviewWhen(a, (overview) => overview.state === 'down' && overview.summary === summary)
    const { nodes } = await get(a, '/cluster/overview')
    assert.equal(nodes.find(({ isSelf }: Checked) => isSelf).role, null)
    await a.kill()
  })
})

test('a node joins, rebalancing is paused and resumed, and of two nodes only one may leave', async () => {
  const options = { meshName: `joined-${process.pid}`, replicationFactor: 1 }
  await using a = await startNode({ ...options, id: 'a' })
  await using b = await startNode({ ...options, id: 'b' })
  await callApi(b, 'POST /cluster/join', { address: a.busAddress })
  await Promise.all([settled(a, 2), settled(b, 2)])
  await fill(a, 100)
  await callApi(a, 'POST /cluster/rebalance', { paused: true, bytesPerSecond: 123_456_789 })
  assert.equal((await send(b, ['CONFIG', 'GET', 'rebalance-rate']))[0][1].value, '123456789')
  assert.match((await callApi(a, 'POST /cluster/leave', { node: 'a' })).body.error, /rebalancing is paused/)
  await callApi(a, 'POST /cluster/rebalance')
  const replies = await Promise.all(['a', 'b'].map((node) => callApi(a, 'POST /cluster/leave', { node })))
  assert.deepEqual(replies.map(({ status }) => status).sort(), [202, 409])
  const [gone, staying] = replies[0]!.status === 202 ? [a, b] : [b, a]
  await settled(staying, 1)
  await overviewWhen(staying, ({ keys }) => keys === 100)
  await overviewWhen(gone, ({ nodes }) => nodes.find(({ isSelf }) => isSelf)!.state === 'left')
})

test('pagination lists each key once, and bounds the work per page and the key length', async () => {
  await using node = await startNode({ mesh: false })
  const [spread, crowded] = [await fill(node, 3000), await fill(node, 9000, '{one}')]
  const pages = await pagesOf(node, 'limit=1000')
  assert.deepEqual(pages.flat().sort(), [...spread, ...crowded].sort())
  assert.ok(pages.every(({ length }) => length <= 1002))
  const [slot] = await send(node, ['CLUSTER', 'KEYSLOT', 'one'], ['SET', 'x'.repeat(100_000), 'v'])
  assert.equal((await pagesOf(node, `slot=${slot}&limit=1000&prefix=%7b`)).flat().length, 9000)
  assert.ok((await pagesOf(node, `slot=${Number(slot) - 1}`)).flat().length < 10)
  const searched = await pagesOf(node, 'prefix=xx')
  assert.deepEqual(searched.flat(), ['x'.repeat(1024)])
  assert.ok(searched.length >= 3, 'a search without matches also ends its page')
})

test('invalid requests get a clear error and change nothing', async () => {
  await using node = await startNode({ mesh: false, id: 'only' })
  const cases: [request: string, body: unknown, status: number, error: RegExp][] = [
    ['GET /internal/keys?limit=1001', undefined, 400, /limit must be at most 1000/],
    ['GET /internal/keys?cursor=-1', undefined, 400, /cursor must be at least 0/],
    ['GET /internal/keys?__proto__=1', undefined, 400, /is unknown/],
    ['GET /internal/merkle?peer=nobody', undefined, 404, /nobody/],
    ['GET /dist/owners', undefined, 400, /key is missing/],
    ['GET /dist/owners?key=k&database=x', undefined, 400, /database must be of type integer/],
    ['POST /cluster/drain', undefined, 400, /node is missing/],
    ['POST /cluster/drain', null, 400, /must be of type object/],
    ['POST /cluster/drain', { node: 'only', force: 'no' }, 400, /force must be of type boolean/],
    ['POST /cluster/drain', { node: 'x'.repeat(5000) }, 400, /too long/],
    ['POST /cluster/drain', { node: 'only' }, 409, /last node/],
    ['POST /cluster/rebalance?paused=true', undefined, 400, /in the body/],
    ['POST /cluster/rebalance', { pause: true }, 400, /'pause' is unknown/],
    ['POST /cluster/join', { address: 'host' }, 400, /host:busport/],
    ['POST /cluster/join', { address: 'host:1' }, 409, /--mesh no/],
  ]
  for (const [request, json, status, error] of cases) {
    const reply = await callApi(node, request, json)
    assert.equal(reply.status, status, request)
    assert.match(reply.body.error, error)
  }
  const foreign = await callApi(
    node,
    'POST /cluster/drain',
    { node: 'only', force: true },
    { origin: 'http://example.com' },
  )
  assert.equal(foreign.status, 403)
  assert.equal((await get(node, '/cluster/overview')).state, 'ok')
})

test('both nodes report the one running a long script as slow, not its peer', async () => {
  await using mesh = await startMesh({ nodes: 2, placement: 'sharded', busyReplyThreshold: 100 })
  const [a, b] = mesh.nodes
  // A node that is still joining cannot finish while the script runs.
  for (const node of mesh.nodes) await settled(node, 2)
  const killed = assert.rejects(send(b, ['EVAL', 'while true do end', '0']), /killed/)
  for (const node of [b, a])
    await overviewWhen(node, ({ summary }) => summary.includes('delayed: node-2 is slow.'))
  assert.equal((await callApi(a, 'POST /cluster/drain', { node: 'node-2' })).body.code, 'BUSY')
  assert.equal((await callApi(b, 'GET /internal/keys')).body.code, 'BUSY')
  assert.match((await get(a, '/cluster/owners/k')).summary, /No response from node-2/)
  await send(b, ['SCRIPT', 'KILL'])
  await killed
})
