/*
 * Import/export benchmark. Run `npm run build` first.
 *
 *   node --import tsx test/perf/bench/transfer.ts [KEYS]
 *
 * Migrates a million keys of mixed types from each reference server into a default three-node mesh and back, then
 * migrates a live BullMQ queue. Prints the commands' output and verifies the digests.
 */
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import { moveQueue } from '../../system/transfer/moved-queue.ts'
import {
  addMixedKeys,
  assertSameKeys,
  clientOf,
  KINDS,
  launch,
  outputOf,
  scratchFile,
  startReal,
} from '../../system/transfer/servers.ts'

process.env.HYPERCACHE_NODE = 'dist'
const cleanups: (() => unknown)[] = []
const cleanup = { after: (run: () => unknown) => void cleanups.push(run) }
const mesh = await MeshProcesses.start(3, [], [], MALLOC_ENVIRONMENT)
const node = (await mesh.byRank())[Number(process.env.RANK ?? 1)]!
const ours = await clientOf(cleanup, node)
try {
  for (const kind of KINDS.filter(hasServer)) {
    const [source, file] = [await startReal(cleanup, kind), scratchFile(cleanup)]
    await addMixedKeys(source.client, Number(process.argv[2] ?? 1_000_000))
    console.log(`== from ${kind}\n${await outputOf(launch('import', node, source.url, '--switch'))}`)
    console.log(`== to ${kind}\n${await outputOf(launch('export', node, file))}`)
    const back = await startReal(cleanup, kind, [], file)
    await assertSameKeys(source, back)
    console.log('The digests are equal.')
    await Promise.all([ours.call('FLUSHALL'), source.server.kill(), back.server.kill()])
  }
  console.log('== BullMQ', await moveQueue(cleanup, await startReal(cleanup, 'redis-7'), node))
} finally {
  await Promise.all([...cleanups.map((run) => run()), mesh.kill()])
}
