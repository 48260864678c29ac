/*
 * Tests response time measurement, which runs from request to reply and includes the quorum wait, forwarding to the
 * primary, and any wait for a new primary.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { TIMED_COMMANDS } from '../../../../src/redis/stats/response-times.ts'
import type { Operation } from '../../checkers/history.ts'
import { DataClient } from '../../harness/data-client.ts'
import { isPrimary } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'

const LATENCY_MS = 25

function stableMesh(): DataMesh {
  const mesh = new DataMesh({ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false })
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 60_000, 250),
    mesh.describe(),
  )
  return mesh
}

/** Sends one request at a time to the last node, for this long. */
function request(mesh: DataMesh, command: 'GET' | 'SET' | 'DEL', forMs: number): readonly Operation[] {
  const history: Operation[] = []
  let requestCount = 0
  const client = new DataClient(mesh.world, mesh.wires, history, {
    name: `asks-${command}-${forMs}`,
    addresses: [mesh.addresses[2]!],
    ...{ readLevel: 'one', pipeline: 1, thinkMsMin: 1, thinkMsMax: 2 },
    next: () => {
      const key = `k${++requestCount}`
      return command === 'SET' ? [command, key, 'v'] : [command, key]
    },
  })
  mesh.world.runFor(forMs)
  client.isStopped = true
  assert.ok(mesh.world.runUntil(() => client.isDone, 20_000))
  assert.deepEqual(client.errors, [])
  assert.ok(history.length > 10)
  return history
}

function waitedFor(mesh: DataMesh, command: string) {
  const { responseTimes: replies } = mesh.nodes[2]!.node.state.statistics
  const kind = TIMED_COMMANDS.indexOf(command.toLowerCase())
  const { buckets } = replies
  return {
    count: buckets.counts[kind]!,
    medianMs: buckets.percentileUs(kind, 0.5) / 1000,
    longestMs: buckets.percentileUs(kind, 1) / 1000,
  }
}

for (const command of ['GET', 'SET', 'DEL'] as const) {
  test(`every ${command} is timed, including the wait for other nodes`, () => {
    const mesh = stableMesh()
    mesh.world.setLinks({ latencyMsMin: LATENCY_MS, latencyMsMax: LATENCY_MS + 1 })
    const operations = request(mesh, command, 5000)
    const { count, longestMs } = waitedFor(mesh, command)
    assert.equal(count, operations.length)
    // A round trip. The primary is another node.
    assert.ok(longestMs >= 2 * LATENCY_MS, `${longestMs} ms`)
    const slowest = Math.max(...operations.map(({ returnedMs, invokedMs }) => returnedMs - invokedMs))
    assert.ok(longestMs <= slowest * 1.13, `${longestMs} ms, and no client has waited longer than ${slowest}`)
  })
}

test('the time of a request includes its wait for a new primary', () => {
  const mesh = stableMesh()
  assert.ok(isPrimary(mesh, 0, 'k1'))
  mesh.world.partition([mesh.addresses[0]!])
  const operations = request(mesh, 'GET', 8000)
  const { count, longestMs } = waitedFor(mesh, 'GET')
  assert.equal(count, operations.length)
  assert.ok(longestMs > 400, `${longestMs} ms`)
})
