/*
 * Runs one tier of table.ts: `npm test`, `npm run test:system`, `npm run test:seeds` or `npm run test:long`.
 *
 * Arguments select a subset, either by path prefix (`test/unit/store`) or by script name. `--thorough` runs randomized
 * tests, KPIs and soak tests at full size, and simulations with more hash slots. Each job's full output is kept in
 * dist/tests/TIER. Failures are printed again at the end, because CI may keep only the tail of the log.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readFileSync, rmSync, statSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { ROOT } from '../repository.ts'
import { compile, type Job, jobsOf, reportOf, type Totals } from './jobs.ts'
import { TIERS, type TierName } from './table.ts'

const FAILURE_LINES_MAX = 40
/** A failed test may leave clients open, which reconnect forever. Its job is killed after this long without output. */
const SILENCE_AFTER_FAILURE_MS = 90_000
const UNSHARE_NETWORK = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { thorough: { type: 'boolean' } },
})
if (values.thorough) process.env.THOROUGH = '1'
const [tierName, ...selection] = positionals as [TierName, ...string[]]
const tier = TIERS[tierName]
const directory = `dist/tests/${tierName}`
const startMs = performance.now()
const totals: Totals = { tests: 0, failed: 0, skipped: 0 }
const skips: string[] = []
const failures: string[] = []

const secondsSince = (ms: number): string => `${((performance.now() - ms) / 1000).toFixed(0)} s`
const formatTotals = ({ tests, failed, skipped }: Totals): string =>
  `${tests} tests, ${failed} failed, ${skipped} skipped`

function commandOf({ argv, hasOwnNetwork }: Job): [command: string, argv: readonly string[]] {
  const isIsolated = hasOwnNetwork && spawnSync('unshare', [...UNSHARE_NETWORK, 'true']).status === 0
  return isIsolated ? ['unshare', [...UNSHARE_NETWORK, process.execPath, ...argv]] : [process.execPath, argv]
}

function hangsAfterFailure(logFile: string): boolean {
  const isSilent = Date.now() - statSync(logFile).mtimeMs >= SILENCE_AFTER_FAILURE_MS
  return isSilent && /^\s*✖ /m.test(readFileSync(logFile, 'utf8'))
}

/** Resolves with the failure reason, if any. Output goes to a file, because an orphaned child would keep a pipe open. */
function execute(job: Job, logFile: string): Promise<string | undefined> {
  const log = openSync(logFile, 'w')
  const child = spawn(...commandOf(job), {
    stdio: ['ignore', log, log],
    env: { HYPERCACHE_NODE: 'dist', ...process.env, FORCE_COLOR: undefined },
    timeout: tier.jobMinutesMax * 60_000,
    killSignal: 'SIGKILL',
  })
  closeSync(log)
  let killReason = `it did not end within ${tier.jobMinutesMax} minutes`
  const watchdog = setInterval(() => {
    if (job.isScript || !hangsAfterFailure(logFile)) return
    killReason = 'a test failed, and the process did not exit'
    child.kill('SIGKILL')
  }, SILENCE_AFTER_FAILURE_MS / 10)
  return new Promise((resolve, reject) => {
    child.once('error', reject).once('exit', (code, signal) => {
      clearInterval(watchdog)
      if (child.killed) resolve(killReason)
      else resolve(code === 0 ? undefined : `it ended with ${signal ?? `exit code ${code}`}`)
    })
  })
}

async function run(job: Job): Promise<void> {
  const jobStartMs = performance.now()
  const logFile = `${directory}/${job.id}.log`
  if (job.isScript) console.log(`start  ${job.name}: the output goes to ${logFile}`)
  const exitError = await execute(job, logFile)
  const output = readFileSync(logFile, 'utf8')
  const report = reportOf(job, output, exitError)
  for (const key of ['tests', 'failed', 'skipped'] as const) totals[key] += report[key]
  skips.push(...report.skips.map((line) => `${job.name}: ${line}`))
  if (job.isScript || selection.length > 0) console.log(output.trimEnd())
  else if (report.error !== undefined) console.log(output.replace(/^\s*✔ .*\n/gm, '').trimEnd())
  const status = report.error === undefined ? 'ok    ' : 'FAILED'
  console.log(`${status} ${job.name}: ${formatTotals(report)}, ${secondsSince(jobStartMs)}`)
  if (report.error === undefined) return
  const head = `FAILED ${job.name}: ${report.error}. See ${logFile}. Repeat it: ${job.rerunCommand}`
  failures.push([...report.details.slice(0, FAILURE_LINES_MAX), head].join('\n'))
}

async function runInLanes(jobs: Job[], laneCount: number): Promise<void> {
  const lane = async (): Promise<void> => {
    for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) await run(job)
  }
  await Promise.all(Array.from({ length: laneCount }, lane))
}

process.chdir(ROOT)
const jobs = jobsOf(tierName, selection, directory)
if (typeof jobs === 'string') {
  console.error(jobs)
  process.exit(2)
}
rmSync(directory, { recursive: true, force: true })
mkdirSync(directory, { recursive: true })
// `npm start` rebuilds if any source has changed, so tests never run a stale bundle.
execFileSync(process.execPath, ['src/packaging/start.mjs', '--version'], { stdio: 'inherit' })
await compile(jobs, directory)
await runInLanes(
  jobs.filter(({ isScript }) => !isScript),
  Number(process.env.LANES ?? Math.ceil(availableParallelism() * tier.lanesPerCore)),
)
// Scripts run one at a time, because they use all cores or measure performance.
await runInLanes(
  jobs.filter(({ isScript }) => isScript),
  1,
)

if (totals.tests === totals.skipped) failures.push('FAILED: no test ran.')
for (const line of skips) console.log(`skipped ${line}`)
for (const text of failures) console.log(`\n${text}`)
console.log(`\n${tier.command}: ${formatTotals(totals)}, ${secondsSince(startMs)}`)
if (failures.length > 0) process.exitCode = 1
