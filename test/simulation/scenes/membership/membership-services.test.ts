/*
 * Tests the services of the membership library: messages, keys, data centers, heartbeats and events. Failures print
 * their seed.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { RecordingSink } from '../../../support/in-process-gossip.ts'
import { seeded } from '../../../support/seeded.ts'
import {
  addressOf,
  awaitCondition,
  awaitConverged,
  count,
  formMesh,
  idOf,
  others,
  preformedMesh,
  SimulatedMesh,
} from '../../fixtures/membership-helpers.ts'

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

seeded('messages to a member arrive intact and in order despite packet loss', [1, 2], (seed) => {
  const sinks = Array.from({ length: 3 }, () => new RecordingSink())
  const membershipOf = (index: number) => ({ sink: sinks[index]! })
  const mesh = formMesh(seed, 3, { membershipOf, links: { lossRate: 0.2, duplicateRate: 0.1 } })
  for (let at = 0; at < 100; at++) {
    const payload = at === 50 ? Buffer.alloc(200_000, 'x') : Buffer.from(`message ${at}`)
    assert.equal(mesh.at(0).send(idOf(2), '/inbox', 'text', payload, '/outbox'), true)
    // The caller may reuse the payload.
    payload.fill(0)
  }
  awaitCondition(mesh, 'all have arrived', () => sinks[2]!.messages.length === 100)
  for (const [at, message] of sinks[2]!.messages.entries()) {
    const { fromId, path, manifest, senderPath, payload } = message
    assert.deepEqual([fromId, path, manifest, senderPath], [idOf(0), '/inbox', 'text', '/outbox'])
    assert.equal(textOf(payload), at === 50 ? 'x'.repeat(200_000) : `message ${at}`)
  }
  assert.equal(sinks[1]!.messages.length, 0)
  assert.equal(mesh.at(2).counters.userReceived, 100)
})

seeded('an undeliverable message is refused and counted', [1], (seed) => {
  const mesh = formMesh(seed, 2)
  const one = mesh.at(0)
  assert.equal(one.send('nobody', '/inbox', '', Buffer.from('x')), false)
  assert.equal(one.send(idOf(1), 'two words', '', Buffer.from('x')), false)
  assert.equal(one.send(idOf(1), '/inbox', '', Buffer.alloc(4 * 1024 * 1024 + 1)), false)
  assert.equal(one.counters.userRefused, 3)
  assert.equal(one.counters.userSent, 0)
})

seeded('key rotation (install, use, remove) causes no member to be suspected', [1, 2], (seed) => {
  const [old, next] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
  const mesh = formMesh(seed, 6, { membership: { keys: [old] } })
  mesh.events.length = 0
  const oldId = mesh.at(0).keyring.primary!.id
  // One after the other, so that at each moment some members have taken the step and others have not.
  const onAll = (run: (index: number) => { isDone: boolean }): void => {
    for (let index = 0; index < 6; index++) {
      assert.equal(run(index).isDone, true)
      mesh.world.runFor(4000)
    }
  }
  onAll((index) => mesh.at(index).keyring.install(next))
  const nextId = mesh.at(0).keyring.keys[1]!.id
  onAll((index) => mesh.at(index).keyring.use(nextId))
  onAll((index) => mesh.at(index).keyring.remove(oldId))
  mesh.world.runFor(20_000)
  assert.equal(mesh.isConverged, true)
  assert.equal(count(mesh, 'peer_suspect', 'peer_dead', 'member_unreachable'), 0)
  for (const one of mesh.running) {
    assert.deepEqual(
      one.keyring.list().map(({ id, isPrimary }) => [id, isPrimary]),
      [[nextId, true]],
    )
    assert.equal(one.messenger.counters.dropped.undecryptable, 0)
  }
})

seeded('a node with a different key, no key or a different label cannot join', [1], (seed) => {
  const membershipOf = (index: number) => {
    if (index === 3) return { keys: [new Uint8Array(32).fill(9)] }
    if (index === 4) return { keys: [] }
    return index === 5 ? { cluster: 'another' } : {}
  }
  const mesh = new SimulatedMesh({
    seed,
    size: 6,
    membership: { keys: [new Uint8Array(32).fill(1)] },
    membershipOf,
  })
  mesh.world.runFor(60_000)
  assert.equal(mesh.isConvergedAmong([0, 1, 2].map((index) => mesh.at(index))), true)
  assert.deepEqual([...mesh.at(0).members()].map(({ record }) => record.id).sort(), [0, 1, 2].map(idOf))
  for (const index of [3, 4, 5]) assert.equal(mesh.at(index).generation.agreement.isMember, false)
})

const rolesOf = (index: number): readonly string[] => [index < 4 ? 'dc-a' : 'dc-b', 'data']

seeded('two data centers form one mesh, each with its own leader', [1, 2], (seed) => {
  const mesh = formMesh(seed, 8, { rolesOf })
  for (const index of others(8, -1)) {
    assert.equal(mesh.at(index).snapshot().leader, idOf(index < 4 ? 0 : 4))
  }
  mesh.crash(6)
  awaitConverged(mesh, 7)
  mesh.start(6)
  awaitConverged(mesh, 8)
})

seeded(
  'a partition between data centers downs no member; each side continues and they merge afterwards',
  [1, 2],
  (seed) => {
    const mesh = formMesh(seed, 8, { rolesOf, seedsOf: () => [addressOf(0), addressOf(4)] })
    mesh.events.length = 0
    mesh.partition([0, 1, 2, 3], [4, 5, 6, 7])
    mesh.world.runFor(120_000)
    assert.equal(count(mesh, 'member_downed', 'member_removed', 'self_rejoined'), 0)
    // Events inside one of the sides are resolved there meanwhile.
    mesh.crash(7)
    const hasLeft = (index: number): boolean =>
      !mesh.at(index).generation.agreement.state.members.has(idOf(7))
    awaitCondition(mesh, 'it is removed in its data centre', () => [4, 5, 6].every(hasLeft))
    assert.equal(hasLeft(0), false)
    mesh.world.heal()
    awaitConverged(mesh, 7, 120_000)
    assert.equal(count(mesh, 'self_rejoined'), 0)
  },
)

seeded(
  'a partition within a data center is resolved locally, regardless of the other data center',
  [1],
  (seed) => {
    const mesh = preformedMesh(seed, 8, { rolesOf, seedsOf: () => [addressOf(0), addressOf(4)] })
    const generations = [0, 1, 2, 4, 5, 6, 7].map((index) => mesh.at(index).self.generation)
    mesh.partition([3], [0, 1, 2, 4, 5, 6, 7])
    awaitCondition(mesh, 'it gives up', () => !mesh.at(3).generation.agreement.isMember, 90_000)
    mesh.world.heal()
    awaitConverged(mesh, 8, 120_000)
    assert.deepEqual(
      [0, 1, 2, 4, 5, 6, 7].map((index) => mesh.at(index).self.generation),
      generations,
    )
  },
)

seeded(
  'with heartbeats enabled, every member sends to every other, and SWIM probes any that go silent',
  [1, 2],
  (seed) => {
    const mesh = formMesh(seed, 5, { membership: { heartbeats: {} } })
    mesh.world.runFor(5000)
    const monitors = mesh.running.map((one) => one.heartbeats!)
    for (const monitor of monitors) {
      assert.equal(monitor.peersCount, 4)
      assert.equal(monitor.counters.heartbeatsReceived > 10, true)
      assert.equal(monitor.counters.peersSuspected, 0)
    }
    const probes = mesh.at(0).generation.swim.counters.probes
    const silentFromMs = mesh.world.nowMs
    mesh.crash(3)
    const isSuspected = (): boolean => mesh.at(0).heartbeats!.peer(idOf(3))?.stage === 'suspect'
    awaitCondition(mesh, 'the monitor suspects it', isSuspected, 10_000)
    mesh.world.runFor(1)
    const intervals = Math.ceil((mesh.world.nowMs - silentFromMs) / 1000)
    assert.equal(mesh.at(0).generation.swim.counters.probes >= probes + 1 && intervals <= 5, true)
    awaitConverged(mesh, 4)
    for (const one of mesh.running) assert.equal(one.heartbeats!.peersCount, 3)
  },
)

seeded('heartbeats to a sample of the peers eventually reach all of them', [1], (seed) => {
  const mesh = formMesh(seed, 9, { membership: { heartbeats: { sampleCount: 2 } } })
  mesh.world.runFor(60_000)
  for (const one of mesh.running) {
    const { counters, peersCount } = one.heartbeats!
    assert.deepEqual([peersCount, counters.peersSuspected, counters.peersEvicted], [8, 0, 0])
  }
})

seeded(
  "a member's update about itself reaches all members and is not treated as a suspicion",
  [1],
  (seed) => {
    const mesh = formMesh(seed, 6)
    assert.equal(mesh.at(2).updateSelf({ meta: Buffer.from('zone=7') }), true)
    const metaAt = (index: number): string => textOf(mesh.at(index).generation.swim.get(idOf(2))!.record.meta)
    awaitCondition(mesh, 'all know it', () => others(6, 2).every((index) => metaAt(index) === 'zone=7'), 5000)
    assert.equal(mesh.eventsOf('peer_updated', idOf(2)).length, 5)
    assert.equal(mesh.at(2).updateSelf({ meta: new Uint8Array(513) }), false)
    assert.equal(count(mesh, 'peer_suspect'), 0)
  },
)

seeded("a member's lost update about itself is requested after its next heartbeat", [1, 2], (seed) => {
  const mesh = formMesh(seed, 3, { membership: { heartbeats: {} } })
  const { generation } = mesh.at(2)
  mesh.at(2).updateSelf({ meta: Buffer.from('ready') })
  // As if every datagram with this event had been lost.
  while (generation.swim.takeBroadcasts(1400).length > 0);
  const metaAt = (index: number): string => textOf(mesh.at(index).generation.swim.get(idOf(2))!.record.meta)
  awaitCondition(mesh, 'all know it', () => metaAt(0) === 'ready' && metaAt(1) === 'ready', 3000)
  assert.equal(count(mesh, 'peer_suspect'), 0)
})

seeded(
  'two processes with the same ID do not refute each other forever: one is notified that it lost',
  [1, 2],
  (seed) => {
    const mesh = formMesh(seed, 4)
    // The same id at another address, as after a wrongly copied configuration.
    const twin = mesh.startAs(9, idOf(2))
    mesh.world.runFor(60_000)
    const conflicts = mesh.events.filter(({ event }) => event.type === 'id_conflict')
    assert.equal(conflicts.length > 0, true)
    const { record } = mesh.at(0).generation.swim.get(idOf(2))!
    assert.equal([twin.self.address, addressOf(2)].includes(record.address), true)
    const sent = (): number => mesh.at(0).generation.swim.counters.idConflicts
    const before = sent()
    mesh.world.runFor(60_000)
    assert.equal(sent() - before < 300, true, 'they quarrel without end')
  },
)

test('dispose and Symbol.dispose end a subscription, even from inside an event handler', () => {
  const mesh = new SimulatedMesh({ seed: 3, size: 0 })
  const one = mesh.start(0)
  const received: string[] = []
  const first = one.events.subscribe((event) => {
    received.push(`first ${event.type}`)
    first.dispose()
  })
  const second = one.events.subscribe((event) => received.push(`second ${event.type}`), {
    filter: (event) => event.type === 'peer_joined',
  })
  mesh.start(1)
  awaitConverged(mesh, 2)
  assert.equal(received.filter((line) => line.startsWith('first')).length, 1)
  assert.deepEqual(
    received.filter((line) => line.startsWith('second')),
    ['second peer_joined'],
  )
  second[Symbol.dispose]()
  assert.equal(second.isActive, false)
  mesh.start(2)
  awaitConverged(mesh, 3)
  assert.equal(received.filter((line) => line.startsWith('second')).length, 1)
})

test('a listener that throws affects neither other listeners nor the mesh', () => {
  const errors: unknown[] = []
  const mesh = formMesh(4, 3, { membership: { onListenerError: (error) => errors.push(error) } })
  mesh.at(0).events.subscribe(() => {
    throw new Error('mine')
  })
  mesh.crash(2)
  awaitConverged(mesh, 2)
  assert.equal(errors.length > 0, true)
})
