/*
 * Checks what a request costs against docs/internals/request-budgets.md, which also describes the method.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Counter, sum } from '../../perf/budgets/count.ts'
import { ProbedMesh } from '../../perf/budgets/probed-mesh.ts'
import { COSTS_LEGEND, describeCosts, deviationsOf, readBudget } from '../../perf/budgets/table.ts'
import { WORKLOADS } from '../../perf/budgets/workloads.ts'

/** For all nodes together. Unlike the budgets, these have no headroom, and `--write` does not move them. */
const CALLS_MAX = new Map([
  ['SET, primary, sequential', 1000],
  ['SET, replica, sequential', 1500],
])
/** A function with at least this many calls per request is on the path of every request. */
const ON_PATH_CALLS_MIN = 0.9

test('requests stay within their budgets', { timeout: 300_000 }, async (t) => {
  await using mesh = await ProbedMesh.start()
  const counter = new Counter(mesh)
  t.diagnostic(COSTS_LEGEND)
  for (const workload of WORKLOADS) {
    const costs = await counter.count(workload)
    t.diagnostic(describeCosts(workload, costs))
    await t.test(workload.name, () =>
      assert.deepEqual(deviationsOf(workload, costs, readBudget(workload)), []),
    )

    const callsMax = CALLS_MAX.get(workload.name)
    if (callsMax === undefined) continue
    await t.test(`${workload.name}: the path has at most ${callsMax} calls`, (t) => {
      const counts = costs.callsByFunction.flatMap((tally) => Object.values(tally))
      const calls = Math.round(sum(counts.filter((count) => count >= ON_PATH_CALLS_MIN)))
      t.diagnostic(`${calls} calls`)
      assert.ok(
        calls <= callsMax,
        `it has ${calls}: npm run budgets -- --only '^${workload.name}' --functions`,
      )
    })
  }
})
