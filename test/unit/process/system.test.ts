/* The file that CONFIG REWRITE replaces: its permissions, and files that must not be touched. */
import assert from 'node:assert/strict'
import {
  chmodSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { systemPorts } from '../../../src/process/system.ts'

const { readFile, writeFile } = systemPorts(() => {})

function within(run: (directory: string, path: string) => void): void {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'hypercache-system-'))
  run(directory.path, join(directory.path, 'cache.conf'))
}

test('a replaced file keeps its permissions and every byte', () =>
  within((directory, path) => {
    for (const mode of [0o600, 0o640, 0o644]) {
      writeFileSync(path, 'requirepass "gr\u00fc\u00dfe"\n')
      chmodSync(path, mode)
      writeFile(path, `${readFile(path)}hz 20\n`)
      assert.equal(statSync(path).mode & 0o777, mode)
      assert.equal(readFileSync(path, 'utf8'), 'requirepass "gr\u00fc\u00dfe"\nhz 20\n')
    }
    assert.deepEqual(readdirSync(directory), ['cache.conf'])
  }))

test('a symbolic link at the temporary name is not followed', () =>
  within((directory, path) => {
    const other = join(directory, 'other')
    writeFileSync(path, 'old')
    writeFileSync(other, 'of somebody else')
    symlinkSync(other, `${path}.new`)
    writeFile(path, 'new')
    assert.deepEqual([readFile(path), readFile(other)], ['new', 'of somebody else'])
    assert.ok(!statSync(path).isSymbolicLink())
  }))

test('a missing file is not created', () =>
  within((directory, path) => {
    assert.throws(() => writeFile(path, 'x'), /ENOENT/)
    assert.deepEqual(readdirSync(directory), [])
  }))
