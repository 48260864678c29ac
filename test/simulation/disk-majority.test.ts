/*
 * Tests when a persistent mesh resumes without one of its machines, and when it must wait
 * (docs/internals/disk-majority.md).
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { checkDisk } from '../../src/process/check-disk.ts'
import { withFlippedBit } from '../support/simulated-disk.ts'
import { runUntil, runUntilStable } from './data-helpers.ts'
import { DiskFixture } from './disk-fixture.ts'
import { post } from './operator.ts'

const RESUME_MS = 20_000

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
  // `everysec` may lose the last second.
  scenario.runFor(1000)
  for (const number of crashed) mesh.abandon(number)
  mesh.isolate(mesh.addresses[lagging]!, false)
}

function assertResumes({ mesh }: DiskFixture): void {
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, RESUME_MS, 100),
    mesh.describe(),
  )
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

for (const placement of ['together', 'spread']) {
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
    assert.match(scenario.lines.join('\n'), /the mesh will resume without n2 in a few seconds/)
    assert.match(scenario.lines.join('\n'), /recovering without n2: a majority of the disks is intact/)
  })
}

test('the grace period for a missing node starts again after the majority was lost', () => {
  const scenario = createScenario()
  scenario.losePower()
  scenario.start([0, 1])
  scenario.runFor(3000)
  scenario.losePower([1])
  scenario.runFor(RESUME_MS)
  scenario.start([1])
  scenario.runFor(7000)
  assert.match(scenario.at(0).call('GET a'), /^-LOADING/)
  scenario.start([2])
  assertResumes(scenario)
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
    })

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

test('directories without an owner history, as 0.1.0 wrote them, need every node', () => {
  let isOldRelease = true
  const scenario = new DiskFixture({
    onNode({ mesh }) {
      const { sections } = mesh.disk!.disk
      if (isOldRelease) sections.splice(sections.indexOf(mesh.diskMajority.history), 1)
    },
  })
  crashWhileLagging(scenario, 0, [0, 1, 2])
  isOldRelease = false
  scenario.start([0, 1])
  assertWaits(scenario)
})

test('the missing node cannot resume with one of the two that continued without it', () => {
  const scenario = createScenario()
  const { mesh } = scenario
  for (const number of scenario.numbers) mesh.abandon(number)
  scenario.start([1, 2])
  assertResumes(scenario)
  scenario.call('SET a new')
  scenario.losePower()
  scenario.start([0, 1])
  assertWaits(scenario)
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

/** Returns the response of node 0 to `hypercache forget n2 --dry-run`. */
function dryRunForget(scenario: DiskFixture): string {
  return post(scenario.mesh, 0, '/cluster/forget', { node: 'n2', dryRun: true })
}

for (const [appendfsync, withOne, withTwo] of [
  [
    'always',
    /"If a majority .* resumes by itself .* Writes that only n2 .* will be lost/,
    /"A majority of the disks is intact, so nothing will be lost\. .* resume without n2/,
  ],
  ['everysec', /"Writes that only n2 .* will be lost/, /"If all nodes stopped .* If n2 ran longer/],
] as const)
  test(`forget --dry-run says whether the mesh resumes by itself (appendfsync ${appendfsync})`, () => {
    const scenario = createScenario({ appendfsync })
    for (const number of scenario.numbers) scenario.mesh.abandon(number)
    scenario.start([0])
    scenario.runFor(3000)
    assert.match(dryRunForget(scenario), withOne)
    scenario.start([1])
    scenario.runFor(3000)
    assert.match(dryRunForget(scenario), withTwo)
  })
