/*
 * Checks that the maxmemory derived from a container limit leaves enough headroom. Runs three nodes, each in its own
 * cgroup, and overfills them with values of varying sizes while one node is killed and restarted. Prints each cgroup's
 * peak memory usage.
 *
 *   npm run bundle && node --import tsx test/perf/bench/container-limit.ts PARENT_CGROUP [LIMIT_MB] [POLICY]
 *
 * PARENT_CGROUP is a directory under /sys/fs/cgroup in which you can create cgroups with the memory controller.
 */
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import type { ChildServer } from '../../support/child-server.ts'
import { MeshProcesses, type NodeLocation } from '../../support/mesh-processes.ts'

const MB = 2 ** 20
const [parent, limitMb = '512', policy = 'allkeys-lru'] = process.argv.slice(2)
if (parent === undefined) throw new Error('name a parent cgroup: see the head of this file')
const limitBytes = Number(limitMb) * MB
const [limitFile, peakFile] = existsSync(`${parent}/cgroup.controllers`)
  ? ['memory.max', 'memory.peak']
  : ['memory.limit_in_bytes', 'memory.max_usage_in_bytes']
const groups = [1, 2, 3].map((number) => `${parent}/hypercache-${process.pid}-${number}`)

const hostOf = (index: number): NodeLocation => ({
  host: '127.0.0.1',
  launch: (command, argv) => [
    'sh',
    ['-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', groups[index]!, command, ...argv],
  ],
})

async function overfill(server: ChildServer, valueBytes: number): Promise<void> {
  const count = Math.ceil((0.6 * limitBytes) / (valueBytes + 50))
  const args = `-p ${server.port} -t set -q -r 1000000000 -d ${valueBytes} -n ${count} -P ${valueBytes > 10_000 ? 1 : 16}`
  const stderr = await new Promise<string>((resolve, reject) => {
    const load = execFile('redis-benchmark', args.split(' '), (error, _, text) =>
      error?.code === 'ENOENT' ? reject(error) : resolve(text),
    )
    // redis-benchmark retries forever once the server is gone.
    void server.waitForExit().then(() => load.kill())
  })
  const peaks = groups.map((group) => Math.round(Number(readFileSync(`${group}/${peakFile}`, 'utf8')) / MB))
  console.log(`values of ${valueBytes} bytes: peaks of ${peaks.join(', ')} MB ${stderr.trim()}`)
  if (server.hasExited) throw new Error('the node was killed')
}

process.env.HYPERCACHE_NODE = 'dist'
let mesh: MeshProcesses | undefined
try {
  for (const group of groups) {
    mkdirSync(group)
    writeFileSync(`${group}/${limitFile}`, `${limitBytes}`)
  }
  mesh = await MeshProcesses.start(3, ['--maxmemory-policy', policy], [], MALLOC_ENVIRONMENT, hostOf)
  const { server } = mesh.at(0)
  console.log(/maxmemory is [^"]+/.exec(server.output)?.[0])
  for (const valueBytes of [200, 4000, 100_000]) await overfill(server, valueBytes)
  await mesh.at(2).kill()
  await overfill(server, 1000)
  await mesh.restart(mesh.at(2))
  await overfill(server, 4000)
  await mesh.formed(3, 120_000)
  console.log('the kernel has killed no node')
} finally {
  await mesh?.kill()
  for (const group of groups.filter(existsSync)) rmdirSync(group)
}
