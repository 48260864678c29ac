/*
 * Every byte of a small log, cut or flipped. A node alone refuses, or serves the state after some whole records. A mesh of three loses
 * nothing.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { MANIFEST_NAMES } from '../../src/disk/manifest.ts'
import { AUDIT, damagedLogsOf, REFUSAL, STEPS } from '../support/damaged-logs.ts'
import { withFlippedBit } from '../support/simulated-disk.ts'
import { runUntil, runUntilCalm } from './data-scenes.ts'
import { DiskScene } from './disk-scene.ts'

/** Runs the steps, and returns the state before the first one and after each. Then all nodes are without power. */
function write(scene: DiskScene): string[] {
  const states = [[], ...STEPS].map((step) => scene.call(...step, AUDIT).at(-1)!)
  scene.runFor(2000)
  scene.losePower()
  return states
}

test('a node alone refuses a cut or flipped log with a sentence, or serves the state after whole records', (context) => {
  const scene = new DiskScene({ size: 1 })
  const { mesh } = scene
  const states = write(scene)
  const outcomes: string[] = []
  for (const [what, image] of damagedLogsOf(mesh.disks[0]!.image)) {
    mesh.disks[0]!.image = image
    scene.start()
    runUntil(mesh, what, () => scene.failures.length > 0 || mesh.isCalm, 50)
    const outcome = scene.failures.pop() ?? scene.call(AUDIT)[0]!
    if (!states.includes(outcome)) assert.match(outcome, new RegExp(`^${REFUSAL.source}`), what)
    // A later record says that this one was synced, so no flipped bit loses a write in silence.
    else if (what.startsWith('flipped')) assert.equal(outcome, states.at(-1), what)
    outcomes.push(outcome)
    scene.losePower()
  }
  for (const state of states) assert.ok(outcomes.includes(state), state)
  context.diagnostic(
    `${outcomes.length} logs, ${outcomes.filter((one) => !states.includes(one)).length} refused`,
  )
})

test('a mesh of three loses nothing when the log of its primary is cut or flipped', (context) => {
  const scene = new DiskScene()
  const { mesh, primary } = scene
  // This replica has none of the writes, so only one sound copy is left.
  scene.losePower([scene.replicas[0]!])
  const last = write(scene).at(-1)
  const images = mesh.disks.map(({ image }) => image)
  let count = 0
  for (const [what, image] of damagedLogsOf(images[primary]!)) {
    for (const number of scene.numbers)
      mesh.disks[number]!.image = number === primary ? image : images[number]!
    scene.start()
    runUntilCalm(mesh)
    assert.deepEqual([scene.call(AUDIT)[0], scene.failures], [last, []], what)
    scene.losePower()
    count++
  }
  context.diagnostic(`${count} logs`)
})

test('a node refuses a folder with both manifests damaged, and refills when the folder is moved away', () => {
  const scene = new DiskScene()
  const { mesh, primary } = scene
  const last = write(scene).at(-1)
  const disk = mesh.disks[primary]!
  for (const name of MANIFEST_NAMES) disk.image = withFlippedBit(disk.image, name, 40, 0)
  const { image } = disk
  scene.start()
  runUntil(mesh, 'the node refuses', () => scene.failures.length > 0, 50)
  assert.match(scene.failures.pop()!, /^both copies of the manifest .*move the directory away/)
  assert.deepEqual(disk.image, image)
  scene.losePower()
  disk.image = new Map()
  scene.start()
  runUntilCalm(mesh)
  assert.deepEqual([scene.call(AUDIT)[0], scene.failures], [last, []])
})
