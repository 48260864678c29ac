/*
 * Truncates or corrupts a small log at every byte. A standalone node either refuses to start or serves a prefix of
 * complete records. A three-node mesh loses nothing.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { MANIFEST_NAMES } from '../../../src/disk/manifest.ts'
import { DiskFixture } from '../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../simulation/harness/data-helpers.ts'
import { AUDIT, damagedLogsOf, REFUSAL, STEPS } from '../../support/damaged-logs.ts'
import { withFlippedBit } from '../../support/simulated-disk.ts'

/** Runs the steps, then cuts power to all nodes. Returns the initial state and the state after each step. */
function write(scenario: DiskFixture): string[] {
  const states = [[], ...STEPS].map((step) => scenario.call(...step, AUDIT).at(-1)!)
  scenario.runFor(2000)
  scenario.losePower()
  return states
}

test('a standalone node refuses a truncated or corrupt log with an error message, or serves a prefix of complete records', (context) => {
  const scenario = new DiskFixture({ size: 1 })
  const { mesh } = scenario
  const states = write(scenario)
  const outcomes: string[] = []
  for (const [what, image] of damagedLogsOf(mesh.disks[0]!.image)) {
    mesh.disks[0]!.image = image
    scenario.start()
    runUntil(mesh, what, () => scenario.failures.length > 0 || mesh.isStable, 50)
    const outcome = scenario.failures.pop() ?? scenario.call(AUDIT)[0]!
    if (!states.includes(outcome)) assert.match(outcome, new RegExp(`^${REFUSAL.source}`), what)
    // A later record marks this one as synced, so a bit flip cannot silently lose a write.
    else if (what.startsWith('flipped')) assert.equal(outcome, states.at(-1), what)
    outcomes.push(outcome)
    scenario.losePower()
  }
  for (const state of states) assert.ok(outcomes.includes(state), state)
  context.diagnostic(
    `${outcomes.length} logs, ${outcomes.filter((one) => !states.includes(one)).length} refused`,
  )
})

test("a three-node mesh loses nothing when its primary's log is truncated or corrupt", (context) => {
  const scenario = new DiskFixture()
  const { mesh, primary } = scenario
  // This replica has none of the writes, so only one intact copy remains.
  scenario.losePower([scenario.replicas[0]!])
  const last = write(scenario).at(-1)
  const images = mesh.disks.map(({ image }) => image)
  let count = 0
  for (const [what, image] of damagedLogsOf(images[primary]!)) {
    for (const number of scenario.numbers)
      mesh.disks[number]!.image = number === primary ? image : images[number]!
    scenario.start()
    runUntilStable(mesh)
    assert.deepEqual([scenario.call(AUDIT)[0], scenario.failures], [last, []], what)
    scenario.losePower()
    count++
  }
  context.diagnostic(`${count} logs`)
})

test('a node refuses a directory with both manifests corrupt, and resyncs once the directory is moved away', () => {
  const scenario = new DiskFixture()
  const { mesh, primary } = scenario
  const last = write(scenario).at(-1)
  const disk = mesh.disks[primary]!
  for (const name of MANIFEST_NAMES) disk.image = withFlippedBit(disk.image, name, 40, 0)
  const { image } = disk
  scenario.start()
  runUntil(mesh, 'the node refuses', () => scenario.failures.length > 0, 50)
  assert.match(scenario.failures.pop()!, /^both copies of the manifest .*move the directory away/)
  assert.deepEqual(disk.image, image)
  scenario.losePower()
  disk.image = new Map()
  scenario.start()
  runUntilStable(mesh)
  assert.deepEqual([scenario.call(AUDIT)[0], scenario.failures], [last, []])
})
