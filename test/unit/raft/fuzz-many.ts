/*
 * Entry point of `npm run sim:shard`: runs many seeds of the fuzzer, and reports the failures and the coverage.
 *
 *   --from 1 --seeds 1000
 *   --trace                  prints every message and fault
 */
import { parseArgs } from 'node:util'
import { type Coverage, fuzz } from './fuzzer.ts'

const { values } = parseArgs({
  options: {
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '100' },
    trace: { type: 'boolean' },
  },
})
const [first, count] = [Number(values.from), Number(values.seeds)]
const coverage: Coverage = new Map()
let failedCount = 0

for (let seed = first; seed < first + count; seed++) {
  try {
    fuzz(seed, coverage, values.trace ? console.log : undefined)
  } catch (error) {
    failedCount++
    console.log(`Seed ${seed}: ${(error as Error)[count === 1 ? 'stack' : 'message']}`)
    console.log(`Repeat it: npm run sim:shard -- --from ${seed} --seeds 1 --trace`)
  }
}
console.log(
  [...coverage]
    .map(([event, times]) => `${event} ${times}`)
    .sort()
    .join(', '),
)
console.log(`${count} seeds from ${first}, ${failedCount} failed`)
if (failedCount > 0) process.exitCode = 1
