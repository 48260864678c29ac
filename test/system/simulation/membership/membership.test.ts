/* Members of simulated meshes: joining, crashing, leaving, coming back. Virtual time; failures print their seed. */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import type { GossipEvent, Membership } from '../../../../gossip/index.ts'
import {
  addressOf,
  awaitCondition,
  awaitConverged,
  count,
  formMesh,
  generationsOf,
  idOf,
  isSideConverged,
  others,
  SimulatedMesh,
} from '../../../simulation/fixtures/membership-helpers.ts'
import { seeded } from '../../../support/seeded.ts'
import { subjectOf } from '../../../support/simulated-mesh.ts'

function livenessAt(one: Membership, id: string): string | undefined {
  return one.generation.swim.get(id)?.liveness
}

/** The events that one member received about another, in order. */
function eventsAbout(mesh: SimulatedMesh, by: string, of: string): GossipEvent['type'][] {
  return mesh.events
    .filter((each) => each.by === by && subjectOf(each.event) === of)
    .map((each) => each.event.type)
}

seeded('3, 10 and 100 members form a mesh with one leader and an up-number for each', [1, 2], (seed) => {
  for (const size of [3, 10, 100]) {
    const mesh = formMesh(seed, size, { startsPerSecond: 20 })
    const snapshots = mesh.running.map((one) => one.snapshot())
    assert.deepEqual([...new Set(snapshots.map((one) => one.leader))], [idOf(0)])
    assert.equal(new Set(snapshots.map((one) => one.digest)).size, 1)
    const upNumbers = snapshots[0]!.members.map((member) => member.upNumber)
    assert.deepEqual(
      upNumbers,
      upNumbers.map((_, at) => at + 1),
    )
    assert.equal(count(mesh, 'peer_suspect', 'peer_dead', 'member_downed'), 0)
  }
})

seeded(
  'a mesh forms when all nodes start simultaneously, and when the first seed node starts late',
  [1],
  (seed) => {
    formMesh(seed, 20, { startsPerSecond: 1000 })
    const mesh = new SimulatedMesh({ seed, size: 0, membership: {} })
    for (const index of [1, 2, 3]) mesh.start(index)
    mesh.world.runFor(20_000)
    assert.equal(count(mesh, 'member_up'), 0, 'only the first seed may found a mesh')
    mesh.start(0)
    awaitConverged(mesh, 4, 60_000)
  },
)

// Guards gossip/discovery.ts, `isOver`, and its use in gossip/membership.ts: a mesh without a member that is up can admit
// no node, so the nodes that wait for it must forget it.
test('restarted nodes bootstrap a new mesh if only a dead joining member remains of the old one', () => {
  const mesh = formMesh(1, 3)
  // While a member is frozen, the leader neither promotes a joining member to up nor removes a member.
  mesh.pause(1)
  mesh.start(3)
  const knowsNewcomer = (index: number) => () =>
    mesh.at(index).generation.agreement.state.members.has(idOf(3))
  awaitCondition(mesh, 'the leader lists the newcomer', knowsNewcomer(0))
  // No node can prove that the newcomer is dead, so none may take the mesh over (gossip/agreement/agreement.ts).
  mesh.crash(3)
  mesh.start(2)
  awaitCondition(mesh, 'the restarted node has the old state', knowsNewcomer(2))
  for (const index of [0, 1]) mesh.start(index, [addressOf(0), addressOf(2)])
  awaitConverged(mesh, 3, 120_000)
})

// Guards `#refutes` in gossip/agreement/agreement.ts.
test('a member that was removed while it was frozen does not win a tie against the rest of the mesh', () => {
  const mesh = formMesh(1, 3)
  const sizeAt = (index: number): number => mesh.at(index).generation.agreement.state.members.size
  mesh.pause(0)
  awaitCondition(mesh, 'the frozen member is removed', () => sizeAt(1) === 2 && sizeAt(2) === 2)
  mesh.partition([1], [0, 2])
  awaitCondition(mesh, 'the lower address has won the tie', () => sizeAt(1) === 1 && sizeAt(2) === 0)
  mesh.resume(0)
  mesh.world.runFor(60_000)
  assert.deepEqual(
    [0, 1, 2].map((index) => mesh.at(index).generation.agreement.status === 'up'),
    [false, true, false],
  )
})

// Guards `removalsAfter` in gossip/discovery.ts.
test('a member that was frozen while its mesh was re-bootstrapped must join as a new member', () => {
  const mesh = formMesh(1, 3)
  const [generation] = generationsOf(mesh, [1])
  mesh.pause(1)
  const [first, last] = generationsOf(mesh, [0, 2])
  for (const index of [0, 2]) mesh.at(index).generation.agreement.down([0, 1, 2].map(idOf))
  const isRejoining = (): boolean => mesh.at(0).self.generation > first! && mesh.at(2).self.generation > last!
  awaitCondition(
    mesh,
    'the others have founded the mesh again',
    () => isRejoining() && isSideConverged(mesh, [0, 2]),
  )
  mesh.resume(1)
  awaitConverged(mesh, 3)
  assert.ok(mesh.at(1).self.generation > generation!)
})

seeded(
  'every node sees a crashed member as suspected, dead, downed, removed and evicted, in that order',
  [1, 2],
  (seed) => {
    for (const size of [3, 10]) {
      const mesh = formMesh(seed, size)
      mesh.events.length = 0
      mesh.crash(2)
      awaitConverged(mesh, size - 1)
      for (const index of others(size, 2)) {
        const types = eventsAbout(mesh, idOf(index), idOf(2))
        const expected = [
          'peer_suspect',
          'peer_dead',
          'member_unreachable',
          'member_downed',
          'member_removed',
        ]
        assert.deepEqual(
          types.filter((type) => expected.includes(type)),
          expected,
          `${idOf(index)} of ${size}`,
        )
        assert.equal(types.at(-1), 'peer_evicted')
        assert.equal(livenessAt(mesh.at(index), idOf(2)), undefined)
      }
    }
  },
)

seeded('every node reports a suspected member as dead before reporting it as downed', [1, 2], (seed) => {
  const mesh = formMesh(seed, 5)
  mesh.events.length = 0
  mesh.crash(2)
  const areDoubting = () => others(5, 2).every((index) => livenessAt(mesh.at(index), idOf(2)) === 'suspect')
  awaitCondition(mesh, 'all suspect it', areDoubting)
  mesh.at(0).generation.agreement.down([idOf(2)])
  awaitConverged(mesh, 4)
  const expected = ['peer_suspect', 'peer_dead', 'member_downed', 'member_removed', 'peer_evicted']
  for (const index of others(5, 2)) {
    const types = eventsAbout(mesh, idOf(index), idOf(2)).filter((type) => expected.includes(type))
    assert.deepEqual(types, expected, idOf(index))
  }
})

seeded(
  'when the leader crashes, the next one takes over, removes it and admits new members',
  [1, 2],
  (seed) => {
    const mesh = formMesh(seed, 5, { seedsOf: () => [addressOf(0), addressOf(1)] })
    mesh.crash(0)
    awaitConverged(mesh, mesh.running.length, 60_000)
    for (const one of mesh.running) assert.equal(one.snapshot().leader, idOf(1))
    const primariesLost = mesh.eventsOf('leader_changed').filter((each) => each.by === idOf(4))
    const last = primariesLost.at(-1)!.event
    assert.deepEqual(last, { type: 'leader_changed', from: idOf(0), to: idOf(1) })
    mesh.start(5)
    awaitConverged(mesh, 5, 30_000)
  },
)

seeded('a leaving member is removed without suspicion, and learns of its removal last', [1, 2], (seed) => {
  for (const leaver of [0, 3]) {
    const mesh = formMesh(seed, 6)
    mesh.events.length = 0
    const leaving = mesh.at(leaver)
    leaving.leave()
    awaitCondition(mesh, 'it has left', () => !leaving.isRunning && mesh.isConverged)
    assert.equal(count(mesh, 'peer_suspect', 'peer_dead', 'member_unreachable', 'member_downed'), 0)
    for (const index of others(6, leaver)) {
      const types = eventsAbout(mesh, idOf(index), idOf(leaver)).filter((type) => type.startsWith('member_'))
      assert.deepEqual(types, ['member_left', 'member_exited', 'member_removed'])
    }
    const own = mesh.events.filter((each) => each.by === idOf(leaver))
    assert.equal(own.at(-1)!.event.type, 'self_left')
  }
})

seeded(
  'leaving takes less than a second, even for the leader, in meshes of 2, 3 and 10',
  [1, 2, 3],
  (seed) => {
    for (const size of [2, 3, 10]) {
      for (const leaver of [0, 1]) {
        const mesh = formMesh(seed, size)
        mesh.world.runFor(seed * 370)
        const leaving = mesh.at(leaver)
        leaving.leave()
        awaitCondition(mesh, `${idOf(leaver)} of ${size} has left`, () => !leaving.isRunning, 1000)
        assert.equal(mesh.events.filter(({ by }) => by === idOf(leaver)).at(-1)!.event.type, 'self_left')
      }
    }
  },
)

seeded(
  'when all members leave simultaneously, none waits for members that have already left',
  [1, 2, 3, 4, 5],
  (seed) => {
    for (const size of [2, 3, 5]) {
      const mesh = formMesh(seed, size)
      mesh.world.runFor(seed * 370)
      for (let index = 0; index < size; index++) mesh.at(index).leave()
      awaitCondition(mesh, `all ${size} have left`, () => mesh.running.length === 0, 1500)
    }
  },
)

seeded('the last member can leave, and a new single-node mesh can be bootstrapped', [1], (seed) => {
  const mesh = formMesh(seed, 1)
  mesh.at(0).leave()
  awaitCondition(mesh, 'it has left', () => !mesh.at(0).isRunning)
  assert.equal(mesh.events.at(-1)!.event.type, 'self_left')
  mesh.start(0)
  awaitConverged(mesh, 1, 10_000)
})

seeded(
  'an immediately restarted process joins as a new generation, and the old one is removed',
  [1, 2, 3],
  (seed) => {
    for (const size of [3, 10]) {
      const mesh = formMesh(seed, size)
      for (const index of [1, 0]) {
        const former = mesh.at(index).self.generation
        const restarted = mesh.start(index, [addressOf(0), addressOf(2)])
        assert.equal(restarted.self.generation > former, true)
        awaitConverged(mesh, mesh.running.length, 60_000)
        const removed = mesh.eventsOf('member_removed', idOf(index))
        assert.equal(new Set(removed.map((each) => each.by)).size >= size - 1, true)
      }
      assert.equal(count(mesh, 'peer_dead'), 0, 'nobody was taken for dead')
    }
  },
)

seeded('a removed node that returns is alive and up again with a higher generation', [1, 2], (seed) => {
  const mesh = formMesh(seed, 5)
  const { generation } = mesh.at(4).self
  mesh.crash(4)
  awaitConverged(mesh, mesh.running.length, 60_000)
  mesh.start(4)
  awaitConverged(mesh, 5, 30_000)
  for (const one of mesh.running) {
    assert.equal(one.generation.swim.get(idOf(4))!.record.generation > generation, true)
    assert.equal(one.generation.agreement.state.members.get(idOf(4))!.generation > generation, true)
  }
})

seeded('the mesh recovers when all but one member restart simultaneously', [1, 2, 3], (seed) => {
  for (const survivor of [0, 5]) {
    const mesh = formMesh(seed, 10, { seedsOf: () => [addressOf(0), addressOf(5)] })
    for (const index of others(10, survivor)) mesh.start(index)
    awaitConverged(mesh, 10, 120_000)
  }
})

seeded(
  'the mesh recovers when all but one member crash, stay down and then restart simultaneously',
  [1, 2, 3],
  (seed) => {
    const mesh = formMesh(seed, 10, { seedsOf: () => [addressOf(0), addressOf(5)] })
    for (const index of others(10, 5)) mesh.crash(index)
    mesh.world.runFor(seed * 5000)
    for (const index of others(10, 5)) mesh.start(index)
    awaitConverged(mesh, 10, 120_000)
  },
)

seeded('a rolling restart never breaks membership agreement', [1, 2], (seed) => {
  const mesh = formMesh(seed, 6, { seedsOf: () => [addressOf(0), addressOf(1), addressOf(2)] })
  for (let index = 0; index < 6; index++) {
    mesh.at(index).leave()
    awaitCondition(mesh, `${idOf(index)} has left`, () => !mesh.at(index).isRunning)
    mesh.start(index)
    awaitConverged(mesh, 6)
  }
  assert.equal(count(mesh, 'peer_dead', 'member_downed', 'self_downed'), 0)
})

seeded('suspicion after a five-second pause is refuted, and no member is removed', [1, 2, 3], (seed) => {
  for (const size of [3, 10]) {
    const mesh = formMesh(seed, size)
    mesh.events.length = 0
    mesh.pause(1)
    mesh.world.runFor(5000)
    mesh.resume(1)
    mesh.world.runFor(30_000)
    assert.equal(mesh.isConverged, true)
    assert.equal(count(mesh, 'member_downed', 'member_removed', 'peer_evicted', 'self_rejoined'), 0)
    assert.ok(mesh.at(1).self.incarnation > 0, 'it has refuted')
    assert.equal(mesh.at(1).generation.swim.counters.pauses, 1)
    for (const one of mesh.running) assert.equal(livenessAt(one, idOf(1)), 'alive')
  }
})

seeded('a process that was paused until it was evicted rejoins as a new member', [1, 2], (seed) => {
  const mesh = formMesh(seed, 5)
  const { generation } = mesh.at(3).self
  mesh.pause(3)
  awaitConverged(mesh, 4, 60_000)
  mesh.world.runFor(60_000)
  mesh.resume(3)
  awaitConverged(mesh, mesh.running.length, 60_000)
  assert.equal(mesh.at(3).self.generation > generation, true)
  assert.equal(mesh.at(3).counters.newGenerations, 1)
  const own = mesh.events.filter((each) => each.by === idOf(3)).map((each) => each.event.type)
  const ended = own.findIndex((type) => type === 'self_removed' || type === 'self_downed')
  assert.equal(ended !== -1 && own.indexOf('self_rejoined') > ended, true)
  assert.equal(
    mesh.running.every((one) => one === mesh.at(3) || one.counters.newGenerations === 0),
    true,
  )
})

seeded('a node that must not join again stops sending when the mesh has removed it', [1], (seed) => {
  const mesh = formMesh(seed, 5, { membership: { isRejoining: false } })
  mesh.pause(3)
  awaitConverged(mesh, 4, 60_000)
  mesh.resume(3)
  awaitCondition(mesh, 'it is silent', () => !mesh.at(3).isRunning)
  mesh.world.runFor(5000)
  const sent = mesh.world.counters(addressOf(3)).datagramsSent
  mesh.world.runFor(60_000)
  assert.equal(mesh.world.counters(addressOf(3)).datagramsSent, sent)
  assert.equal(mesh.at(3).send(idOf(1), 'a', '', new Uint8Array(0)), false)
  assert.equal(mesh.isConverged, true)
})

seeded('wall clocks that are minutes apart, drift and jump do not affect membership', [1, 2], (seed) => {
  const offsetsMs = [0, 300_000, -300_000, 60_000, -3_600_000, 90_000]
  const skewOf = (index: number) => ({ offsetMs: offsetsMs[index % 6]!, driftPpm: 50 * index })
  const mesh = formMesh(seed, 6, { skewOf })
  mesh.world.stepWallClock(addressOf(2), -7_200_000)
  mesh.world.runFor(30_000)
  // The clock of this member went back by two hours between two of its processes.
  const former = mesh.at(2).self.generation
  mesh.start(2)
  awaitConverged(mesh, mesh.running.length, 60_000)
  assert.ok(mesh.at(2).self.generation > former, 'its generation was raised above the one that is remembered')
  mesh.crash(4)
  awaitConverged(mesh, mesh.running.length, 60_000)
  mesh.start(4)
  awaitConverged(mesh, 6, 60_000)
  assert.equal(count(mesh, 'id_conflict'), 0)
})

seeded('a one-minute clock step on a running node does not get it suspected', [1, 2], (seed) => {
  for (const byMs of [60_000, -60_000]) {
    const mesh = formMesh(seed, 3, { membership: { keys: [Buffer.alloc(32, 7)] } })
    mesh.events.length = 0
    mesh.world.stepWallClock(addressOf(1), byMs)
    mesh.world.runFor(30_000)
    assert.equal(count(mesh, 'peer_suspect', 'peer_dead', 'member_unreachable', 'member_downed'), 0)
  }
})

seeded(
  'a node whose clock went back minutes after its removal rejoins once, above the removed generation',
  [1, 2],
  (seed) => {
    const mesh = formMesh(seed, 5)
    mesh.world.stepWallClock(addressOf(4), 600_000)
    mesh.start(4)
    awaitConverged(mesh, 5)
    const buried = mesh.at(4).self.generation
    mesh.crash(4)
    awaitConverged(mesh, 4)
    // SWIM has forgotten that incarnation, and only the removal record remembers it.
    for (const one of mesh.running) one.generation.swim.configure({ departedMax: 1 })
    mesh.start(5)
    awaitConverged(mesh, 5)
    mesh.crash(5)
    awaitConverged(mesh, 4)
    mesh.world.stepWallClock(addressOf(4), -600_000)
    mesh.start(4)
    awaitConverged(mesh, 5)
    assert.ok(mesh.at(4).self.generation > buried)
    assert.ok(mesh.at(4).counters.newGenerations <= 1, `${mesh.at(4).counters.newGenerations} newGenerations`)
  },
)

seeded('the same seed reproduces the same run, and a different seed gives a different run', [7], (seed) => {
  const hashOf = (each: number): number => {
    const mesh = new SimulatedMesh({ seed: each, size: 10, links: { lossRate: 0.05, duplicateRate: 0.02 } })
    mesh.world.at(12_000, () => mesh.crash(3))
    mesh.world.at(25_000, () => mesh.partition([0, 1, 2, 4]))
    mesh.world.at(50_000, () => mesh.world.heal())
    mesh.world.run(80_000)
    return mesh.world.traceHash
  }
  const first = hashOf(seed)
  assert.equal(hashOf(seed), first)
  assert.notEqual(hashOf(seed + 1), first)
})

test('a mesh initialized with all members is complete immediately and behaves like one that grew', () => {
  const mesh = new SimulatedMesh({ seed: 1, size: 30, isPreformed: true })
  assert.equal(mesh.isConverged, true)
  mesh.world.runFor(20_000)
  assert.equal(mesh.isConverged, true)
  assert.equal(count(mesh, 'peer_suspect', 'member_joined', 'member_removed'), 0)
  mesh.crash(7)
  awaitConverged(mesh, mesh.running.length, 60_000)
  mesh.start(7)
  awaitConverged(mesh, 30, 60_000)
})
