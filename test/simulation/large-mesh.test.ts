/*
 * Budgets for the control traffic and the slot scans of a membership change in a mesh of 30 nodes. If a node answers
 * each broadcast with another one or with a scan, the work grows with the cube of the size, which small meshes hide.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { OwnerLists } from '../../src/replication/ownership/owners-table.ts'
import { SHARDED } from './data-helpers.ts'
import { DataMesh } from './data-mesh.ts'

const SIZE = 30
const SEEDS = ['10.0.0.1:16379', '10.0.0.2:16379', '10.0.0.3:16379']
/** Each change must complete within this time, and all work in it counts. */
const WINDOW_MS = 4000

/** Reports and frames are per link and direction, and scans per node. */
type Work = Record<'reports' | 'frames' | 'scans', number>

test('forming a mesh of 30 nodes, a join and a crash stay within their budgets', (context) => {
  let scanCount = 0
  const { forEachRange } = OwnerLists.prototype
  // A mock would record a stack trace for each call.
  OwnerLists.prototype.forEachRange = function (visit) {
    scanCount++
    forEachRange.call(this, visit)
  }
  context.after(() => Object.assign(OwnerLists.prototype, { forEachRange }))
  const mesh = new DataMesh({
    seed: Number(process.env.SEED ?? 1),
    size: SIZE,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    seedsOf: () => SEEDS,
    directivesOf: () => SHARDED,
  })
  const measure = (): Work => {
    const work = { reports: 0, frames: 0, scans: scanCount / SIZE }
    for (const node of mesh.up) {
      work.reports += node.mesh.readiness.reports.changeCount / (SIZE * (SIZE - 1))
      work.frames += node.mesh.pool.context.counters.framesOut / (SIZE * (SIZE - 1))
    }
    return work
  }
  const assertWithin = (change: string, budget: Work): void => {
    const before = measure()
    mesh.world.runFor(WINDOW_MS)
    const after = measure()
    for (const name of ['reports', 'frames', 'scans'] as const) {
      const used = after[name] - before[name]
      const text = `${change}: ${used.toFixed(1)} ${name}, with a budget of ${budget[name]}`
      context.diagnostic(text)
      assert.ok(used <= budget[name], text)
    }
    assert.ok(
      mesh.up.every((node) => node.mesh.readiness.isSteady),
      `${change}: ${mesh.describe()}`,
    )
  }

  assertWithin('bootstrap', { reports: 8, frames: 160, scans: 250 })
  mesh.addNode()
  assertWithin('join', { reports: 8, frames: 170, scans: 210 })
  mesh.crash(7, false)
  assertWithin('crash', { reports: 8, frames: 80, scans: 15 })
  assert.deepEqual(mesh.faults, [])
})
