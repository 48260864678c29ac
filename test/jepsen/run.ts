/*
 * Command-line entry point of the Jepsen-style test. See `npm run jepsen -- --help` and docs/internals/jepsen.md.
 */
import { constants } from 'node:os'
import { runJepsen } from './jepsen.ts'
import { formatOptions, HELP, type Options, parseOptions } from './options.ts'
import { formatVerdict, hasPassed } from './verdict.ts'

function optionsOrExit(): Options {
  try {
    const options = parseOptions(process.argv.slice(2))
    if (options !== 'help') return options
    console.log(HELP)
    process.exit(0)
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${HELP}`)
    process.exit(2)
  }
}

const options = optionsOrExit()
process.env.HYPERCACHE_NODE ??= 'dist'
// The nodes are killed on `exit`, which a fatal signal would skip. A paused node would then stay forever.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.on(signal, () => process.exit(128 + constants.signals[signal]))

console.error(`npm run jepsen -- ${formatOptions(options)}`)
const verdict = await runJepsen(options, (line) => console.error(line))
console.log(
  `\n${formatVerdict(verdict)}\n\nThe history, the logs and latency.svg are in ${options.outDirectory}`,
)
process.exitCode = hasPassed(verdict) ? 0 : 1
