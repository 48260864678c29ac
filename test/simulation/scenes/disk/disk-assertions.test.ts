/*
 * Tests that the assertions of the write-ahead log and of snapshots fire when their invariants are broken.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { DiskFixture } from '../../fixtures/disk-fixture.ts'

test('releasing log holds out of order fails an assertion', () => {
  const fixture = new DiskFixture({ size: 1 })
  const { log } = fixture.diskOf(0)
  log.hold()
  fixture.runFor(200)
  assert.throws(log.hold(), /AssertionFailure: Holds must be released once, oldest first/)
})

test('committing a snapshot before its log is synced fails an assertion', () => {
  const fixture = new DiskFixture({ size: 1 })
  const { log } = fixture.diskOf(0)
  log.hold()
  log.whenSynced = (run) => run()
  fixture.diskOf(0).save()
  fixture.runFor(5000)
  assert.match(String(fixture.mesh.faults), /The log must be synced before its snapshot is committed/)
})
