/*
 * Checks that the scenario tests need the rules that they are about: each must fail on its mutant (mutants.ts).
 */
// runner: from-source

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'node:test'
import { build, type Plugin } from 'esbuild'
import { ROOT } from '../../support/repository.ts'
import { MUTANTS, type Mutant } from '../../unit/raft/mutants.ts'

const SOURCES = path.join(ROOT, 'src/raft')

function mutation({ edits }: Mutant): Plugin {
  const mutated = new Map<string, string>()
  for (const [name, text, replacement] of edits) {
    const file = path.join(SOURCES, name)
    const parts = (mutated.get(file) ?? readFileSync(file, 'utf8')).split(text)
    assert.equal(parts.length, 2, `${name} must contain "${text}" once. Update mutants.ts.`)
    mutated.set(file, parts.join(replacement))
  }
  return {
    name: 'mutation',
    setup(builder) {
      builder.onLoad({ filter: /\.ts$/ }, ({ path: file }) => {
        const contents = mutated.get(file)
        return contents === undefined ? undefined : { contents, loader: 'ts' }
      })
    },
  }
}

for (const mutant of MUTANTS) {
  test(`a scenario fails on the mutant: ${mutant.name}`, async (t) => {
    const directory = mkdtempSync(path.join(tmpdir(), 'hypercache-mutant-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const [file, name] = mutant.test
    const outfile = path.join(directory, 'mutant.mjs')
    const entryPoints = [path.join(ROOT, `test/unit/raft/${file}.test.ts`)]
    await build({
      entryPoints,
      outfile,
      bundle: true,
      platform: 'node',
      format: 'esm',
      logLevel: 'error',
      plugins: [mutation(mutant)],
    })
    const { stdout } = spawnSync(
      process.execPath,
      ['--test-reporter=tap', `--test-name-pattern=^${name}`, outfile],
      {
        encoding: 'utf8',
        env: { ...process.env, NODE_TEST_CONTEXT: undefined },
      },
    )
    assert.match(stdout, new RegExp(`^not ok \\d+ - ${name}`, 'm'))
    // A mutant that merely crashes proves nothing about the rule.
    assert.doesNotMatch(stdout, /TypeError|ReferenceError/)
  })
}
