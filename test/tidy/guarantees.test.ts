/**
 * Tests that every guarantee in docs/internals/guarantees.md and docs/internals/threat-model.md names a test, and that this test exists.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import path from 'node:path'
import test from 'node:test'
import { ROOT, readText } from '../support/repository.ts'

const TEXT = ['docs/internals/guarantees.md', 'docs/internals/threat-model.md']
  .map((page) => readText(page))
  .join('\n')
/** Matches `file` "test name". The name may continue on the next line. */
const NAMED = /`(test\/[a-z0-9/-]+\.test\.ts)`\s+"([^"]+)"/g

function withoutBreaks(text: string): string {
  return text.replace(/\s+/g, ' ')
}

test('every guarantee and threat names its test', () => {
  const rows = TEXT.split('\n').filter(
    (line) => line.startsWith('| ') && !/^\| (?:Case|Level|Threat) \|/.test(line),
  )
  assert.ok(rows.length > 20)
  assert.deepEqual(
    rows.filter((row) => [...row.matchAll(NAMED)].length !== 1),
    [],
  )
})

test('every test that a guarantee or threat names exists', () => {
  const named = [...TEXT.matchAll(NAMED)]
  const missing = named.filter(([, file, name]) => {
    const text = existsSync(path.join(ROOT, file!)) ? withoutBreaks(readText(file!)) : ''
    // A test that runs once for each placement has the placement appended to its title.
    const title = withoutBreaks(name!)
    return ![`'${title}'`, `"${title}"`, `\`${title}: $`].some((literal) => text.includes(literal))
  })
  assert.deepEqual(
    missing.map(([found]) => found),
    [],
  )
})
