/*
 * Tests availability after a partition heals: later requests wait briefly at most, and get no error.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import type { Operation } from '../../simulation/checkers/history.ts'
import { DataClient } from '../../simulation/harness/data-client.ts'
import { DataMesh } from '../../simulation/harness/data-mesh.ts'
import type { PlacementMode } from '../../simulation/harness/run-configuration.ts'
import { seeded } from '../../support/seeded.ts'

const SIZE = 5
const CLIENTS = 20
const KEYS = 50
const WATCHED_MS = 12_000
/**
 * An evicted node dials the others about once a second, and refuses requests until a dial shows that it is reachable
 * again. The number refused depends on the timing of the next dial, so this ratio is taken over several runs.
 */
const FAILED_SHARE_MAX = 0.05
const RUNS = 4
/** One wait for the next dial, and the join. */
const FAILING_MS_MAX = 2000

function failedAfterSplit(
  seed: number,
  splitMs: number,
  placement: PlacementMode,
): { failed: Operation[]; count: number } {
  const mesh = new DataMesh({
    seed,
    size: SIZE,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: () => ({ placement }),
  })
  const { addresses, wires, world } = mesh
  assert.ok(
    world.runUntil(() => mesh.isStable, 60_000, 100),
    mesh.describe(),
  )
  const history: Operation[] = []
  const clients = Array.from({ length: CLIENTS }, (_, number) => {
    const address = addresses[number % SIZE]!
    let turn = 0
    const next = (draw: () => number): string[] => [
      turn++ % 2 ? 'INCR' : 'GET',
      `c${Math.floor(draw() * KEYS)}`,
    ]
    const profile = { readLevel: 'quorum' as const, thinkMsMin: 0, thinkMsMax: 20 }
    return new DataClient(world, wires, history, {
      name: `c${number}`,
      addresses: [address],
      next,
      ...profile,
    })
  })
  world.partition(addresses.slice(0, 2))
  world.runFor(splitMs)
  world.partition()
  const healedMs = world.nowMs
  world.runFor(WATCHED_MS)
  for (const client of clients) client.isStopped = true
  world.runFor(WATCHED_MS)
  const after = history.filter(({ invokedMs }) => invokedMs >= healedMs)
  const failed = after.filter(({ outcome }) => outcome !== 'done')
  assert.equal(
    failed.find(({ invokedMs }) => invokedMs > healedMs + FAILING_MS_MAX),
    undefined,
  )
  assert.ok(after.length > 5000, `${after.length} operations`)
  return { failed, count: after.length }
}

for (const [name, splitMs] of [
  ['a short partition', 5000],
  ['a partition that evicted the minority', 30_000],
] as const) {
  // The minority has two of the three owners, so every node must refuse every key until it is back. Only that time is bounded.
  seeded(`all nodes serve within two seconds after ${name} heals: single-primary`, [1], (seed) => {
    failedAfterSplit(seed, splitMs, 'single-primary')
  })

  seeded(`all nodes serve within two seconds after ${name} heals: sharded`, [1], (seed) => {
    const runs = Array.from({ length: RUNS }, (_, run) => failedAfterSplit(seed + run, splitMs, 'sharded'))
    const failed = runs.flatMap((run) => run.failed)
    const count = runs.reduce((sum, run) => sum + run.count, 0)
    const share = failed.length / count
    assert.ok(share <= FAILED_SHARE_MAX, `${failed.length} of ${count}: ${JSON.stringify(failed[0]?.reply)}`)
  })
}
