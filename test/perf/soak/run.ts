/*
 * Command-line entry point of the soak test. See `npm run soak -- --help` and CONTRIBUTING.md.
 */
import { constants } from 'node:os'
import { formatOptions, HELP, parseOptions, type SoakOptions } from './options.ts'
import { soak } from './soak.ts'
import { checksOf, formatVerdict, hasPassed } from './verdict.ts'

function optionsOrExit(): SoakOptions {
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

console.error(`npm run soak -- ${formatOptions(options)}`)
const result = await soak(options, (line) =>
  console.error(`${new Date().toISOString().slice(11, 19)} ${line}`),
)
const checks = checksOf(result)
console.log(`\n${formatVerdict(checks)}`)
process.exitCode = hasPassed(checks) ? 0 : 1
