/*
 * Applications that are configured for Redis Sentinel: the nodes of a mesh act as the sentinels. Standard clients get
 * the nodes as their list of sentinels, and continue when their node is killed.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Redis } from 'ioredis'
import { createSentinel } from 'redis'
import { eventually } from '../../support/eventually.ts'
import { withMesh } from '../../support/mesh-processes.ts'

test(
  'ioredis and node-redis find a node with SENTINEL, and another one when it is killed',
  {
    timeout: 120_000,
  },
  () =>
    withMesh(3, [], async (mesh) => {
      const nodes = mesh.members.map(({ host, port }) => ({ host, port }))
      const first = new Redis({ sentinels: nodes, name: 'mymaster', maxRetriesPerRequest: null })
      const second = createSentinel({ name: 'mymaster', sentinelRootNodes: nodes })
      for (const client of [first, second]) client.on('error', () => {})
      try {
        await second.connect()
        await first.set('key', 'one')
        assert.equal(await second.get('key'), 'one')
        const [primary] = await mesh.primaryAndReplicas()
        await primary.kill()
        const isDone = (work: () => Promise<unknown>) => () =>
          work().then(
            (reply) => reply === 'OK',
            () => false,
          )
        await eventually(
          'ioredis goes on',
          isDone(() => first.set('key', 'two')),
        )
        await eventually(
          'node-redis goes on',
          isDone(() => second.set('key', 'three')),
        )
        assert.equal(await first.get('key'), 'three')
      } finally {
        first.disconnect()
        await second.destroy()
      }
    }),
)
