/* A program for disk.test.ts. It uses a data directory while it takes every file descriptor that becomes free. */
import assert from 'node:assert/strict'
import { existsSync, openSync, writeSync } from 'node:fs'
import { devNull } from 'node:os'
import { join } from 'node:path'
import { ManifestCopies } from '../../../src/disk/manifest.ts'
import { RealDirectory } from '../../../src/process/disk-directory.ts'

function takeAllDescriptors(): void {
  assert.throws(() => {
    for (;;) openSync(devNull, 'r')
  }, /EMFILE/)
}

const directory = new RealDirectory(process.argv[2]!, (callback) => callback)
directory.make()
directory.create('old')
const manifest = new ManifestCopies(directory)
for (let round = 0; round < 5; round++) {
  await new Promise<void>((done) => manifest.save({}, done))
  takeAllDescriptors()
}
await new Promise<void>((done) => directory.sync(done))
directory.remove('old')
assert.ok(!existsSync(join(directory.path, 'old')))
writeSync(1, 'done')
