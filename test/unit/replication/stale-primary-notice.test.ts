// Tests stale primary notices, which resolve the promises that owners made while they considered each other dead.

import assert from 'node:assert/strict'
import test from 'node:test'
import { CLAIMS_FIRST_MS } from '../../../src/replication/ownership/failover-timing.ts'
import { RECOVERING } from '../../../src/replication/ownership/slot-roles.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { type ThreeNodes, threeOwners } from './owners-scenarios.ts'
import { keyOf, OwnersSimulation, slotOfKey } from './owners-simulation.ts'

const SIDES: readonly (readonly [number, number])[] = [
  [0, 3],
  [0, 4],
  [1, 3],
  [1, 4],
]

/**
 * Two sides that are connected only through the third node. Each tries to claim slots of the other, and loses the
 * pre-vote. The claims that would follow a pre-vote won just before a fault are made here; then the network heals.
 */
function afterBridge(): OwnersSimulation {
  const world = OwnersSimulation.recovered(5, 5)
  for (const { recovery } of world.nodes) recovery.limits.queriedMax = 16_384
  cutSides(world)
  world.run(1000)
  assert.equal(overtakenCount(world), 0, 'a lost pre-vote raises no term')
  for (const { claims, id, roles } of world.nodes)
    for (const [slot, role] of roles.roles.entries())
      if (role === RECOVERING) claims.promise(slot, id, claims.termOf(slot) + 1)
  for (const node of world.nodes) node.presumedDead.clear()
  world.heal()
  world.refresh()
  return world
}

function cutSides(world: OwnersSimulation): void {
  for (const [a, b] of SIDES) {
    world.cut(a, b)
    world.nodes[a]!.presumedDead.add(`n${b}`)
    world.nodes[b]!.presumedDead.add(`n${a}`)
  }
  world.refresh()
}

/** Counts the slots that an owner has promised to a node other than the primary, under a higher term than the primary's. */
function overtakenCount({ nodes, table }: OwnersSimulation): number {
  let count = 0
  for (let slot = 0; slot < 16384; slot++) {
    const primary = nodes[table.owners[slot * table.copies]!]!
    const term = primary.space.terms[slot]!
    if (nodes.some(({ claims }) => claims.termOf(slot) > term)) count++
  }
  return count
}

test('after two sides considered each other dead, every slot elects a primary in a higher term, even without client requests', () => {
  const world = afterBridge()
  assert.ok(overtakenCount(world) > 5000, `${overtakenCount(world)} slots are promised away`)
  world.run(1000)
  assert.equal(overtakenCount(world), 0)
  for (const { recovery } of world.nodes) assert.equal(recovery.pendingCount, 0)
})

test('a stale primary is notified of a few slots at a time, so that it keeps serving most of them', () => {
  const world = afterBridge()
  for (const { stalePrimaries } of world.nodes) stalePrimaries.limits.slotsPerTick = 64
  const [first] = world.nodes
  const owned = first!.roles.roles.filter((role) => role !== 0).length
  // Slots that had no quorum during the partition recover first.
  world.run(20)
  let servedMin = owned
  for (let ms = 0; ms < 3000; ms++) {
    world.run(1)
    servedMin = Math.min(servedMin, first!.roles.roles.filter((role) => role === 1).length)
  }
  assert.ok(servedMin > owned * 0.8, `${servedMin} of ${owned}`)
  assert.equal(overtakenCount(world), 0)
})

test('a notice that could not be delivered is sent again, and a delivered one is not', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, , third] = world.nodes as ThreeNodes
  const slot = slotOfKey(keyOf(world, 0))
  world.cut(0, 2)
  third.claims.promise(slot, third.id, 7)
  world.refresh()
  world.run(2000)
  assert.ok(first.claims.termOf(slot) < 7)
  assert.ok(third.countRequests('stale-primaries') > 0)
  world.heal()
  world.run(2000)
  assert.deepEqual([first.claims.termOf(slot), third.claims.termOf(slot)], [8, 8])
  assert.deepEqual([third.claims.holderOf(slot), first.serves(keyOf(world, 0))], [first.id, true])
  third.claims.promiseIfCurrent(slot, third.id, 8)
  world.refresh()
  world.run(CLAIMS_FIRST_MS + 100)
  const sent = third.countRequests('stale-primaries')
  for (let i = 0; i < 10; i++) {
    world.refresh()
    world.run(100)
  }
  assert.equal(third.countRequests('stale-primaries'), sent)
})

test('no notice is sent while promises match the primaries', () => {
  const { simulation: world, nodes } = threeOwners()
  world.kill(0)
  world.run(1000)
  world.revive(0)
  world.run(1000)
  for (const node of nodes) node.requests.length = 0
  world.refresh()
  world.run(1000)
  for (const node of nodes) assert.equal(node.countRequests('stale-primaries'), 0)
})

test('notices with a different placement, malformed terms or impossible terms are ignored', () => {
  const { nodes, simulation: world, key } = threeOwners()
  const [first, second] = nodes
  const slot = slotOfKey(key)
  const term = first.claims.termOf(slot)
  const notify = (bytes: readonly number[], fingerprint = world.fingerprint): string[] => {
    const outcomes: string[] = []
    const body = Buffer.from(bytes)
    second.request(first.id, verbs.stalePrimaries, [fingerprint], body, 200, (outcome) =>
      outcomes.push(outcome.kind),
    )
    world.run(10)
    return outcomes
  }
  const low = slot & 255
  const high = slot >> 8
  assert.deepEqual(notify([low]), ['failed'])
  assert.deepEqual(notify([0xff, 0xff, 9, 0, 0, 0]), ['failed'])
  assert.deepEqual(notify([low, high, 0xff, 0xff, 0xff, 0xff]), ['reply'])
  assert.deepEqual(notify([low, high, 9, 0, 0, 0], world.fingerprint + 1), ['failed'], 'of another placement')
  assert.deepEqual([first.claims.termOf(slot), first.serves(key)], [term, true])
})

test('an owner notifies the primary when it ends a promise to a former owner long after the ownership change', () => {
  const { nodes, simulation: world, key } = threeOwners()
  const [first, , third] = nodes
  const slot = slotOfKey(key)
  world.run(1000)
  third.claims.learn(slot, third.claims.termOf(slot) + 1)
  world.run(1000)
  assert.deepEqual([third.claims.holderOf(slot), first.serves(key)], [first.id, true])
})
