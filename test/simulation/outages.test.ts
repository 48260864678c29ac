// During an outage, a whole pipeline is refused after one timeout, not one timeout per request.

import assert from 'node:assert/strict'
import test from 'node:test'
import { SLOT_COUNT } from '../../src/store/index/hash-slot.ts'
import { DataClient } from './data-client.ts'
import { isPrimary, replyOf, runUntilStable, SHARDED, threeNodes } from './data-helpers.ts'
import { DataMesh } from './data-mesh.ts'
import type { Operation } from './history.ts'

const KEYS = Array.from({ length: 200 }, (_, i) => `k${i}`)

/** Pipelines a GET for each key. Returns the distinct replies received within `limitMs`. */
function repliesWithin(mesh: DataMesh, limitMs: number, number: number, keys: readonly string[]): string[] {
  const history: Operation[] = []
  const client: DataClient = new DataClient(mesh.world, mesh.wires, history, {
    name: 'client',
    addresses: [mesh.addresses[number]!],
    readLevel: 'one',
    thinkMsMin: 0,
    thinkMsMax: 0,
    pipeline: keys.length,
    next: () => {
      client.isStopped = true
      return ['GET', keys[history.length]!]
    },
  })
  mesh.world.runUntil(() => client.isDone, limitMs, 10)
  return [...new Set(history.map(replyOf))]
}

for (const [where, number] of [
  ['at its primary', 1],
  ['through another node', 0],
] as const)
  test(`a pipeline for slots that do not recover is refused within one timeout, ${where}`, (t) => {
    const mesh = threeNodes(SHARDED)
    const { replication, roles, routing } = mesh.nodes[1]!.mesh
    const keys = KEYS.filter((key) => isPrimary(mesh, 1, key))
    const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter(
      (slot) => roles.roles[slot] === 1,
    )
    const held = t.mock.method(replication.recovery, 'onRecovering', () => {})
    roles.recoverAll()
    assert.deepEqual(repliesWithin(mesh, 3500, number, keys), ['-CLUSTERDOWN'])
    held.mock.restore()
    replication.recovery.onRecovering(slots)
    runUntilStable(mesh)
    // Requests wait again in the next outage.
    t.mock.method(replication.recovery, 'onRecovering', () => {})
    roles.recoverAll()
    assert.deepEqual([repliesWithin(mesh, 1000, number, keys), routing.parking.count], [['no reply'], 1])
  })

test('a node that has found no mesh refuses a pipeline within one timeout', () => {
  const mesh = new DataMesh({ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false })
  for (const number of [0, 2]) mesh.crash(number, false)
  // The simulated client gives up before the usual ten seconds.
  mesh.nodes[1]!.mesh.routing.parking.limits.startMs = 2000
  mesh.nodes[1]!.hasLocalClients = true
  assert.deepEqual(repliesWithin(mesh, 2500, 1, KEYS), ['-CLUSTERDOWN'])
})
