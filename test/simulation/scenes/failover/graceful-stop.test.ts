/*
 * Tests that a node which leaves the mesh first delivers the replies that it has deferred (reply-backlog.ts).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Operation } from '../../checkers/history.ts'
import { DataClient } from '../../harness/data-client.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'

/** This seed has tiny flow-control limits, so even short replies are deferred and fetched in chunks. */
const TIGHT_FLOW_SEED = 4

test('a leaving primary stays until its deferred replies have been fetched', () => {
  const mesh = new DataMesh({
    seed: TIGHT_FLOW_SEED,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
  })
  const { addresses, wires, world } = mesh
  runUntilStable(mesh)
  const primary = mesh.up.findIndex(({ mesh }) => mesh.roles.primaryId(0) === mesh.settings.id)
  const { backlog } = mesh.up[primary]!.mesh.routing.forwardProtocol
  world.setLinks({ latencyMsMin: 40, latencyMsMax: 40 })
  const history: Operation[] = []
  const clients = Array.from(
    { length: 30 },
    (_, at) =>
      new DataClient(world, wires, history, {
        name: 'client',
        addresses: [addresses[(primary + 1) % 3]!],
        readLevel: 'quorum',
        thinkMsMin: 1,
        thinkMsMax: 1,
        pipeline: 1,
        next: () => ['INCR', `counter${at}`],
      }),
  )
  runUntil(mesh, 'replies are deferred', () => backlog.heldBytes > 0, 1)
  for (const client of clients) client.isStopped = true
  mesh.leave(primary, 600_000)
  runUntil(
    mesh,
    'the exit and all replies',
    () => !mesh.isUp(primary) && clients.every(({ isDone }) => isDone),
  )
  assert.deepEqual(
    history.filter(({ outcome }) => outcome !== 'done').map(({ reply }) => reply),
    [],
  )
})
