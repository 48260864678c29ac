/*
 * Checks that every test belongs to a tier, and that the runner cannot report a failure as a success.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import test from 'node:test'
import { ROOT, readText } from '../repository.ts'
import { jobsOf, selectionError } from './jobs.ts'
import { reportOf } from './report.ts'
import { TIERS, type TierName } from './table.ts'
import { DIRECTORIES, testFiles, tierOf } from './test-files.ts'

test('every test file is in exactly one job of one tier', () => {
  const files = (Object.keys(TIERS) as TierName[]).flatMap((tier) =>
    jobsOf(tier).flatMap((job) => (job.isScript ? [] : job.files)),
  )
  assert.deepEqual(files.sort(), testFiles())
})

test('every directory that has settings exists', () => {
  const paths = Object.keys(DIRECTORIES)
  assert.deepEqual(
    paths.filter((path) => !existsSync(ROOT + path)),
    [],
  )
})

test('no file of npm test needs redis-server', () => {
  const quick = testFiles().filter((file) => tierOf(file) === 'quick')
  assert.deepEqual(
    quick.filter((file) => /^import .*\/real-redis\.ts'$/m.test(readText(file))),
    [],
  )
})

test('a selection that matches nothing is an error that suggests a fix', () => {
  assert.match(String(selectionError('quick', ['test/system/conformance'])), /npm run test:system -- /)
  assert.match(String(selectionError('long', ['nothing'])), /Choose from: .*kpi/)
})

/** Runs the program in this version of Node.js, because the runner reads the text of its reporter. */
function reportOfProgram(program: string) {
  const argv = ['--test-reporter=spec', '--eval', `const { test } = require('node:test'); ${program}`]
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, FORCE_COLOR: undefined }
  const { status, stdout } = spawnSync(process.execPath, argv, { encoding: 'utf8', env })
  return reportOf({ isScript: false }, stdout, status === 0 ? undefined : `exit code ${status}`)
}

test('the report of a job counts tests, failures and skips, and keeps the cause of a failure', () => {
  const { details, failed, skipped, skips, tests } = reportOfProgram(
    `test('a', () => {}); test('b', (t) => t.skip('why')); test('c', () => { throw new Error('the cause') })`,
  )
  assert.deepEqual({ tests, failed, skipped }, { tests: 3, failed: 1, skipped: 1 })
  assert.match(skips.join(), /^b .*why$/)
  assert.match(details.join('\n'), /Error: the cause/)
})

test('a job fails if it runs no test, or if its process fails after the tests have passed', () => {
  assert.equal(reportOfProgram('').error, 'it ran no test')
  const late = `test('a', () => {}); process.on('exit', () => { process.exitCode = 3 })`
  assert.equal(reportOfProgram(late).error, 'exit code 3')
})
