/*
 * Tests disabling and re-enabling hinted handoff, repair and rebalancing.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import type { Operation } from '../../../simulation/checkers/history.ts'
import { fixLimits } from '../../../simulation/fixtures/raft-scene.ts'
import { DataClient } from '../../../simulation/harness/data-client.ts'
import { SHARDED } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'

const KEYS = 300

function stableMesh(directives: Readonly<Record<string, string>>): DataMesh {
  const mesh = new DataMesh({
    ...{ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: () => directives,
  })
  awaits(mesh, () => mesh.isStable, 60_000)
  return mesh
}

function awaits(mesh: DataMesh, isSo: () => boolean, limitMs: number): void {
  assert.ok(mesh.world.runUntil(isSo, limitMs, 250), mesh.describe())
}

/** Reads or writes every key once, at the first node. */
function request(mesh: DataMesh, command: 'GET' | 'SET', name: string): readonly Operation[] {
  const history: Operation[] = []
  const client: DataClient = new DataClient(mesh.world, mesh.wires, history, {
    name,
    addresses: [mesh.addresses[0]!],
    ...{ readLevel: 'quorum', pipeline: 1, thinkMsMin: 1, thinkMsMax: 2 },
    next: () => {
      const number = history.length
      client.isStopped = number >= KEYS - 1
      return command === 'SET' ? [command, `key:${number}`, name] : [command, `key:${number}`]
    },
  })
  awaits(mesh, () => client.isDone, 60_000)
  assert.deepEqual(client.errors, [])
  for (const { outcome, args } of history) assert.equal(outcome, 'done', args.join(' '))
  assert.equal(history.length, KEYS)
  return history
}

function set(mesh: DataMesh, name: string, text: string): void {
  for (const { node } of mesh.up) assert.equal(node.state.config.set(name, text), undefined)
}

test('with hinted-handoff disabled, an unreachable owner gets no hints, and its slots are compared when it returns', () => {
  const mesh = stableMesh({ 'evict-timeout': '600000', 'hinted-handoff': 'no', 'repair-interval': '0' })
  const { host } = mesh.nodes[0]!.mesh.replication
  fixLimits(host, { logBytes: 2000 })
  mesh.world.partition([mesh.addresses[2]!])
  mesh.world.runFor(15_000)
  request(mesh, 'SET', 'missed')
  const { syncsByMerkleTree } = host.counters
  assert.equal(host.shards.sole!.state.log.hints.count, 0)
  mesh.world.heal()
  awaits(mesh, () => mesh.slotsThatDiffer().length === 0, 60_000)
  assert.equal(mesh.nodes[2]!.node.space.keyCount[0], KEYS)
  assert.ok(host.counters.syncsByMerkleTree > syncsByMerkleTree)
})

test('with repair disabled, an owner does not regain lost keys until repair is enabled', () => {
  const mesh = stableMesh({ repair: 'no' })
  request(mesh, 'SET', 'kept')
  awaits(mesh, () => mesh.slotsThatDiffer().length === 0, 60_000)
  const { space } = mesh.nodes[2]!.node
  const kept: number[] = []
  for (let slot = 0; slot < SLOT_COUNT; slot++) space.index.each(slot, (_hash, ref) => void kept.push(ref))
  for (const ref of kept.slice(KEYS / 2)) space.removeUnstamped(ref, 'moved')
  mesh.world.runFor(120_000)
  assert.ok(mesh.slotsThatDiffer().length > 0)
  set(mesh, 'repair', 'yes')
  awaits(mesh, () => mesh.slotsThatDiffer().length === 0, 60_000)
  assert.equal(space.keyCount[0], KEYS)
})

test('with rebalance disabled, a joining node gets no slots until it is enabled, and all keys are served', () => {
  const mesh = stableMesh({ ...SHARDED, rebalance: 'no' })
  request(mesh, 'SET', 'value')
  const number = mesh.addNode()
  mesh.world.runFor(30_000)
  const joined = mesh.nodes[number]!
  assert.equal(joined.mesh.placement.members.length, 4, 'it is a member')
  assert.equal(joined.mesh.hasCaughtUp, false)
  assert.ok(joined.mesh.replication.missingCount > 0)
  request(mesh, 'GET', 'reader')
  request(mesh, 'SET', 'writer')
  set(mesh, 'rebalance', 'yes')
  awaits(mesh, () => mesh.isStable && joined.mesh.replication.missingCount === 0, 60_000)
  assert.equal(joined.mesh.hasCaughtUp, true)
})
