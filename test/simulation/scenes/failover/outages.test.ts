// During an outage, a whole pipeline is refused after one timeout, not one timeout per request.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Operation } from '../../checkers/history.ts'
import { primaryOf, stallFailover } from '../../fixtures/failover-helpers.ts'
import { DataClient } from '../../harness/data-client.ts'
import { replyOf, runUntil, threeNodes } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'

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
  ['through another node', 2],
] as const)
  test(`a pipeline for a primary that cannot begin to serve is refused within one timeout, ${where}`, () => {
    const mesh = threeNodes()
    const resume = stallFailover(mesh, 0, 1)
    assert.deepEqual(repliesWithin(mesh, 3500, number, KEYS), ['-CLUSTERDOWN'])
    resume()
    runUntil(mesh, 'a primary serves', () => primaryOf(mesh) !== -1)
    assert.deepEqual(repliesWithin(mesh, 1000, number, KEYS), ['nil'])
  })

test('a node that has found no mesh refuses a pipeline within one timeout', () => {
  const mesh = new DataMesh({ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false })
  for (const number of [0, 2]) mesh.crash(number, false)
  // The simulated client gives up before the usual ten seconds.
  mesh.nodes[1]!.mesh.routing.parking.limits.startMs = 2000
  mesh.nodes[1]!.hasLocalClients = true
  assert.deepEqual(repliesWithin(mesh, 2500, 1, KEYS), ['-CLUSTERDOWN'])
})
