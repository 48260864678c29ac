/*
 * A sharded mesh of 100 nodes forms, fails over, grows and shrinks, while clients write new keys through any node.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Operation } from '../../simulation/checkers/history.ts'
import { runUntilSettled, startShardedMesh } from '../../simulation/fixtures/large-mesh-fixture.ts'
import { DataClient } from '../../simulation/harness/data-client.ts'
import { replyOf, runUntil } from '../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../simulation/harness/data-mesh.ts'

const SIZE = 100
const CLIENT_COUNT = 20
const LEAVE_TIMEOUT_MS = 60_000
/** Longer than a failover, and shorter than the time after which gossip gives up a node. */
const OUTAGE_MS = 2000

/** Each key is written once, with itself as the value. */
function startWriters(mesh: DataMesh, addresses: readonly string[], history: Operation[]): DataClient[] {
  let keyCount = 0
  const next = (): string[] => {
    const key = `key:${keyCount++}`
    return ['SET', key, key]
  }
  const options = { addresses, readLevel: 'quorum', thinkMsMin: 20, thinkMsMax: 80, next } as const
  return Array.from(
    { length: CLIENT_COUNT },
    (_, number) => new DataClient(mesh.world, mesh.wires, history, { ...options, name: `writer-${number}` }),
  )
}

function findMissing(mesh: DataMesh, keys: readonly string[]): string[] {
  const reads: Operation[] = []
  let readCount = 0
  const reader: DataClient = new DataClient(mesh.world, mesh.wires, reads, {
    name: 'reader',
    addresses: [mesh.up[0]!.address],
    readLevel: 'quorum',
    thinkMsMin: 0,
    thinkMsMax: 0,
    pipeline: 100,
    next: () => {
      reader.isStopped = ++readCount >= keys.length
      return ['GET', keys[readCount % keys.length]!]
    },
  })
  runUntil(mesh, 'all keys are read', () => reader.isDone, 50)
  return reads.filter((read) => replyOf(read) !== read.key).map(({ key }) => key)
}

test('100 nodes form, fail over, grow and shrink under load, and lose no acknowledged write', (context) => {
  const mesh = startShardedMesh(SIZE)
  const history: Operation[] = []
  // The nodes that fail or leave have no clients, so no write may be refused.
  const [crashed, frozen, leaving] = [90, 91, 92]
  const writers = startWriters(mesh, mesh.addresses.slice(0, crashed), history)
  const step = (name: string, run: () => void): void => {
    const [startMs, firstWrite] = [mesh.world.nowMs, history.length]
    run()
    runUntilSettled(mesh)
    const writes = history.slice(firstWrite).filter(({ returnedMs }) => Number.isFinite(returnedMs))
    const slowestMs = Math.max(...writes.map(({ invokedMs, returnedMs }) => returnedMs - invokedMs))
    const shardCount = mesh.up[0]!.mesh.roles.shards.length
    context.diagnostic(
      `${name}: ${mesh.world.nowMs - startMs} ms, ${shardCount} shards, ${writes.length} writes, the slowest in ${slowestMs.toFixed(0)} ms`,
    )
    assert.ok(
      writes.some(({ outcome }) => outcome === 'done'),
      `${name}: no write was acknowledged`,
    )
  }

  step('form', () => {})
  const formedWrites = history.length
  step('crash and restart', () => {
    mesh.crash(crashed, false)
    mesh.world.runFor(OUTAGE_MS)
    mesh.start(crashed)
  })
  step('freeze', () => {
    mesh.world.pause(mesh.addresses[frozen]!)
    mesh.world.runFor(OUTAGE_MS)
    const { id } = mesh.nodes[frozen]!.mesh.settings
    assert.ok(!mesh.up[0]!.mesh.roles.primaryIds.includes(id), 'the frozen primary was not replaced')
    mesh.world.resume(mesh.addresses[frozen]!)
  })
  step('grow', () => {
    mesh.addNode()
    mesh.addNode()
  })
  step('shrink', () => {
    mesh.leave(leaving, LEAVE_TIMEOUT_MS)
    runUntil(mesh, 'the node has left', () => !mesh.isUp(leaving), 50)
  })

  for (const writer of writers) writer.isStopped = true
  runUntil(mesh, 'the writers are done', () => writers.every(({ isDone }) => isDone), 50)
  const refused = history.slice(formedWrites).filter(({ outcome }) => outcome === 'failed')
  assert.deepEqual(refused.map(replyOf), [])
  const acknowledged = history.filter(({ outcome }) => outcome === 'done').map(({ key }) => key)
  context.diagnostic(`${acknowledged.length} of ${history.length} writes were acknowledged`)
  assert.deepEqual(findMissing(mesh, acknowledged), [])
  assert.deepEqual([...writers.flatMap(({ errors }) => errors), ...mesh.faults], [])
})
