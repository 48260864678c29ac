/*
 * Command-line entry point of the soak test.
 *
 *   npm run soak -- --minutes n [--rate 5000] [--seed s] [--faults kill,freeze,...] [--tls] [--disk]
 *                   [--placement single-primary|sharded]
 *
 * Prints a one-line summary and a line of JSON. Exits with 1 if a write was lost, a deleted key reappeared or memory
 * grew.
 */
import { parseArgs } from 'node:util'
import { parsePlacementMode } from '../../../src/config/placement-mode.ts'
import { PLACEMENTS } from '../../support/mesh-processes.ts'
import { seedOfRun } from '../../support/prng.ts'
import { ALL_FAULTS } from './faults.ts'
import { formatReport, hasPassed } from './report.ts'
import { soak } from './soak.ts'

const { values: flags } = parseArgs({
  options: {
    minutes: { type: 'string', default: '30' },
    rate: { type: 'string', default: '5000' },
    seed: { type: 'string', default: String(seedOfRun()) },
    faults: { type: 'string', default: ALL_FAULTS.join(',') },
    placement: { type: 'string', default: 'single-primary' },
    tls: { type: 'boolean', default: false },
    disk: { type: 'boolean', default: false },
  },
})
process.env.HYPERCACHE_NODE ??= 'dist'

const placement = PLACEMENTS.find((name) => name === parsePlacementMode(flags.placement))
if (placement === undefined)
  throw new Error(`--placement must be single-primary or sharded, not ${flags.placement}`)
const wanted = flags.faults.split(',')
const report = await soak({
  minutes: Number(flags.minutes),
  ratePerSecond: Number(flags.rate),
  seed: Number(flags.seed),
  placement,
  kinds: ALL_FAULTS.filter((kind) => wanted.includes(kind)),
  hasTls: flags.tls,
  hasDisks: flags.disk,
  log: (line) => console.error(`${new Date().toISOString().slice(11, 19)} ${line}`),
})
for (const violation of report.violations) console.error(violation)
console.log(formatReport(report))
console.log(JSON.stringify(report))
process.exitCode = hasPassed(report) ? 0 : 1
