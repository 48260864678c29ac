/*
 * Command-line entry point of the random test of the templates. See docs/internals/deployment-tests.md.
 */
import { parseArgs } from 'node:util'
import { integerOf } from '../../../support/integer-flag.ts'
import { seedOfRun } from '../../../support/prng.ts'
import { exitOnSignals, optionsOrExit } from '../../../support/script-setup.ts'
import { PRESETS } from '../deployments.ts'
import { type Options, runUnattended } from './unattended.ts'

const DEFAULT_MINUTES = 20

const HELP = `Usage: npm run soak:templates -- --preset NAME [options]

Runs three nodes with the settings of examples/deploy/compose.yaml under load. Restarts them, replaces
their machines and changes their memory, without an operator. Needs root, iproute2 and iptables.

  --preset NAME  ${PRESETS.join(' or ')}
  --minutes N    how long to inject faults (default: ${DEFAULT_MINUTES})
  --seed N       selects the faults (default: random)
  --help         print this text

Exits with 0 if the run passed, 1 if it failed, and 2 if an option is invalid.`

function parseOptions(args: string[]): Options | 'help' {
  const { values: flags } = parseArgs({
    args,
    options: {
      preset: { type: 'string' },
      minutes: { type: 'string', default: String(DEFAULT_MINUTES) },
      seed: { type: 'string', default: String(seedOfRun()) },
      help: { type: 'boolean', default: false },
    },
  })
  if (flags.help) return 'help'
  const preset = PRESETS.find((name) => name === flags.preset)
  if (preset === undefined) throw new Error(`--preset must be ${PRESETS.join(' or ')}`)
  return { preset, minutes: integerOf('minutes', flags.minutes, 1), seed: integerOf('seed', flags.seed, 0) }
}

const options = optionsOrExit(parseOptions, HELP)
exitOnSignals()

const command = `npm run soak:templates -- --preset ${options.preset} --minutes ${options.minutes} --seed ${options.seed}`
console.error(command)
try {
  await runUnattended(options, (line) => console.error(`${new Date().toISOString().slice(11, 19)} ${line}`))
  console.log(`PASSED: ${command}`)
  process.exit(0)
} catch (error) {
  console.log(`${(error as Error).stack}\nFAILED: ${command}`)
  process.exit(1)
}
