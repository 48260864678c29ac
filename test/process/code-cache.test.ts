// A bundle is loaded from its code cache, and from its text when the cache is of no use.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'

const LOADER = new URL('../../src/process/code-cache.mjs', import.meta.url)

test('the code cache is used unless it is cut short, missing, made with other flags, or source maps are on', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-cache-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const bundle = join(directory, 'bundle.cjs')
  const call = (name: string, ...flags: string[]): string => {
    const code = `import('${LOADER}').then((loader) => console.log(loader.${name}(process.argv[1])))`
    return execFileSync(process.execPath, [...flags, '-e', code, bundle], { encoding: 'utf8' }).trim()
  }
  const load = (...flags: string[]): string => call('requireWithCodeCache', ...flags)
  // Two texts of the same length show which of the two files has run.
  writeFileSync(bundle, "module.exports = 'cached'")
  writeFileSync(`${bundle}.map`, '{}')
  call('saveCodeCache')
  writeFileSync(bundle, "module.exports = 'source'")
  assert.deepEqual([load(), load('--no-lazy'), load('--enable-source-maps')], ['cached', 'source', 'source'])
  const cache = join(directory, readdirSync(directory).find((name) => name.endsWith('.cache'))!)
  truncateSync(cache, 100)
  assert.equal(load(), 'source')
  rmSync(cache)
  assert.equal(load(), 'source')
})
