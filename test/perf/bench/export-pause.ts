/*
 * Measures write latency during an export. Run `npm run build` first.
 *
 *   node --import tsx test/perf/bench/export-pause.ts [KEYS]
 *
 * Exports a million keys of mixed types from a default three-node mesh, via the primary and via a replica, while
 * clients overwrite random keys. Exits with 1 if any write takes 200 ms or more during an export. The "no export" line
 * shows the machine's baseline noise.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { Prng } from '../../support/prng.ts'
import {
  addMixedKeys,
  clientOf,
  launch,
  outputOf,
  scratchFile,
  sendAll,
} from '../../system/transfer/servers.ts'

const PAUSE_MS_MAX = 200
const WRITER_COUNT = 4
const WRITES_PER_PIPELINE = 10
const keyCount = Number(process.argv[2] ?? 1_000_000)

process.env.HYPERCACHE_NODE = 'dist'
const cleanups: (() => unknown)[] = []
const cleanup = { after: (run: () => unknown) => void cleanups.push(run) }
const mesh = await MeshProcesses.start(3, ['--placement', 'single-primary'], [], MALLOC_ENVIRONMENT)
const [primary, replica] = await mesh.byRank()
const random = new Prng(1)

/** Keeps writing while `work` runs. Returns the maximum pipeline latency in milliseconds. */
async function measure(title: string, work: () => Promise<unknown>): Promise<number> {
  const latenciesMs: number[] = []
  let isDone = false
  const write = async (): Promise<void> => {
    const client = await clientOf(cleanup, primary!)
    const set = (): string[] => ['SET', `key:${random.below(keyCount)}`, 'x'.repeat(100)]
    while (!isDone) {
      const startMs = performance.now()
      await sendAll(client, Array.from({ length: WRITES_PER_PIPELINE }, set))
      latenciesMs.push(performance.now() - startMs)
    }
  }
  const writers = Array.from({ length: WRITER_COUNT }, write)
  await work().finally(() => (isDone = true))
  await Promise.all(writers)
  latenciesMs.sort((a, b) => a - b)
  const at = (fraction: number): string =>
    `${latenciesMs[Math.floor(fraction * (latenciesMs.length - 1))]!.toFixed(1)} ms`
  const writes = `${WRITES_PER_PIPELINE * latenciesMs.length} writes`
  console.log(`${title}: ${writes}, median ${at(0.5)}, p99 ${at(0.99)}, longest ${at(1)}`)
  return latenciesMs.at(-1)!
}

try {
  await addMixedKeys(await clientOf(cleanup, primary!), keyCount)
  await measure('no export', () => sleep(5000))
  for (const [role, node] of Object.entries({ primary: primary!, replica: replica! })) {
    const run = async (): Promise<void> =>
      console.log(await outputOf(launch('export', node, scratchFile(cleanup))))
    if ((await measure(`export at the ${role}`, run)) >= PAUSE_MS_MAX) process.exitCode = 1
  }
} finally {
  await Promise.all([...cleanups.map((run) => run()), mesh.kill()])
}
