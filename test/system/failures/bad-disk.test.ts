/*
 * Tests with real processes that one bad disk does not stop a mesh. test/long/failures/bad-disk.test.ts has more combinations.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { until } from '../../support/mesh-processes.ts'
import { assertSurvives, withFaultyDisks } from './bad-disk.ts'

test("writes continue while the primary's fsync takes 5 s", () =>
  withFaultyDisks([], false, (faulty) => assertSurvives(faulty, 'very slow', 'primary')))

test("writes continue while a replica's disk is full, and the health checks name the disk", () =>
  withFaultyDisks([], false, (faulty) =>
    assertSurvives(faulty, 'nearly full', 'replica', async (victim, healthy) => {
      await until(victim, ['SET', 'forwarded', '1'], ({ value }) => value === 'OK')
      assert.equal((await fetch(`http://${victim.host}:${victim.port + 2000}/readyz`)).status, 503)
      await eventually('the overview names the disk', async () => {
        const response = await fetch(`http://${healthy.host}:${healthy.port + 2000}/cluster/overview`)
        return (await response.text()).includes(
          `The disk of ${victim.name} is nearly full, so it stores no writes`,
        )
      })
    }),
  ))
