/*
 * Tests members that start concurrently: exactly one bootstraps the mesh, regardless of seed order and of which nodes
 * are missing. Failures print their random seed.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng } from '../../../support/prng.ts'
import { addressOf, SimulatedMesh } from '../../../support/simulated-mesh.ts'

const SIZE = 5
const RUNS = 100
const EACH = Array.from({ length: SIZE }, (_, index) => index)

/** Counts the meshes that were bootstrapped. Only the first member of a mesh assigns up-number 1. */
function bootstrapCount(mesh: SimulatedMesh): number {
  const generations = mesh.eventsOf('member_up').flatMap(({ event }) => {
    return 'member' in event && event.member.upNumber === 1
      ? [`${event.member.id} ${event.member.generation}`]
      : []
  })
  return new Set(generations).size
}

test('seed nodes that start within half a second form exactly one mesh within two seconds', () => {
  for (let seed = 1; seed <= RUNS; seed++) {
    const prng = new Prng(seed)
    const orders = EACH.map(() => prng.shuffled(EACH).map(addressOf))
    const mesh = new SimulatedMesh({
      seed,
      size: SIZE,
      startsPerSecond: 10,
      seedsOf: (index) => orders[index]!,
    })
    assert.ok(mesh.form(2000), `seed ${seed}: no mesh after two seconds`)
    mesh.world.runFor(10_000)
    assert.ok(mesh.isConverged, `seed ${seed}`)
    assert.equal(bootstrapCount(mesh), 1, `seed ${seed}`)
  }
})

test('if the first seed node is down, the others form one mesh and it joins later', () => {
  for (let seed = 1; seed <= RUNS; seed++) {
    const mesh = new SimulatedMesh({ seed, size: SIZE, seedsOf: () => EACH.map(addressOf) })
    mesh.world.runFor(5)
    mesh.crash(0)
    assert.ok(mesh.form(8000), `seed ${seed}: no mesh without the first seed`)
    mesh.start(0)
    assert.ok(mesh.form(8000), `seed ${seed}: the first seed does not join`)
    mesh.world.runFor(10_000)
    assert.ok(mesh.isConverged, `seed ${seed}`)
    assert.equal(bootstrapCount(mesh), 1, `seed ${seed}`)
  }
})

test('restarted seed nodes rejoin a running mesh, even if all of them restart simultaneously', () => {
  for (let seed = 1; seed <= RUNS; seed++) {
    const seeds = [0, 1, 2].map(addressOf)
    const mesh = new SimulatedMesh({
      seed,
      size: SIZE,
      seedsOf: () => seeds,
      membership: { heartbeats: {} },
    })
    assert.ok(mesh.form(), `seed ${seed}`)
    mesh.crash(0)
    mesh.start(0)
    mesh.world.runFor(5000)
    assert.ok(mesh.form(), `seed ${seed}: one seed`)
    for (const index of [0, 1, 2]) mesh.crash(index)
    for (const index of [0, 1, 2]) mesh.start(index)
    assert.ok(mesh.form(), `seed ${seed}: all seeds`)
    assert.equal(bootstrapCount(mesh), 1, `seed ${seed}`)
  }
})
