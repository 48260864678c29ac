/*
 * `npm run budgets`: counts what requests cost, and compares that with docs/internals/request-budgets.md.
 */
import { Command, Option } from 'commander'
import { Counter, sum } from './count.ts'
import type { Tally } from './probe-protocol.ts'
import { NODES, ProbedMesh } from './probed-mesh.ts'
import { COSTS_LEGEND, describeCosts, deviationsOf, formatAmount, readBudget, writeBudget } from './table.ts'
import { WORKLOADS, type Workload } from './workloads.ts'

/** Smaller amounts per request are left out of the lists. */
const LISTED_CALLS_MIN = 0.05
const LISTED_BYTES_MIN = 2

const program = new Command('npm run budgets --')
  .description('Counts the calls, allocated bytes, frames and socket writes of a request on each node.')
  .option('--only <pattern>', 'only the workloads that match, such as "^SET, primary, seq"', '')
  .option('--write', 'make the counts the new budgets')
  .option('--functions', 'list the calls by function, instead of checking the budgets')
  .option('--allocations', 'list the allocated bytes by function, instead of checking the budgets')
  .addOption(
    new Option('--optimized', 'list the allocations of optimized code').implies({ allocations: true }),
  )
  .parse()
const options = program.opts<{
  only: string
  write?: true
  functions?: true
  allocations?: true
  optimized?: true
}>()

function printTallies(tallies: readonly Tally[], unit: string, amountMin: number): void {
  for (const [at, tally] of tallies.entries()) {
    console.log(`  ${NODES[at]}: ${formatAmount(sum(Object.values(tally)))} ${unit}`)
    for (const [name, amount] of Object.entries(tally).toSorted(([, a], [, b]) => b - a))
      if (amount >= amountMin) console.log(`${formatAmount(amount).padStart(10)}  ${name}`)
  }
}

async function report(counter: Counter, workload: Workload): Promise<void> {
  if (options.allocations) {
    console.log(workload.name)
    return printTallies(await counter.sampleAllocations(workload), 'bytes', LISTED_BYTES_MIN)
  }
  const costs = await counter.count(workload)
  console.log(describeCosts(workload, costs))
  if (options.functions) return printTallies(costs.callsByFunction, 'calls', LISTED_CALLS_MIN)
  if (options.write) return writeBudget(workload, costs)
  for (const deviation of deviationsOf(workload, costs, readBudget(workload))) {
    console.log(`  ${deviation}`)
    process.exitCode = 1
  }
}

const workloads = WORKLOADS.filter(({ name }) => new RegExp(options.only, 'i').test(name))
if (workloads.length === 0)
  program.error(`No workload matches. The workloads are:\n${WORKLOADS.map(({ name }) => name).join('\n')}`)

await using mesh = await ProbedMesh.start(options.optimized ? 'optimized' : 'unoptimized')
const counter = new Counter(mesh)
console.log(COSTS_LEGEND)
for (const workload of workloads) await report(counter, workload)
