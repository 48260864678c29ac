/*
 * Runs small programs as jobs, to check that neither a run nor its resumption can hide a failure.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { execute, takeChildCpuSeconds } from './execute.ts'
import { type Job, jobsOf } from './jobs.ts'
import { Journal } from './journal.ts'
import { SKIP_MARK } from './report.ts'
import { runStages } from './runner.ts'

function fixture(context: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-runner-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'journal.json')
  const trace = join(directory, 'trace')
  const job = (name: string, program = '', fields: Partial<Job> = {}): Job => ({
    name,
    basePath: join(directory, name),
    command: [
      process.execPath,
      '--eval',
      `fs.appendFileSync(${JSON.stringify(trace)}, '${name} '); ${program}`,
    ],
    files: [],
    rerunCommand: `rerun ${name}`,
    minutesMax: 1,
    isScript: true,
    scheduling: 'foreground',
    ...fields,
  })
  const run = async (how: 'create' | 'resume', ...stages: Job[][]) => {
    const journal = Journal[how](file)
    assert.ok(journal)
    writeFileSync(trace, '')
    const hasPassed = await runStages(stages, {
      title: 'run',
      journal,
      cores: 1,
      isVerbose: () => false,
      print: () => {},
    })
    return { hasPassed, ran: readFileSync(trace, 'utf8').trim() }
  }
  return { file, job, run }
}

test('a failing job fails the run and every resumption until it passes, and stops no other job', async (context) => {
  const { job, run } = fixture(context)
  const stages = (program: string): Job[][] => [[job('a'), job('b', program)], [job('c')]]
  assert.deepEqual(await run('create', ...stages('process.exit(1)')), { hasPassed: false, ran: 'a b c' })
  assert.deepEqual(await run('resume', ...stages('process.exit(1)')), { hasPassed: false, ran: 'b' })
  assert.deepEqual(await run('resume', ...stages('')), { hasPassed: true, ran: 'b' })
  assert.deepEqual(await run('resume', ...stages('')), { hasPassed: true, ran: '' })
})

test('a job that is killed or exceeds its time limit fails the run', async (context) => {
  const { job, run } = fixture(context)
  const killed = job('a', "process.kill(process.pid, 'SIGKILL')", { scheduling: 'exclusive' })
  const hung = job('a', 'setInterval(() => {}, 1000)', { scheduling: 'background', minutesMax: 1 / 600 })
  for (const failing of [killed, hung]) assert.equal((await run('create', [failing])).hasPassed, false)
})

test('a new run forgets earlier passes, even if it is interrupted before its first job ends', async (context) => {
  const { file, job, run } = fixture(context)
  await run('create', [job('a')])
  Journal.create(file)
  assert.equal((await run('resume', [job('a')])).ran, 'a')
})

test('a resumed run repeats the installation, and jobs that skipped tests', async (context) => {
  const { job, run } = fixture(context)
  const jobs = [
    job('install', '', { isSetup: true }),
    job('a'),
    job('b', `console.log('${SKIP_MARK} no tool')`),
  ]
  await run('create', jobs)
  assert.equal((await run('resume', jobs)).ran, 'install b')
})

test('a resumed long run simulates the same seeds', (context) => {
  const { file } = fixture(context)
  const commandOf = (seed: number) => jobsOf('long', ['data'], seed)[0]!.command
  const { seed } = Journal.create(file)
  assert.deepEqual(commandOf(Journal.resume(file)!.seed), commandOf(seed))
  assert.notDeepEqual(commandOf(seed + 1), commandOf(seed))
})

test('a background job has the lowest priority, and the CPU time of its children is measured', {
  skip: process.platform !== 'linux',
}, async (context) => {
  const { job, run } = fixture(context)
  const spin = 'while (process.cpuUsage().user < 100_000);'
  const background = job('a', 'assert.equal(os.getPriority(), 19)', { scheduling: 'background' })
  const parent = job('b', `child_process.execFileSync(process.execPath, ['--eval', '${spin}'])`)
  assert.ok((await run('create', [background])).hasPassed)
  takeChildCpuSeconds()
  assert.ok((await execute(parent, () => false)).cpuSeconds! >= 0.1)
})
