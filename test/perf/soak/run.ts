/*
 * Command-line entry point of the soak test. See `npm run soak -- --help` and CONTRIBUTING.md.
 */
import { exitOnSignals, optionsOrExit } from '../../support/script-setup.ts'
import { formatOptions, HELP, parseOptions } from './options.ts'
import { soak } from './soak.ts'
import { checksOf, formatVerdict, hasPassed } from './verdict.ts'

const options = optionsOrExit(parseOptions, HELP)
process.env.HYPERCACHE_NODE ??= 'dist'
exitOnSignals()

console.error(`npm run soak -- ${formatOptions(options)}`)
const result = await soak(options, (line) =>
  console.error(`${new Date().toISOString().slice(11, 19)} ${line}`),
)
const checks = checksOf(result)
console.log(`\n${formatVerdict(checks)}`)
process.exitCode = hasPassed(checks) ? 0 : 1
