/* The primary of a multi-process mesh moves, on request or by itself, and clients do not notice. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { withMesh } from '../../support/mesh-processes.ts'
import {
  assertFailoversAreInvisible,
  CHAOS_FLAGS,
  makeFarNodeOldest,
  startClients,
  untilReplaced,
} from './failovers.ts'

test('manual failovers under BullMQ and counters cause no error, and the counts are exact', async () => {
  await withMesh(3, [], (mesh) => assertFailoversAreInvisible(mesh, 6))
})

test('a node 80 ms away that two restarts have made the primary is replaced without a client error', async () => {
  await withMesh(3, CHAOS_FLAGS, async (mesh) => {
    const { far, near } = await makeFarNodeOldest(mesh)
    const clients = await startClients(near)
    await untilReplaced(far, near[0]!).finally(() => clients.stop())
    assert.deepEqual(clients.violations, [])
  })
})
