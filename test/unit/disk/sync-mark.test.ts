/* Tests the sync mark on a real file system. The `lost-machine` simulation covers its role in recovery. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { DiskFailure } from '../../../src/disk/data-directory.ts'
import { SyncMark } from '../../../src/disk/sync-mark.ts'
import { RealDirectory } from '../../../src/process/disk-directory.ts'
import { eventually } from '../../support/eventually.ts'

const SALT = 7

test('the sync mark skips an update while the process is out of file descriptors', async (t) => {
  const directory = new RealDirectory(mkdtempSync(join(tmpdir(), 'hypercache-mark-')), (callback) => callback)
  t.after(() => {
    directory.close()
    rmSync(directory.path, { recursive: true })
  })
  const mark = new SyncMark(directory, SALT)
  const failToOpen = (): never => {
    throw new DiskFailure('cannot open the file (EMFILE)')
  }
  t.mock.method(directory, 'open', failToOpen, { times: 1 })
  mark.update(5, 0)
  mark.update(6, 1000)
  await eventually('the next update is saved', () => mark.lsn === 6)
  assert.equal(new SyncMark(directory, SALT).lsn, 6)
})
