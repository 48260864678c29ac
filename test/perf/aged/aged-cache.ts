/*
 * A fixture for tests and benchmarks: real processes that are full, evicting and expiring keys, and have one large list
 * that is being written. Traffic runs from the start until `stop`.
 *
 *   const aged = await startAgedMesh({ keys: 100_000 })
 *   const report = await aged.measure(async () => {
 *     const [primary] = await aged.deployment.primaryAndReplicas()
 *     await primary.kill()
 *     await aged.deployment.restart(primary)
 *     await aged.deployment.formed(3)
 *   })
 *   await aged.stop()
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import type { ChildServer } from '../../support/child-server.ts'
import { MemoryWatcher, type WatchedNode } from '../../support/memory-watcher.ts'
import { MeshProcesses, type NodeLocation } from '../../support/mesh-processes.ts'
import { call, fieldOf, fill } from './fill.ts'
import { DEFAULT_PROFILE, type Profile } from './profile.ts'
import { Traffic, type TrafficReport } from './traffic.ts'

/** Passed in the environment, so that flags can override them. */
const ENVIRONMENT = {
  ...MALLOC_ENVIRONMENT,
  HYPERCACHE_MAXMEMORY: '0',
  HYPERCACHE_MAXMEMORY_POLICY: 'allkeys-lru',
}

export interface Deployment {
  readonly running: readonly WatchedNode[]
  kill(): Promise<void>
}

interface NodeReport {
  readonly name: string
  readonly keyCount: number
  readonly usedBytes: number
  // These three are increases during the measurement, or since a restart within it.
  readonly cpuSeconds: number
  readonly expiredCount: number
  readonly evictedCount: number
}

export interface AgedReport extends TrafficReport {
  /** The nodes that are running at the end. */
  readonly nodes: readonly NodeReport[]
  /** By node name, since the fixture started and across restarts. */
  readonly peakResidentBytes: Readonly<Record<string, number>>
  /** The nodes that were killed for exceeding `memoryLimitBytes`. */
  readonly killed: readonly string[]
}

export class AgedCache<D extends Deployment> {
  /** Inject faults through this. */
  readonly deployment: D
  readonly #watcher: MemoryWatcher
  #traffic: Traffic | undefined

  private constructor(deployment: D, memoryLimitBytes: number) {
    this.deployment = deployment
    this.#watcher = new MemoryWatcher(deployment, memoryLimitBytes)
  }

  /** Takes ownership of the deployment. `writable` returns the servers that accept writes, with the primary first. */
  static async start<D extends Deployment>(
    deployment: D,
    writable: () => Promise<readonly ChildServer[]>,
    overrides: Partial<Profile>,
    memoryLimitBytes = Number.POSITIVE_INFINITY,
  ): Promise<AgedCache<D>> {
    const profile = { ...DEFAULT_PROFILE, ...overrides }
    const aged = new AgedCache(deployment, memoryLimitBytes)
    try {
      const keyCount = await fill((await writable())[0]!, profile)
      aged.#traffic = new Traffic(await writable(), profile, keyCount)
      await aged.#traffic.start()
      await sleep(profile.shortTtlMs)
    } catch (error) {
      await aged.stop()
      throw error
    }
    return aged
  }

  /** Measures while `during` runs. It must thaw any node that it freezes. */
  async measure(during: () => Promise<unknown>): Promise<AgedReport> {
    const before = await this.#readNodes(new Map())
    const traffic = await this.#traffic!.record(during)
    this.#watcher.poll()
    const nodes = [...(await this.#readNodes(before)).values()]
    const { killed, peakBytes } = this.#watcher
    return { ...traffic, nodes, peakResidentBytes: Object.fromEntries(peakBytes), killed: [...killed] }
  }

  async stop(): Promise<void> {
    this.#traffic?.stop()
    this.#watcher.stop()
    await this.deployment.kill()
  }

  async #readNodes(before: ReadonlyMap<ChildServer, NodeReport>): Promise<Map<ChildServer, NodeReport>> {
    const reports = new Map<ChildServer, NodeReport>()
    for (const { name, server } of this.deployment.running) {
      try {
        const info = await call(server, 'INFO')
        const { cpuSeconds = 0, evictedCount = 0, expiredCount = 0 } = before.get(server) ?? {}
        reports.set(server, {
          name,
          keyCount: fieldOf(info, 'db0:keys'),
          usedBytes: fieldOf(info, 'used_memory'),
          cpuSeconds: server.cpuSeconds - cpuSeconds,
          expiredCount: fieldOf(info, 'expired_keys') - expiredCount,
          evictedCount: fieldOf(info, 'evicted_keys') - evictedCount,
        })
      } catch (error) {
        if (!this.#watcher.killed.has(name)) throw error
      }
    }
    return reports
  }
}

export interface MeshOptions {
  /** The `dist/src/main.js` of the build to run. By default, nodes start as in other tests. */
  readonly program?: string
  readonly nodeCount?: number
  readonly flags?: readonly string[]
  /** A node whose resident memory exceeds this is killed, as in a container. The nodes are not told of the limit. */
  readonly memoryLimitBytes?: number
}

export async function startAgedMesh(
  profile: Partial<Profile> = {},
  { flags = [], memoryLimitBytes, nodeCount = 3, program }: MeshOptions = {},
): Promise<AgedCache<MeshProcesses>> {
  const location: NodeLocation = {
    host: '127.0.0.1',
    launch: (command, argv) => [
      command,
      program ? [program, ...argv.slice(argv.indexOf('start'))] : [...argv],
    ],
  }
  const mesh = await MeshProcesses.start(nodeCount, flags, [], ENVIRONMENT, () => location)
  const writable = async () => (await mesh.byRank()).map(({ server }) => server)
  return AgedCache.start(mesh, writable, profile, memoryLimitBytes)
}
