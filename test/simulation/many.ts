/*
 * npm run sim -- ...: runs run.ts as a bundle, which takes two thirds of the time, and divides its seeds among
 * processes.
 *
 *   --workers 2      number of parallel processes; they get the seeds in portions
 *   --slots 1024     instead of 16384: a run takes half as long, because most of its work is per slot, empty or not
 *
 * Nodes, rules and checks are the same as in run.ts.
 */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { ALL_SLOTS, bundleSources } from '../support/source-bundle.ts'
import { mergedSummary, type Summary, sentenceOf } from './data-report.ts'

/** The first 200 seeds of a process take twice as long as later ones, because the code is still being compiled. */
const PORTION_MAX = 2500
/** All cores run seeds, so threads of the garbage collector would only add work. */
const FLAGS = ['--single-threaded-gc', '--min-semi-space-size=64']

/** Returns the output of the process, unless it goes to the own output. */
function run(file: string, args: readonly string[], isHeard: boolean): Promise<string> {
  const child = spawn(process.execPath, [...FLAGS, file, ...args], {
    stdio: ['ignore', isHeard ? 'pipe' : 'inherit', 'inherit'],
  })
  let said = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => (said += text))
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code) => {
      if (code !== 0) process.exitCode = 1
      resolve(said)
    })
  })
}

/** The last line of each portion is its summary as a record, and the one before is the same for readers. */
async function share(
  file: string,
  args: readonly string[],
  first: number,
  count: number,
  workers: number,
): Promise<void> {
  const summaries: Summary[] = []
  const portion = Math.min(PORTION_MAX, Math.ceil(count / workers))
  let next = first
  const work = async (): Promise<void> => {
    while (next < first + count) {
      const from = next
      next = Math.min(from + portion, first + count)
      // The last value of a repeated option counts.
      const said = await run(file, [...args, '--from', `${from}`, '--seeds', `${next - from}`], true)
      const lines = said.trimEnd().split('\n')
      const summary = lines.pop()!
      if (!summary.startsWith('{"runs"')) throw new Error(`seeds ${from} to ${next - 1} ended early: ${said}`)
      summaries.push(JSON.parse(summary) as Summary)
      lines.pop()
      if (lines.length > 1) process.stdout.write(`${lines.slice(1).join('\n')}\n`)
    }
  }
  await Promise.all(Array.from({ length: workers }, work))
  const all = mergedSummary(summaries)
  process.stdout.write(`${sentenceOf(all, first)}\n${JSON.stringify(all)}\n`)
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
const folder = `dist/simulation/${values.slots}`
await bundleSources(['test/simulation/run.ts'], folder, Number(values.slots))
const file = fileURLToPath(new URL(`../../${folder}/run.mjs`, import.meta.url))
if (values.workers === undefined) await run(file, argv, false)
else await share(file, argv, Number(values.from), Number(values.seeds), Number(values.workers))
