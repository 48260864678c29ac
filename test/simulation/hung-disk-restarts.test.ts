/*
 * Tests restarts while another owner's disk hangs. That owner stays a member, but replies to no recovery query.
 */
import test from 'node:test'
import { BadDiskFixture } from './bad-disk-fixture.ts'

for (const [placement, count] of [
  ['together', 1],
  ['spread', 2],
] as const)
  test(`two intact disks serve after ${count} of them restarted beside a hung disk (${placement})`, () => {
    const fixture = new BadDiskFixture({ directives: { placement } })
    fixture.assertServes([0, 1], 1000)
    fixture.impair('hung', 2)
    fixture.load([0, 1], 3500)
    const restarted = [0, 1].slice(0, count)
    fixture.losePower(restarted)
    fixture.start(restarted)
    fixture.runFor(20_000)
    fixture.assertServes([0, 1], 1000)
    fixture.assertNothingLost()
  })
