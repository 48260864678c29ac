/*
 * Fragmented heap: a process that keeps one in five of its old objects. It prints the ratio of the pages that hold
 * them to the live data, after a garbage collection as MEMORY PURGE does it.
 *
 * A page with any live object goes back to the system only after that object was moved.
 */
import { getHeapSpaceStatistics } from 'node:v8'
import { systemPorts } from '../../src/process/system.ts'

const [OBJECTS, LEFT] = [300_000, 5]

const { collectGarbage } = systemPorts(() => {})
const purge = (): Promise<void> => new Promise((resolve) => collectGarbage(0, resolve))
let objects = Array.from({ length: OBJECTS }, (_, i) => ({ i, list: [i] }))
await purge()
objects = objects.filter(({ i }) => i % LEFT === 0)
await purge()
const { space_size, space_used_size } = getHeapSpaceStatistics().find(
  ({ space_name }) => space_name === 'old_space',
)!
console.log(objects.length === OBJECTS / LEFT ? space_size / space_used_size : Number.NaN)
