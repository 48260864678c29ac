/*
 * Entry point of `npm run sim`. Bundles run.ts, which cuts the run time by a third, and distributes seeds across
 * processes.
 *
 *   --workers 2      number of parallel processes; seeds are assigned in batches
 *   --slots 1024     instead of 16384; halves the run time, because most work is per slot, even for empty slots
 *
 * Nodes, rules and checks are the same as in run.ts.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, readdirSync, renameSync, rmdirSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { ROOT } from '../../support/repository.ts'
import { ALL_SLOTS, bundleSources } from '../../support/source-bundle.ts'
import { formatSummary, mergedSummary, type Summary } from './data-report.ts'

/** Batches are large because JIT warm-up makes the first 200 seeds of a process take twice as long. */
const BATCH_SIZE_MAX = 2500
/** All cores are busy running seeds, so GC threads would only add overhead. */
const FLAGS = ['--single-threaded-gc', '--min-semi-space-size=64']

/** Returns the path of the bundle. It is replaced atomically, because another simulation may be loading it. */
async function bundleSimulator(slotCount: number): Promise<string> {
  const directory = `${ROOT}dist/simulation/${slotCount}`
  const temporary = `${directory}.${process.pid}`
  await bundleSources(['test/simulation/runner/run.ts'], temporary, slotCount)
  mkdirSync(directory, { recursive: true })
  for (const name of readdirSync(temporary)) renameSync(`${temporary}/${name}`, `${directory}/${name}`)
  rmdirSync(temporary)
  return `${directory}/run.mjs`
}

/** Runs a child process. Returns its stdout if `captureOutput` is set; otherwise stdout is inherited. */
function run(file: string, args: readonly string[], captureOutput: boolean): Promise<string> {
  const child = spawn(process.execPath, [...FLAGS, file, ...args], {
    stdio: ['ignore', captureOutput ? 'pipe' : 'inherit', 'inherit'],
  })
  let output = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => (output += text))
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code) => {
      if (code !== 0) process.exitCode = 1
      resolve(output)
    })
  })
}

/** The output of each batch ends with two summary lines: human-readable text, then JSON. */
async function runInWorkers(
  file: string,
  args: readonly string[],
  first: number,
  count: number,
  workers: number,
): Promise<void> {
  const summaries: Summary[] = []
  const batchSize = Math.min(BATCH_SIZE_MAX, Math.ceil(count / workers))
  let next = first
  const work = async (): Promise<void> => {
    while (next < first + count) {
      const from = next
      next = Math.min(from + batchSize, first + count)
      // For a repeated option, the last value wins.
      const output = await run(file, [...args, '--from', `${from}`, '--seeds', `${next - from}`], true)
      const lines = output.trimEnd().split('\n')
      const summary = lines.pop()!
      if (!summary.startsWith('{"runs"'))
        throw new Error(`seeds ${from} to ${next - 1} ended early: ${output}`)
      summaries.push(JSON.parse(summary) as Summary)
      lines.pop()
      if (lines.length > 1) process.stdout.write(`${lines.slice(1).join('\n')}\n`)
    }
  }
  await Promise.all(Array.from({ length: workers }, work))
  const all = mergedSummary(summaries)
  process.stdout.write(`${formatSummary(all, first)}\n${JSON.stringify(all)}\n`)
  const options = args.join(' ').replace(/ --(?:from|seeds|workers) \S+| --brief/g, '')
  for (const seed of all.failedSeeds.length > 0 ? all.failedSeeds : [first])
    process.stdout.write(`Repeat seed ${seed}: npm run sim -- ${options} --from ${seed} --seeds 1\n`)
}

const argv = process.argv.slice(2)
const { values } = parseArgs({
  args: argv,
  strict: false,
  options: {
    workers: { type: 'string' },
    slots: { type: 'string', default: String(ALL_SLOTS) },
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '20' },
  },
})
if (!(Number(values.seeds) >= 1)) throw new Error('No seed would run. Set --seeds to 1 or more.')
const file = await bundleSimulator(Number(values.slots))
if (values.workers === undefined) await run(file, argv, false)
else await runInWorkers(file, argv, Number(values.from), Number(values.seeds), Number(values.workers))
