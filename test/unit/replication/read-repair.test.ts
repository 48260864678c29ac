// Read repair: after a read at ALL the primary updates the other owners, without delaying the reply.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { ReadRepair } from '../../../src/replication/reads/read-repair.ts'
import { type ThreeNodes, threeOwners, write } from './owners-scenarios.ts'
import type { OwnersSimulation } from './owners-simulation.ts'

function scenario(): {
  world: OwnersSimulation
  nodes: ThreeNodes
  key: string
  repair: ReadRepair
  read(...keys: string[]): void
} {
  const { key, nodes, simulation: world } = threeOwners()
  const repair = nodes[0].replication.readRepair
  const read = (...keys: string[]): void => {
    for (const one of keys) repair.compare({ database: 0, key: Buffer.from(one) }, ['n1', 'n2'])
    repair.flush()
    world.run(50)
  }
  return { world, nodes, key, repair, read }
}

test('owners that lack an entry or have an older one get it', () => {
  const { key, nodes, read, repair } = scenario()
  const [first, second, third] = nodes
  write(first, `SET ${key} old`, second)
  write(first, `SET ${key} new`)
  read(key)
  assert.deepEqual([second.get(key), third.get(key)], ['new', 'new'])
  assert.deepEqual([repair.counters.repaired, repair.count], [2, 0])
  read(key)
  assert.equal(repair.counters.repaired, 2, 'once is enough')
})

test('a tombstone is sent only to owners that still have the key', () => {
  const { key, nodes, read, repair } = scenario()
  const [first, second, third] = nodes
  write(first, `SET ${key} v`, second)
  write(first, `DEL ${key}`)
  read(key)
  assert.equal(second.has(key), false)
  assert.equal(third.lookup(key).presence, 'nothing')
  assert.equal(repair.counters.repaired, 1)
})

test('each owner gets one frame of queries, however many keys were read', () => {
  const { key, nodes, read } = scenario()
  const [first] = nodes
  first.requests.length = 0
  read(key, `${key}1`, `${key}2`)
  assert.equal(first.countRequests('read'), 2)
})

test('keys above the limit are repaired at the next read', () => {
  const { key, nodes, read, repair } = scenario()
  const [first, second] = nodes
  write(first, `SET ${key} v`)
  repair.limits.keysMax = 1
  read(`${key}1`, key)
  assert.deepEqual([second.has(key), repair.counters.dropped, repair.count], [false, 1, 0])
  read(key)
  assert.equal(second.has(key), true)
})
