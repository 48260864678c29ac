/*
 * Tests membership under network faults and after healing: partitions, one-way links, blocked datagrams and packet
 * loss. Runs in virtual time; failures print their seed.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import { PEKKO_DEFAULTS, type SplitBrainSettings } from '../../../../gossip/index.ts'
import {
  addressOf,
  awaitCondition,
  awaitConverged,
  count,
  formMesh,
  generationsOf,
  idOf,
  isSideConverged,
  preformedMesh,
  SimulatedMesh,
} from '../../../simulation/fixtures/membership-helpers.ts'
import { MemoryLease } from '../../../support/memory-lease.ts'
import { seeded } from '../../../support/seeded.ts'

/**
 * Partitions the mesh for a minute. Exactly the survivors must stay members, and the others must rejoin with new
 * generations.
 */
function checkPartition(
  mesh: SimulatedMesh,
  survivors: readonly number[],
  ...sides: readonly (readonly number[])[]
): void {
  const all = sides.flat()
  const given = all.filter((index) => !survivors.includes(index))
  const [generations, givenGenerations] = [generationsOf(mesh, survivors), generationsOf(mesh, given)]
  mesh.partition(...sides)
  mesh.world.runFor(60_000)
  if (survivors.length > 0)
    assert.ok(isSideConverged(mesh, survivors), `${survivors} are not whole by themselves`)
  for (const index of given) {
    assert.equal(mesh.at(index).generation.agreement.isMember, false, `${idOf(index)} has not given up`)
  }
  mesh.world.heal()
  awaitConverged(mesh, mesh.running.length, 120_000)
  assert.deepEqual(generationsOf(mesh, survivors), generations, 'a survivor has rejoined')
  for (const [at, generation] of generationsOf(mesh, given).entries()) {
    assert.ok(generation > givenGenerations[at]!, `${idOf(given[at]!)} came back as what it was`)
  }
}

/** Enables heartbeats, as real nodes do, so that all members detect a partitioned member at the same time. */
const meshWithHeartbeats = (seed: number, size: number, splitBrain = PEKKO_DEFAULTS): SimulatedMesh => {
  return preformedMesh(seed, size, { membership: { heartbeats: {}, splitBrain } })
}

const settings = (changes: Partial<SplitBrainSettings>): SplitBrainSettings => ({
  ...PEKKO_DEFAULTS,
  ...changes,
})

seeded(
  'keep-majority: a minority of two downs itself against three, and rejoins with new generations after healing',
  // Seeds 12 and 18: one of two lost nodes was declared dead long after the other, and the larger side considered
  // that unstable.
  [1, 2, 12, 18],
  (seed) => {
    checkPartition(meshWithHeartbeats(seed, 5), [2, 3, 4], [0, 1], [2, 3, 4])
    checkPartition(meshWithHeartbeats(seed, 5), [0, 1, 2], [0, 1, 2], [3, 4])
  },
)

seeded('keep-majority: in an even partition, the side with the lowest address survives', [1, 2], (seed) => {
  checkPartition(meshWithHeartbeats(seed, 4), [0, 3], [1, 2], [0, 3])
})

seeded(
  'keep-majority: three sides without a majority all down themselves, then form one mesh',
  [1],
  (seed) => {
    checkPartition(meshWithHeartbeats(seed, 6), [], [0, 1], [2, 3], [4, 5])
  },
)

seeded('keep-oldest: the side with the oldest member survives, even if it is smaller', [1], (seed) => {
  const mesh = meshWithHeartbeats(seed, 5, settings({ strategy: 'keep-oldest' }))
  checkPartition(mesh, [0, 1], [0, 1], [2, 3, 4])
})

seeded('static-quorum: the side with a quorum survives, and no side does if none has one', [1], (seed) => {
  const splitBrain = settings({ strategy: 'static-quorum', quorumSize: 3 })
  checkPartition(meshWithHeartbeats(seed, 5, splitBrain), [1, 3, 4], [0, 2], [1, 3, 4])
  checkPartition(meshWithHeartbeats(seed, 5, splitBrain), [], [0, 1], [2, 3], [4])
})

seeded('down-all: all members down themselves and bootstrap a new mesh', [1], (seed) => {
  const mesh = meshWithHeartbeats(seed, 4, settings({ strategy: 'down-all' }))
  checkPartition(mesh, [], [0, 1], [2, 3])
})

seeded('lease-majority: exactly one side of an even partition gets the lease', [1, 2], (seed) => {
  const splitBrain = settings({ strategy: 'lease-majority' })
  let register: MemoryLease | undefined
  const membershipOf = () => ({
    splitBrain,
    // One lease service for all members, outside the mesh, equally far from both sides.
    lease: {
      acquire: (...args: Parameters<MemoryLease['acquire']>) => register!.acquire(...args),
      renew: (...args: Parameters<MemoryLease['renew']>) => register!.renew(...args),
      release: (epoch: number) => register!.release(epoch),
    },
  })
  const mesh = new SimulatedMesh({
    seed,
    size: 4,
    isPreformed: true,
    membershipOf,
    seedsOf: () => [addressOf(0)],
  })
  register = new MemoryLease(mesh.world.portsFor('lease:1'))
  mesh.world.runFor(5000)
  mesh.partition([0, 1], [2, 3])
  mesh.world.runFor(60_000)
  const survivors = [0, 2].filter((index) => mesh.at(index).generation.agreement.isMember)
  assert.equal(survivors.length, 1, `${survivors.length} sides have survived`)
  assert.ok(isSideConverged(mesh, [survivors[0]!, survivors[0]! + 1]))
  assert.ok(register.currentHolder()?.startsWith(idOf(survivors[0]!).slice(0, 4)))
  mesh.world.heal()
  awaitConverged(mesh, mesh.running.length, 120_000)
})

seeded('a partition that heals before the deadline downs no member', [1, 2], (seed) => {
  const mesh = preformedMesh(seed, 10)
  const generations = generationsOf(mesh, [0, 3, 5, 9])
  mesh.partition([0, 1, 2, 3], [4, 5, 6, 7, 8, 9])
  mesh.world.runFor(10_000)
  assert.ok(count(mesh, 'peer_dead') > 0)
  mesh.world.heal()
  awaitCondition(
    mesh,
    'all are in reach again',
    () => mesh.isConverged && count(mesh, 'member_reachable') > 0,
  )
  assert.deepEqual(generationsOf(mesh, [0, 3, 5, 9]), generations)
  assert.equal(count(mesh, 'member_downed', 'self_rejoined'), 0)
})

seeded(
  'indirect probes keep two members alive when the link between them fails in one or both directions',
  [1, 2],
  (seed) => {
    const mesh = preformedMesh(seed, 6)
    mesh.cut(0, 1)
    mesh.world.cut(addressOf(2), addressOf(3))
    mesh.world.runFor(120_000)
    assert.equal(count(mesh, 'peer_dead', 'member_unreachable', 'member_downed'), 0)
    assert.equal(mesh.isConverged, true)
    assert.equal(mesh.at(0).generation.swim.counters.probesSavedByRelay > 0, true)
  },
)

seeded(
  'a member reachable from only one peer gets at most two members downed, never the whole mesh',
  [1, 2, 3],
  (seed) => {
    const mesh = preformedMesh(seed, 6)
    const generations = generationsOf(mesh, [0, 1, 2, 3, 4, 5])
    for (const index of [0, 1, 2, 3]) mesh.cut(index, 5)
    mesh.world.runFor(60_000)
    mesh.world.heal()
    awaitConverged(mesh, 6)
    const rejoined = generationsOf(mesh, [0, 1, 2, 3, 4, 5]).filter(
      (generation, index) => generation !== generations[index],
    )
    // The resolver's rule for indirectly connected members downs those that report each other.
    assert.equal(rejoined.length <= 2, true, `${rejoined.length} were given up`)
  },
)

seeded(
  'a node that was removed without notice, and has removed others itself, learns of its removal and joins again',
  [1, 2, 3],
  (seed) => {
    const mesh = preformedMesh(seed, 4, { membership: { splitBrain: settings({ strategy: 'none' }) } })
    mesh.partition([0, 1, 2], [3])
    const isSilent = (by: number, of: number): boolean =>
      mesh.at(by).generation.swim.get(idOf(of))?.liveness === 'dead'
    awaitCondition(mesh, 'both sides know', () =>
      [0, 1, 2].every((each) => isSilent(3, each) && isSilent(each, 3)),
    )
    // As operators would do on both sides of a partition.
    mesh.at(0).generation.agreement.down([idOf(3)])
    mesh.at(3).generation.agreement.down([idOf(1), idOf(2)])
    const hasRemoved = (by: number, of: number): boolean =>
      !mesh.at(by).generation.agreement.state.members.has(idOf(of))
    awaitCondition(mesh, 'it is removed', () => [0, 1, 2].every((each) => hasRemoved(each, 3)))
    mesh.world.heal()
    awaitConverged(mesh, 4, 120_000)
  },
)

seeded('when two meshes without data meet, one joins the other', [1, 2, 3], (seed) => {
  const seedsOf = (index: number) => [addressOf(index < 3 ? 0 : 3)]
  const mesh = new SimulatedMesh({ seed, size: 6, seedsOf })
  mesh.world.runFor(20_000)
  assert.ok(isSideConverged(mesh, [0, 1, 2]) && isSideConverged(mesh, [3, 4, 5]))
  mesh.at(1).meet(addressOf(4))
  awaitConverged(mesh, mesh.running.length, 120_000)
  mesh.world.runFor(10_000)
  const { members } = mesh.at(0).snapshot()
  assert.equal(new Set(members.map((member) => member.upNumber)).size, 6, 'up-numbers are not distinct')
  assert.equal(count(mesh, 'self_rejoined'), 3)
})

seeded(
  'a member reachable by streams but not datagrams stays in the mesh, and is flagged and counted',
  [1, 2],
  (seed) => {
    const mesh = preformedMesh(seed, 5)
    for (const index of [0, 1, 2, 3]) {
      mesh.world.setLink(addressOf(index), addressOf(4), { areDatagramsBlocked: true })
    }
    mesh.world.runFor(120_000)
    assert.equal(count(mesh, 'peer_dead', 'member_unreachable', 'member_downed'), 0)
    assert.equal(mesh.isConverged, true)
    const marked = mesh.eventsOf('udp_blocked', idOf(4)).map((each) => each.by)
    assert.deepEqual([...new Set(marked)].sort(), [0, 1, 2, 3].map(idOf))
    assert.equal(mesh.at(0).generation.swim.counters.probesSavedByStream >= 3, true)
    // Gossip still reaches it, over streams.
    mesh.crash(3)
    awaitConverged(mesh, 4, 60_000)
    for (const index of [0, 1, 2]) {
      mesh.world.setLink(addressOf(index), addressOf(4), { areDatagramsBlocked: false })
    }
    const isLifted = (): boolean =>
      new Set(mesh.eventsOf('udp_restored', idOf(4)).map(({ by }) => by)).size === 3
    awaitCondition(mesh, 'the mark is lifted', isLifted, 120_000)
  },
)

seeded(
  'a mesh without any datagrams forms, removes dead members, and admits removed or restarted nodes again',
  [1, 2, 3, 4, 5, 6],
  (seed) => {
    const mesh = formMesh(seed, 3, { links: { areDatagramsBlocked: true } })
    mesh.world.runFor(20_000)
    mesh.crash(1)
    mesh.world.runFor(5000)
    mesh.start(1, [addressOf(0), addressOf(2)])
    awaitConverged(mesh, 3, 30_000)
    mesh.pause(1)
    mesh.world.runFor(40_000)
    assert.equal(mesh.at(0).generation.agreement.state.members.size, 2)
    mesh.resume(1)
    awaitConverged(mesh, 3, 30_000)
    mesh.partition([0], [1, 2])
    mesh.world.runFor(40_000)
    mesh.world.heal()
    awaitConverged(mesh, 3, 60_000)
  },
)

seeded('an updated member stays flagged while no datagram reaches it', [1, 2], (seed) => {
  const mesh = preformedMesh(seed, 3)
  for (const index of [0, 1]) {
    mesh.world.setLink(addressOf(index), addressOf(2), { areDatagramsBlocked: true })
  }
  mesh.world.runFor(60_000)
  const lostIn = (ms: number): number => {
    const { counters } = mesh.world.network
    const before = counters.blocked
    mesh.world.runFor(ms)
    return counters.blocked - before
  }
  const lostBefore = lostIn(60_000)
  assert.equal(mesh.at(2).updateSelf({ meta: Uint8Array.of(1) }), true)
  mesh.world.runFor(5000)
  const lostAfter = lostIn(60_000)
  assert.ok(
    lostAfter <= lostBefore + 10,
    `${lostAfter} datagrams were lost in a minute, before ${lostBefore}`,
  )
})

seeded('no member is declared dead at 10% packet loss or evicted at 30%', [1, 2, 3], (seed) => {
  for (const [size, lossRate] of [
    [5, 0.1],
    [20, 0.1],
    [5, 0.3],
    [20, 0.3],
  ] as const) {
    const mesh = preformedMesh(seed, size, { links: { lossRate } })
    mesh.world.runFor(180_000)
    const dead = lossRate < 0.2 ? count(mesh, 'peer_dead') : 0
    assert.deepEqual(
      [dead, count(mesh, 'member_downed', 'peer_evicted', 'self_rejoined')],
      [0, 0],
      `${size} members, ${lossRate * 100} % loss`,
    )
    mesh.world.setLinks({ lossRate: 0 })
    awaitConverged(mesh, mesh.running.length, 30_000)
  }
})

seeded('a mesh forms, loses a member and readmits it at 20% packet loss', [1, 2], (seed) => {
  const links = { lossRate: 0.2, duplicateRate: 0.1, latencyMsMin: 1, latencyMsMax: 80 }
  const mesh = formMesh(seed, 10, { links, startsPerSecond: 10 })
  mesh.crash(4)
  awaitConverged(mesh, 9, 120_000)
  mesh.start(4)
  awaitConverged(mesh, 10, 120_000)
  assert.equal(count(mesh, 'self_rejoined'), 0)
})

seeded('corrupted, duplicated and delayed encrypted packets change nothing', [1], (seed) => {
  const links = { corruptRate: 0.2, duplicateRate: 0.2, latencyMsMax: 100 }
  const mesh = preformedMesh(seed, 6, { links, membership: { keys: [new Uint8Array(32).fill(7)] } })
  mesh.world.runFor(120_000)
  assert.equal(count(mesh, 'peer_dead', 'member_downed', 'peer_updated', 'id_conflict'), 0)
  assert.equal(mesh.isConverged, true)
  const { dropped } = mesh.at(0).messenger.counters
  assert.ok(dropped.undecryptable > 0 && dropped.replayed > 0, JSON.stringify(dropped))
})

seeded(
  'the mesh stays intact when links are clogged one by one and cleared in a different order',
  [1, 2, 3],
  (seed) => {
    const mesh = preformedMesh(seed, 7)
    const { rng } = mesh.world
    const order = Array.from({ length: 7 }, (_, index) => [rng.random(), index] as const).sort()
    for (const [, index] of order) {
      for (let other = 0; other < 7; other++) if (other !== index && rng.chance(0.5)) mesh.cut(index, other)
      mesh.world.runFor(3000)
    }
    for (const [, index] of order.reverse()) {
      for (let other = 0; other < 7; other++) {
        mesh.world.mend(addressOf(index), addressOf(other))
        mesh.world.mend(addressOf(other), addressOf(index))
      }
      mesh.world.runFor(2000)
    }
    mesh.world.heal()
    awaitConverged(mesh, 7, 120_000)
  },
)
