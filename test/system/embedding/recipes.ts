/*
 * Runs the recipes of the testing guide. A recipe is a test file, named in its first line, followed by a command.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { ROOT, readText } from '../../support/repository.ts'
import { blocksOf } from '../namespaces/page-runner.ts'

const TIMEOUT_MS = 200_000

/** `project` has the package, ioredis and vitest installed. */
export async function testRecipes(
  context: TestContext,
  project: string,
  environment: NodeJS.ProcessEnv,
): Promise<void> {
  const python = process.env.HYPERCACHE_PYTHON
  const path = [
    join(project, 'node_modules/.bin'),
    join(ROOT, 'node_modules/.bin'),
    ...(python ? [dirname(python)] : []),
    environment.PATH,
  ]
  const env = { ...environment, PATH: path.join(delimiter) }
  const blocks = blocksOf(readText('docs/clients/testing.md')).filter(({ notes }) => notes[1] === 'recipe')
  assert.ok(blocks.length > 0)
  for (let at = 0; at < blocks.length; at += 2) {
    const source = blocks[at]!.text
    const command = blocks[at + 1]!.text.replace('$ ', '').trim()
    const [runner] = command.replace('hypercache exec -- ', '').split(' ')
    const isInstalled = spawnSync(`command -v ${runner}`, { env, shell: true }).status === 0
    await context.test(command, { skip: !isInstalled && `SKIPPED: ${runner} is not installed` }, (t) => {
      const cwd = mkdtempSync(join(project, 'recipe-'))
      t.after(() => rmSync(cwd, { recursive: true }))
      writeFileSync(join(cwd, 'package.json'), '{}')
      writeFileSync(join(cwd, /^\S+ (\S+)/.exec(source)![1]!), source)
      const { status, stderr, stdout } = spawnSync(command, {
        cwd,
        env,
        shell: true,
        encoding: 'utf8',
        timeout: TIMEOUT_MS,
      })
      const output = stripVTControlCharacters(stdout + stderr)
      assert.equal(status, 0, output)
      assert.match(output, /\b1 pass|\bpass 1\b/)
    })
  }
}
