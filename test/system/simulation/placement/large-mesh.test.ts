/*
 * Budgets for the messages and the slot scans of each node in a mesh of 30. Work that grows with the square or the cube of the
 * size is easily added, and small meshes hide it. The budgets are printed with what was used.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { OwnerLists } from '../../../../src/mesh/replication/roles/owners-table.ts'
import { verbs } from '../../../../src/transport/verbs.ts'
import {
  runUntilSettled,
  startClusterClients,
  startShardedMesh,
} from '../../../simulation/fixtures/large-mesh-fixture.ts'
import { runUntil } from '../../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { DATAGRAM, measureTraffic } from '../../../simulation/harness/traffic-meter.ts'

const [SMALL, LARGE] = [9, 30]
/** Each change must complete within this time, and all work in it counts. */
const CHANGE_MS = 4000
/** The period of the slowest background task. */
const STEADY_MS = 10_000

/** Per node. Control frames are all but the messages of Raft. Reports are those of service-reports.ts. */
type Work = Record<'frames' | 'controlFrames' | 'datagrams' | 'kilobytes' | 'reports' | 'scans', number>

function measureWork(mesh: DataMesh, durationMs: number, divisor = 1): Work {
  const work = { frames: 0, controlFrames: 0, datagrams: 0, kilobytes: 0, reports: 0, scans: 0 }
  const share = 1 / (mesh.up.length * divisor)
  const { forEachRange } = OwnerLists.prototype
  // A mock would record a stack trace for each call.
  OwnerLists.prototype.forEachRange = function (visit) {
    work.scans += share
    forEachRange.call(this, visit)
  }
  try {
    for (const [kind, { bytes, count }] of measureTraffic(mesh, () => mesh.world.runFor(durationMs))) {
      work[kind === DATAGRAM ? 'datagrams' : 'frames'] += count * share
      if (kind !== DATAGRAM && kind !== verbs.shard.name) work.controlFrames += count * share
      if (kind === 'service') work.reports += count * share
      work.kilobytes += (bytes / 1000) * share
    }
  } finally {
    OwnerLists.prototype.forEachRange = forEachRange
  }
  return work
}

/** Returns the work per second of a settled mesh, first without clients and then with cluster clients. */
function measureSteadyWork(mesh: DataMesh): Record<'idle' | 'loaded', Work> {
  // A dial to a seed that was not listening yet times out after five seconds, and the new link wakes all nodes once.
  mesh.world.runFor(CHANGE_MS)
  runUntil(mesh, 'all nodes are idle', () => mesh.up.every(({ node }) => node.state.idleMode.isOn))
  const idle = measureWork(mesh, STEADY_MS, STEADY_MS / 1000)
  const clients = startClusterClients(mesh)
  mesh.world.runFor(CHANGE_MS)
  const loaded = measureWork(mesh, STEADY_MS, STEADY_MS / 1000)
  for (const client of clients) client.isStopped = true
  for (const { history } of clients)
    assert.ok(history.filter(({ outcome }) => outcome === 'done').length > 100)
  return { idle, loaded }
}

function assertWithin(context: TestContext, phase: string, work: Work, budget: Partial<Work>): void {
  for (const [name, limit] of Object.entries(budget)) {
    const used = work[name as keyof Work]
    const text = `${phase}: ${used.toFixed(1)} ${name}, with a budget of ${limit.toFixed(0)}`
    context.diagnostic(text)
    assert.ok(used <= limit, text)
  }
}

test('each of 30 nodes stays within its budgets when it starts, idles, serves, and sees a join and a crash', (context) => {
  const small = startShardedMesh(SMALL)
  runUntilSettled(small)
  const baseline = measureSteadyWork(small).loaded

  const mesh = startShardedMesh(LARGE)
  const assertChangeWithin = (change: string, budget: Partial<Work>): void => {
    assertWithin(context, change, measureWork(mesh, CHANGE_MS), budget)
    const isSteady = mesh.up.every((node) => node.mesh.readiness.isSteady)
    assert.ok(isSteady, `${change}: ${mesh.describe()}`)
  }
  assertChangeWithin('bootstrap', { frames: 2600, datagrams: 400, kilobytes: 1500, reports: 240, scans: 250 })

  const { idle, loaded } = measureSteadyWork(mesh)
  assertWithin(context, 'a second without clients', idle, { frames: 9, datagrams: 35, kilobytes: 4 })
  assertWithin(context, 'a second under load', loaded, {
    frames: 190,
    datagrams: 45,
    kilobytes: 22,
    scans: 1,
  })
  assertWithin(context, `under load, against twice the work of ${SMALL} nodes`, loaded, {
    controlFrames: 2 * baseline.controlFrames,
  })

  mesh.addNode()
  assertChangeWithin('join', { frames: 2500, datagrams: 400, kilobytes: 2000, reports: 240, scans: 210 })
  mesh.crash(7, false)
  // A crash takes 6 to 18 scans, depending on the schedule. A rescan for each peer's report would take 58.
  assertChangeWithin('crash', { frames: 1200, datagrams: 400, kilobytes: 600, reports: 240, scans: 25 })
  assert.deepEqual(mesh.faults, [])
})
