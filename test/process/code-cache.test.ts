// A bundle is loaded from its code cache, and from its text when the cache is of no use.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { buildSync } from 'esbuild'
import { ROOT } from '../tidy/source.ts'

function stageOf(t: TestContext, text: string) {
  const top = mkdtempSync(join(tmpdir(), 'hypercache-cache-'))
  t.after(() => rmSync(top, { recursive: true }))
  const [loader, folder] = [join(top, 'loader.mjs'), join(top, 'built')]
  buildSync({ entryPoints: [join(ROOT, 'src/process/code-cache.ts')], outfile: loader })
  const bundle = join(folder, 'bundle.cjs')
  const call = (name: string, path: string, ...flags: string[]): string => {
    const code = `import('${loader}').then(async (loader) => console.log(await loader.${name}(process.argv[1])))`
    return execFileSync(process.execPath, [...flags, '-e', code, path], { encoding: 'utf8' }).trim()
  }
  mkdirSync(folder)
  writeFileSync(bundle, text)
  const load = (...flags: string[]): string => call('requireWithCodeCache', bundle, ...flags)
  return { bundle, cache: call('saveCodeCache', bundle), call, folder, load, top }
}

test('the code cache is used unless it is cut short, missing, made with other flags, or source maps are on', (t) => {
  const { bundle, cache, call, load } = stageOf(t, "module.exports = 'cached'")
  // The cache of another text of the same length shows which of the two files has run.
  const bytes = readFileSync(cache)
  writeFileSync(bundle, "module.exports = 'source'")
  writeFileSync(`${bundle}.map`, '{}')
  const swapped = call('saveCodeCache', bundle)
  writeFileSync(swapped, bytes)
  assert.deepEqual([load(), load('--no-lazy'), load('--enable-source-maps')], ['cached', 'source', 'source'])
  truncateSync(swapped, 100)
  assert.equal(load(), 'source')
  rmSync(swapped)
  assert.equal(load(), 'source')
})

test('an edit of the source wins over the code cache, also if it keeps the length', (t) => {
  const { bundle, call, folder, load } = stageOf(t, "module.exports = 'before'")
  writeFileSync(bundle, "module.exports = 'edited'")
  assert.equal(load(), 'edited')
  call('saveCodeCache', bundle)
  assert.equal(readdirSync(folder).length, 2, 'the new cache replaces the old one')
})

test('a chunk runs once, has a cache of its own, and an edit of it wins over that cache', (t) => {
  const { bundle, call, folder, load } = stageOf(t, '')
  const save = (word: string): string => {
    edit(word)
    return call('saveCodeCache', bundle).replace('bundle.cjs', 'chunk-A.cjs')
  }
  const edit = (word: string): void =>
    writeFileSync(join(folder, 'chunk-A.cjs'), `module.exports = ['${word}']`)
  writeFileSync(
    bundle,
    "require('./chunk-A.cjs').push('once'); module.exports = require('./chunk-A.cjs').join(' ')",
  )
  const bytes = readFileSync(save('cached'))
  writeFileSync(save('source'), bytes)
  assert.equal(load(), 'cached once')
  edit('edited')
  assert.equal(load(), 'edited once')
})

test('stack traces do not show the folder in which a code cache was made', (t) => {
  const { call, folder, top } = stageOf(t, 'module.exports = new Error().stack')
  cpSync(folder, join(top, 'moved'), { recursive: true })
  assert.doesNotMatch(call('requireWithCodeCache', join(top, 'moved/bundle.cjs')), /built/)
})
