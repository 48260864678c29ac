/*
 * Concurrent changes of users and functions under random failovers, partitions and clock steps (catalog-changes.ts).
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { runCatalogChanges } from '../../../simulation/workloads/catalog-changes.ts'
import { sized } from '../../../support/thorough.ts'

const { SEED } = process.env
const SEEDS = SEED === undefined ? Array.from({ length: sized(8, 200) }, (_, at) => at + 1) : [Number(SEED)]

for (const seed of SEEDS) {
  test(`changes of users and functions take effect in one order, with SEED=${seed}`, (t) => {
    const counts = runCatalogChanges(seed)
    t.diagnostic(JSON.stringify(counts))
    assert.ok(counts.done > 50, 'the workload has run')
  })
}
