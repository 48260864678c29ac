/*
 * What the log says about a lost node if the primary is not the node that ranks first.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'

/** A paused primary loses its role, but unlike a restarted one, it keeps its rank. */
function deposePrimary(scene: Scene): number {
  const [primary, replica] = scene.roles
  const { addresses, world } = scene.mesh
  world.pause(addresses[primary]!)
  scene.awaitService(replica)
  world.resume(addresses[primary]!)
  scene.assertHealed()
  scene.runFor(10_000)
  return primary
}

function lastLossAt(scene: Scene, number: number): string | undefined {
  const { events } = scene.nodeAt(number).mesh.eventLog
  return events.findLast(({ text }) => text.includes('does not respond'))?.text
}

for (const fault of ['killed', 'powered off'])
  test(`a failover is logged if a primary of lower rank is ${fault}`, () => {
    const scene = new Scene({ size: 4 })
    deposePrimary(scene)
    const [primary, ...others] = scene.roles
    if (fault === 'killed') scene.mesh.crash(primary, false)
    else scene.mesh.abandon(primary)
    scene.runFor(8000)
    for (const number of others)
      assert.equal(
        lastLossAt(scene, number),
        `n${primary} does not respond: failing over to n${scene.primary}`,
      )
  })

test('no failover is logged if a replica that ranks first is killed', () => {
  const scene = new Scene()
  const replica = deposePrimary(scene)
  scene.mesh.crash(replica, false)
  scene.runFor(3000)
  assert.equal(lastLossAt(scene, scene.primary), `n${replica} does not respond`)
})
