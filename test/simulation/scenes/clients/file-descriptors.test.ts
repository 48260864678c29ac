/* Tests snapshots on a node whose connections use up all file descriptors. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { OutOfDescriptors } from '../../../../src/disk/data-directory.ts'
import { DiskFixture } from '../../fixtures/disk-fixture.ts'
import { runUntil } from '../../harness/data-helpers.ts'

for (const [method, prefix] of [
  ['create', 'log'],
  ['names', ''],
  ['open', 'manifest'],
  ['open', 'log'],
  ['create', 'snapshot'],
] as const)
  test(`a snapshot is retried if ${method}(${prefix}) finds no file descriptor`, (context) => {
    const fixture = new DiskFixture({ size: 1 })
    fixture.call('INCR a')
    fixture.runFor(1000)
    const disk = fixture.diskOf(0)
    const original = disk.directory[method].bind(disk.directory)
    let hasFailed = false
    const { mock } = context.mock.method(disk.directory, method, (name = '') => {
      if (!name.startsWith(prefix)) return original(name)
      hasFailed = true
      throw new OutOfDescriptors('EMFILE')
    })
    disk.requestSnapshot()
    runUntil(fixture.mesh, 'the call fails', () => hasFailed)
    assert.deepEqual(disk.stats.damagedFiles(), [])
    assert.deepEqual(fixture.call('INCR a'), [':2'])
    mock.restore()
    runUntil(fixture.mesh, 'the snapshot is written', () => disk.stats.saves === 1)
    fixture.restart()
    assert.deepEqual(fixture.call('INCR a'), [':3'])
    assert.deepEqual(fixture.failures, [])
  })
