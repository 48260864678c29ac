/* Exports of a simulated mesh: at any node, under all faults, and with clients that stall or vanish. */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { STALL_MS } from '../../../../src/node/standalone/snapshot-export.ts'
import { FOOTER_BYTES } from '../../../../src/store/rdb/rdb-bytes.ts'
import {
  BUSY_FAULTS,
  DEFAULT_FAULTS,
  LINK_STALL_FAULTS,
  MEMBERSHIP_FAULTS,
  withSwitches,
} from '../../../simulation/faults/random-faults.ts'
import { createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { ExportedBank, SimulatedExport } from '../../../simulation/fixtures/exports.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { formatFailure } from '../../../simulation/runner/data-report.ts'
import { runData } from '../../../simulation/workloads/data.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'

const KEYS = Array.from({ length: 30 }, (_, at) => `key:${at}`)
const setAll = (value: string): string[] => ['MSET', ...KEYS.flatMap((key) => [key, value])]

seeded(
  'under every fault an export has the correct total balances, every acknowledged transfer, and none that is rolled back',
  firstSeeds(sized(3, 60)),
  (seed) => {
    const [isSinglePrimary, switches] = [seed % 3 !== 0, seed % 3 === 2]
    const bank = new ExportedBank({ isSinglePrimary: isSinglePrimary, switches, hasSmallFrames: false })
    const kinds = [DEFAULT_FAULTS, MEMBERSHIP_FAULTS, BUSY_FAULTS, LINK_STALL_FAULTS][seed % 4]!
    const report = runData({ seed, kinds: switches ? withSwitches(kinds) : kinds }, bank)
    if (report.violations.length > 0) assert.fail(formatFailure(report))
    assert.ok(bank.completedCount > 0)
  },
)

function outcomeOf(mesh: DataMesh, job: SimulatedExport): string {
  job.isStalled = false
  runUntil(mesh, 'the export ends', () => job.result !== undefined, 5)
  if (typeof job.result === 'string') return job.result
  const { consistency, keys } = job.result!
  // A short string follows its type and its length.
  const values = [...keys.values()].map(({ payload }) => String(payload.subarray(2, -FOOTER_BYTES)))
  return `${consistency}: ${keys.size} keys, ${[...new Set(values)]}`
}

/** Returns when the primary has opened and confirmed the snapshot, of which the client has read nothing. */
function stalledExport(mesh: DataMesh, node: DataNode): SimulatedExport {
  const job = new SimulatedExport(node)
  job.isStalled = true
  mesh.world.runFor(100)
  return job
}

const openCount = (mesh: DataMesh): number => mesh.up.reduce((sum, { node }) => sum + node.snapshots.count, 0)

test('the primary, a replica, a standby and an edge node export at the same time', () => {
  const { at, mesh, primary } = createClientFixture(() => ({ placement: 'single-primary' }), 4)
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node serves', () => edges.areStable)
  const client = at(primary)
  client.call(setAll('old'))
  const jobs = [edges.nodes[0]!, ...mesh.up].map((node) => stalledExport(mesh, node))
  assert.equal(openCount(mesh), 4)
  client.call(setAll('new'))
  // The fifth export had to wait for the concurrency limit.
  assert.deepEqual(
    jobs.map((job) => outcomeOf(mesh, job)),
    [...Array(4).fill('all-keys: 30 keys, old'), 'all-keys: 30 keys, new'],
  )
  assert.equal(openCount(mesh), 0)
})

test('an export survives a switch to sharded mode that moves its slots away, and a later export is per slot', () => {
  const { at, mesh, primary, replica } = createClientFixture(() => ({ placement: 'single-primary' }), 4, 2)
  at(primary).call(setAll('old'))
  const job = stalledExport(mesh, mesh.nodes[replica]!)
  const { mesh: source, node } = mesh.nodes[primary]!
  source.placementController.setMode('sharded')
  runUntil(mesh, 'the primary has dropped keys', () => node.space.totalKeyCount() < KEYS.length)
  runUntilStable(mesh)
  at(replica).call(setAll('new'))
  assert.equal(outcomeOf(mesh, job), 'all-keys: 30 keys, old')
  assert.equal(outcomeOf(mesh, new SimulatedExport(mesh.nodes[replica]!)), 'per-slot: 30 keys, new')
})

test('an export fails if its primary dies, and the next one waits for the failover', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  at(primary).call(setAll('old'))
  const job = stalledExport(mesh, mesh.nodes[replica]!)
  mesh.crash(primary, true)
  const next = new SimulatedExport(mesh.nodes[replica]!)
  assert.match(outcomeOf(mesh, job), /the primary did not reply/)
  assert.equal(outcomeOf(mesh, next), 'all-keys: 30 keys, old')
})

test('a partitioned primary exports neither stale values nor its uncommitted writes', () => {
  const { at, mesh, primary } = createClientFixture()
  const client = at(primary)
  client.call(setAll('old'))
  mesh.isolate(mesh.addresses[primary]!, true)
  client.send(setAll('unconfirmed'))
  mesh.world.runFor(5)
  assert.match(outcomeOf(mesh, new SimulatedExport(mesh.nodes[primary]!)), /hypercache status|CLUSTERDOWN/)
  assert.equal(openCount(mesh), 0)
})

const staleOutcomeOf = (mesh: DataMesh, node: DataNode): string =>
  outcomeOf(mesh, new SimulatedExport(node, true))

for (const placement of ['single-primary', 'sharded'])
  test(`only a stale export succeeds at the survivor of a quorum loss (${placement})`, () => {
    const { at, mesh } = createClientFixture(() => ({ placement }))
    at(0).call(setAll('old'))
    mesh.world.runFor(100)
    for (const number of [1, 2]) mesh.abandon(number)
    const survivor = mesh.nodes[0]!
    assert.match(outcomeOf(mesh, new SimulatedExport(survivor)), /hypercache export --stale/)
    assert.equal(staleOutcomeOf(mesh, survivor), 'stale: 30 keys, old')
    assert.equal(openCount(mesh), 0)
  })

test('a stale export of a replica stays at its point in time while the replica applies writes', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const client = at(primary)
  client.call(setAll('old'))
  mesh.world.runFor(100)
  const job = new SimulatedExport(mesh.nodes[replica]!, true)
  job.isStalled = true
  mesh.world.runFor(100)
  for (const request of [setAll('new'), 'DEL key:1', 'SET added 1']) client.call(request)
  mesh.world.runFor(100)
  assert.equal(outcomeOf(mesh, job), 'stale: 30 keys, old')
})

test('a stale export is refused by a standby, and by a node whose copy is not whole', () => {
  const { at, mesh, primary } = createClientFixture(undefined, 4)
  at(primary).call(setAll('old'))
  mesh.world.runFor(100)
  const standby = mesh.up.find(({ mesh }) => mesh.replication.isStandby)!
  assert.match(staleOutcomeOf(mesh, standby), /^NOCOPY this node has no complete copy/)
  const survivor = mesh.nodes[primary]!
  for (const number of mesh.addresses.keys()) if (number !== primary) mesh.abandon(number)
  survivor.mesh.replication.host.shards.sole!.state.markDamaged()
  assert.match(staleOutcomeOf(mesh, survivor), /^NOCOPY this node has no complete copy/)
})

test('a stale export is refused by a node that stores only some slots of a sharded mesh', () => {
  const { mesh } = createClientFixture(() => ({ placement: 'sharded' }), 4)
  assert.match(staleOutcomeOf(mesh, mesh.nodes[0]!), /^NOCOPY .* only \d+ of the \d+ slots: a sharded mesh/)
})

test('the primary drops the snapshot of a client that has vanished or stalls, or whose node has died', () => {
  const { mesh, replica } = createClientFixture()
  const vanished = stalledExport(mesh, mesh.nodes[replica]!)
  vanished.isConnected = false
  mesh.world.runFor(100)
  assert.deepEqual([vanished.result, openCount(mesh)], ['the client has closed the connection', 0])
  const stalled = stalledExport(mesh, mesh.nodes[replica]!)
  mesh.world.runFor(1.2 * STALL_MS)
  assert.deepEqual([stalled.result, openCount(mesh)], ['the client has stalled for 60 s', 0])
  stalledExport(mesh, mesh.nodes[replica]!)
  mesh.crash(replica, false)
  assert.equal(openCount(mesh), 1)
  runUntil(mesh, 'the snapshot is dropped', () => openCount(mesh) === 0, 1000)
})

test('the user of an edge key needs SYNC and all keys to export', () => {
  const { at, mesh, primary } = createClientFixture(() => ({
    'mesh-secret': 'a secret of the simulated mesh',
  }))
  const admin = at(primary)
  admin.call(setAll('old'))
  admin.call('ACL SETUSER lambda on')
  const edges = new EdgeNodes(mesh, 1, 'lambda')
  runUntil(mesh, 'the edge node serves', () => edges.areStable)
  for (const [rules, outcome] of [
    ['+@all -sync ~*', /^NOPERM/],
    ['+@all ~key:*', /^NOPERM/],
    ['+sync ~*', /^all-keys: 30 keys/],
  ] as const) {
    admin.call(`ACL SETUSER lambda reset on ${rules}`)
    runUntil(mesh, 'the edge node serves', () => edges.areStable)
    assert.match(outcomeOf(mesh, new SimulatedExport(edges.nodes[0]!)), outcome)
  }
})
