// Tests slot takeover: what a new owner must collect from former owners, and what it must preserve for its successors.

import assert from 'node:assert/strict'
import test from 'node:test'
import { threeOwners, write } from './owners-scenarios.ts'
import { keyOf, OwnersSimulation, slotOfKey, tableOf } from './owners-simulation.ts'

/**
 * Two of three owners committed a write and then failed. Neither the third owner nor a node that joined later has the
 * write.
 */
function committedByTwoFailedOwners() {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  write(first, `SET ${key} confirmed`, second)
  const fourth = world.add()
  world.run(500)
  for (const number of [0, 1]) world.kill(number)
  return { world, key, third, fourth }
}

test('a new primary copies uncommitted writes to a quorum before it serves', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  write(first, `SET ${key} unconfirmed`, second)
  world.kill(0)
  for (let ms = 0; ms < 2000 && !second.serves(key); ms++) world.run(1)
  assert.equal(second.serves(key), true)
  assert.deepEqual([second.get(key), third.get(key)], ['unconfirmed', 'unconfirmed'])
})

test('when only one former owner remains, the new owners wait for replies from the others', () => {
  const world = OwnersSimulation.recovered(5, 3)
  const key = keyOf(world, 0)
  const slot = slotOfKey(key)
  const owners = [...world.table.owners.subarray(slot * 3, slot * 3 + 3)]
  const others = [0, 1, 2, 3, 4].filter((number) => !owners.includes(number))
  const [first, second] = owners.map((number) => world.nodes[number]!)
  write(first!, `SET ${key} confirmed`, second!)
  for (const number of owners.slice(0, 2)) world.kill(number)
  const table = tableOf(world.nodes, 3)
  table.owners.set([owners[2]!, ...others], slot * 3)
  world.replace(table)
  const third = world.nodes[owners[2]!]!
  world.run(5000)
  assert.equal(third.serves(key), false)
  assert.equal(third.past.areNeeded(slot), true)
  for (const number of owners.slice(0, 2)) world.revive(number)
  world.run(3000)
  assert.equal(third.serves(key), true)
  assert.equal(third.get(key), 'confirmed')
})

test('an owner that is still waiting for former owners does not count toward the quorum that a new owner recovers from', () => {
  const { world, key, third, fourth } = committedByTwoFailedOwners()
  // Only the third node remains. Then a new node joins that has no former owners to wait for.
  world.replace(tableOf([third], 1))
  world.run(500)
  world.replace(tableOf([third, fourth], 2))
  world.run(5000)
  assert.deepEqual([third.serves(key), fourth.serves(key)], [false, false])
  assert.equal(fourth.recovery.isComplete(slotOfKey(key)), false)
  for (const number of [0, 1]) world.revive(number)
  world.run(3000)
  const [primary] = [third, fourth].filter((node) => node.serves(key))
  assert.deepEqual([primary?.get(key), fourth.recovery.isComplete(slotOfKey(key))], ['confirmed', true])
})

test('a former primary may never have served, so the owners before it must reply as well', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second, third] = nodes
  write(first, `SET ${key} confirmed`, second)
  const newcomers = [world.add(), world.add()]
  world.run(500)
  for (const number of [0, 1]) world.kill(number)
  world.replace(tableOf([third], 1))
  world.run(500)
  world.replace(tableOf(newcomers, 2))
  world.run(5000)
  assert.deepEqual(
    newcomers.map((node) => node.serves(key)),
    [false, false],
  )
  for (const number of [0, 1]) world.revive(number)
  world.run(3000)
  const [primary] = newcomers.filter((node) => node.serves(key))
  assert.equal(primary?.get(key), 'confirmed')
})

test('a node that is no longer primary keeps querying the former owners, because other owners wait for it', () => {
  const { world, key, third, fourth } = committedByTwoFailedOwners()
  world.replace(tableOf([fourth, third], 2))
  world.run(500)
  assert.equal(third.past.areNeeded(slotOfKey(key)), true)
  // The third node was primary until the fourth became ready.
  fourth.isReady = true
  world.refresh()
  for (const number of [0, 1]) world.revive(number)
  world.run(3000)
  assert.equal(third.past.areNeeded(slotOfKey(key)), false)
  const [primary] = [third, fourth].filter((node) => node.serves(key))
  assert.equal(primary?.get(key), 'confirmed')
})

test('recovery continues without former owners whose data was marked as lost', () => {
  const world = OwnersSimulation.recovered(5, 3)
  const key = keyOf(world, 0)
  const slot = slotOfKey(key)
  const owners = [...world.table.owners.subarray(slot * 3, slot * 3 + 3)]
  const others = [0, 1, 2, 3, 4].filter((number) => !owners.includes(number))
  for (const number of owners.slice(0, 2)) world.kill(number)
  const table = tableOf(world.nodes, 3)
  table.owners.set([owners[2]!, ...others], slot * 3)
  world.replace(table)
  world.run(2000)
  const living = [owners[2]!, ...others].map((number) => world.nodes[number]!)
  assert.equal(living[0]!.serves(key), false)
  for (const node of living) for (const gone of owners.slice(0, 2)) node.past.markDataLost(`n${gone}`)
  world.run(3000)
  assert.equal(living[0]!.serves(key), true)
})

test("an empty node that bootstraps a new mesh does not count as an owner of the old mesh's data", () => {
  const { simulation: world, key } = threeOwners()
  const again = world.restart(0)
  world.run(1)
  for (const number of [1, 2]) world.kill(number)
  world.replace(tableOf([again], 1))
  world.run(3000)
  assert.equal(again.serves(key), false)
})

for (const isPurged of [false, true]) {
  const proof = isPurged ? 'a purge mark' : 'a tombstone'
  test(`former owners that have only ${proof} of an expired key keep it until the new owner has dropped the older value`, () => {
    const { simulation: world, nodes, key } = threeOwners()
    const [first, second, third] = nodes
    write(first, `SET ${key} old`, second, third)
    write(first, `SET ${key} new PX 10`, second)
    world.run(100)
    for (const node of [first, second]) {
      node.space.tombstones!.keepsExpired = true
      assert.equal(node.has(key), false)
      if (isPurged) node.space.tombstones!.collect(node.wallMs(), 0, Number.POSITIVE_INFINITY, () => true)
      world.unaware.add(node.id)
    }
    world.replace(tableOf([third], 1))
    world.run(5000)
    world.unaware.clear()
    world.run(5000)
    assert.deepEqual([third.serves(key), third.has(key)], [true, false])
    assert.deepEqual([first.migrating.pendingCount, second.migrating.pendingCount], [0, 0])
  })
}
