/*
 * Test process that starts a worker thread, as a mesh node does, and allocates both before and after the worker's
 * 'online' event. Prints the growth factor of V8's young generation.
 */
import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { getHeapSpaceStatistics } from 'node:v8'
import { Worker } from 'node:worker_threads'
import { collectGarbage } from '../../../src/lua/runtime/v8.ts'
import { limitHeapGrowth } from '../../../src/tuning/heap.ts'

const [OBJECTS, ALIVE] = [3_000_000, 50_000]

function youngBytesAfterWork(): number {
  const alive: object[] = []
  for (let i = 0; i < OBJECTS; i++) alive[i % ALIVE] = Array.of(i)
  return getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')!.space_size
}

limitHeapGrowth()
const bytes = youngBytesAfterWork()
// A GC in the event loop iteration in which the worker's heap is created could double the young generation once. Empty
// it first so that no GC is needed.
collectGarbage()
await setImmediate()
const hasHeap = new Int32Array(new SharedArrayBuffer(4))
const code =
  "const { workerData } = require('node:worker_threads'); workerData[0] = 1; Atomics.notify(workerData, 0)"
const online = once(new Worker(code, { eval: true, execArgv: [], workerData: hasHeap }), 'online')
// The process's 'worker' event fires on the next tick. The next event loop iteration runs timers before it reads the
// worker's messages.
await new Promise((resolve) => process.nextTick(resolve))
setTimeout(youngBytesAfterWork, 1)
Atomics.wait(hasHeap, 0, 0)
await online
console.log(youngBytesAfterWork() / bytes)
