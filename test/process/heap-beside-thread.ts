/*
 * Heap beside a thread: a process that starts a thread, as a node of a mesh does. It works before it hears that the thread runs, and
 * again later. It prints by what factor its space for young objects has grown.
 */
import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { getHeapSpaceStatistics } from 'node:v8'
import { Worker } from 'node:worker_threads'
import { collectGarbage } from '../../src/lua/runtime/v8.ts'
import { limitHeapGrowth } from '../../src/tuning/heap.ts'

const [OBJECTS, ALIVE] = [3_000_000, 50_000]

function youngBytesAfterWork(): number {
  const alive: object[] = []
  for (let i = 0; i < OBJECTS; i++) alive[i % ALIVE] = Array.of(i)
  return getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')!.space_size
}

limitHeapGrowth()
const bytes = youngBytesAfterWork()
// A collection in the turn in which the thread gets its heap could double the space once. An empty space needs none.
collectGarbage()
await setImmediate()
const hasHeap = new Int32Array(new SharedArrayBuffer(4))
const code =
  "const { workerData } = require('node:worker_threads'); workerData[0] = 1; Atomics.notify(workerData, 0)"
const online = once(new Worker(code, { eval: true, execArgv: [], workerData: hasHeap }), 'online')
// The process hears of the thread in the next tick. The next turn begins with its timers, and reads the messages of the thread after them.
await new Promise((resolve) => process.nextTick(resolve))
setTimeout(youngBytesAfterWork, 1)
Atomics.wait(hasHeap, 0, 0)
await online
console.log(youngBytesAfterWork() / bytes)
