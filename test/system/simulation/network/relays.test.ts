/*
 * Meshes with broken links that never heal by themselves. Every node must keep serving through relays.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import type { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { failOver } from '../../../simulation/fixtures/failover-helpers.ts'
import { RelayFixture } from '../../../simulation/fixtures/relay-fixture.ts'
import {
  isPrimary,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  withoutRelays,
} from '../../../simulation/harness/data-helpers.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'

/** Covers the link timeout without UDP probes, and the search for a route. */
const DETOUR_MS = 3500

const chain = (...numbers: number[]) => numbers.slice(1).map((to, at) => [numbers[at]!, to] as const)

const FAULTS: readonly (readonly [name: string, size: number, inject: (faults: PermanentFaults) => void])[] =
  [
    ['a cut between the primary and its successor', 3, (faults) => faults.cut(0, 1)],
    ['a one-way cut from the primary', 3, (faults) => faults.cutOneWay(0, 2)],
    ['a one-way cut to the primary', 3, (faults) => faults.cutOneWay(1, 0)],
    ['a firewall that rejects TCP', 3, (faults) => faults.reject(0, 1, 'tcp')],
    ['a firewall that rejects everything', 3, (faults) => faults.reject(0, 2, 'all')],
    ['a star', 5, (faults) => faults.keepOnly([...chain(0, 2, 1), ...chain(3, 2, 4)])],
    ['a chain', 5, (faults) => faults.keepOnly(chain(0, 3, 4, 2, 1))],
  ]

for (const [name, size, inject] of FAULTS) {
  test(`every node serves despite ${name}, and links return to the direct path without an error`, () => {
    const fixture = new RelayFixture(size)
    const { faults, mesh } = fixture
    fixture.startClients(200)
    inject(faults)
    mesh.world.runFor(DETOUR_MS)
    const terms = () => mesh.up.map((node) => node.mesh.replication.replicaView.termOf(0))
    const before = terms()
    // Long enough for the split-brain resolver to remove a node.
    fixture.assertServes(() => mesh.world.runFor(size === 5 ? 20_000 : 3000))
    assert.deepEqual(terms(), before)
    assert.ok(mesh.up.every((node) => node.mesh.members.counters.removed === 0))
    fixture.assertHeals()
  })
}

const SLOWDOWNS: Readonly<Record<string, (faults: PermanentFaults, relay: number) => void>> = {
  throttled: (faults, relay) => faults.throttle(relay, 1200, 80),
  distant: (faults, relay) => faults.delay(relay, 200),
}

for (const [name, slowDown] of Object.entries(SLOWDOWNS)) {
  test(`a link leaves a ${name} relay for a fast one`, () => {
    // With this timeout, the links of the relay stay up.
    const fixture = new RelayFixture(4, { directivesOf: () => ({ 'failover-timeout': '2000' }) })
    const { faults, mesh } = fixture
    fixture.startClients()
    faults.cut(0, 1)
    fixture.awaitRelay(0, 1)
    mesh.world.runFor(1000)
    const slowRelay = fixture.via(0, 1)![0]!
    const fastRelay = slowRelay === 2 ? 3 : 2
    const { limits } = mesh.nodes[fastRelay]!.mesh.pool.relays
    limits.splicesCountMax = 0
    slowDown(faults, slowRelay)
    mesh.world.runFor(10_000)
    fixture.awaitRelay(0, 1)
    limits.splicesCountMax = 8
    mesh.world.runFor(20_000)
    assert.deepEqual([fixture.via(0, 1), fixture.via(1, 0)], [[fastRelay], [fastRelay]])
    fixture.assertServes(() => mesh.world.runFor(2000), [0, 1])
  })
}

test('tunnels are prepared while a link times out, and are dropped if it recovers', () => {
  const fixture = new RelayFixture(3, { directivesOf: () => ({ 'failover-timeout': '1000' }) })
  const { faults, mesh } = fixture
  const link = mesh.nodes[0]!.mesh.pool.upLink(mesh.nodes[1]!.mesh.settings.id)!
  fixture.startClients()
  mesh.world.runFor(2000)
  fixture.assertServes(() => {
    faults.cut(0, 1)
    runUntil(mesh, 'a standby tunnel', () => mesh.nodes[2]!.mesh.pool.relays.splicesCount > 0, 10)
    fixture.assertHeals()
  })
  assert.ok(link.isUp)
})

test('without relays, a replica that is cut off from the primary serves nothing', () => {
  const { faults, mesh } = new RelayFixture(3)
  withoutRelays(mesh)
  faults.cut(0, 2)
  mesh.world.runFor(DETOUR_MS)
  assert.notEqual(send(mesh, 2, 'SET k v'), 'OK')
})

for (const fault of ['is killed', 'loses power', 'freezes']) {
  test(`a link takes the other way around a ring when its relay ${fault}`, () => {
    const fixture = new RelayFixture(5, { replicationFactor: 5, directivesOf: () => SHARDED })
    const { faults, mesh } = fixture
    fixture.startClients(200)
    faults.keepOnly(chain(0, 1, 2, 3, 4, 0))
    runUntil(mesh, 'the shortest route', () => String(fixture.via(0, 2)) === '1')
    if (fault === 'freezes') faults.freeze(1)
    else mesh.crash(1, fault === 'loses power')
    mesh.world.runFor(DETOUR_MS + 1000)
    assert.deepEqual(fixture.via(0, 2), [4, 3])
    fixture.assertServes(() => mesh.world.runFor(1000), [0, 2, 3, 4])
  })
}

for (const [role, number] of Object.entries({ 'the far end': 0, 'a relay': 3 })) {
  test(`a relayed link stays up while ${role} runs a long command`, () => {
    const fixture = new RelayFixture(4)
    const { faults, mesh } = fixture
    faults.keepOnly(chain(0, 3, 2, 1))
    fixture.startClients()
    fixture.awaitRelay(0, 1)
    mesh.world.runFor(1000)
    assert.equal(failOver(mesh, 0, 0), 'OK')
    const linkToPrimary = () => mesh.nodes[1]!.mesh.pool.upLink(mesh.nodes[0]!.mesh.settings.id)?.serial
    const before = linkToPrimary()
    faults.block(number)
    mesh.world.runFor(6000)
    assert.equal(linkToPrimary(), before)
    assert.ok(isPrimary(mesh, 0, 'k') && !isPrimary(mesh, 1, 'k'))
  })
}

test('a primary that is killed behind a relay is replaced without waiting for a timeout', () => {
  const fixture = new RelayFixture(3)
  const { faults, mesh } = fixture
  faults.cut(0, 1)
  fixture.awaitRelay(0, 1)
  runUntilStable(mesh)
  mesh.crash(0, false)
  mesh.world.runFor(300)
  assert.ok(isPrimary(mesh, 1, 'k'))
  assert.equal(send(mesh, 1, 'SET k v'), 'OK')
})

test('a primary whose quorum is behind a relay serves plain reads, and no stale one after it is replaced', () => {
  const fixture = new RelayFixture(5, { replicationFactor: 5 })
  const { faults, mesh } = fixture
  for (const other of [1, 2, 3]) faults.cut(0, other)
  for (const other of [1, 2, 3]) fixture.awaitRelay(0, other)
  runUntilStable(mesh)
  const reader = connect(mesh, mesh.nodes[0]!)
  assert.equal(reader.call('SET k old'), '+OK')
  for (let count = 0; count < 100; count++) assert.equal(reader.call('GET k'), '"old"')
  // The others see their relayed links end immediately, whereas the primary notices nothing.
  faults.cut(0, 4)
  mesh.crash(4, false)
  mesh.world.runFor(10)
  runUntil(mesh, 'the successor has written', () => send(mesh, 1, 'SET k new') === 'OK', 1)
  assert.notEqual(reader.call('GET k'), '"old"')
})

test('nodes restart and join while they reach only one member', () => {
  const { faults, mesh } = new RelayFixture(3)
  assert.equal(send(mesh, 0, 'SET k v'), 'OK')
  faults.cut(0, 2)
  mesh.crash(2, false)
  mesh.start(2)
  runUntilStable(mesh)
  const added = mesh.addNode()
  for (const other of [0, 1]) faults.cut(added, other)
  runUntilStable(mesh)
  for (const number of [2, added]) assert.equal(send(mesh, number, 'GET k'), 'v')
})

for (const kind of ['drops', 'rejects']) {
  test(`a persistent mesh restarts from its disks behind a firewall that ${kind} packets`, () => {
    const { faults, mesh } = new RelayFixture(3, { directivesOf: () => ({ appendonly: 'yes' }) })
    assert.equal(send(mesh, 0, 'SET k v'), 'OK')
    mesh.world.runFor(2000)
    if (kind === 'drops') faults.cut(0, 2)
    else faults.reject(0, 2, 'all')
    for (const number of [0, 1, 2]) mesh.crash(number, false)
    for (const number of [0, 1, 2]) mesh.start(number)
    runUntilStable(mesh)
    for (const number of [0, 1, 2]) assert.equal(send(mesh, number, 'GET k'), 'v')
  })
}

test('an edge node that reaches only one replica links to all nodes', () => {
  const { mesh } = new RelayFixture(3)
  const edge = new EdgeNodes(mesh, 0).start(0, [mesh.addresses[1]!])
  for (const number of [0, 2]) mesh.world.cut(edge.address, mesh.addresses[number]!)
  runUntil(mesh, 'the edge node has three links', () => edge.mesh.edge!.linkedCount === 3)
  assert.equal(mesh.nodes[1]!.mesh.pool.relays.splicesCount, 2)
})

test('a mesh with a relayed link still enters idle mode', () => {
  const fixture = new RelayFixture(3)
  const { faults, mesh } = fixture
  faults.cut(0, 2)
  fixture.awaitRelay(0, 2)
  runUntil(mesh, 'all nodes are idle', () => mesh.up.every(({ node }) => node.state.idleMode.isOn))
})
