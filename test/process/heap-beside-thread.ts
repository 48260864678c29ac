/*
 * Heap beside a thread: a process that starts a thread, as a node of a mesh does, and then works. It prints by what
 * factor its space for young objects has grown.
 */
import { once } from 'node:events'
import { getHeapSpaceStatistics } from 'node:v8'
import { Worker } from 'node:worker_threads'
import { collectGarbage } from '../../src/lua/runtime/v8.ts'
import { boundGarbage } from '../../src/process/system.ts'

const [OBJECTS, ALIVE] = [3_000_000, 50_000]

function youngBytesAfterWork(): number {
  const alive: object[] = []
  for (let i = 0; i < OBJECTS; i++) alive[i % ALIVE] = Array.of(i)
  return getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')!.space_size
}

boundGarbage()
const bytes = youngBytesAfterWork()
// A collection while the thread starts could double the space once. An empty space needs none.
collectGarbage()
await once(new Worker('', { eval: true, execArgv: [] }), 'online')
console.log(youngBytesAfterWork() / bytes)
