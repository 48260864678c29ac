/*
 * What a persistent member keeps across a restart. disk.test.ts covers the files, and bad-disks.test.ts slow and full disks.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { ORDER_KEY } from '../../../../src/mesh/replication/store/database-order.ts'
import { isHandoffTarget } from '../../../../src/redis/session/client-handoff.ts'
import { hashBytes } from '../../../../src/store/xxhash.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import type { Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { Scene, type SceneOptions, testIdleAndLoaded } from '../../../simulation/fixtures/raft-scene.ts'
import { keyAt, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { BUS_PORT } from '../../../simulation/harness/data-node.ts'
import { dissolveHistoryAt, status } from '../../../simulation/harness/operator.ts'
import type { DiskImage } from '../../../support/simulated-disk.ts'

function withDisks(directives: Directives = {}, options: SceneOptions = {}): SceneOptions {
  return { ...options, directives: { appendonly: 'yes', ...directives } }
}

const EVERYSEC = { appendfsync: 'everysec' }

function memberAt(scene: Scene, number: number): string {
  return scene.nodeAt(number).mesh.replication.host.links.self
}

function keysReceivedBy(scene: Scene): number {
  return scene.mesh.up.reduce((sum, { mesh }) => sum + mesh.replication.keysReceived, 0)
}

function losePower(scene: Scene, numbers: readonly number[]): void {
  for (const number of numbers) scene.mesh.crash(number, true)
}

function start(scene: Scene, numbers: readonly number[]): void {
  for (const number of numbers) scene.mesh.start(number)
}

/** Does what SIGTERM does (process/running-node.ts), and then cuts the power. */
function shutDown(scene: Scene, number: number): void {
  const { replication, disk, members, settings } = scene.nodeAt(number).mesh
  let isFinished = false
  members.resign()
  scene.runUntil(
    'another node is the primary',
    () => ![settings.id, ''].includes(replication.replicaView.primaryOf(0)),
  )
  scene.runFor(20)
  disk!.disk.finish(() => (isFinished = true))
  scene.runUntil('the log is synced', () => isFinished)
  scene.mesh.crash(number, true)
}

for (const [victim, rank, pauseMsMax] of [
  ['primary', 0, 1000],
  ['replica', 1, 100],
] as const) {
  testIdleAndLoaded(
    `a ${victim} with a disk is killed, and is back in 100 ms as the same member`,
    withDisks(),
    (scene) => {
      const { roles } = scene
      const member = memberAt(scene, roles[rank])
      scene.fill('key', 500)
      const writer = scene.startWriter(roles[2])
      scene.runFor(50)
      scene.restart(roles[rank])
      scene.assertHealed()
      assert.ok(writer.slowestMs < pauseMsMax, `${writer.slowestMs} ms`)
      assert.deepEqual([writer.errors, writer.unknown, memberAt(scene, roles[rank])], [[], 0, member])
      assert.ok(keysReceivedBy(scene) < 10)
    },
  )
}

for (const appendfsync of ['always', 'everysec']) {
  testIdleAndLoaded(
    `a rolling restart with ${appendfsync} causes no error, keeps the members, and copies no key`,
    withDisks({ appendfsync }),
    (scene) => {
      const members = [0, 1, 2].map((number) => memberAt(scene, number))
      scene.fill('key', 500)
      for (let round = 0; round < 3; round++) {
        const number = scene.primary
        const writer = scene.startWriter((number + 1) % 3)
        shutDown(scene, number)
        scene.mesh.start(number)
        scene.awaitReady(number)
        writer.isStopped = true
        scene.runFor(50)
        assert.deepEqual([writer.errors, writer.unknown], [[], 0])
        assert.ok(writer.slowestMs < 200, `${writer.slowestMs} ms`)
      }
      scene.assertHealed()
      assert.deepEqual(
        [[0, 1, 2].map((number) => memberAt(scene, number)), keysReceivedBy(scene)],
        [members, 0],
      )
    },
  )
}

for (const [victim, rank] of [
  ['the primary', 0],
  ['the other replica', 2],
] as const) {
  for (const awayMs of [100, 25_000]) {
    testIdleAndLoaded(
      `a node is away for ${awayMs} ms, ${victim} dies, and the first returns with its disk`,
      withDisks(),
      (scene) => {
        const { roles } = scene
        losePower(scene, [roles[1]])
        scene.runFor(awayMs)
        scene.call(roles[0], 'SET key value')
        losePower(scene, [roles[rank]])
        scene.runFor(awayMs)
        start(scene, [roles[1]])
        assert.ok(scene.awaitService(roles[1]) < 3000)
        scene.assertNothingLost(roles[1])
        assert.equal(scene.call(roles[1], 'GET key'), '"value"')
      },
    )
  }
}

for (const [count, serviceMsMax] of [
  [3, 1000],
  [2, 3000],
] as const) {
  testIdleAndLoaded(
    `after a power loss, ${count} of three disks serve within ${serviceMsMax} ms`,
    withDisks(),
    (scene) => {
      const returning = scene.roles.slice(-count)
      scene.call(scene.primary, 'SET key value')
      losePower(scene, [0, 1, 2])
      start(scene, returning)
      const waitMs = scene.awaitService(returning[0]!)
      assert.ok(waitMs < serviceMsMax, `${waitMs} ms`)
      scene.assertNothingLost(returning[0]!)
      assert.equal(scene.call(returning[0]!, 'GET key'), '"value"')
      assert.ok(!scene.hasReportedLoss)
    },
  )
}

testIdleAndLoaded(
  'with one copy on a disk, a crash loses nothing',
  withDisks({}, { replicationFactor: 1 }),
  (scene) => {
    const [owner, standby] = scene.roles
    scene.call(standby, 'SET key value')
    scene.restart(owner)
    scene.assertHealed()
    assert.equal(scene.call(standby, 'GET key'), '"value"')
    assert.ok(!scene.hasReportedLoss)
  },
)

testIdleAndLoaded(
  'with everysec, a crashed node is a new member, and catches up from its disk',
  withDisks(EVERYSEC),
  (scene) => {
    const [primary, replica] = scene.roles
    const member = memberAt(scene, replica)
    scene.fill('key', 500)
    scene.runFor(1000)
    losePower(scene, [replica])
    scene.call(primary, 'SET missed 1')
    start(scene, [replica])
    scene.assertHealed()
    assert.notEqual(memberAt(scene, replica), member)
    assert.equal(keysReceivedBy(scene), 0)
  },
)

test('with everysec, a power loss waits for all nodes, loses at most a second, and says so', () => {
  const scene = new Scene(withDisks(EVERYSEC))
  const writer = scene.startWriter(0)
  scene.runFor(2000)
  const { acknowledged } = writer
  scene.runFor(1000)
  writer.isStopped = true
  losePower(scene, [0, 1, 2])
  start(scene, [0, 1])
  scene.runFor(30_000)
  assert.match(scene.call(0, `GET ${writer.key}`), /^-LOADING the mesh is waiting for the data of n2:/)
  start(scene, [2])
  scene.awaitService(0)
  assert.ok(Number(scene.call(0, `INCRBY ${writer.key} 0`).slice(1)) >= acknowledged)
  assert.ok(scene.hasReportedLoss)
})

test('no write is acknowledged without a sync while the disk still says that all were synced', () => {
  const scene = new Scene(withDisks({}, { size: 1 }))
  const client = scene.connect(0)
  scene.mesh.disks[0]!.hangsAt = /^log/
  scene.nodeAt(0).node.state.config.set('appendfsync', 'everysec')
  client.send('SET key value')
  scene.runFor(500)
  assert.deepEqual(client.replies, [])
})

test('a disk from before the last start of its node is recognized, also at its second start', () => {
  const scene = new Scene(withDisks())
  const [primary, restored, lagging] = scene.roles
  const disk = scene.mesh.disks[restored]!
  const backup = disk.image
  scene.restart(restored)
  runUntilStable(scene.mesh)
  losePower(scene, [lagging])
  scene.call(primary, 'SET key value')
  losePower(scene, [primary, restored])
  disk.image = backup
  start(scene, [restored])
  scene.runFor(1000)
  scene.restart(restored)
  start(scene, [lagging])
  scene.runFor(30_000)
  assert.match(scene.call(lagging, 'GET key'), /^-LOADING/)
  start(scene, [primary])
  scene.assertHealed()
  assert.equal(scene.call(lagging, 'GET key'), '"value"')
})

test('volumes that were not mounted at first still provide the best log', () => {
  const scene = new Scene(withDisks())
  const [primary, replica, lagging] = scene.roles
  const unmounted = [primary, replica]
  scene.call(primary, 'SET key old')
  scene.runFor(1000)
  losePower(scene, [lagging])
  scene.call(primary, 'SET key new')
  losePower(scene, unmounted)
  const images = scene.mesh.disks.map(({ image }) => image)
  for (const number of unmounted) scene.mesh.disks[number]!.image = new Map()
  start(scene, [0, 1, 2])
  scene.runFor(10_000)
  assert.deepEqual(
    scene
      .nodeAt(lagging)
      .mesh.readiness.awaited.map(({ isEmpty, name }) => [name, isEmpty])
      .sort(),
    unmounted.map((number) => [`n${number}`, true]).sort(),
  )
  losePower(scene, unmounted)
  for (const number of unmounted) scene.mesh.disks[number]!.image = images[number]!
  start(scene, unmounted)
  scene.assertHealed()
  assert.equal(scene.call(lagging, 'GET key'), '"new"')
})

test('a snapshot that was taken during a rollback does not bring the rolled-back values back', () => {
  const scene = new Scene(withDisks())
  const [primary, replica] = scene.roles
  const address = scene.mesh.addresses[primary]!
  const client = scene.connect(primary)
  scene.fill('key', 300, 'committed')
  scene.mesh.isolate(address, true)
  for (let number = 1; number <= 300; number++) client.send(`APPEND key${number} -lost`)
  scene.awaitService(replica)
  // The scan waits for a sync every few keys.
  scene.mesh.disks[primary]!.syncMsMax = 60
  scene.nodeAt(primary).save()
  scene.mesh.isolate(address, false)
  scene.runUntil('the rollback has ended', () => scene.countersAt(primary).keysReceived >= 300)
  const { disk } = scene.nodeAt(primary).node.state
  assert.ok(disk!.stats.saving !== null && disk!.stats.saving.keys > 0)
  scene.runUntil('the snapshot is written', () => disk!.stats.saves === 1)
  scene.restart(primary)
  scene.assertHealed()
  assert.equal(scene.countersAt(primary).keysReceived, 0)
})

test('an entry that moves a large value out of a database and then flushes it is replayed in that order', () => {
  const scene = new Scene(withDisks())
  const value = 'x'.repeat(40_000)
  scene.call(scene.primary, `SET large ${value}`, 'MULTI', 'MOVE large 1', 'FLUSHDB', 'SWAPDB 0 1', 'EXEC')
  scene.runFor(100)
  losePower(scene, [0, 1, 2])
  start(scene, [0, 1, 2])
  scene.assertHealed()
  assert.equal(scene.call(0, 'STRLEN large'), `:${value.length}`)
})

test('a directory of 0.2.0 is refused and left intact, with the commands that migrate it', () => {
  const { mesh } = new Scene(withDisks({}, { size: 1 }))
  mesh.crash(0, true)
  const image = new Map(mesh.disks[0]!.image)
  const manifest = Buffer.from(`hypercache 3 ${hashBytes(Buffer.from('{}'), 3)}\n{}\n`)
  for (const name of image.keys()) if (name.startsWith('manifest')) image.set(name, manifest)
  mesh.disks[0]!.image = image
  assert.throws(() => mesh.start(0), /have format 3, .*hypercache export.*hypercache import/)
  assert.deepEqual(mesh.disks[0]!.image, image)
})

test('the disk of a damaged replica gets only the part of an entry that its memory got', () => {
  const scene = new Scene(withDisks())
  const [primary, replica] = scene.roles
  const { counters, store } = scene.nodeAt(replica).mesh.replication.host
  scene.call(primary, 'RPUSH list a')
  scene.runFor(100)
  store.remove('\0list')
  scene.mesh.world.cut(scene.mesh.addresses[replica]!, scene.mesh.addresses[primary]!)
  // `call` would report the damage as a fault if this replica got the entry before the reply.
  const client = scene.connect(primary)
  for (const request of ['MULTI', 'RPUSH list b', 'SET later 1', 'EXEC']) client.send(request)
  scene.runFor(100)
  assert.equal(counters.entriesNotApplied, 1)
  scene.restart(replica)
  scene.runFor(100)
  assert.deepEqual([scene.nodeAt(replica).node.space.totalKeyCount(), scene.nodeAt(replica).faults], [0, []])
})

test('a swap of databases that is undone within the same record stays undone', () => {
  const scene = new Scene(withDisks())
  const [primary, replica] = scene.roles
  const disk = scene.mesh.disks[replica]!
  disk.hangsAt = /^log/
  scene.call(primary, 'SET key 1')
  scene.runFor(20)
  scene.call(primary, 'SWAPDB 0 1')
  scene.runFor(20)
  scene.nodeAt(replica).mesh.replication.host.store.remove(ORDER_KEY)
  disk.recover()
  scene.runFor(50)
  scene.restart(replica)
  scene.runFor(100)
  assert.deepEqual(scene.nodeAt(replica).faults, [])
})

test('a single node acknowledges a write at level ONE only once it is on its disk', () => {
  const scene = new Scene(withDisks({ 'write-consistency': 'one' }, { size: 1 }))
  const client = scene.connect(0)
  scene.mesh.disks[0]!.hangsAt = /^log/
  client.send('SET key value')
  scene.runFor(500)
  assert.deepEqual(client.replies, [])
  scene.mesh.disks[0]!.recover()
  assert.equal(client.take(), '+OK')
})

test('a primary that awaits a second copy still does so after a restart', () => {
  const scene = new Scene(withDisks({}, { size: 2, replicationFactor: 2 }))
  const [primary, replica] = scene.roles
  const awaitsSecondCopy = (): boolean => scene.shardAt(primary).state.configuration.awaitsSecondCopy
  scene.call(primary, 'SET key value')
  losePower(scene, [replica])
  scene.mesh.disks[replica]!.image = new Map()
  start(scene, [replica])
  scene.runUntil(
    'the primary is the only voter',
    () => scene.nodeAt(primary).mesh.replication.host.shards.sole?.state.configuration.voters.length === 1,
  )
  losePower(scene, [replica])
  scene.runFor(60_000)
  assert.ok(awaitsSecondCopy())
  scene.restart(primary)
  scene.runFor(5000)
  assert.ok(awaitsSecondCopy())
})

testIdleAndLoaded('a node can be drained while another is away with its disk', withDisks(), (scene) => {
  const [primary, drained, away] = scene.roles
  scene.mesh.abandon(away)
  scene.runFor(30_000)
  const writer = scene.startWriter(primary)
  scene.drain(drained)
  scene.assertNothingLost(primary)
  assert.deepEqual(writer.errors, [])
})

for (const moment of ['before', 'after'])
  test(`a voter that gossip removes ${moment} its drain begins stays until it has handed over`, () => {
    const scene = new Scene(withDisks({}, { size: 5, replicationFactor: 5 }))
    const { mesh } = scene
    const [primary, drained, neighbor] = scene.roles
    const { members, settings } = scene.nodeAt(drained).mesh
    const faults = new PermanentFaults(mesh)
    for (const other of mesh.nodes.keys())
      if (other !== drained && other !== neighbor)
        for (const number of [drained, neighbor]) faults.reject(number, other, 'all')
    if (moment === 'after') mesh.leave(drained, 120_000)
    scene.runUntil('it is removed', () => !scene.nodeAt(primary).mesh.members.agreed.has(settings.id))
    faults.heal()
    if (moment === 'before') {
      assert.ok(mesh.world.runUntil(() => members.isDowned, 10_000, 1))
      mesh.leave(drained, 120_000)
    }
    scene.runUntil('it has left', () => !mesh.isUp(drained))
    assert.ok(members.decommission.leftMs! > 0, 'the drain has not timed out')
    assert.equal(scene.shardAt(scene.primary).state.configuration.voters.length, 4)
  })

test('a switch to single-primary mode waits for a voter that is away with its disk, until it is forgotten', () => {
  const scene = new Scene(withDisks({ placement: 'sharded' }))
  const { mesh: present } = scene.nodeAt(0)
  const { id } = scene.nodeAt(2).mesh.settings
  scene.mesh.abandon(2)
  scene.runFor(30_000)
  assert.equal(scene.call(0, 'MESH PLACEMENT single-primary'), '+OK')
  scene.runFor(30_000)
  assert.equal(present.placementController.status.phase, 'switching-to-single-primary')
  for (const key of 'abcdef') assert.equal(scene.call(0, `SET ${key} 1`), '+OK')
  scene.nodeAt(0).node.state.mesh.forget(id)
  scene.runUntil('the switch ends', () => present.placementController.status.phase === 'single-primary')
})

test('a switch to sharded mode ends without a missing voter, although a power loss has undone its epoch', () => {
  const scene = new Scene(withDisks({ placement: 'sharded' }))
  const { members, membership, placementController } = scene.nodeAt(0).mesh
  scene.mesh.abandon(2)
  scene.runFor(30_000)
  // The epoch of single-primary mode, as if the stored settings were older than the stored shards.
  membership.generation.agreement.set('placement-epoch', String(members.epoch + 1))
  assert.equal(placementController.status.phase, 'single-primary')
  scene.runUntil('it is sharded', () => placementController.status.phase === 'sharded')
})

test('a switch to single-primary mode ends without a voter that has died just after the merge', () => {
  const scene = new Scene(withDisks({ placement: 'sharded' }))
  const { replication, placementController } = scene.nodeAt(0).mesh
  assert.ok(placementController.setMode('single-primary'))
  scene.runUntil('the shards are merged', () => replication.host.shards.sole !== undefined)
  scene.mesh.abandon(2)
  assert.equal(placementController.status.phase, 'switching-to-single-primary')
  scene.runUntil('the switch has ended', () => placementController.status.phase === 'single-primary')
})

test('the newest settings win, although a node with older ones forms the member list after a power loss', () => {
  const scene = new Scene(withDisks())
  const idOf = (number: number): string => scene.nodeAt(number).mesh.settings.id
  // The node with the lowest ID forms the list.
  const [outdated, ...others] = scene.roles.sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1))
  scene.mesh.abandon(outdated)
  scene.runFor(30_000)
  assert.ok(scene.nodeAt(others[0]).mesh.members.setReplicationFactor(4))
  scene.runFor(5000)
  losePower(scene, others)
  start(scene, [0, 1, 2])
  scene.runUntil('all are members', () => scene.mesh.up.every(({ mesh }) => mesh.members.isUp))
  scene.runFor(5000)
  assert.deepEqual(
    scene.mesh.up.map(({ mesh }) => mesh.members.replicationFactor),
    [4, 4, 4],
  )
})

test('a backup from when its node was the only one does not replace the data of the mesh', () => {
  const scene = new Scene(withDisks({}, { size: 1 }))
  const { mesh } = scene
  scene.call(0, 'SET key old')
  const backup = mesh.disks[0]!.image
  mesh.addNode()
  mesh.addNode()
  runUntilStable(mesh)
  scene.call(0, 'SET key new')
  losePower(scene, [0])
  scene.awaitService(1)
  mesh.disks[0]!.image = backup
  start(scene, [0])
  const writer = scene.startWriter(0)
  scene.runUntil('the restored node serves', () => writer.acknowledged > 0)
  scene.assertHealed()
  assert.deepEqual([scene.call(0, 'GET key'), scene.hasReportedLoss], ['"new"', false])
})

for (const [change, check, expected] of [
  ['CONFIG SET timeout 77', 'CONFIG GET timeout', '["timeout", "77"]'],
  ['ACL SETUSER ada on >secret', 'AUTH ada secret', '+OK'],
] as const)
  test(`a single node acknowledges ${change} only once it is on its disk`, () => {
    const fixture = new DiskFixture({ size: 1 })
    assert.deepEqual(fixture.call(change), ['+OK'])
    fixture.restart()
    assert.deepEqual(fixture.call(check), [expected])
  })

test('in a rolling restart, each node can redirect its clients to the ones that were restarted before it', () => {
  const scene = new Scene(withDisks())
  for (const number of [0, 1, 2]) {
    const { clients, mesh } = scene.nodeAt(number).node.state
    scene.connect(number)
    const [session] = clients.all()
    assert.equal(mesh.nodes().filter((node) => isHandoffTarget(node, session!)).length, 2)
    shutDown(scene, number)
    scene.mesh.start(number)
    scene.awaitReady(number)
    scene.runFor(300)
  }
})

test('forget gives up the lost disks of running nodes without removing the nodes', () => {
  const scene = new Scene(withDisks())
  scene.call(0, 'SET key 1', 'WAIT 2 0')
  losePower(scene, [0, 1, 2])
  for (const number of [0, 1]) scene.mesh.disks[number]!.image = new Map()
  start(scene, [0, 1, 2])
  scene.runFor(30_000)
  for (const number of [0, 1, 2]) {
    const { nodes } = status(scene.mesh, number)
    assert.ok(!nodes.some(({ role }) => role === 'primary'), 'status names no primary')
  }
  const { mesh } = scene.nodeAt(2).node.state
  for (const number of [0, 1]) assert.equal(mesh.forget(scene.nodeAt(number).mesh.settings.id), undefined)
  scene.runFor(5000)
  for (const number of [0, 1, 2]) assert.equal(scene.call(number, 'GET key'), '"1"')
})

test('a node that loses power while it changes meshes does not lead the new one with the shard of the old one', () => {
  // The fourth node has no seeds, and so founds a mesh of its own.
  const seedsOf = (number: number): string[] => (number === 3 ? [] : [`10.0.0.1:${BUS_PORT}`])
  const scene = new Scene(withDisks({}, { seedsOf }))
  const { mesh } = scene
  scene.call(0, 'SET key value')
  const number = mesh.addNode()
  const disk = mesh.disks[number]!
  const storedMeshId = (): number | undefined =>
    scene.nodeAt(number).mesh.disk!.disk.manifest.current!.roll?.meshId
  scene.awaitReady(number)
  scene.runFor(1000)
  const { meshId } = scene.nodeAt(0).mesh.membership.identity
  assert.notEqual(storedMeshId(), meshId)
  disk.hangsAt = /^log/
  scene.nodeAt(number).mesh.membership.meet(mesh.addresses[0]!)
  scene.runUntil('the roster names the new mesh', () => storedMeshId() === meshId)
  scene.runFor(50)
  mesh.crash(number, false)
  // The new roster is synced, but the records that drop the old shard are lost.
  disk.losePower(0)
  disk.recover()
  mesh.isolate(mesh.addresses[number]!, true)
  mesh.start(number)
  scene.runFor(5000)
  assert.equal(storedMeshId(), meshId)
  assert.match(scene.call(number, 'SET key other'), /^-/)
  mesh.isolate(mesh.addresses[number]!, false)
  scene.assertHealed()
  assert.equal(scene.call(number, 'GET key'), '"value"')
})

test('a renamed key that expires before its record is written stays on the disk until an entry deletes it', () => {
  const scene = new Scene(withDisks({ 'enable-debug-command': 'yes' }, { size: 1 }))
  const disk = scene.mesh.disks[0]!
  const { log } = scene.nodeAt(0).mesh.disk!.disk
  scene.fill('key', 200)
  scene.call(0, 'SETRANGE large 39999 x', 'PEXPIRE large 100')
  assert.equal(scene.call(0, 'DEBUG SET-ACTIVE-EXPIRE 0'), '+OK')
  scene.nodeAt(0).save()
  scene.runUntil('the scan has begun', () => log.isSnapshotScanning)
  // The record with the rename stays open while the previous one is being synced.
  disk.hangsAt = /^log/
  scene.connect(0).send('SET other 1')
  scene.runFor(2)
  scene.connect(0).send('RENAME large renamed')
  scene.runFor(2)
  assert.ok(log.isSnapshotScanning)
  scene.runFor(150)
  const { lsn } = log
  disk.recover()
  disk.hangsAt = /^log/
  scene.runUntil('the record is written', () => log.syncing >= lsn)
  scene.mesh.crash(0, false)
  disk.recover()
  scene.mesh.start(0)
  scene.awaitReady(0)
  // The replay oracle compares the loaded keys with those at the same position of the log.
  assert.deepEqual(scene.mesh.faults, [])
})

test('a node that has left and rejoined is not taken as gone, although one that missed its return forms the member list', () => {
  const scene = new Scene(withDisks({}, { size: 5 }))
  const idOf = (number: number): string => scene.nodeAt(number).mesh.settings.id
  // The node with the lowest ID forms the list.
  const [outdated, rejoined, ...others] = scene.roles.sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1))
  const id = idOf(rejoined)
  const departures = (): boolean[] =>
    scene.mesh.up.map(({ mesh }) => mesh.replication.host.directory.hasDeparted(id))
  scene.drain(rejoined)
  scene.runFor(5000)
  assert.deepEqual(departures(), [true, true, true, true])
  scene.mesh.abandon(outdated)
  scene.runFor(30_000)
  start(scene, [rejoined])
  runUntilStable(scene.mesh)
  scene.runFor(1000)
  losePower(scene, [rejoined, ...others])
  start(scene, [outdated, ...others])
  scene.runUntil('all are members', () => scene.mesh.up.every(({ mesh }) => mesh.members.isUp))
  scene.runFor(5000)
  assert.deepEqual(departures(), [false, false, false, false])
})

test('a stalled disk that has the only copy makes its slots count as unserved, and is logged', () => {
  const scene = new Scene({ replicationFactor: 1, directives: { appendonly: 'yes', placement: 'sharded' } })
  scene.runFor(5000)
  const key = keyAt(scene.mesh, 2)
  scene.mesh.disks[2]!.hangsAt = /^log/
  assert.match(scene.call(0, `SET ${key} 1`), /^-TIMEOUT/)
  scene.runFor(5000)
  for (const { mesh } of scene.mesh.up) assert.ok(mesh.readiness.unservedSlots > 0)
  assert.equal(
    scene.logLines.filter((line) => /is stalled, and no other node can take its place/.test(line)).length,
    1,
  )
})

for (const placement of ['single-primary', 'sharded'])
  test(`a backup with shards that all disks have forgotten is kept apart until it is discarded, in ${placement} mode`, () => {
    const scene = new Scene(withDisks({ ...EVERYSEC, placement }))
    const { disks } = scene.mesh
    const all = [0, 1, 2]
    const restartFrom = (images: readonly DiskImage[]): void => {
      losePower(scene, all)
      for (const number of all) disks[number]!.image = images[number]!
      start(scene, all)
      scene.assertHealed()
    }
    scene.call(0, 'SET key first')
    scene.runFor(2000)
    const images = disks.map(({ image }) => image)
    restartFrom(images)
    scene.call(0, 'SET key forgotten')
    scene.runFor(2000)
    const backup = disks[2]!.image
    restartFrom(images)
    scene.call(0, 'SET key last')
    losePower(scene, [2])
    disks[2]!.image = backup
    start(scene, [2])
    scene.runFor(10_000)
    assert.equal(scene.call(0, 'GET key'), '"last"')
    assert.match(scene.call(2, 'GET key'), /^-/)
    dissolveHistoryAt(scene.mesh, 2)
    scene.assertHealed()
    assert.equal(scene.call(2, 'GET key'), '"last"')
  })

test('a node reports once that the shards of a peer contradict its own', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  const { descriptor } = scene.shardAt(primary)
  const rival = { ...descriptor, id: 'f'.repeat(16) }
  const { links, outbox } = scene.nodeAt(replica).mesh.replication.host
  for (let repeat = 0; repeat < 2; repeat++) {
    const to = links.memberAt(scene.nodeAt(primary).mesh.settings.id)!
    outbox.send(to, {
      type: 'descriptors',
      descriptors: [rival],
      isReplyWanted: false,
      elections: [],
      isConflicting: false,
      forgotten: [],
    })
    scene.runFor(1000)
  }
  const reports = scene.logLines.filter((line) => line.includes('shards that contradict each other'))
  assert.equal(reports.length, 1)
  assert.equal(scene.call(primary, 'SET key value'), '+OK')
})
