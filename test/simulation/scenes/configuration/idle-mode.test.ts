/*
 * Tests idle mode, in which nodes wake only once a second. It must not add latency or weaken safety.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import type { Operation } from '../../checkers/history.ts'
import { DataClient } from '../../harness/data-client.ts'
import { DataMesh } from '../../harness/data-mesh.ts'
import type { DataNode } from '../../harness/data-node.ts'

const SIZE = 3
const SLOT_STEP = 64

function restingMesh(seed: number): DataMesh {
  const mesh = new DataMesh({ seed, size: SIZE, replicationFactor: 3, areDatagramsBlocked: false })
  const areAtRest = (): boolean => mesh.isStable && mesh.up.every(({ node }) => node.state.idleMode.isOn)
  assert.ok(
    mesh.world.runUntil(() => areAtRest(), 120_000, 250),
    mesh.describe(),
  )
  return mesh
}

test('an idle node sends little more than heartbeats', () => {
  const { world } = restingMesh(1)
  const before = world.eventCount
  world.runFor(60_000)
  const perSecond = (world.eventCount - before) / 60 / SIZE
  assert.ok(perSecond < 25, `${perSecond} eventCount a second and node`)
})

for (const [args, atLeastMs, atMostMs] of [
  [['GET', 'key'], 0, 50],
  [['SET', 'key', 'value'], 0, 100],
  [['BLPOP', 'queue', '0.3'], 300, 500],
] as const) {
  test(`${args[0]} is no slower on an idle node than on an active one`, () => {
    const mesh = restingMesh(2)
    const history: Operation[] = []
    const client = new DataClient(mesh.world, mesh.wires, history, {
      name: `asks-${args[0]}`,
      addresses: [mesh.addresses[0]!],
      // Long enough for the node to be idle again before the next request.
      ...{ readLevel: 'one', pipeline: 1, thinkMsMin: 7000, thinkMsMax: 8000 },
      next: () => args,
    })
    mesh.world.runFor(60_000)
    client.isStopped = true
    mesh.world.runFor(1000)
    assert.ok(history.length >= 5)
    for (const { invokedMs, returnedMs } of history) {
      const tookMs = returnedMs - invokedMs
      assert.ok(tookMs >= atLeastMs && tookMs <= atMostMs, `${tookMs} ms`)
    }
  })
}

/** Whether the first read of a turn would be served without asking another node. */
function serves({ mesh: { roles, routing } }: DataNode, slot: number): boolean {
  routing.primaryLease.check()
  return roles.roles[slot] === SERVING && !roles.isQuorumLost(slot) && !routing.primaryLease.needsVotes(slot)
}

test('an idle node that is cut off stops serving before another node serves its slots', () => {
  for (let seed = 1; seed <= 8; seed++) {
    const { addresses, nodes, up, world } = restingMesh(seed)
    world.runFor(seed * 125)
    const [cut, ...others] = up as [DataNode, ...DataNode[]]
    assert.equal(nodes[0], cut)
    world.partition([addresses[0]!])
    let areTakenOver = false
    for (let ms = 0; ms < 10_000; ms += 25) {
      world.runFor(25)
      for (let slot = 0; slot < cut.mesh.roles.roles.length; slot += SLOT_STEP) {
        const isTaken =
          others.some(({ mesh }) => mesh.roles.roles[slot] === SERVING) &&
          cut.mesh.roles.primaryId(slot) === cut.mesh.settings.id
        areTakenOver ||= isTaken
        assert.ok(!isTaken || !serves(cut, slot), `seed ${seed}: two nodes serve slot ${slot} after ${ms} ms`)
      }
    }
    assert.ok(areTakenOver)
  }
})
