/*
 * An application's cache that outgrows `maxmemory`. Keyspace notifications tell it which keys the mesh has evicted.
 */
import assert from 'node:assert/strict'
import { Redis } from 'ioredis'
import { type Address, addressOf, FLOW_DEADLINE_MS, range } from './flow.ts'

const PREFIX = 'cache:'
const VALUE = 'x'.repeat(8192)
/** Makes the entries eligible for the `volatile` policies. None expires during a test. */
const TTL_SECONDS = 86_400
const BATCH_SIZE = 100

export class EvictingCache {
  acknowledgedCount = 0
  /** The serial numbers of the evicted entries. */
  readonly evictedEntries = new Set<number>()
  /** Evicted keys that are not entries of this cache. */
  readonly evictedOtherKeys = new Set<string>()
  /** The longest time between two evictions. */
  #longestPauseMs = 0
  #lastEvictionMs: number | undefined
  #nextSerial = 0
  readonly #writers: Redis[]
  readonly #subscribers: Redis[]

  private constructor(nodes: readonly Address[], onError: (error: Error) => void) {
    const connect = (node: Address): Redis => new Redis(addressOf(node)).on('error', onError)
    this.#writers = nodes.map(connect)
    // One at each node, so that evictions are also seen while a node is down.
    this.#subscribers = nodes.map((node) => connect(node).on('message', (_, key) => this.#onEvicted(key)))
  }

  static async connect(nodes: readonly Address[], onError: (error: Error) => void): Promise<EvictingCache> {
    const cache = new EvictingCache(nodes, onError)
    await cache.#writers[0]!.config('SET', 'notify-keyspace-events', 'Ee')
    await Promise.all(cache.#subscribers.map((client) => client.subscribe('__keyevent@0__:evicted')))
    return cache
  }

  /** The longest time without an eviction, between the first one and now. */
  get longestPauseMs(): number {
    const nowMs = performance.now()
    return Math.max(this.#longestPauseMs, nowMs - (this.#lastEvictionMs ?? nowMs))
  }

  /** Writes a new entry through one of the nodes that are up. */
  async write(): Promise<void> {
    const serial = this.#nextSerial++
    const writers = this.#writers.filter(({ status }) => status === 'ready')
    const writer = writers[serial % writers.length] ?? this.#writers[0]!
    await writer.set(PREFIX + serial, VALUE, 'EX', TTL_SECONDS)
    this.acknowledgedCount++
  }

  /**
   * Writes until all entries of the first batch are evicted. An older key that the policy may evict has then had a chance of
   * about one in a hundred to survive, unless it was used meanwhile.
   */
  async flood(): Promise<void> {
    const firstBatch = range(BATCH_SIZE).map((i) => this.#nextSerial + i)
    const deadlineMs = performance.now() + FLOW_DEADLINE_MS
    while (!firstBatch.every((serial) => this.evictedEntries.has(serial))) {
      assert.ok(performance.now() < deadlineMs, 'the oldest entries of the cache are never evicted')
      await Promise.all(range(BATCH_SIZE).map(() => this.write()))
    }
  }

  close(): void {
    for (const client of [...this.#writers, ...this.#subscribers]) client.disconnect()
  }

  #onEvicted(key: string): void {
    if (key.startsWith(PREFIX)) this.evictedEntries.add(Number(key.slice(PREFIX.length)))
    else this.evictedOtherKeys.add(key)
    this.#longestPauseMs = this.longestPauseMs
    this.#lastEvictionMs = performance.now()
  }
}
