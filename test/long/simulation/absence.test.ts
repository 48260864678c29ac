/*
 * A node that is unreachable for five minutes under writes and comes back with its data: if evict-timeout is longer,
 * it stays a member, and gets all missed writes from the log or from hints.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Operation } from '../../simulation/checkers/history.ts'
import { DataClient } from '../../simulation/harness/data-client.ts'
import { DataMesh } from '../../simulation/harness/data-mesh.ts'
import type { DataNode } from '../../simulation/harness/data-node.ts'

const AWAY_MS = 300_000
const HINTS_SENT_MS_MAX = 120_000
const KEYS = 5000

function clientOf(
  mesh: DataMesh,
  history: Operation[],
  name: string,
  numbers: readonly number[],
): DataClient {
  let requestCount = 0
  return new DataClient(mesh.world, mesh.wires, history, {
    name,
    addresses: numbers.map((number) => mesh.addresses[number]!),
    readLevel: 'one',
    thinkMsMin: 20,
    thinkMsMax: 60,
    next: (draw) => {
      const key = `${name}:${Math.floor(draw() * KEYS)}`
      return ++requestCount % 10 === 0 ? ['DEL', key] : ['SET', key, `value ${requestCount}`]
    },
  })
}

function sumOf(mesh: DataMesh, pick: (replication: DataNode['mesh']['replication']) => number): number {
  return mesh.up.reduce((sum, node) => sum + pick(node.mesh.replication), 0)
}

const pendingHints = (mesh: DataMesh): number =>
  sumOf(mesh, (replication) => replication.hints().reduce((sum, { count }) => sum + count, 0))

/** `goAway` returns the function that brings the node back. */
function absence(seed: number, goAway: (mesh: DataMesh, address: string) => () => void): void {
  const mesh = new DataMesh({
    ...{ seed, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: () => ({ 'evict-timeout': '600000' }),
  })
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 60_000, 250),
    mesh.describe(),
  )
  const comparedBefore = sumOf(mesh, ({ host }) => host.counters.syncsByMerkleTree)
  const comeBack = goAway(mesh, mesh.addresses[2]!)
  mesh.world.runFor(10_000)
  const history: Operation[] = []
  const clients = ['a', 'b', 'c'].map((name) => clientOf(mesh, history, name, [0, 1]))
  mesh.world.runFor(AWAY_MS - 10_000)
  for (const client of clients) client.isStopped = true
  mesh.world.runUntil(() => clients.every(({ isDone }) => isDone), 10_000)
  const failed = history.filter(({ outcome }) => outcome !== 'done')
  assert.deepEqual(failed, [], 'two of three owners are a quorum')
  const missed = new Set(history.filter(({ args }) => args[0] === 'SET').map(({ key }) => key)).size
  assert.ok(pendingHints(mesh) >= missed, `hints for all of ${missed} keys`)

  comeBack()
  const areDelivered = (): boolean => pendingHints(mesh) === 0 && mesh.slotsThatDiffer().length === 0
  assert.ok(mesh.world.runUntil(areDelivered, HINTS_SENT_MS_MAX, 250), mesh.describe())
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 60_000, 250),
    mesh.describe(),
  )
  const compared = sumOf(mesh, ({ host }) => host.counters.syncsByMerkleTree) - comparedBefore
  assert.deepEqual([compared, sumOf(mesh, ({ host }) => host.counters.hintsDropped)], [0, 0])
  const newGenerations = mesh.up.map(({ mesh: node }) => node.membership.counters.newGenerations)
  assert.deepEqual(newGenerations, [0, 0, 0], 'nobody was given up')
  assert.deepEqual(mesh.faults, [])
}

test('a node cut off for five minutes gets all missed writes from hints within two minutes', () => {
  absence(1, (mesh, address) => {
    mesh.world.partition([address])
    return () => mesh.world.heal()
  })
})

test('a node frozen for five minutes gets all missed writes from hints within two minutes', () => {
  absence(2, (mesh, address) => {
    mesh.world.pause(address)
    return () => mesh.world.resume(address)
  })
})

test('a killed node that restarts empty joins immediately, regardless of evict-timeout', () => {
  const mesh = new DataMesh({
    ...{ seed: 3, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: () => ({ 'evict-timeout': '600000' }),
  })
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 60_000, 250),
    mesh.describe(),
  )
  mesh.crash(2, false)
  mesh.world.runFor(60_000)
  const { members } = mesh.nodes[0]!.mesh.membership.generation.agreement.state
  assert.deepEqual(
    [...members.values()].map(({ status }) => status),
    ['up', 'up', 'up'],
    'its place is kept',
  )
  mesh.start(2)
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 20_000, 250),
    mesh.describe(),
  )
})
