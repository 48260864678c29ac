/*
 * npm start compiles only when a file has changed.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const COPIED = ['src', 'resp', 'gossip', 'package.json', 'package-lock.json', 'tsconfig.json']

test('npm start compiles when a file is added, changed or deleted, but not when only its mtime changes', () => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-start-'))
  const at = (name: string): string => join(directory, name)
  const hasCompiled = (): boolean => {
    const args = ['src/packaging/start.mjs', '--version']
    const { output, status, stdout } = spawnSync(process.execPath, args, {
      cwd: directory,
      encoding: 'utf8',
    })
    assert.ok(status === 0 && /^hypercache \d+\.\d+\.\d+/m.test(stdout), String(output))
    return stdout.includes('compiling')
  }
  try {
    for (const name of COPIED) cpSync(join(ROOT, name), at(name), { recursive: true })
    symlinkSync(join(ROOT, 'node_modules'), at('node_modules'), 'junction')
    assert.deepEqual([hasCompiled(), hasCompiled()], [true, false])
    const changes: readonly (readonly [what: string, change: () => void, isChange: boolean])[] = [
      ['a new file', () => writeFileSync(at('src/new.ts'), '// Nothing.\n'), true],
      ['a file that is gone', () => rmSync(at('src/new.ts')), true],
      ['other packages', () => appendFileSync(at('package-lock.json'), '\n'), true],
      ['a later time', () => utimesSync(at('src/main.ts'), new Date(), new Date()), false],
      ['no program', () => rmSync(at('dist/src/main.js')), true],
    ]
    for (const [what, change, isChange] of changes) {
      change()
      assert.equal(hasCompiled(), isChange, what)
    }
    assert.ok(statSync(at('dist/src/main.js')).size > 0 && readFileSync(at('dist/compiled-from')).length > 0)
  } finally {
    rmSync(directory, { recursive: true })
  }
})
