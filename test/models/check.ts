/*
 * Checks one configuration of a model, and prints the outcome with its counterexample. See README.md.
 */
import { search } from './spin.ts'

const [model, ...definitions] = process.argv.slice(2)
if (model === undefined) {
  console.error('Usage: node --import tsx test/models/check.ts MODEL [NAME[=VALUE]]...')
  process.exit(2)
}

const { details, outcome, stateCount } = search({ model, definitions, expected: 'holds' })
if (details !== '') console.log(details)
console.log(`${outcome} (${stateCount ?? 'an unknown number of'} states)`)
process.exitCode = outcome === 'holds' ? 0 : 1
