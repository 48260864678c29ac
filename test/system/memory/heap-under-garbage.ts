/*
 * Test process that produces medium-lived garbage and prints the ratio of peak heap usage to live data.
 *
 * Objects that survive two young-generation collections are freed only by a full collection, so the heap grows until V8
 * starts one.
 */
import v8 from 'node:v8'
import vm from 'node:vm'
import { limitHeapGrowth } from '../../../src/runtime/tuning/heap.ts'

const [ALIVE, ROUNDS, ROUND_OBJECTS, LIFETIME_ROUNDS] = [500_000, 1500, 2000, 100]

function objects(count: number): object[] {
  return Array.from({ length: count }, (_, i) => ({ i, list: [i] }))
}

limitHeapGrowth()
v8.setFlagsFromString('--expose-gc')
const alive = objects(ALIVE)
vm.runInNewContext('gc')()
const aliveBytes = process.memoryUsage().heapUsed
const young: object[][] = []
let peakBytes = 0
for (let round = 0; round < ROUNDS; round++) {
  young[round % LIFETIME_ROUNDS] = objects(ROUND_OBJECTS)
  peakBytes = Math.max(peakBytes, process.memoryUsage().heapUsed)
}
console.log(alive.length === ALIVE ? peakBytes / aliveBytes : Number.NaN)
