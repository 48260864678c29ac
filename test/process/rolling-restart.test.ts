/*
 * Three nodes are restarted one after the other while standard clients that know one address use them. An application
 * counts its acknowledged increments, and the counter must match.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { eventually } from '../support/eventually.ts'
import { type MeshProcesses, withMesh } from '../support/mesh-processes.ts'

const LOOPS = 20

async function restartAll(mesh: MeshProcesses): Promise<void> {
  for (const member of mesh.members) {
    assert.equal(await member.server.stop(), 0)
    await mesh.restart(member)
    await mesh.formed(3)
  }
}

test(
  'node-redis 6 sees no error during a rolling restart, and its counter is exact',
  { timeout: 180_000 },
  () =>
    withMesh(3, [], async (mesh) => {
      const client = createClient({ url: `redis://127.0.0.1:${mesh.at(0).port}` })
      const errors: string[] = []
      client.on('error', (error: Error) => errors.push(`event: ${error.message}`))
      await client.connect()
      let increments = 0
      let isOver = false
      const work = async (_: unknown, loop: number): Promise<void> => {
        for (let round = 0; !isOver; round++) {
          await client.incr('counter')
          increments++
          await client.set(`loop:${loop}`, round)
          assert.equal(await client.get(`loop:${loop}`), String(round))
        }
      }
      const loops = Promise.all(Array.from({ length: LOOPS }, work)).catch((error) => errors.push(`${error}`))
      await restartAll(mesh)
      isOver = true
      await loops
      assert.deepEqual(errors, [])
      assert.equal(await client.get('counter'), String(increments))
      assert.ok(increments > 0)
      client.destroy()
    }),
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
