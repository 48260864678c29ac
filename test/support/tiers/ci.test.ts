/*
 * Checks that dividing CI into a gate and a rotation drops no test.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { parse } from 'yaml'
import { readText } from '../repository.ts'
import { fullRunJobs, GATE, gateJobs, SHARE_COUNT, shareOfCommit, stagesOf } from './ci.ts'
import { type Job, jobsOf } from './jobs.ts'
import { TIERS, type TierName } from './table.ts'
import { testFiles } from './test-files.ts'
import { TOOLS, toolsOf } from './tools.ts'

const namesOf = (named: readonly { name: string }[]): string[] => named.map(({ name }) => name).sort()
const all = fullRunJobs()

/** The gates of SHARE_COUNT consecutive commits. */
function gatesFrom(firstCommit: number): Job[][] {
  return Array.from({ length: SHARE_COUNT }, (_, index) => {
    const git = (command: string): string => (command === 'rev-list' ? String(firstCommit + index) : 'false')
    return gateJobs(shareOfCommit(git), all)
  })
}

test('every job and every test file is in the gate, the rotation or the long tier', () => {
  const reached = [...gatesFrom(1).flatMap(stagesOf).flat(), ...jobsOf('long')].flatMap((job) =>
    job.command.join(' ') === TIERS.quick.command ? jobsOf('quick') : job,
  )
  const names = new Set(namesOf(reached))
  const jobs = (Object.keys(TIERS) as TierName[]).flatMap((tier) => jobsOf(tier))
  assert.deepEqual(
    namesOf(jobs).filter((name) => !names.has(name)),
    [],
  )
  const files = new Set(reached.flatMap((job) => job.files))
  assert.deepEqual(
    testFiles().filter((file) => !files.has(file)),
    [],
  )
})

test('one turn of the rotation runs each job of the full run either always or exactly once', () => {
  for (const firstCommit of [1, 2, 1237]) {
    const gates = gatesFrom(firstCommit)
    const counts = all.map((job) => gates.filter((gate) => gate.includes(job)).length)
    assert.deepEqual(new Set(counts), new Set([1, SHARE_COUNT]))
  }
})

test('every gate has jobs for each of its fixed subjects', () => {
  for (const [subject, pattern] of Object.entries(GATE)) {
    const matching = (jobs: readonly Job[]): string[] => namesOf(jobs).filter((name) => pattern.test(name))
    assert.notDeepEqual(matching(all), [], subject)
    for (const gate of gatesFrom(1)) assert.deepEqual(matching(gate), matching(all), subject)
  }
})

test('a shallow clone does not choose its share by counting commits, of which it always has one', () => {
  const shareAt = (count: string): number =>
    shareOfCommit((command) => (command === 'rev-list' ? count : 'true'))
  assert.equal(shareAt('1'), shareAt('2'))
})

test('jobs have distinct names and log files', () => {
  const jobs = [...jobsOf('quick'), ...stagesOf(all).flat(), ...jobsOf('long')]
  for (const key of ['name', 'basePath'] as const)
    assert.equal(new Set(jobs.map((job) => job[key])).size, jobs.length, key)
})

test('the full run installs every tool', () => {
  assert.deepEqual(namesOf(toolsOf(all.flatMap(({ files }) => files))), namesOf(TOOLS))
})

test('a job gets the tools that it or its helpers run, and no others', () => {
  assert.deepEqual(
    namesOf(toolsOf(['test/system/mesh/split-brain-etcd.test.ts'])).filter(
      (name) => !/redis|valkey/.test(name),
    ),
    ['etcd'],
  )
  assert.ok(namesOf(toolsOf(['test/system/page/node.test.ts'])).includes('chromium'))
  assert.deepEqual(toolsOf(['test/unit/config/glob.test.ts']), [])
})

test('the workflows start the full run every night and before a release', () => {
  const workflow = (name: string) => parse(readText(`.github/workflows/${name}.yml`))
  assert.match(workflow('nightly').on.schedule[0].cron, /^\d+ \d+ \* \* \*$/)
  for (const name of ['nightly', 'release']) assert.equal(workflow(name).jobs.ci.with.arguments, '--full')
})
