/*
 * Each persistence rule (disk-rules.ts) has a scenario that passes with the rule and fails without it.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { TAKE_THRESHOLD_BYTES } from '../../../../src/store/effects/effect-log.ts'
import { DiskFixture, type DiskFixtureOptions } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { type DISK_RULES, disableRule } from '../../../simulation/mutations/disk-rules.ts'
import { SHORT_RETENTION } from '../../../simulation/workloads/forgetting.ts'

type Scenario = (createScenario: (options?: DiskFixtureOptions) => DiskFixture) => void
type Role = 'primary' | 'replica' | 'other'

const numbersOf = ({ primary, replicas }: DiskFixture) => ({
  primary,
  replica: replicas[0]!,
  other: replicas[1]!,
})

/**
 * Only one disk syncs the request, and that disk is lost in the power failure, so the request must not have been
 * acknowledged.
 */
function syncedOnce(request: string, via: Role, lost: Role): Scenario {
  return (createScenario) => {
    const scenario = createScenario()
    const { disks } = scenario.mesh
    const numbers = numbersOf(scenario)
    const client = scenario.at(numbers[via])
    client.call('SET a old')
    scenario.runFor(2000)
    const images = disks.map(({ image }) => image)
    for (const number of scenario.numbers) if (number !== numbers[lost]) disks[number]!.hangsAt = /^log/
    client.send(request)
    scenario.runFor(300)
    scenario.losePower()
    for (const [number, disk] of disks.entries()) {
      disk.hangsAt = undefined
      disk.image = number === numbers[lost] ? new Map() : images[number]!
    }
    scenario.start()
    runUntilStable(scenario.mesh)
    assert.deepEqual(scenario.call('GET a'), ['"old"'])
    assert.deepEqual(client.replies, [], 'violation: a confirmed write is lost')
  }
}

/**
 * The primary has half of a transaction that no other node received, and returns after the others have continued
 * without it.
 */
function rolledBack(after: (scenario: DiskFixture) => void): Scenario {
  return (createScenario) => {
    const scenario = createScenario()
    const { mesh, primary } = scenario
    const { replica } = numbersOf(scenario)
    const client = scenario.at(primary)
    mesh.isolate(mesh.addresses[primary]!, true)
    client.send('MSET a 1 b 1')
    scenario.runFor(100)
    scenario.losePower([primary])
    scenario.runFor(20_000)
    assert.deepEqual(['SET a 2', 'EXISTS b'].map(scenario.at(replica).call), ['+OK', ':0'])
    mesh.isolate(mesh.addresses[primary]!, false)
    scenario.start([primary])
    runUntilStable(mesh)
    scenario.runFor(60_000)
    after(scenario)
    assert.deepEqual(scenario.call('EXISTS b'), [':0'], 'violation: half of a transaction is there')
  }
}

const SCENARIOS: Readonly<Record<keyof typeof DISK_RULES, Scenario>> = {
  'acknowledgements-wait': syncedOnce('SET a new', 'primary', 'primary'),
  'own-vote': syncedOnce('SET a new', 'primary', 'replica'),
  'frames-wait': syncedOnce('CONFIG SET timeout 77', 'primary', 'primary'),
  'forgetting-is-logged': rolledBack((scenario) => scenario.restart()),

  'taken-values-are-logged'(createScenario) {
    const scenario = createScenario({ size: 1 })
    const keys = Array.from({ length: 100 }, (_, at) => at)
    scenario.call(...keys.map((at) => `RPUSH old${at} ${'v'.repeat(TAKE_THRESHOLD_BYTES)}`))
    const client = scenario.at(0)
    scenario.mesh.nodes[0]!.save()
    runUntil(scenario.mesh, 'the walk has begun', () => scenario.diskOf(0).stats.saving!.keys > 30, 1)
    for (const at of keys) client.send(`RENAME old${at} new${at}`)
    runUntil(scenario.mesh, 'the snapshot is written', () => scenario.diskOf(0).stats.saves === 1)
    scenario.restart()
    assert.deepEqual(scenario.call('DBSIZE'), [':100'], 'violation: a renamed key is lost')
  },

  'syncs-every-second'(createScenario) {
    const scenario = createScenario({ size: 1, directives: { appendfsync: 'everysec' } })
    scenario.runFor(2000)
    const { log } = scenario.diskOf(0)
    scenario.at(0).send('SET a 1')
    scenario.runFor(1000)
    assert.ok(log.synced >= log.lsn, 'violation: a write of more than a second ago is at risk')
  },
}

for (const [rule, scenario] of Object.entries(SCENARIOS)) {
  test(`the scenario for rule ${rule} passes`, () => scenario((options) => new DiskFixture(options)))
  test(`the scenario for rule ${rule} fails without the rule`, () =>
    assert.throws(
      () => scenario((options) => new DiskFixture({ ...options, onNode: disableRule(rule) })),
      // The replay oracle may notice before a client does.
      /violation: |has loaded .* instead of/,
    ))
}

for (const [name, scenario] of Object.entries({
  'a replica does not acknowledge a forwarded write that only its own disk has': syncedOnce(
    'SET a new',
    'replica',
    'replica',
  ),
  'a flush that only one disk has is not acknowledged': syncedOnce('FLUSHALL', 'primary', 'primary'),
  'a primary that restarts does not bring back half of an uncommitted transaction': rolledBack(() => {}),
}))
  test(name, () => scenario((options) => new DiskFixture(options)))

test('a forwarded write that only the disk of its killed primary has takes effect once', () => {
  const scenario = new DiskFixture()
  const { primary, replica } = numbersOf(scenario)
  const client = scenario.at(replica)
  client.call('INCR n')
  scenario.runFor(1000)
  // The next write reaches the disk of the primary, and no other node.
  scenario.mesh.nodes[primary]!.mesh.pool.context.flush = () => {}
  client.send('INCR n')
  scenario.runFor(30)
  scenario.mesh.crash(primary, false)
  scenario.runFor(5000)
  assert.deepEqual(client.replies, [':2'])
  scenario.start([primary])
  runUntilStable(scenario.mesh)
  assert.deepEqual(scenario.call('GET n'), ['"2"'])
})

test('no term is used twice after a power loss', () => {
  const scenario = new DiskFixture()
  const termOf = (): number =>
    Math.max(...scenario.mesh.up.map(({ mesh }) => mesh.replication.replicaView.termOf(0)))
  for (let count = 0; count < 4; count++) {
    const before = termOf()
    scenario.restart()
    assert.ok(termOf() > before, 'a term is used twice')
  }
})

test('a restored backup brings no deleted key back', () => {
  const scenario = new DiskFixture({ directives: SHORT_RETENTION })
  const { disks, up } = scenario.mesh
  scenario.call('SET removed 1', 'WAIT 2 0')
  const backup = disks[1]!.image
  scenario.call('DEL removed', 'WAIT 2 0')
  scenario.runFor(120_000)
  assert.ok(up.every(({ node }) => (node.space.tombstones?.count ?? 0) === 0))
  for (const number of scenario.numbers) scenario.save(number)
  scenario.losePower()
  disks[1]!.image = backup
  scenario.start()
  runUntilStable(scenario.mesh)
  scenario.runFor(30_000)
  assert.deepEqual(scenario.call('EXISTS removed'), [':0'], 'a removed key is back')
})

test('the disks of replaced nodes do not serve without a majority of the latest voters', () => {
  const scenario = new DiskFixture()
  const { mesh } = scenario
  scenario.call('SET changed old', 'SET removed old', 'WAIT 2 0')
  const haveMembers = (count: number) => () =>
    mesh.up.every((node) => node.mesh.members.agreed.size === count && node.mesh.hasCaughtUp)
  for (const number of [0, 1]) {
    scenario.losePower([number])
    runUntil(mesh, 'the node is removed', haveMembers(2))
    mesh.addNode()
    runUntil(mesh, 'another has joined', haveMembers(3))
    scenario.runFor(20_000)
  }
  scenario.call('SET changed new', 'DEL removed')
  scenario.losePower()
  for (const numbers of [[0, 1], [2]]) {
    scenario.start(numbers)
    scenario.runFor(60_000)
    assert.match(scenario.at(0).call('GET changed'), /^-LOADING the mesh is waiting/, 'old disks serve')
  }
  // Nodes 2 and 3 are a majority of the latest members.
  mesh.abandon(4)
  scenario.start([3])
  runUntilStable(mesh)
  assert.deepEqual(['GET changed', 'EXISTS removed'].map(scenario.at(0).call), ['"new"', ':0'])
})

test('new owners with empty logs do not serve without the node that has the keys', () => {
  const scenario = new DiskFixture({ size: 1, directives: { placement: 'sharded' } })
  const { mesh } = scenario
  const keys = Array.from({ length: 50 }, (_, at) => `k${at}`)
  scenario.call(...keys.map((key) => `SET ${key} 1`))
  const backup = mesh.disks[0]!.image
  for (let count = 0; count < 4; count++) mesh.addNode()
  // The new nodes are owners, and no key has reached their disks.
  runUntil(
    mesh,
    'all are holders',
    () =>
      scenario.numbers.every(
        (number) => scenario.diskOf(number).manifest.current?.roll?.holders.length === 5,
      ),
    1,
  )
  scenario.runFor(20)
  scenario.losePower()
  for (const disk of mesh.disks) disk.image = new Map(disk.image).set('log.1', Buffer.alloc(0))
  mesh.disks[0]!.image = new Map(mesh.disks[0]!.image).set('log.1', backup.get('log.1')!)
  scenario.start()
  mesh.disks[0]!.syncMsMax = 1000
  runUntil(mesh, 'a new node is a member', () => mesh.nodes[1]!.mesh.members.isUp, 1)
  const clients = keys.map(() => scenario.at(1))
  for (const [at, client] of clients.entries()) client.send(`INCR k${at}`)
  for (const client of clients) assert.equal(client.take(), ':2', 'a confirmed write is lost')
})

test('a node whose manifest lacks the new members does not serve alone after a power loss', () => {
  const scenario = new DiskFixture({ size: 1, directives: { placement: 'sharded' } })
  const { mesh } = scenario
  const disk = mesh.disks[0]!
  scenario.call('SET a 1')
  scenario.runFor(2000)
  const manifests = [...disk.image].filter(([name]) => name.startsWith('manifest'))
  disk.hangsAt = /^manifest/
  for (let count = 0; count < 3; count++) mesh.addNode()
  scenario.runFor(15_000)
  const clients = Array.from({ length: 20 }, () => scenario.at(1))
  for (const [at, client] of clients.entries()) client.send(`SET k${at} 1`)
  scenario.runFor(500)
  scenario.losePower()
  disk.hangsAt = undefined
  disk.image = new Map([...disk.image, ...manifests])
  scenario.start([0])
  scenario.runFor(15_000)
  for (const [at, { replies }] of clients.entries())
    if (replies[0] === '+OK')
      assert.notEqual(scenario.at(0).call(`EXISTS k${at}`), ':0', 'a confirmed write is lost')
})
