/*
 * Tests replica reads by the SDK and by cluster clients, in a three-process mesh with the default placement. Each node
 * counts requests from its own clients, regardless of which node executes them.
 */
import assert from 'node:assert/strict'
import test, { after, type TestContext } from 'node:test'
import { Cluster } from 'ioredis'
import { createCluster } from 'redis'
import type { CacheClient } from '../../../src/client/index.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { clientOf, total } from './clients.ts'

const mesh = await MeshProcesses.start(3)
const seed = { host: '127.0.0.1', port: mesh.at(0).port }
after(() => mesh.kill())

/** Runs `send` 30 times and returns the number of nodes that received `command`. */
async function nodesReached(command: string, send: () => Promise<unknown>): Promise<number> {
  const counts = () => Promise.all(mesh.members.map((one) => total([one], `cmdstat_${command}:calls=`)))
  const before = await counts()
  for (let i = 0; i < 30; i++) await send()
  return (await counts()).filter((count, i) => count > before[i]!).length
}

function untilAllAreReached(command: string, send: () => Promise<unknown>): Promise<unknown> {
  return eventually(`all nodes get ${command}`, async () => (await nodesReached(command, send)) === 3)
}

/** Returns a client that is connected to all nodes. */
async function replicaReadClient(t: TestContext): Promise<CacheClient> {
  const cache = await clientOf(t, seed, { useReplicas: true })
  await untilAllAreReached('get', () => cache.get('key'))
  return cache
}

test('ioredis and node-redis in cluster mode can read from every owner without forwarding', async (t) => {
  const ioredis = new Cluster([seed], { scaleReads: 'all' })
  const nodeRedis = await createCluster({ rootNodes: [{ socket: seed }], useReplicas: true }).connect()
  t.after(() => ioredis.disconnect())
  t.after(() => nodeRedis.destroy())
  await (await clientOf(t, seed)).set('shared', 1, { consistency: 'all' })
  const forwarded = await total(mesh.members, 'mesh_requests_forwarded:')
  for (const client of [ioredis, nodeRedis])
    await untilAllAreReached('get', async () => assert.equal(await client.get('shared'), '1'))
  assert.equal(await total(mesh.members, 'mesh_requests_forwarded:'), forwarded)
})

test('with useReplicas, plain reads go to all owners and other requests only to the primary', async (t) => {
  const cache = await replicaReadClient(t)
  await untilAllAreReached('mget', () => cache.mget(['a', 'b']))
  await untilAllAreReached('hget', () => cache.call(['HGET', 'a', 'b']))
  const plain = await clientOf(t, seed)
  const atPrimary: [string, () => Promise<unknown>][] = [
    ['get', () => plain.get('a')],
    ['get', () => cache.get('a', { consistency: 'quorum' })],
    ['hscan', () => cache.call(['HSCAN', 'a', 0])],
    ['xread', () => cache.call(['XREAD', 'BLOCK', 1000, 'STREAMS', 'stream', 0])],
    ['exec', () => cache.multi([['GET', 'a']])],
    ['eval_ro', () => cache.call(['EVAL_RO', 'return 1', 1, 'a'])],
  ]
  await cache.call(['XADD', 'stream', '*', 'a', 1])
  for (const [command, send] of atPrimary) assert.equal(await nodesReached(command, send), 1, command)
})

test('a blocking write or a write to another key does not pin reads to the primary', async (t) => {
  const cache = await replicaReadClient(t)
  const popped = cache.call(['BLPOP', 'list', 0])
  await untilAllAreReached('get', () => Promise.all([cache.set('a', 1), cache.get('b')]))
  await cache.call(['RPUSH', 'list', 'end'])
  await popped
})

test('reads and writes of the same key stay ordered, for every key position', async (t) => {
  const cache = await replicaReadClient(t)
  const reads = [() => cache.get('n'), async () => (await cache.mget(['other', 'n']))[1]]
  const writes: ((value: number) => Promise<unknown>)[] = [
    (value) => cache.set('n', value),
    (value) => cache.mset({ first: 0, n: value }),
    (value) => cache.call(['EVAL', "redis.call('set', 'n', ARGV[1])", 1, 'first', value]),
    (value) =>
      cache.multi([
        ['GET', 'first'],
        ['SET', 'n', value],
      ]),
  ]
  let value = 0
  await cache.set('n', value)
  for (const read of reads) {
    for (const write of writes) {
      for (let turn = 0; turn < 30; turn++) {
        const [before, , later] = await Promise.all([read(), write(++value), read()])
        assert.deepEqual([before, later], [value - 1, value])
        const [, next] = await Promise.all([write(++value), read()])
        assert.equal(next, value)
      }
    }
  }
})

test('no read fails because a replica is frozen or killed', async (t) => {
  const cache = await replicaReadClient(t)
  const { address } = cache.nodes().find(({ slots }) => slots === 0)!
  const replica = mesh.members.find(({ port }) => address.endsWith(`:${port}`))!
  await cache.set('kept', 1)
  // Below the 2 s after which an unresponsive node is considered down.
  const readAtAll = () => Promise.all([1, 2, 3].map(() => cache.get('kept', { timeoutMs: 1900 })))
  replica.freeze()
  assert.deepEqual(await readAtAll(), [1, 1, 1])
  await replica.kill()
  assert.deepEqual(await readAtAll(), [1, 1, 1])
})
