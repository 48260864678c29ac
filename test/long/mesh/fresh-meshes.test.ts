/*
 * Starts three nodes simultaneously and checks that every client write succeeds from the start. `npm run kpi -- --only
 * starts` repeats this 20 times under CPU contention.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { freshStart } from '../../system/mesh/fresh-meshes.ts'
import { preferCurrentBuild } from '../../system/process/current-build.ts'

preferCurrentBuild()

const ORDERS: readonly (readonly [name: string, seedsOf: Parameters<typeof freshStart>[1]])[] = [
  ['all have the same list of seeds', (buses) => buses],
  ['each names itself first', (buses, index) => [...buses.slice(index), ...buses.slice(0, index)]],
  ['all ask the first one', (buses) => buses.slice(0, 1)],
]

for (const [name, seedsOf] of ORDERS) {
  test(`no write is refused or has an unknown outcome while three nodes start: ${name}`, {
    timeout: 120_000,
  }, async () => {
    const { earlyFailures, failures, output, writes } = await freshStart(3, seedsOf)
    assert.deepEqual([...earlyFailures, ...failures].slice(0, 5), [], output.join('\n'))
    assert.ok(writes > 0)
  })
}
