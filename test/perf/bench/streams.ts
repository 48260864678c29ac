/**
 * Stream benchmarks (`npm run bench -- --only streams`): XADD and XREAD at pipeline 16, and memory per entry.
 */
import { redisBenchmark } from './load.ts'
import type { Starter } from './measures.ts'
import type { Run, Workload } from './workloads.ts'

/** The fields BullMQ writes for each job event. */
const EVENT = ['event', 'completed', 'jobId', '1234567', 'prev', 'active']

export function runOf(
  name: string,
  command: string,
  requestScale: number,
  prepare: Workload['prepare'] = [],
): Run {
  return {
    workload: { name, command: command.split(' '), prepare, valueSizes: [3], requestScale },
    valueSize: 3,
    pipeline: 16,
  }
}

export const STREAM_RUNS: readonly Run[] = [
  runOf('xadd', 'XADD mystream * field xxx', 0.8),
  runOf('xadd maxlen ~', 'XADD mystream MAXLEN ~ 10000 * event xxx jobId 123 prev xxx', 0.6),
  // Give each entry a different millisecond, since such IDs are the slowest to format.
  runOf(
    'xread of 100',
    'XREAD COUNT 100 STREAMS mystream 0',
    0.02,
    Array.from({ length: 200 }, (_, i) => ['XADD', 'mystream', `${1_800_000_000_000 + i}`, 'field', 'xxx']),
  ),
]

export const STREAM_ENTRIES: Readonly<Record<string, readonly string[]>> = {
  'a job event': EVENT,
  'four numbers': ['sensor', '1234', 'time', '1800000000000', 'level', '100', 'total', '123456789'],
  '100 B': ['field', 'x'.repeat(100)],
}

/**
 * Measures a new server's memory growth per entry of one long stream. Writes to a capped stream first to exclude
 * warm-up.
 */
export async function bytesPerEntry(
  start: Starter,
  fields: readonly string[],
  count: number,
): Promise<{ resident: number; used: number }> {
  const server = await start()
  try {
    const socket = await server.connect()
    const usedBytes = async (): Promise<number> =>
      Number(/used_memory:(\d+)/.exec(String((await socket.call('INFO', 'memory')).value))![1])
    await redisBenchmark(server.port, 200_000, { P: 16 }, [
      'XADD',
      'capped',
      'MAXLEN',
      '~',
      '100',
      '*',
      ...fields,
    ])
    const [used, resident] = [await usedBytes(), server.residentBytes]
    await redisBenchmark(server.port, count, { P: 16 }, ['XADD', 'long', '*', ...fields])
    return { used: ((await usedBytes()) - used) / count, resident: (server.residentBytes - resident) / count }
  } finally {
    await server.kill()
  }
}
