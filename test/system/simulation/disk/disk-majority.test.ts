/*
 * Tests when a persistent mesh resumes without one of its machines, and when it must wait
 * (docs/internals/consensus.md).
 */
// runner: slots 32

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { checkDisk } from '../../../../src/process/cli/check-disk.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { post } from '../../../simulation/harness/operator.ts'
import { formatFailure } from '../../../simulation/runner/data-report.ts'
import { runLostMachines } from '../../../simulation/workloads/lost-machines.ts'
import { withFlippedBit } from '../../../support/simulated-disk.ts'

const RESUME_MS = 20_000
const ADMISSION_MS = 25_000

function settle(scenario: DiskFixture): void {
  runUntilStable(scenario.mesh)
  scenario.runFor(1000)
}

function createScenario(directives: Record<string, string> = {}): DiskFixture {
  const scenario = new DiskFixture({ directives })
  scenario.at(0).call('SET a old')
  settle(scenario)
  return scenario
}

/** Commits the requests while one node is cut off, and then stops the `crashed` nodes. */
function crashWhileLagging(
  scenario: DiskFixture,
  lagging: number,
  crashed: number[],
  requests = ['SET a new'],
): void {
  const { mesh } = scenario
  mesh.isolate(mesh.addresses[lagging]!, true)
  scenario.runFor(3500)
  const client = scenario.at((lagging + 1) % 3)
  for (const request of requests) assert.doesNotMatch(client.call(request), /^-/)
  // `everysec` may lose the last second, and the sync mark lags by as much.
  scenario.runFor(1200)
  for (const number of crashed) mesh.abandon(number)
  mesh.isolate(mesh.addresses[lagging]!, false)
}

/** A mesh serves long before gossip has formed its member list again. */
function assertResumes({ mesh }: DiskFixture): void {
  const hasResumed = (): boolean => mesh.up.every((node) => node.mesh.hasCaughtUp)
  assert.ok(mesh.world.runUntil(hasResumed, RESUME_MS, 100), mesh.describe())
}

/** Checks that nodes 0 and 1 wait for node 2, and that its return brings the latest value. */
function assertWaits(scenario: DiskFixture): void {
  scenario.runFor(RESUME_MS)
  for (const number of [0, 1]) assert.match(scenario.at(number).call('GET a'), /^-(LOADING|CLUSTERDOWN)/)
  assert.match(scenario.lines.join('\n'), /the mesh is waiting for n2\./)
  scenario.start([2])
  runUntilStable(scenario.mesh)
  assert.equal(scenario.at(0).call('GET a'), '"new"')
}

for (const placement of ['single-primary', 'sharded']) {
  test(`two of three disks resume with the keys, flushes, users and settings that only one has (${placement})`, () => {
    const scenario = createScenario({ placement })
    scenario.at(0).call('SET flushed 1')
    const requests = ['FLUSHALL', 'SET a new', 'ACL SETUSER ada on >secret', 'CONFIG SET timeout 77']
    crashWhileLagging(scenario, 0, [0, 1, 2], requests)
    scenario.start([0, 1])
    assertResumes(scenario)
    assert.deepEqual(
      ['GET a', 'EXISTS flushed', 'CONFIG GET timeout', 'SET b 1', 'AUTH ada secret'].map(
        scenario.at(0).call,
      ),
      ['"new"', ':0', '["timeout", "77"]', '+OK', '+OK'],
    )
  })
}

test('one disk of three waits, and serves again as soon as a second one is back', () => {
  const scenario = createScenario()
  scenario.losePower()
  scenario.start([0, 1])
  scenario.runFor(3000)
  scenario.losePower([1])
  scenario.runFor(RESUME_MS)
  assert.match(scenario.at(0).call('GET a'), /^-(LOADING|CLUSTERDOWN)/)
  scenario.start([1])
  scenario.runFor(3000)
  assert.equal(scenario.at(0).call('GET a'), '"old"')
})

// The survivor wins the split-brain decision only if it has a lower address than the missing node.
for (const [returning, missing] of [
  [1, 2],
  [1, 0],
] as const)
  for (const awayMs of [1000, 9000, 30_000])
    test(`two nodes crash, and n${returning} returns after ${awayMs} ms without n${missing}`, () => {
      const scenario = createScenario()
      for (const number of [returning, missing]) scenario.mesh.abandon(number)
      scenario.runFor(awayMs)
      scenario.start([returning])
      assertResumes(scenario)
      assert.deepEqual(['GET a', 'SET a new'].map(scenario.at(returning).call), ['"old"', '+OK'])
      const { mesh } = scenario
      const added = mesh.addNode()
      const isAdmitted = (): boolean => mesh.nodes[added]?.mesh.members.isUp === true
      assert.ok(mesh.world.runUntil(isAdmitted, ADMISSION_MS, 100), mesh.describe())
    })

/** Changes the log of node 1. `position` is the start of the record with the last write. */
function damageLog({ mesh }: DiskFixture, change: (log: Buffer, position: number) => Buffer): void {
  const disk = mesh.disks[1]!
  const log = disk.image.get('log.1')!
  disk.image = new Map(disk.image).set('log.1', change(log, log.lastIndexOf('HCR1', log.indexOf('new'))))
}

/** Each prepares node 1, and may return a function that changes its disk after the crash. */
const UNTRUSTED_DISKS: Record<string, (scenario: DiskFixture) => (() => void) | undefined> = {
  'an empty disk':
    ({ mesh }) =>
    () => {
      mesh.disks[1]!.image = new Map()
    },
  'a corrupt disk':
    ({ mesh }) =>
    () => {
      mesh.disks[1]!.image = withFlippedBit(mesh.disks[1]!.image, 'log.1', 0)
    },
  'a truncated log': (scenario) => () => damageLog(scenario, (log, position) => log.subarray(0, position)),
  'a log with a zeroed end': (scenario) => () =>
    damageLog(scenario, (log, position) => log.fill(0, position)),
  'a backup from before the last restart'(scenario) {
    const disk = scenario.mesh.disks[1]!
    const backup = disk.image
    scenario.restart()
    settle(scenario)
    return () => {
      disk.image = backup
    }
  },
  'a disk that was switched to everysec'(scenario) {
    assert.deepEqual(scenario.call('CONFIG SET appendfsync everysec'), ['+OK'])
    return undefined
  },
}

for (const [name, prepare] of Object.entries(UNTRUSTED_DISKS))
  for (const crashed of [
    [0, 1, 2],
    [1, 2],
  ])
    test(`${name} does not count after ${crashed.length} nodes crash, even at its second start`, () => {
      const scenario = createScenario()
      const spoil = prepare(scenario)
      crashWhileLagging(scenario, 0, crashed)
      spoil?.()
      scenario.start(crashed.slice(0, -1))
      scenario.runFor(RESUME_MS)
      scenario.losePower([1])
      scenario.start([1])
      assertWaits(scenario)
    })

test('a disk written with everysec does not count, even if its node restarts with always', () => {
  const directives = { appendfsync: 'everysec' }
  const scenario = createScenario(directives)
  crashWhileLagging(scenario, 0, [0, 1, 2])
  directives.appendfsync = 'always'
  scenario.start([0, 1])
  assertWaits(scenario)
})

test('disks count again after a switch from everysec to always', () => {
  const scenario = createScenario({ appendfsync: 'everysec' })
  for (const number of scenario.numbers) scenario.at(number).call('CONFIG SET appendfsync always')
  settle(scenario)
  crashWhileLagging(scenario, 0, [0, 1, 2])
  scenario.start([0, 1])
  assertResumes(scenario)
})

test('no write is acknowledged without a sync until the log records the switch to everysec', () => {
  const scenario = new DiskFixture({ size: 1 })
  const client = scenario.at(0)
  scenario.mesh.disks[0]!.hangsAt = /^log/
  scenario.at(0).send('CONFIG SET appendfsync everysec')
  scenario.runFor(20)
  client.send('SET a 1')
  scenario.runFor(200)
  assert.deepEqual(client.replies, [])
  scenario.mesh.disks[0]!.recover()
  assert.equal(client.take(), '+OK')
})

test('the missing node resumes with one of the two that continued without it, and has their writes', () => {
  const scenario = createScenario()
  const { mesh } = scenario
  for (const number of scenario.numbers) mesh.abandon(number)
  scenario.start([1, 2])
  assertResumes(scenario)
  scenario.call('SET a new')
  scenario.losePower()
  scenario.start([0, 1])
  assertResumes(scenario)
  assert.equal(scenario.at(0).call('GET a'), '"new"')
})

test('the uncommitted writes of a missing primary lose when it returns', () => {
  const scenario = createScenario()
  const { mesh, primary, replicas } = scenario
  const client = scenario.at(primary)
  mesh.isolate(mesh.addresses[primary]!, true)
  client.send('SET c orphan')
  client.send('MSET a orphan b orphan')
  scenario.runFor(100)
  for (const number of scenario.numbers) mesh.abandon(number)
  mesh.isolate(mesh.addresses[primary]!, false)
  scenario.start(replicas)
  assertResumes(scenario)
  assert.deepEqual(scenario.call('SET a new', 'DEL c'), ['+OK', ':0'])
  scenario.start([primary])
  runUntil(mesh, 'the copies are equal', () => mesh.isStable && mesh.slotsThatDiffer().length === 0)
  assert.deepEqual(scenario.call('MGET a b c'), ['["new", (nil), (nil)]'])
})

test('a disk repaired by check --fix does not count', async (context) => {
  const scenario = createScenario()
  crashWhileLagging(scenario, 0, [0, 1, 2], ['SET b damaged', 'SET a new', 'SET c after'])
  const disk = scenario.mesh.disks[1]!
  const path = mkdtempSync(join(tmpdir(), 'hypercache-fix-'))
  context.after(() => rmSync(path, { recursive: true }))
  const image = withFlippedBit(disk.image, 'log.1', disk.image.get('log.1')!.indexOf('damaged'))
  for (const [name, bytes] of image) writeFileSync(join(path, name), bytes)
  assert.equal(await checkDisk(path, false), 1)
  assert.equal(await checkDisk(path, true), 0)
  assert.equal(await checkDisk(path, false), 0)
  disk.image = new Map([...image.keys()].map((name) => [name, readFileSync(join(path, name))]))
  scenario.start([0, 1])
  assertWaits(scenario)
})

test('a truncated log is reported, and counts again once its node has caught up', async (context) => {
  const scenario = createScenario()
  crashWhileLagging(scenario, 0, [0, 1, 2])
  damageLog(scenario, (log, position) => log.subarray(0, position))
  const path = mkdtempSync(join(tmpdir(), 'hypercache-check-'))
  context.after(() => rmSync(path, { recursive: true }))
  for (const [name, bytes] of scenario.mesh.disks[1]!.image) writeFileSync(join(path, name), bytes)
  assert.equal(await checkDisk(path, false), 1)
  scenario.start()
  settle(scenario)
  crashWhileLagging(scenario, 0, [0, 1, 2])
  scenario.start([0, 1])
  assertResumes(scenario)
  assert.equal(scenario.lines.filter((line) => line.includes('the log has lost records')).length, 1)
})

test('new owners that lost power before they stored the membership do not keep the old voters from serving (sharded)', () => {
  const scenario = createScenario({ placement: 'sharded' })
  const { mesh } = scenario
  const added = [mesh.addNode(), mesh.addNode()]
  runUntil(mesh, 'the disks are loaded', () => added.every((number) => !scenario.diskOf(number).isLoading), 1)
  for (const number of added) scenario.diskOf(number).manifest.save = () => {}
  runUntil(mesh, 'they are owners', () => mesh.up.every((node) => node.mesh.placement.members.length === 5))
  scenario.runFor(500)
  for (const number of scenario.numbers) mesh.abandon(number)
  scenario.start([1, 2, ...added])
  scenario.runFor(5000)
  assert.deepEqual(['GET a', 'SET a new'].map(scenario.at(1).call), ['"old"', '+OK'])
  runUntil(mesh, 'all are ready', () => mesh.up.every((node) => node.mesh.hasCaughtUp))
})

/** Drains the nodes at once. Their disks hang from the start, or from the moment that they announce it. */
function drainWithHungDisks({ mesh }: DiskFixture, numbers: number[], moment: 'before' | 'after'): void {
  for (const number of numbers) {
    const { membership } = mesh.nodes[number]!.mesh
    const leave = membership.leave.bind(membership)
    membership.leave = (defersRemoval) => {
      mesh.disks[number]!.impair('hung')
      leave(defersRemoval)
    }
    if (moment === 'before') mesh.disks[number]!.impair('hung')
    mesh.leave(number, 5000)
  }
  runUntil(mesh, 'the drained nodes exit', () => !numbers.some((number) => mesh.isUp(number)))
}

for (const moment of ['before', 'after'] as const)
  test(`a drained majority whose disks hang ${moment} the announcement does not resume with old data`, () => {
    const scenario = createScenario()
    const { mesh } = scenario
    const disks = mesh.disks.slice(0, 2)
    drainWithHungDisks(scenario, [0, 1], moment)
    scenario.runFor(5000)
    // Node 2 may continue alone only once the removal of the others is committed.
    assert.match(scenario.at(2).call('SET a new'), moment === 'before' ? /^-CLUSTERDOWN/ : /^\+OK/)
    mesh.abandon(2)
    for (const disk of disks) {
      disk.losePower(0)
      disk.recover()
    }
    scenario.start([0, 1])
    if (moment === 'after') return assertWaits(scenario)
    assertResumes(scenario)
    assert.deepEqual(scenario.call('GET a'), ['"old"'])
  })

test('a drained node whose disk hangs hands over all the same, and the others keep serving', () => {
  const scenario = createScenario()
  scenario.mesh.disks[scenario.primary]!.impair('hung')
  scenario.mesh.leave(scenario.primary, 600_000)
  scenario.runFor(5000)
  assert.equal(scenario.mesh.up.length, 2)
  assertResumes(scenario)
  assert.deepEqual(scenario.call('GET a', 'SET a new'), ['"old"', '+OK'])
  assert.ok(!scenario.mesh.hasDepartedVoter)
})

test('a reset with a hung disk is canceled if the mesh removes the node', () => {
  const scenario = createScenario()
  const { mesh } = scenario
  const { decommission } = mesh.nodes[1]!.mesh.members
  mesh.disks[1]!.impair('hung')
  decommission.beginReset()
  mesh.isolate(mesh.addresses[1]!, true)
  scenario.runFor(30_000)
  mesh.isolate(mesh.addresses[1]!, false)
  runUntil(mesh, 'the node rejoins', () => decommission.state === 'staying')
  mesh.disks[1]!.recover()
  settle(scenario)
  assert.equal(scenario.at(1).call('GET a'), '"old"')
})

/** Returns the response of node 0 to `hypercache forget n2 --dry-run`. */
function dryRunForget(scenario: DiskFixture): string {
  return post(scenario.mesh, 0, '/cluster/forget', { node: 'n2', dryRun: true })
}

for (const [appendfsync, withTwo] of [
  ['always', /"No key depends on n2, so nothing will be lost/],
  ['everysec', /"Writes that only n2 .* will be lost/],
] as const)
  test(`forget --dry-run says whether writes may be lost (appendfsync ${appendfsync})`, () => {
    const scenario = createScenario({ appendfsync })
    for (const number of scenario.numbers) scenario.mesh.abandon(number)
    scenario.start([0])
    scenario.runFor(3000)
    assert.match(dryRunForget(scenario), /"Writes that only n2 .* will be lost/)
    scenario.start([1])
    scenario.runFor(RESUME_MS)
    assert.match(dryRunForget(scenario), withTwo)
  })

test('a mesh that loses two of four voters, one after the other, resumes when they return', () => {
  const report = runLostMachines({ seed: 300452699 })
  if (report.violations.length > 0) assert.fail(formatFailure(report))
  assert.match(
    report.faults.join('\n'),
    /power of n2\n\d+ start n4 n2\n\d+ settled/,
    'the seed has other faults now',
  )
})
