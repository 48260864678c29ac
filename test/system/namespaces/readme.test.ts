/* Runs the examples of the README. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { readText } from '../../support/repository.ts'
import { blocksOf, REASONS } from './page-runner.ts'
import { PAGE_SET_TIMEOUT_MS, PAGE_SETS, runPages } from './page-sets.ts'

const PAGES = Object.values(PAGE_SETS).flat()
const NOT_RUN_MAX = 8

test('few code blocks are skipped, and each gives a reason', () => {
  const skipped = PAGES.flatMap((file) => blocksOf(readText(file))).filter(
    ({ notes }) => notes[0] === 'not-run',
  )
  for (const { notes, text } of skipped) assert.ok(Object.hasOwn(REASONS, notes[1] ?? ''), text)
  const commands = skipped.filter(({ language }) => language === 'sh' || language === 'ts')
  assert.ok(commands.length <= NOT_RUN_MAX, `${commands.length} blocks of commands are not run`)
})

test('the examples in the README work as written', { timeout: PAGE_SET_TIMEOUT_MS }, (context) =>
  runPages(context, PAGE_SETS.readme),
)
