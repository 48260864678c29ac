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
import { readFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { build, type Plugin } from 'esbuild'
import { mergedSummary, type Summary, sentenceOf } from './data-report.ts'

const TOP = new URL('../../', import.meta.url)
const PORTION = 125
const SLOTS = 'SLOT_COUNT = 16384'
/** For CommonJS packages, as in the build of the server. */
const REQUIRE = "import{createRequire as bundled}from'node:module';const require=bundled(import.meta.url);"

function withSlots(count: string): Plugin {
  return {
    name: 'slots',
    setup({ onLoad }) {
      onLoad({ filter: /store[/\\]index[/\\]hash-slot\.ts$/ }, async ({ path }) => {
        const source = await readFile(path, 'utf8')
        if (!source.includes(SLOTS)) throw new Error(`${path} says otherwise how many slots there are`)
        return { contents: source.replace(SLOTS, `SLOT_COUNT = ${count}`), loader: 'ts' }
      })
    },
  }
}

async function bundled(slots: string): Promise<string> {
  const outfile = fileURLToPath(new URL(`node_modules/.cache/simulation-${slots}.mjs`, TOP))
  await build({
    entryPoints: [fileURLToPath(new URL('run.ts', import.meta.url))],
    ...{ outfile, bundle: true, platform: 'node', format: 'esm', target: 'node20', logLevel: 'warning' },
    external: ['msgpackr-extract'],
    banner: { js: REQUIRE },
    plugins: [withSlots(slots)],
  })
  return outfile
}

/** Returns the output of the process, unless it goes to the own output. */
function run(file: string, args: readonly string[], isHeard: boolean): Promise<string> {
  const child = spawn(process.execPath, [file, ...args], {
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
  let next = first
  const work = async (): Promise<void> => {
    while (next < first + count) {
      const from = next
      next = Math.min(from + PORTION, first + count)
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
}

const argv = process.argv.slice(2)
const { values } = parseArgs({
  args: argv,
  strict: false,
  options: {
    workers: { type: 'string' },
    slots: { type: 'string', default: '16384' },
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '20' },
  },
})
const file = await bundled(String(values.slots))
if (values.workers === undefined) await run(file, argv, false)
else await share(file, argv, Number(values.from), Number(values.seeds), Number(values.workers))
