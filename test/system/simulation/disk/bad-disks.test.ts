/*
 * Tests how a mesh handles slow, hung and full disks (src/disk/disk-failover.ts).
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { DiskFailure } from '../../../../src/disk/data-directory.ts'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { BadDiskFixture, testOneBadDisk } from '../../../simulation/fixtures/bad-disk-fixture.ts'
import type { DiskFixtureOptions } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { status } from '../../../simulation/harness/operator.ts'
import type { DiskFault } from '../../../support/simulated-disk.ts'

testOneBadDisk('very slow', 'primary', 'everysec', 'sharded')
testOneBadDisk('full', 'replica', 'always', 'single-primary')

/** A new mesh runs anti-entropy, whose frames wait for the disk and so block their links. */
const NO_REPAIR = { repair: 'no' }

/** Returns a mesh whose first primary has withdrawn. */
function afterWithdrawal(fault: DiskFault, options?: DiskFixtureOptions) {
  const fixture = new BadDiskFixture(options)
  const { primary: victim, replicas: healthy } = fixture
  fixture.call('SET a old', 'WAIT 2 0')
  fixture.runFor(1000)
  fixture.impair(fault, victim)
  const failed = fixture.load(healthy, 3000)
  assert.deepEqual(fixture.withdrawn, [victim])
  return { fixture, victim, healthy, failed }
}

test('the writes in flight at a hung primary commit on its replicas, and survive a power loss', () => {
  const { fixture, failed } = afterWithdrawal('hung', { directives: NO_REPAIR })
  assert.deepEqual(failed, [])
  assert.doesNotMatch(fixture.lines.join('\n'), /removed this node/)
  fixture.losePower()
  fixture.recover()
  fixture.start()
  runUntilStable(fixture.mesh)
  fixture.assertNothingLost()
})

test('with two hung disks of three, nothing is acknowledged', () => {
  const fixture = new BadDiskFixture()
  const { primary, replicas } = fixture
  fixture.impair('hung', primary, replicas[0]!)
  for (const request of ['SET a 1', 'SET a 2', 'FLUSHALL', 'SWAPDB 0 1', 'CONFIG SET timeout 9']) {
    const clients = fixture.numbers.map((number) => fixture.at(number))
    for (const client of clients) client.send(request)
    fixture.runFor(5000)
    assert.doesNotMatch(clients.flatMap(({ replies }) => replies).join(), /\+OK/, request)
  }
  fixture.recover()
  fixture.runFor(2000)
  fixture.assertServes(fixture.numbers, 1000)
})

test('mesh-wide commands work at every node, and a withdrawn copy is neither counted nor read', () => {
  const { fixture, victim } = afterWithdrawal('hung')
  assert.deepEqual(['READONLY', 'SET a new', 'GET a'].map(fixture.at(victim).call), ['+OK', '+OK', '"new"'])
  for (const number of fixture.numbers) {
    const { call } = fixture.at(number)
    const startedMs = fixture.mesh.world.nowMs
    for (const request of ['FLUSHALL', 'SWAPDB 0 1', `ACL SETUSER u${number} on >p`, 'SET b 1'])
      assert.equal(call(request), '+OK', request)
    assert.equal(call(['EVAL', `return ${number}`, '0']), `:${number}`)
    assert.deepEqual(['WAIT 2 100', 'WAITAOF 1 2 100'].map(call), [':1', '[:1, :1]'])
    assert.equal(fixture.at(victim).call(`AUTH u${number} p`), '+OK')
    assert.ok(fixture.mesh.world.nowMs - startedMs < 1000)
  }
  fixture.recover()
  runUntilStable(fixture.mesh)
  assert.deepEqual(fixture.call('KEYS *', 'SELECT 1', 'KEYS *'), ['["b"]', '+OK', '[]'])
})

test('nothing accumulates while a disk stays hung, and the node catches up without hints', () => {
  const { fixture, healthy, victim } = afterWithdrawal('hung', { directives: { 'hints-max-count': '2' } })
  const { replication } = fixture.mesh.nodes[fixture.primary]!.mesh
  const sizes = () => [
    fixture.diskOf(victim).stats.backlogBytes,
    fixture.mesh.nodes[victim]!.mesh.replication.logWriter.waitingCount,
    fixture.highestTerm,
  ]
  const before = sizes()
  for (let round = 0; round < 3; round++) {
    fixture.assertServes(healthy, 2000)
    fixture.runFor(30_000)
  }
  assert.deepEqual(sizes(), before)
  assert.deepEqual([replication.logWriter.waitingCount, fixture.failures], [0, []])
  fixture.recover()
  runUntil(fixture.mesh, 'the node is ready', () => fixture.mesh.nodes[victim]!.mesh.hasCaughtUp, 1)
  assert.deepEqual(fixture.mesh.slotsThatDiffer(), [])
})

test('a disk that is slow only under load is tried less and less often, and never as primary', () => {
  const { fixture, healthy, victim } = afterWithdrawal('slow')
  const { highestTerm } = fixture
  const { world } = fixture.mesh
  let lastWaitMs = 0
  for (let round = 0; round < 3; round++) {
    const startedMs = world.nowMs
    fixture.recover()
    runUntil(fixture.mesh, 'the node is a replica', () => fixture.withdrawn.length === 0)
    assert.ok(world.nowMs - startedMs > lastWaitMs + 1500)
    lastWaitMs = world.nowMs - startedMs
    fixture.impair('slow', victim)
    fixture.assertServes(healthy, 3000)
  }
  assert.deepEqual([fixture.withdrawn, fixture.highestTerm], [[victim], highestTerm])
})

test('one slow sync, or a pause of the process, is not a bad disk', () => {
  const fixture = new BadDiskFixture()
  const { mesh, primary } = fixture
  for (const isPaused of [false, true]) {
    fixture.impair('hung', primary)
    fixture.at(primary).send('SET a 1')
    fixture.runFor(10)
    if (isPaused) mesh.world.pause(mesh.addresses[primary]!)
    fixture.runFor(isPaused ? 3000 : 1100)
    mesh.world.resume(mesh.addresses[primary]!)
    fixture.recover()
    fixture.runFor(2000)
    assert.doesNotMatch(fixture.lines.join('\n'), /until it recovers/)
  }
})

for (const size of [1, 3])
  test(`if all ${size} disks are slow, the primary stays and writes wait`, () => {
    const fixture = new BadDiskFixture({ size })
    const { highestTerm, primary } = fixture
    fixture.runFor(1000)
    fixture.impair('slow', ...fixture.numbers)
    const client = fixture.at(primary)
    client.call('SET a 0')
    fixture.runFor(1500)
    for (let count = 1; count <= 8; count++) {
      assert.equal(client.call('INCR a'), `:${count}`)
      fixture.runFor(100 * count)
    }
    assert.deepEqual([fixture.withdrawn, fixture.highestTerm], [[], highestTerm])
  })

test('if all disks hang, writes are refused instead of piling up, and no node exits', () => {
  const fixture = new BadDiskFixture({ directives: { ...NO_REPAIR, appendfsync: 'everysec' } })
  fixture.runFor(1000)
  fixture.impair('hung', ...fixture.numbers)
  fixture.load(fixture.numbers, 7000)
  assert.match(fixture.at(0).call('SET a 1'), /^-MISCONF The disk/)
  fixture.runFor(40_000)
  fixture.recover()
  runUntilStable(fixture.mesh)
  fixture.assertServes(fixture.numbers, 1000)
})

test('if the data fills all disks, deleting keys ends the condition', () => {
  const fixture = new BadDiskFixture()
  for (const [at, disk] of fixture.mesh.disks.entries()) disk.capacityBytes = 400_000 + 30_000 * at
  const { call } = fixture.at(0)
  let [count, reply] = [0, '+OK']
  for (; reply === '+OK'; fixture.runFor(600)) reply = call(`SET k${count++} ${'v'.repeat(5000)}`)
  assert.match(reply, /^-OOM .* disk/)
  assert.equal(call('STRLEN k0'), ':5000')
  for (let at = 0; at < count; at++) assert.match(call(`DEL k${at}`), /^:/)
  runUntilStable(fixture.mesh)
  assert.equal(call('SET a 1'), '+OK')
})

test('the status advises fixing a withdrawn disk instead of starting a node', () => {
  const { fixture, healthy } = afterWithdrawal('slow')
  const overview = JSON.stringify(status(fixture.mesh, healthy[0]!))
  assert.match(overview, /Fix the disk of/)
  assert.doesNotMatch(overview, /Start the missing node/)
})

test('a slow node returns when a quorum needs it', () => {
  const { fixture, healthy } = afterWithdrawal('slow')
  const replica = healthy.find((number) => number !== fixture.primary)!
  fixture.mesh.crash(replica, false)
  fixture.runFor(1000)
  assert.deepEqual(fixture.withdrawn, [])
  fixture.recover()
  fixture.runFor(3000)
  fixture.assertServes([fixture.primary], 1000)
})

for (const event of ['fails', 'is drained'])
  test(`a nearly full node provides its copy to a standby when an owner ${event}`, () => {
    const fixture = new BadDiskFixture({ size: 4, directives: { placement: 'single-primary' } })
    const { mesh, primary } = fixture
    const [victim, other] = fixture.replicas.filter((number) => mesh.nodes[number]!.mesh.roles.ownsAll)
    fixture.diskOf(victim!).limits.marginBytes = Number.POSITIVE_INFINITY
    fixture.assertServes([primary], 2000)
    assert.deepEqual(fixture.withdrawn, [victim])
    if (event === 'fails') mesh.crash(other!, false)
    else mesh.leave(victim!, 60_000)
    fixture.runFor(40_000)
    assert.deepEqual(
      mesh.up.map((node) => node.mesh.roles.ownsAll && node.mesh.replication.missingCount),
      [0, 0, 0],
    )
    fixture.assertServes([primary], 1000)
  })

test('with two bad disks in a sharded mesh, the slots with two healthy owners are served', () => {
  const fixture = new BadDiskFixture({ size: 5, directives: { placement: 'sharded' } })
  const badIds = [0, 1].map((number) => fixture.mesh.nodes[number]!.mesh.settings.id)
  const keys = Array.from({ length: 24 }, (_, at) => `k${at}`).filter((key) => {
    const owners = fixture.mesh.nodes[2]!.mesh.roles.ownersOf(slotOf(Buffer.from(key), 0, key.length))
    return !badIds.every((id) => owners.includes(id))
  })
  fixture.impair('slow', 0, 1)
  fixture.load([2, 3, 4], 6000, keys)
  fixture.assertServes([2, 3, 4], 3000, keys)
})

test('a failed sync terminates a withdrawn node too', () => {
  const { fixture, victim } = afterWithdrawal('slow')
  fixture.mesh.disks[victim]!.failure = new DiskFailure('cannot sync')
  fixture.runFor(2000)
  assert.deepEqual(fixture.failures, ['cannot sync'])
})
