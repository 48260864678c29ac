/*
 * Three nodes are restarted one after the other while standard clients that know one address use them. An application
 * counts its acknowledged increments, and the counter must match.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { HTTP_OFFSET } from '../../src/config/ports.ts'
import { get, hypercache, until } from '../management/operator.ts'
import { eventually } from '../support/eventually.ts'
import { type MeshProcesses, withMesh } from '../support/mesh-processes.ts'

const LOOPS = 20

async function restartAll(mesh: MeshProcesses): Promise<void> {
  for (const member of mesh.members) {
    assert.equal(await member.server.stop(), 0)
    await mesh.restart(member)
    await mesh.formed(mesh.members.length)
  }
}

/** Runs `work` while an application writes through the first node. It must see no error, and lose no write. */
async function underLoad(mesh: MeshProcesses, work: () => Promise<void>): Promise<void> {
  const client = createClient({ url: `redis://127.0.0.1:${mesh.at(0).port}` })
  const errors: string[] = []
  client.on('error', (error: Error) => errors.push(`event: ${error.message}`))
  await client.connect()
  const keys: string[] = []
  let isOver = false
  const write = async (_: unknown, loop: number): Promise<void> => {
    for (let round = 0; !isOver; round++) {
      await client.incr('counter')
      const key = `${loop}:${round}`
      keys.push(key)
      await client.set(key, round)
      assert.equal(await client.get(key), String(round))
    }
  }
  const loops = Promise.all(Array.from({ length: LOOPS }, write)).catch((error) => errors.push(`${error}`))
  try {
    await work()
    isOver = true
    await loops
    assert.deepEqual(errors, [])
    assert.equal(await client.get('counter'), String(keys.length))
    assert.equal(await client.exists(keys), keys.length)
  } finally {
    isOver = true
    client.destroy()
  }
}

test(
  'node-redis 6 sees no error during a rolling restart, and its counter is exact',
  { timeout: 180_000 },
  () => withMesh(3, [], (mesh) => underLoad(mesh, () => restartAll(mesh))),
)

test(
  'the replication factor goes from 3 to 5 and back under load, and outlasts a rolling restart',
  { timeout: 400_000 },
  () =>
    withMesh(5, ['--replication-factor', '3'], (mesh) =>
      underLoad(mesh, async () => {
        const asked = { httpUrl: `http://127.0.0.1:${mesh.at(1).port + HTTP_OFFSET}` }
        const change = async (factor: number): Promise<void> => {
          // The command is refused while a node is busy, and says to wait.
          const { code, err, out } = await until(
            () => hypercache(asked, `replication-factor ${factor}`),
            ({ err }) => !/wait until it is/.test(err),
          )
          assert.equal(code, 0, err + out)
          await mesh.formed(5)
        }
        const ownersCount = async () => (await get(asked, '/cluster/owners/counter')).owners.length
        await change(5)
        await restartAll(mesh)
        assert.equal(await ownersCount(), 5)
        await change(3)
        assert.equal(await ownersCount(), 3)
      }),
    ),
)

test('a client without handoffs gets the replies to all writes that a stopping node has forwarded', () =>
  withMesh(3, [], async (mesh) => {
    const keys = Array.from({ length: LOOPS }, (_, loop) => `counter:${loop}`)
    const counts = keys.map(() => 0)
    const work = async (key: string, loop: number): Promise<string> => {
      const client = new Redis(mesh.at(0).port, { retryStrategy: null }).on('error', () => {})
      try {
        for (;;) counts[loop] = await client.incr(key)
      } catch (error) {
        client.disconnect()
        return (error as Error).message
      }
    }
    const loops = Promise.all(keys.map(work))
    await eventually('all clients write', () => counts.every((count) => count > 0))
    assert.equal(await mesh.at(0).server.stop(), 0)
    assert.deepEqual(new Set(await loops), new Set(['Connection is closed.']))
    const reader = new Redis(mesh.at(1).port)
    assert.deepEqual(await reader.mget(keys).finally(() => reader.disconnect()), counts.map(String))
  }))
