/*
 * Tests the remaining disk faults with real processes (see test/system/failures/bad-disk.test.ts).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { until } from '../../support/mesh-processes.ts'
import { assertSurvives, withFaultyDisks } from '../../system/failures/bad-disk.ts'

for (const [fault, appendfsync, placement] of [
  ['frozen', 'always', 'single-primary'],
  ['slow', 'always', 'single-primary'],
  ['hung', 'everysec', 'sharded'],
  ['full', 'always', 'sharded'],
] as const)
  test(`writes continue while a primary's disk is ${fault} (${appendfsync}, ${placement})`, () =>
    withFaultyDisks(['--appendfsync', appendfsync, '--placement', placement], true, (faulty) =>
      assertSurvives(faulty, fault, 'primary'),
    ))

test('a failed fsync ends the process, and the others continue', () =>
  withFaultyDisks([], false, async ({ impair, mesh }) => {
    const [primary, replica] = await mesh.primaryAndReplicas()
    impair(primary, 'failing')
    await until(replica, ['SET', 'k', '1'], ({ value }) => value === 'OK')
    assert.equal(await primary.server.waitForExit(), 74)
  }))
