/*
 * Two nodes of a cache without disks crash, and the platform replaces them under new names and addresses.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { deploymentNamed } from '../../../simulation/harness/deployments.ts'
import { status, warningsOf } from '../../../simulation/harness/operator.ts'

const SURVIVOR = 2

function createCache(forgetAfterSeconds: number, size = 3, directives = {}) {
  const lines: string[] = []
  const mesh = new DataMesh({
    ...{ seed: Number(process.env.SEED ?? 1), size, replicationFactor: 3, areDatagramsBlocked: false },
    deployment: deploymentNamed('fly'),
    directivesOf: () => ({
      placement: 'single-primary',
      'maxmemory-policy': 'allkeys-lru',
      'forget-after': String(forgetAfterSeconds),
      ...directives,
    }),
    onLine: (_name, line) => lines.push(line),
  })
  runUntilStable(mesh)
  const call = (number: number, request: string): string => connect(mesh, mesh.nodes[number]!).call(request)
  assert.deepEqual([call(SURVIVOR, 'SET key 1'), call(SURVIVOR, 'WAIT 2 0')], ['+OK', ':2'])
  mesh.world.runFor(1000)
  return { call, lines, mesh }
}

function replaceTwo(mesh: DataMesh): number[] {
  for (const number of [0, 1]) mesh.abandon(number)
  mesh.world.runFor(5000)
  return [mesh.addNode(), mesh.addNode()]
}

test('with forget-after, the cache comes back with its keys, and reports the possible loss', () => {
  const { call, lines, mesh } = createCache(30)
  assert.equal(status(mesh, SURVIVOR).possibleLossMs, 0)
  const replacements = replaceTwo(mesh)
  mesh.world.runFor(20_000)
  assert.match(call(SURVIVOR, 'INCR key'), /^-/)
  runUntil(mesh, 'the mesh serves', () => mesh.up.every((node) => node.mesh.readiness.isReady))
  runUntilStable(mesh)
  assert.equal(call(replacements[0]!, 'INCR key'), ':2')
  runUntil(mesh, 'the state is ok', () => status(mesh, replacements[0]!).state === 'ok', 1000)

  assert.match(lines.join('\n'), /machine-0 has been silent for 30.* acknowledged writes may be lost/)
  assert.match(lines.join('\n'), /acknowledged writes may have been lost/)
  assert.match(status(mesh, replacements[0]!).summary, /Acknowledged writes may have been lost at 20/)
  assert.match(warningsOf(mesh, replacements[0]!, 'keys').join(), /may have been lost/)
  assert.match(call(SURVIVOR, 'MESH INFO'), /"mesh_possible_loss_time", :\d{10}/)
})

test('without forget-after, the cache waits for the operator', () => {
  const { call, mesh } = createCache(0)
  replaceTwo(mesh)
  mesh.world.runFor(60_000)
  assert.match(call(SURVIVOR, 'INCR key'), /^-/)
})

test('a node that is cut off forgets nobody, because it sees no replacements', () => {
  const { call, mesh } = createCache(5)
  mesh.isolate(mesh.addresses[SURVIVOR]!, true)
  mesh.world.runFor(40_000)
  assert.match(call(SURVIVOR, 'INCR key'), /^-/)
  assert.equal(call(0, 'INCR key'), ':2')
  mesh.isolate(mesh.addresses[SURVIVOR]!, false)
  runUntilStable(mesh)
  assert.deepEqual([call(SURVIVOR, 'INCR key'), status(mesh, 0).possibleLossMs], [':3', 0])
})

test('neither side of a partition takes its own members for replacements', () => {
  const { lines, mesh } = createCache(5, 5, { placement: 'single-primary' })
  for (const near of [0, 1])
    for (const far of [2, 3, 4]) {
      mesh.world.cut(mesh.addresses[near]!, mesh.addresses[far]!)
      mesh.world.cut(mesh.addresses[far]!, mesh.addresses[near]!)
    }
  mesh.world.runFor(60_000)
  assert.doesNotMatch(lines.join('\n'), /forget-after gives it up/)
})

test('a mesh that has its majority forgets nobody by itself, and reports no loss after forget', () => {
  const { call, lines, mesh } = createCache(5, 3, { 'evict-timeout': '600000' })
  const { id } = mesh.nodes[0]!.mesh.settings
  mesh.abandon(0)
  mesh.addNode()
  mesh.world.runFor(30_000)
  assert.doesNotMatch(lines.join('\n'), /forget-after gives it up/)
  assert.equal(call(SURVIVOR, `CLUSTER FORGET ${id}`), '+OK')
  runUntilStable(mesh)
  assert.equal(status(mesh, SURVIVOR).possibleLossMs, 0)
})

test('every node reports a forced election, so the report outlives the winner', () => {
  const { mesh } = createCache(0)
  for (const number of [0, 1]) mesh.crash(number, false)
  for (const number of [0, 1]) mesh.start(number)
  runUntilStable(mesh)
  mesh.crash(SURVIVOR, false)
  mesh.start(SURVIVOR)
  runUntilStable(mesh)
  assert.match(status(mesh, SURVIVOR).summary, /may have been lost/)
  assert.ok(mesh.up.every((node) => node.mesh.members.possibleLossMs > 0))
})
