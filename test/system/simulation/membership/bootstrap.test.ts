/*
 * Tests the operator actions that can cause divergent histories, and the safeguards that prevent or report them: empty
 * disks and a second mesh. raft/gone-members.test.ts covers `forget` during a partition.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { dissolveProgress } from '../../../../src/process/cli/long-running.ts'
import type { Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { deploymentNamed } from '../../../simulation/harness/deployments.ts'
import { status } from '../../../simulation/harness/operator.ts'

const SHAPE = {
  seed: Number(process.env.SEED ?? 1),
  size: 3,
  replicationFactor: 3,
  areDatagramsBlocked: false,
}

/** All three nodes lose power, and the first two start with empty disks and these directives. */
function startTwoEmpty(later: Directives): DiskFixture {
  const directives: Directives = {}
  const scenario = new DiskFixture({ directives })
  scenario.call('SET lock A', 'WAIT 2 0')
  scenario.runFor(2000)
  scenario.losePower()
  for (const number of [0, 1]) scenario.mesh.disks[number]!.image = new Map()
  Object.assign(directives, later)
  scenario.start([0, 1])
  scenario.runFor(30_000)
  return scenario
}

function forgetAwaited(mesh: DataMesh, number: number): void {
  for (const { id } of status(mesh, number).missingNodes)
    mesh.nodes[number]!.mesh.management.forgetEverywhere(id, () => {})
}

test('two of three nodes with empty disks do not bootstrap a mesh, and report the missing seed', () => {
  const scenario = startTwoEmpty({})
  assert.match(scenario.at(0).call('SET lock B NX'), /^-/)
  assert.match(status(scenario.mesh, 0).summary, /is waiting for the seeds 10\.0\.0\.3:16379/)
  assert.match(scenario.lines.join('\n'), /seeds 10\.0\.0\.3:16379\. .*a new mesh needs all seeds/)
  scenario.start([2])
  scenario.runFor(10_000)
  forgetAwaited(scenario.mesh, 2)
  runUntilStable(scenario.mesh)
  assert.equal(scenario.at(0).call('GET lock'), '"A"')
})

test('a second mesh stops when a disk lists its nodes, and dissolve reports the remaining operator decision', () => {
  const scenario = startTwoEmpty({ 'bootstrap-expect': '2' })
  const { mesh } = scenario
  assert.equal(scenario.at(0).call('SET lock B NX'), '+OK')
  const { meshId } = status(mesh, 0)
  scenario.runFor(2000)
  scenario.start([2])
  scenario.runFor(10_000)
  for (const number of [0, 1])
    assert.match(scenario.at(number).call('SET lock C'), /^-CLUSTERDOWN .*second mesh/)
  assert.match(String(dissolveProgress(status(mesh, 2), meshId)), /have yet to leave/)
  const { management } = mesh.nodes[2]!.mesh
  management.request(mesh.nodes[2]!.mesh.settings.id, 'dissolve', { meshId }, () => {})
  scenario.runFor(10_000)
  for (const number of scenario.numbers) {
    const result = dissolveProgress(status(mesh, number), meshId)
    assert.ok(typeof result !== 'string' && !result.isOk, JSON.stringify(result))
    assert.match(result.text, /hypercache forget n0; hypercache forget n1/)
  }
  forgetAwaited(mesh, 2)
  runUntilStable(mesh)
  assert.equal(scenario.at(0).call('GET lock'), '"A"')
})

for (const name of ['readme', 'systemd', 'compose', 'kubernetes', 'fly', 'render'] as const) {
  test(`the deployment ${name} bootstraps with disks when its last node has started`, () => {
    const directivesOf = () => ({ placement: 'single-primary', appendonly: 'yes' })
    const mesh = new DataMesh({ ...SHAPE, deployment: deploymentNamed(name), directivesOf })
    mesh.crash(2, false)
    mesh.world.runFor(20_000)
    assert.ok(mesh.up.every((node) => !node.mesh.members.isUp))
    mesh.start(2)
    runUntilStable(mesh)
  })
}
