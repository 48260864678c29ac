/* A primary that is alive but serves badly is replaced, and one that any other owner would only match is not. */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { verbs } from '../../../../src/transport/verbs.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { failOver, moveReasons, primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import {
  ignoreMessages,
  repeat,
  runUntil,
  runUntilStable,
  send,
  withoutRelays,
} from '../../../simulation/harness/data-helpers.ts'

const WRITE_INTERVAL_MS = 400

/** A mesh with a client that keeps writing through a replica. */
function createFixture(...options: Parameters<typeof createClientFixture>) {
  const fixture = createClientFixture(...options)
  const { at, mesh, other } = fixture
  const errors: string[] = []
  let client = at(other)
  const writeFor = (durationMs: number): void => {
    for (let ms = 0; ms < durationMs; ms += WRITE_INTERVAL_MS) {
      client.send('INCR counter')
      mesh.world.runFor(WRITE_INTERVAL_MS)
      errors.push(...client.replies.splice(0).filter((reply) => reply.startsWith('-')))
      if (!client.state.isClosed) continue
      errors.push('closed')
      client = at(other)
    }
    assert.deepEqual(mesh.reportedFaults, [])
  }
  return { ...fixture, errors, faults: new PermanentFaults(mesh), writeFor }
}

test('a distant primary is replaced without an error, and each further move waits twice as long', () => {
  const { errors, faults, mesh, writeFor } = createFixture()
  for (const waitMs of [5000, 60_000, 120_000]) {
    const primary = primaryOf(mesh)
    faults.heal()
    faults.delay(primary, 40)
    writeFor(waitMs - 2000)
    assert.equal(primaryOf(mesh), primary)
    for (let step = 0; step < 20 && [primary, -1].includes(primaryOf(mesh)); step++)
      writeFor(WRITE_INTERVAL_MS)
    assert.notEqual(primaryOf(mesh), primary)
  }
  assert.deepEqual(moveReasons(mesh), ['slow', 'slow', 'slow'])
  assert.deepEqual(errors, [])
})

test('without clients, a distant node that restarts made the primary is replaced, and the probes end', (t) => {
  const { faults, mesh, other, primary, replica } = createFixture()
  faults.delay(other, 40)
  for (const number of [replica, primary]) {
    mesh.crash(number, false)
    mesh.start(number)
    runUntilStable(mesh)
  }
  assert.equal(primaryOf(mesh), other)
  mesh.world.runFor(15_000)
  assert.deepEqual(moveReasons(mesh), ['slow'])
  assert.equal(failOver(mesh, other), 'OK')
  assert.notEqual(primaryOf(mesh), other, 'the default target is the near replica')

  mesh.world.runFor(15_000)
  const requests = mesh.up.map((node) => t.mock.method(node.mesh.pool, 'request'))
  mesh.world.runFor(5000)
  const calls = requests.flatMap(({ mock }) => mock.calls)
  assert.equal(calls.filter((call) => call.arguments[1] === verbs.commitTime).length, 0)
})

for (const periodMs of [100, 400, 1000, 3000]) {
  test(`a primary that runs for 5 % of every ${periodMs} ms loses the role permanently`, () => {
    const { errors, faults, mesh, primary, replica, writeFor } = createFixture()
    const termOf = (): number => mesh.nodes[replica]!.mesh.replication.replicaView.termOf(0)
    faults.throttle(primary, 0.95 * periodMs, 0.05 * periodMs)
    writeFor(15_000)
    const [term, errorCount] = [termOf(), errors.length]
    assert.notEqual(primaryOf(mesh), primary)
    writeFor(8000)
    faults.heal()
    writeFor(2000)
    assert.notEqual(primaryOf(mesh), primary)
    assert.deepEqual([termOf(), errors.length], [term, errorCount])
  })
}

test('the role does not return to a primary that has failed', () => {
  const { faults, mesh, primary, writeFor } = createFixture()
  faults.freeze(primary)
  writeFor(4000)
  const successor = primaryOf(mesh)
  faults.heal()
  runUntil(mesh, 'the node is back', () => mesh.isFullyConnected && mesh.isStable)
  writeFor(15_000)
  assert.notEqual(successor, primary)
  assert.deepEqual([primaryOf(mesh), moveReasons(mesh)], [successor, []])
})

test('the restart of a killed primary is not its second failure', () => {
  const { faults, mesh, primary } = createFixture()
  mesh.crash(primary, false)
  mesh.world.runFor(300)
  mesh.start(primary)
  // Several ticks pass between the first link of the new process and its gossip.
  faults.delay(primary, 60)
  mesh.world.runFor(3000)
  assert.deepEqual(moveReasons(mesh), [])
})

test('an unstable primary does not get the role back, although one replica has no link to it', () => {
  const { faults, mesh, primary, writeFor } = createFixture()
  const { roles } = withoutRelays(mesh).nodes[primary]!.mesh
  const successor = mesh.up.findIndex((node) => node.mesh.settings.id === roles.ownersOf(0)[1])
  faults.reject(primary, successor)
  faults.throttle(primary, 2500, 300)
  writeFor(15_000)
  const termOf = (): number => mesh.nodes[successor]!.mesh.replication.replicaView.termOf(0)
  const term = termOf()
  writeFor(15_000)
  assert.notEqual(primaryOf(mesh), primary)
  assert.equal(termOf(), term)
  assert.equal(send(mesh, successor, 'SET key value'), 'OK')
})

test('a responsive primary whose writes never commit is replaced, although it cannot hand over', () => {
  const { mesh, other, primary, writeFor } = createFixture()
  ignoreMessages(mesh.nodes[primary]!, ({ type }) => type === 'ack')
  writeFor(16_000)
  assert.deepEqual(moveReasons(mesh), ['stalled'])
  assert.ok(![-1, primary].includes(primaryOf(mesh)), 'another node is the primary')
  assert.equal(send(mesh, other, 'SET k v'), 'OK')
})

test('a primary that an operator chose may be distant, up to a limit', () => {
  for (const priority of ['1', '100']) {
    const { faults, mesh, writeFor } = createFixture((number) => ({
      'replica-priority': number === 1 ? priority : '100',
    }))
    if (priority === '100') assert.equal(failOver(mesh, 1, 1), 'OK')
    faults.delay(1, 40)
    writeFor(15_000)
    assert.equal(primaryOf(mesh), 1)
    faults.delay(1, 150)
    writeFor(15_000)
    assert.notEqual(primaryOf(mesh), 1)
  }
})

test('a moderately slow disk moves the role, unless all disks are as slow', () => {
  const { mesh, other, primary, replica } = createFixture(() => ({
    appendonly: 'yes',
    appendfsync: 'always',
  }))
  for (const disk of mesh.disks) disk.syncMsMax = 200
  for (const number of [primary, replica, other]) repeat(mesh, number, 'INCR counter')
  mesh.world.runFor(20_000)
  assert.deepEqual(moveReasons(mesh), [])
  for (const number of [replica, other]) mesh.disks[number]!.syncMsMax = 5
  runUntil(mesh, 'the role has moved', () => primaryOf(mesh) !== primary)
  assert.deepEqual(moveReasons(mesh), ['slow'])
})

const HARMLESS: Record<string, (fixture: ReturnType<typeof createFixture>) => void> = {
  'all nodes are distant': ({ faults }) => {
    for (const number of [0, 1]) faults.delay(number, 40)
  },
  'a replica is throttled': ({ faults, replica }) => faults.throttle(replica, 190, 10),
  'all nodes are throttled, the primary out of phase': ({ faults, mesh, other, primary, replica }) => {
    faults.throttle(primary, 50, 50)
    mesh.world.runFor(50)
    for (const number of [replica, other]) faults.throttle(number, 50, 50)
  },
  'a machine starves all nodes': ({ faults }) => {
    for (const number of [0, 1, 2]) faults.throttle(number, 180, 20)
  },
  'its links lose packets': ({ mesh, primary }) => mesh.nodes[primary]!.chaos.setAll({ dropShare: 0.1 }),
  'its own work delays it': ({ faults, mesh, primary, writeFor }) => {
    const { ports } = mesh.nodes[primary]!.node.state
    ports.readCpuTime = () => ({ cpuSystemSeconds: 0, cpuUserSeconds: (0.2 * mesh.world.nowMs) / 1000 })
    writeFor(2000)
    faults.throttle(primary, 95, 5)
  },
  'it runs one long command after another': ({ faults, primary, writeFor }) => {
    for (let command = 0; command < 8; command++) {
      faults.block(primary)
      writeFor(2000)
      faults.heal()
      writeFor(1)
    }
  },
}

for (const [name, inject] of Object.entries(HARMLESS)) {
  test(`the primary stays if ${name}`, () => {
    const fixture = createFixture()
    inject(fixture)
    fixture.writeFor(20_000)
    assert.deepEqual(moveReasons(fixture.mesh), [])
  })
}

test('infrequent writes and quorum reads wait only for the nearest replica, whichever it is', () => {
  const { at, faults, mesh, other, primary, replica } = createFixture(() => ({
    'read-consistency': 'quorum',
  }))
  const client = at(primary)
  mesh.world.setLinks({ latencyMsMin: 0.1, latencyMsMax: 0.1 })
  const timeOf = (request: string): number => {
    mesh.world.runFor(150)
    const startMs = mesh.world.nowMs
    client.call(request)
    return mesh.world.nowMs - startMs
  }
  for (const oneWayMs of [40, 1.5]) {
    for (const distant of [replica, other]) {
      faults.heal()
      faults.delay(distant, oneWayMs)
      const times = Array.from({ length: 18 }, (_, at) => timeOf(at % 2 === 0 ? 'SET k v' : 'GET k'))
      assert.ok(Math.max(...times.slice(10)) < 3, `${times}`)
    }
  }
})
