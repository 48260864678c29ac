/* Fields with an expiry, HyperLogLogs and JSON in a simulated mesh that loses its primary, and min-replicas-to-write. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { digestOfAll } from '../../../../src/redis/commands/server/debug.ts'
import { createClientFixture } from '../../fixtures/client-fixture.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'

test('a field expires on all nodes without a command, and a replica never returns it once expired', () => {
  const { at, mesh, replica } = createClientFixture()
  const client = at(replica)
  client.call('HSET h stays 1')
  client.call('HSETEX h PX 1000 FIELDS 1 ends 5')
  assert.match(client.call('HINCRBY h ends 1'), /6/)
  const left = Number(/\d+/.exec(client.call('HPTTL h FIELDS 1 ends'))![0])
  mesh.world.runFor(left + 1)
  assert.equal(client.call('HKEYS h'), '["stays"]')
  client.call('HSETEX unread PX 100 FIELDS 1 a 1')
  mesh.world.runFor(2000)
  assert.deepEqual(
    mesh.up.map(({ node }) => node.space.keyCount[0]),
    [1, 1, 1],
  )
})

test('fields keep their expiry through a failover, and a node that starts empty gets all new types', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const client = at(replica)
  for (const line of [
    'HSET h stays 1',
    'HSETEX h PX 200 FIELDS 1 soon 1',
    'HSETEX h EX 600 FIELDS 1 late 1',
    'PFADD p a b',
    'PFCOUNT p',
    'JSON.SET j $ [1]',
    'JSON.ARRAPPEND j $ 2',
  ])
    assert.doesNotMatch(client.call(line), /^-/)
  mesh.crash(primary, false)
  mesh.world.runFor(20_000)
  mesh.start(primary)
  runUntilStable(mesh)
  assert.match(at(primary).call('HTTL h FIELDS 3 stays soon late'), /^\[:-1, :-2, :5\d\d\]$/)
  assert.equal(at(primary).call('JSON.GET j'), '"[1,2]"')
  assert.equal(new Set(mesh.up.map(({ node }) => digestOfAll(node.space))).size, 1)
})

test('min-replicas-to-write refuses writes while a replica is missing', () => {
  const { at, mesh, other, replica } = createClientFixture(() => ({ 'min-replicas-to-write': '2' }))
  const client = at(replica)
  assert.equal(client.call('SET k 1'), '+OK')
  mesh.crash(other, false)
  mesh.world.runFor(20_000)
  assert.match(client.call('SET k 2'), /^-NOREPLICAS /)
  assert.equal(client.call('GET k'), '"1"')
  mesh.start(other)
  runUntilStable(mesh)
  const { id } = mesh.nodes[other]!.mesh.settings
  runUntil(mesh, 'all nodes know that it is ready', () =>
    mesh.up.every((node) => node.mesh.roles.mayBePrimary(id)),
  )
  assert.equal(client.call('SET k 3'), '+OK')
})
