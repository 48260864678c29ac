/*
 * A primary rolls back a script, and is synced by its successor (src/raft/orphaned-log.ts). The limits are scaled down,
 * so that the data exceeds the buffer of a sync, and the log.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { allowRunaways, runawayScript } from '../../../simulation/faults/runaways.ts'
import {
  fixLimits,
  Scene,
  type SceneOptions,
  SMALL_SYNC_BUFFER,
} from '../../../simulation/fixtures/raft-scene.ts'

const KEY_COUNT = 200
const ROLLED_BACK = /^-ERR Script killed.*Nothing was written/

function filledScene({ limits, ...options }: SceneOptions): Scene {
  const scene: Scene = new Scene({
    ...options,
    onNode: (node) => {
      fixLimits(node.mesh.replication.host, { ...SMALL_SYNC_BUFFER, ...limits })
      allowRunaways(() => scene.mesh, node)
    },
  })
  scene.fill('key', KEY_COUNT)
  scene.runFor(100)
  return scene
}

function assertRestored(scene: Scene, number: number): void {
  scene.assertNothingLost(number)
  const count = "return #redis.call('KEYS', 'key*')"
  assert.deepEqual(
    [scene.call(number, ['EVAL', count, '0']), scene.call(number, 'GET key1')],
    [`:${KEY_COUNT}`, '"value"'],
  )
  assert.ok(!scene.hasReportedLoss)
}

test('the successor of a killed primary rolls back a flush, and the two nodes serve again', () => {
  const scene = filledScene({ isLoaded: true })
  const [primary, replica] = scene.roles
  const client = scene.connect(replica)
  scene.mesh.world.pause(scene.mesh.addresses[primary]!)
  client.send(runawayScript('flush', 'key1', 1))
  scene.runFor(20)
  scene.mesh.crash(primary, false)
  const reply = client.take()
  assertRestored(scene, replica)
  assert.match(reply, ROLLED_BACK)
})

for (const appendonly of ['no', 'yes'])
  test(`a mesh of two nodes rolls back a flush: appendonly ${appendonly}`, () => {
    const scene = filledScene({ size: 2, directives: { appendonly } })
    const { primary } = scene
    assert.match(scene.call(primary, runawayScript('flush', 'key1', 1)), ROLLED_BACK)
    assertRestored(scene, primary)
  })

/** One replica misses writes. The other has them, but crashes when the primary has rolled back a flush. */
function withOrphanedLog(limits: NonNullable<SceneOptions['limits']>): {
  scene: Scene
  primary: number
  crashed: number
} {
  const scene = filledScene({ limits })
  const [primary, crashed, lagging] = scene.roles
  const { mesh } = scene
  mesh.isolate(mesh.addresses[lagging]!, true)
  scene.runFor(3000)
  scene.fill('late', 100)
  scene.connect(primary).send(runawayScript('flush', 'key1', 1))
  while (scene.shardAt(primary).state.isWhole) scene.runFor(0.05)
  mesh.crash(crashed, false)
  scene.runFor(100)
  mesh.isolate(mesh.addresses[lagging]!, false)
  return { scene, primary, crashed }
}

test('a replica that lags gets the last entries from the primary that has rolled back', () => {
  const { primary, scene } = withOrphanedLog({})
  assertRestored(scene, primary)
  assert.equal(scene.call(primary, 'GET late100'), '"value"')
})

test('if a rollback has removed the last copy of a write, the whole copy wins, and the loss is reported', () => {
  const { crashed, primary, scene } = withOrphanedLog({ logBytes: 1000 })
  scene.mesh.start(crashed)
  scene.assertHealed()
  assert.deepEqual([scene.call(primary, 'GET key1'), scene.call(primary, 'GET late1')], ['"value"', '(nil)'])
  assert.ok(scene.hasReportedLoss)
})
