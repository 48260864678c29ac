/*
 * BullMQ shares a default mesh with a cache that outgrows `maxmemory`. All clients connect to replicas.
 */
import assert from 'node:assert/strict'
import test, { after, before, type TestContext } from 'node:test'
import { Redis } from 'ioredis'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { EvictingCache } from './evicting-cache.ts'
import { addressOf } from './flow.ts'
import { HeldQueue } from './held-queue.ts'

let mesh: MeshProcesses

before(async () => {
  mesh = await MeshProcesses.start(3, ['--maxmemory', '8mb'])
})
after(() => mesh.kill())

/** Empties the mesh, applies the directives, adds jobs and floods the cache. */
async function floodBesideJobs(context: TestContext, directives: Readonly<Record<string, string>>) {
  // BullMQ warns of an evicting policy on every connection.
  context.mock.method(console, 'warn', () => {})
  const [, replica, otherReplica] = await mesh.primaryAndReplicas()
  const errors: Error[] = []
  const client = new Redis(addressOf(replica))
  context.after(() => client.disconnect())
  await client.flushall()
  await client.call('CONFIG', 'SET', ...Object.entries(directives).flat())
  const queue = new HeldQueue(replica, otherReplica, (error) => errors.push(error))
  context.after(() => queue.close())
  await queue.fill()
  const cache = await EvictingCache.connect([replica], (error) => errors.push(error))
  context.after(() => cache.close())
  await cache.flood()
  return { cache, errors, queue, losses: await queue.losses(client) }
}

test('without protected keys, allkeys-lru evicts acknowledged jobs', async (context) => {
  const { losses } = await floodBesideJobs(context, { 'maxmemory-policy': 'allkeys-lru' })
  assert.ok(losses.jobs > 0)
})

test('without protected keys, volatile-lru evicts the locks of running jobs', async (context) => {
  const { losses } = await floodBesideJobs(context, { 'maxmemory-policy': 'volatile-lru' })
  assert.ok(losses.locks > 0)
})

for (const policy of ['allkeys-lru', 'volatile-lru']) {
  test(`with @bullmq, a full cache evicts no job and no lock: ${policy}`, async (context) => {
    const { cache, errors, losses, queue } = await floodBesideJobs(context, {
      'maxmemory-policy': policy,
      'maxmemory-protected-keys': '@bullmq',
    })
    assert.deepEqual(losses, { jobs: 0, locks: 0 })
    await queue.finish()
    assert.deepEqual([...cache.evictedOtherKeys], [])
    assert.deepEqual(errors, [])
  })
}
