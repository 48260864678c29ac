/*
 * The cache of `bullmq.ts --beside-cache`, and the checks that it adds.
 *
 * The jobs of the loaded queues finish before an LRU policy would choose their locks. So another queue holds jobs and locks for
 * the whole run.
 */
import type { Redis } from 'ioredis'
import { EvictingCache } from '../../system/libraries/evicting-cache.ts'
import type { Address } from '../../system/libraries/flow.ts'
import { HeldQueue } from '../../system/libraries/held-queue.ts'

/** The audit needs the completed jobs, so a much longer or faster run than ten minutes at 20 jobs per second needs more memory. */
export const BESIDE_CACHE_FLAGS: readonly string[] = Object.entries({
  '--maxmemory': '64mb',
  '--maxmemory-policy': 'allkeys-lru',
  '--maxmemory-protected-keys': '@bullmq shop:*',
}).flat()
/** The data of the other nodes is more than the 1.25 times of this that a node accepts. */
export const SMALLER_MEMORY = { '--maxmemory': '48mb' }

const WRITE_INTERVAL_MS = 100
const WRITES_PER_INTERVAL = 10
/** Nothing is evicted during a failover, or while the smaller node is down and the cache grows into the memory of the others. */
const EVICTION_PAUSE_MS_MAX = 30_000

export class BesideCache {
  readonly #cache: EvictingCache
  readonly #heldQueue: HeldQueue
  readonly #timer: NodeJS.Timeout

  private constructor(cache: EvictingCache, heldQueue: HeldQueue, onError: (error: Error) => void) {
    this.#cache = cache
    this.#heldQueue = heldQueue
    this.#timer = setInterval(() => {
      for (let i = 0; i < WRITES_PER_INTERVAL; i++) cache.write().catch(onError)
    }, WRITE_INTERVAL_MS)
  }

  /** Returns once the mesh is full and evicts. */
  static async start(nodes: readonly Address[], onError: (error: Error) => void): Promise<BesideCache> {
    const heldQueue = new HeldQueue(nodes[0]!, nodes[1]!, onError)
    await heldQueue.fill()
    const cache = await EvictingCache.connect(nodes, onError)
    await cache.flood()
    return new BesideCache(cache, heldQueue, onError)
  }

  /** Stops the cache, prints its stats and returns whether the run passed. `errorCounts` has the errors of all clients. */
  async report(client: Redis, errorCounts: ReadonlyMap<string, number>): Promise<boolean> {
    const { acknowledgedCount, evictedEntries, evictedOtherKeys, longestPauseMs } = this.#cache
    const losses = await this.#heldQueue.losses(client)
    if (losses.jobs + losses.locks === 0) await this.#heldQueue.finish()
    clearInterval(this.#timer)
    const failures = {
      'lost held jobs': losses.jobs,
      'lost held locks': losses.locks,
      'evicted keys of queues': evictedOtherKeys.size,
      '-OOM replies': [...errorCounts].reduce(
        (sum, [kind, count]) => sum + (/\bOOM\b/.test(kind) ? count : 0),
        0,
      ),
    }
    const hasPassed =
      longestPauseMs <= EVICTION_PAUSE_MS_MAX && Object.values(failures).every((count) => count === 0)
    const shown = Object.entries({
      writes: acknowledgedCount,
      evictions: evictedEntries.size,
      'ms at most without an eviction': Math.round(longestPauseMs),
      ...failures,
    }).map(([name, count]) => `${count} ${name}`)
    console.log(`The cache: ${shown.join(', ')}: ${hasPassed ? 'passed' : 'FAILED'}`)
    return hasPassed
  }
}
