/*
 * Test process that starts a worker thread, as a mesh node does, and then allocates. Prints the capacity of V8's young
 * generation in MiB. Some releases of V8 have reset its growth factor when they created the heap of a worker.
 */
import { once } from 'node:events'
import { getHeapSpaceStatistics } from 'node:v8'
import { Worker } from 'node:worker_threads'
import { limitHeapGrowth } from '../../../src/runtime/tuning/heap.ts'

const [OBJECTS, ALIVE] = [6_000_000, 50_000]

limitHeapGrowth()
await once(new Worker('', { eval: true, execArgv: [] }), 'online')
const alive: object[] = []
for (let i = 0; i < OBJECTS; i++) alive[i % ALIVE] = Array.of(i)
const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')!
// `space_size` counts only the pages that are committed at the moment.
console.log((young.space_used_size + young.space_available_size) / 2 ** 20)
