/*
 * Tests that a frozen or powered-off primary is replaced in under a second, that nothing else is mistaken for it, and
 * that the old primary returns no stale value (docs/internals/slow-nodes.md). All times are simulated.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { RAISED_FOR_MS } from '../../../../src/mesh/services/failure-detection.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { createClientFixture, type Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { keyAt, runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { READ_LEASE_RULES } from '../../../simulation/mutations/read-lease-rules.ts'

type Scenario = ReturnType<typeof setUp>
type Rule = keyof typeof READ_LEASE_RULES

function setUp(directivesOf: (number: number) => Directives = () => ({}), without?: Rule) {
  const fixture = createClientFixture(directivesOf)
  const { at, mesh, primary, replica } = fixture
  if (without !== undefined) for (const node of mesh.up) READ_LEASE_RULES[without](node)
  const key = keyAt(mesh, primary)
  const nodeAt = (number: number) => mesh.nodes[number]!.mesh
  const keepWriting = (durationMs: number): void => {
    const client = at(replica)
    for (const endMs = mesh.world.nowMs + durationMs; mesh.world.nowMs < endMs; mesh.world.runFor(40))
      assert.equal(client.call(`SET ${key} old`), '+OK')
    client.close()
  }
  keepWriting(500)
  return {
    ...fixture,
    key,
    nodeAt,
    keepWriting,
    faults: new PermanentFaults(mesh),
    /** The detector with which the replica watches the primary. */
    detector: () => nodeAt(replica).pool.upLink(nodeAt(primary).settings.id)!.detector!,
    timeoutCounts: () => mesh.up.map((node) => node.mesh.pool.context.counters.silentLinks),
    becomeIdle: () =>
      runUntil(mesh, 'all are idle', () => mesh.up.every(({ node }) => node.state.idleMode.isOn)),
  }
}

/** Writes through the replica, retrying as a client library does, and returns how long that took. */
function writeNewValue({ at, key, mesh, replica }: Scenario): number {
  const startMs = mesh.world.nowMs
  for (let attempt = 0; attempt < 3; attempt++) {
    const client = at(replica)
    client.send(`SET ${key} new`)
    runUntil(mesh, 'an outcome', () => client.state.isClosed || client.replies.length > 0, 1)
    if (client.replies[0] === '+OK') return mesh.world.nowMs - startMs
  }
  return assert.fail('the write was never acknowledged')
}

function assertBetween(valueMs: number, minMs: number, maxMs: number): void {
  assert.ok(valueMs >= minMs && valueMs <= maxMs, `${valueMs} ms is not between ${minMs} and ${maxMs} ms`)
}

const CONFIGURATIONS: readonly Directives[] = [
  {},
  { placement: 'sharded' },
  { appendonly: 'yes', 'tls-cluster': 'yes' },
]

for (const directives of CONFIGURATIONS) {
  test(`a write to a frozen primary is fenced and retried within 0.7 s: ${JSON.stringify(directives)}`, () => {
    const scenario = setUp(() => directives)
    const { at, faults, key, mesh, nodeAt, primary, replica } = scenario
    faults.freeze(primary)
    assertBetween(writeNewValue(scenario), 350, 700)
    assert.equal(nodeAt(replica).routing.forwardProtocol.fencing.counters.byTerm, 1)
    faults.heal()
    runUntilStable(mesh)
    assert.equal(at(primary).call(`GET ${key}`), '"new"')
  })
}

test('an idle primary that loses power is replaced within a second of the next write', () => {
  const scenario = setUp()
  scenario.becomeIdle()
  scenario.mesh.crash(scenario.primary, true)
  assertBetween(writeNewValue(scenario), 300, 1000)
})

test('packet loss, throttling and long commands close no link', () => {
  const { faults, keepWriting, mesh, primary, timeoutCounts } = setUp()
  faults.block(primary)
  mesh.world.runFor(3000)
  faults.heal()
  for (const number of mesh.nodes.keys()) faults.throttle(number, 50 + 40 * number, 50)
  keepWriting(10_000)
  faults.heal()
  mesh.world.setLinks({ lossRate: 0.05 })
  keepWriting(20_000)
  assert.deepEqual(timeoutCounts(), [0, 0, 0])
})

test('nodes that were all paused together do not blame each other', () => {
  const { faults, keepWriting, mesh, timeoutCounts } = setUp()
  for (const pauseMs of [450, 1000]) {
    for (const number of mesh.nodes.keys()) faults.freeze(number)
    mesh.world.runFor(pauseMs)
    faults.heal()
    keepWriting(500)
  }
  assert.deepEqual(timeoutCounts(), [0, 0, 0])
})

const EXEMPTIONS: Readonly<Record<string, (scenario: Scenario) => void>> = {
  'UDP is blocked': ({ mesh }) => mesh.world.setLinks({ areDatagramsBlocked: true }),
  'it has no watchdog thread': ({ nodeAt, primary }) => {
    nodeAt(primary).busy.hasWatchdogFor = () => false
  },
  'failover-timeout is 2000': ({ at, primary }) => at(primary).call('CONFIG SET failover-timeout 2000'),
}

for (const [name, apply] of Object.entries(EXEMPTIONS)) {
  test(`a silent primary keeps its role for 2 s if ${name}`, () => {
    const scenario = setUp()
    apply(scenario)
    scenario.keepWriting(4000)
    scenario.faults.freeze(scenario.primary)
    assertBetween(writeNewValue(scenario), 1900, 2400)
  })
}

test('the timeout between data centers follows cross-dc-acceptable-pause, up to 2 s', () => {
  const { at, detector, replica } = setUp((number) => ({ roles: `dc-${number}` }))
  assert.deepEqual([detector().timeoutMs, detector().isArmed], [2000, false])
  assert.equal(
    at(replica).call('CONFIG SET cross-dc-heartbeat-interval 200 cross-dc-acceptable-pause 900'),
    '+OK',
  )
  assertBetween(detector().timeoutMs, 900, 920)
})

test('timeouts grow with the round-trip time, and distant replicas still sustain the read lease', (t) => {
  const { at, detector, faults, keepWriting, key, mesh, nodeAt, primary, replica, timeoutCounts } = setUp()
  for (const number of mesh.nodes.keys()) faults.delay(number, 80)
  keepWriting(8000)
  assertBetween(detector().timeoutMs, 550, 650)
  assertBetween(nodeAt(replica).pool.context.slowestRoundTripMs, 150, 250)
  const client = at(primary)
  const rounds = t.mock.method(nodeAt(primary).replication.host.replies, 'addRead')
  for (let i = 0; i < 100; i++, mesh.world.runFor(30)) client.call(`GET ${key}`)
  assert.equal(rounds.mock.callCount(), 0)
  assert.deepEqual(timeoutCounts(), [0, 0, 0])
})

test('after one false alarm, a primary may stall twice as long for ten minutes', () => {
  const { detector, faults, keepWriting, mesh, primary, replica, timeoutCounts } = setUp()
  for (let stall = 0; stall < 3; stall++) {
    faults.freeze(primary)
    mesh.world.runFor(600)
    faults.heal()
    runUntilStable(mesh)
    keepWriting(6000)
  }
  assert.equal(timeoutCounts()[replica], 1)
  assertBetween(detector().timeoutMs, 800, 900)
  mesh.world.runFor(RAISED_FOR_MS)
  assertBetween(detector().timeoutMs, 400, 450)
})

test('the first read after an idle period waits for a quorum, and later ones do not', (t) => {
  const { at, becomeIdle, key, mesh, nodeAt, primary } = setUp()
  becomeIdle()
  mesh.world.runFor(1000)
  const rounds = t.mock.method(nodeAt(primary).replication.host.replies, 'addRead')
  const client = at(primary)
  for (let i = 0; i < 10; i++, mesh.world.runFor(700)) assert.equal(client.call(`GET ${key}`), '"old"')
  assert.equal(rounds.mock.callCount(), 1)
})

/** Has the primary replaced without its knowledge, then reads from it. */
function readAtDeposedPrimary(scenario: Scenario, fault: 'idle' | 'frozen' | 'suspended'): string {
  const { at, becomeIdle, faults, key, mesh, nodeAt, primary } = scenario
  const address = mesh.addresses[primary]!
  const client = at(primary)
  if (fault === 'idle') {
    becomeIdle()
    const { clock, members, roles } = nodeAt(primary)
    const isHeartbeatFresh = (id: string) => clock.monotonicMs() - members.lastHeartbeatMs(id) < 10
    runUntil(mesh, 'a heartbeat', () => roles.peersOf(0).some(isHeartbeatFresh), 5)
  } else mesh.world.pause(address)
  faults.isolate(primary)
  const elapsedMs = writeNewValue(scenario)
  if (fault === 'suspended') mesh.world.processAt(address).suspendedMs += elapsedMs
  mesh.world.resume(address)
  return client.call(`GET ${key}`)
}

for (const [fault, rule] of [
  ['idle', 'reads-need-a-lease'],
  ['frozen', 'reads-need-a-lease'],
  ['suspended', 'suspensions-end-the-lease'],
] as const) {
  test(`a primary that was replaced while ${fault} returns no stale value`, () => {
    assert.match(readAtDeposedPrimary(setUp(), fault), /^-/)
    assert.equal(readAtDeposedPrimary(setUp(undefined, rule), fault), '"old"')
  })
}

test('the lease follows the failover-timeout of the replicas, not that of the primary', () => {
  const scenario = setUp((number) => ({
    'replica-priority': String(number + 1),
    'failover-timeout': number === 0 ? '2000' : '300',
  }))
  assert.deepEqual(scenario.valuesOf('failover-timeout'), ['2000', '300', '300'])
  assert.equal(scenario.primary, 0)
  assert.match(readAtDeposedPrimary(scenario, 'frozen'), /^-/)
})

test('a replaced primary that reconnects gets no lease under its old term', () => {
  const scenario = setUp()
  const { faults, mesh, nodeAt, primary } = scenario
  const { replication, roles, routing } = nodeAt(primary)
  const oldTerm = replication.replicaView.termOf(0)
  faults.freeze(primary)
  mesh.world.runFor(800)
  writeNewValue(scenario)
  faults.heal()
  const hasSteppedDown = (): boolean => {
    routing.primaryLease.check()
    assert.ok(roles.roles[0] !== SERVING || routing.primaryLease.needsVotes(0))
    return replication.replicaView.termOf(0) > oldTerm
  }
  runUntil(mesh, 'it learns of the new term', hasSteppedDown, 0.05)
})

test('a replica that is cut off together with the primary loses its lease before the others elect a new one', () => {
  const { at, mesh } = createClientFixture((number) => ({ 'replica-priority': String(number + 1) }), 5, 5)
  const reader = at(4)
  const holder = mesh.nodes[4]!.mesh.replication.heldLeases
  reader.call('SET k old')
  for (let i = 0; i < 200; i++) reader.call('GET k')
  assert.equal(holder.count, 1)
  // The primary must not depend on its own detector to stop granting leases.
  mesh.nodes[0]!.mesh.failureDetection.shouldWatch = () => false
  mesh.world.partition([mesh.addresses[0]!, mesh.addresses[4]!])
  const { replication } = mesh.nodes[0]!.mesh
  for (let ms = 0; ms < 400; ms += 5, mesh.world.runFor(5)) reader.send('GET k')
  assert.deepEqual([holder.count, replication.primaryLease.outlastsReplicaLease()], [0, false])
})
