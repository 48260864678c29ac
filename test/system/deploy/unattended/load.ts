/*
 * A light, constant load from stock ioredis clients, which follow the running nodes as with service discovery.
 *
 * A cache gets long values under ever new keys, so that it keeps evicting. A durable mesh overwrites a set of them that fits in its
 * smallest memory, and increments counters, of which it must lose nothing.
 */
import assert from 'node:assert/strict'
import { CheckedCounters, SMALL_KEYS } from '../../../perf/soak/checked-counters.ts'
import { Clients } from '../../../perf/soak/clients.ts'
import { eventually } from '../../../support/eventually.ts'
import type { Prng } from '../../../support/prng.ts'
import { type Preset, SECRETS } from '../deployments.ts'
import { call, DEADLINE_MS, type FleetNode } from '../fleet.ts'

const TICK_MS = 50
const INCREMENTS_PER_TICK = 5
const VALUE_BYTES = 8192
/** About 8 MB, which is also what a cache reads: its most recent keys. */
const WORKING_SET_KEYS = 1000
const FILL_BATCH_KEYS = 500

const valueFor = (key: string): string => key.padEnd(VALUE_BYTES, key)

export class Load {
  readonly #preset: Preset
  readonly #random: Prng
  readonly #clients = new Clients([])
  readonly #counters: CheckedCounters
  readonly #removers = new Map<FleetNode, () => void>()
  readonly #timer = setInterval(() => this.#onTick(), TICK_MS)
  #keyCount = 0
  #writeCount = 0
  #hitCount = 0
  #wrongKey: string | undefined

  constructor(preset: Preset, random: Prng) {
    this.#preset = preset
    this.#random = random
    this.#counters = new CheckedCounters(SMALL_KEYS, this.#clients, random)
  }

  get summary(): string {
    const { acknowledgedCount } = this.#counters.bounds.report
    const errors = JSON.stringify(this.#clients.errorCounts)
    return `${this.#writeCount} SETs, ${acknowledgedCount} INCRs, ${this.#hitCount} hits, errors: ${errors}`
  }

  attach(node: FleetNode): void {
    this.#removers.set(
      node,
      this.#clients.add({ host: node.host, port: 6379, password: SECRETS.CACHE_PASSWORD }),
    )
  }

  detach(node: FleetNode): void {
    this.#removers.get(node)!()
    this.#removers.delete(node)
  }

  /** Waits until the clients have reconnected by themselves, and get their writes acknowledged. */
  async untilServed(): Promise<void> {
    await this.#clients.connected()
    const countBefore = this.#writeCount
    await eventually('the clients can write', () => this.#writeCount > countBefore, DEADLINE_MS)
    this.#assertCorrect()
  }

  /** Writes until the primary of a cache evicts, as it may not after it has lost its keys or gained memory. */
  async fill(primary: FleetNode): Promise<void> {
    const evictedCount = async () =>
      /evicted_keys:(\d+)/.exec(String(await call(primary, 'INFO', 'stats')))![1]
    const countBefore = await evictedCount()
    const writeBatch = async (): Promise<boolean> => {
      await Promise.all(Array.from({ length: FILL_BATCH_KEYS }, () => this.#write()))
      return (await evictedCount()) !== countBefore
    }
    await eventually('the cache evicts', writeBatch, DEADLINE_MS)
  }

  /** Stops the load, and reads every counter. */
  async finish(): Promise<void> {
    clearInterval(this.#timer)
    await this.#clients.drained()
    if (this.#preset === 'durable') {
      await this.#clients.readAtQuorum()
      await this.#counters.readAll()
      assert.ok(this.#counters.bounds.report.acknowledgedCount > 0, 'no increment was acknowledged')
    }
    assert.ok(this.#hitCount > 0, 'no read found its key')
    this.#assertCorrect()
  }

  #assertCorrect(): void {
    const { examples, excessCount, lostCount } = this.#counters.bounds.report
    assert.ok(
      examples.length === 0,
      `${lostCount} increments are lost, and ${excessCount} unexplained: ${examples}`,
    )
    assert.ok(this.#wrongKey === undefined, `${this.#wrongKey} had a value that nobody has written`)
    assert.ok(!('OOM' in this.#clients.errorCounts), 'writes got -OOM')
  }

  #onTick(): void {
    void this.#write()
    void this.#read()
    if (this.#preset !== 'durable') return
    for (let count = 0; count < INCREMENTS_PER_TICK && this.#clients.hasCapacity; count++)
      void this.#counters.increment()
  }

  #keyOf(number: number): string {
    return `value:${this.#preset === 'cache' ? number : number % WORKING_SET_KEYS}`
  }

  async #write(): Promise<void> {
    if (!this.#clients.hasCapacity) return
    const key = this.#keyOf(this.#keyCount++)
    const { error } = await this.#clients.send(['SET', key, valueFor(key)])
    if (error === undefined) this.#writeCount++
  }

  async #read(): Promise<void> {
    if (!this.#clients.hasCapacity) return
    const key = this.#keyOf(this.#keyCount - this.#random.below(WORKING_SET_KEYS))
    const { reply } = await this.#clients.send(['GET', key])
    if (reply === valueFor(key)) this.#hitCount++
    else if (typeof reply === 'string') this.#wrongKey = key
  }
}
