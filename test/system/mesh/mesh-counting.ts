/*
 * Clients that each repeatedly increment their own counter through one node and track the replies.
 *
 * The final value must include all acknowledged increments and may include those with an unknown outcome. Any other
 * value indicates a lost or spurious write. After a disconnect, ioredis resends pending requests, and the first attempt
 * may also have been applied.
 */
import assert from 'node:assert/strict'
import { Redis } from 'ioredis'
import type { MeshMember } from '../../support/mesh-processes.ts'

const COMMAND_TIMEOUT_MS = 15_000
/** Errors that guarantee the write had no effect. */
const DEFINITE_FAILURE = /^(NOREPLICAS|CLUSTERDOWN|TRYAGAIN)/

export class CounterClients {
  readonly keys: readonly string[]
  successCount = 0
  failureCount = 0
  readonly failures = new Map<string, number>()
  readonly #acknowledged: number[]
  readonly #uncertain: number[]
  /** The counters with a request in flight. */
  readonly #inFlight = new Set<number>()
  readonly #successMs: number[][]
  readonly #client: Redis
  readonly #workers: Promise<void>[]
  #isStopped = false

  /** `pauseMs` is the delay between increments of one counter. */
  constructor(member: MeshMember, keyCount: number, pauseMs: number) {
    this.keys = Array.from({ length: keyCount }, (_, i) => `counter:${i}`)
    this.#acknowledged = this.keys.map(() => 0)
    this.#uncertain = this.keys.map(() => 0)
    this.#successMs = this.keys.map(() => [])
    this.#client = new Redis({ port: member.port, host: '127.0.0.1', commandTimeout: COMMAND_TIMEOUT_MS })
    this.#client.on('error', () => {})
    this.#client.on('close', () => {
      for (const index of this.#inFlight) this.#uncertain[index]!++
    })
    this.#workers = this.keys.map((_, i) => this.#count(i, pauseMs))
  }

  async #count(index: number, pauseMs: number): Promise<void> {
    while (!this.#isStopped) {
      this.#inFlight.add(index)
      try {
        await this.#client.incr(this.keys[index]!)
        this.successCount++
        this.#acknowledged[index]!++
        this.#successMs[index]!.push(performance.now())
      } catch (error) {
        const { message } = error as Error
        this.failureCount++
        this.failures.set(message, (this.failures.get(message) ?? 0) + 1)
        if (!DEFINITE_FAILURE.test(message)) this.#uncertain[index]!++
      }
      this.#inFlight.delete(index)
      await new Promise((resolve) => setTimeout(resolve, pauseMs))
    }
  }

  /** Waits until this many more increments were acknowledged on every one of these counters. */
  async progress(count: number, keys = this.keys, deadlineMs = 60_000): Promise<void> {
    const indexes = keys.map((key) => this.keys.indexOf(key))
    const goals = indexes.map((index) => this.#acknowledged[index]! + count)
    const deadline = performance.now() + deadlineMs
    while (!indexes.every((index, i) => this.#acknowledged[index]! >= goals[i]!)) {
      if (performance.now() >= deadline) {
        // Running workers would keep the test process alive.
        await this.stop()
        assert.fail(`no progress within ${deadlineMs} ms: ${this.describe()}`)
      }
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#workers)
    this.#client.disconnect()
  }

  /** Time from `momentMs` to the first success on any of these counters. */
  firstSuccessAfterMs(momentMs: number, keys: readonly string[]): number {
    const firsts = keys.map((key) => {
      const first = this.#successMs[this.keys.indexOf(key)]!.find((ms) => ms > momentMs)
      return first === undefined ? Number.POSITIVE_INFINITY : first - momentMs
    })
    return Math.min(...firsts)
  }

  /**
   * The longest interval without a success on any one of these counters since `sinceMs`. A reply already in flight at
   * that time does not mask the gap. Call this only after every counter has resumed.
   */
  longestGapMs(sinceMs: number, keys: readonly string[]): number {
    const gaps = keys.flatMap((key) => {
      const successes = this.#successMs[this.keys.indexOf(key)]!
      const from = Math.max(
        1,
        successes.findIndex((ms) => ms > sinceMs),
      )
      return successes.slice(from).map((ms, i) => ms - Math.max(sinceMs, successes[from + i - 1]!))
    })
    return gaps.reduce((longest, gap) => Math.max(longest, gap), 0)
  }

  get failureRate(): number {
    return this.failureCount / (this.failureCount + this.successCount)
  }

  describe(): string {
    return `${this.successCount} done, ${this.failureCount} failed ${JSON.stringify([...this.failures])}`
  }

  /** Reads every counter through this node and asserts that it is in the expected range. */
  async assertAllCounted(member: MeshMember): Promise<void> {
    const client = await member.connect()
    for (const [i, key] of this.keys.entries()) {
      const { value } = await client.call('GET', key)
      const [low, high] = [this.#acknowledged[i]!, this.#acknowledged[i]! + this.#uncertain[i]!]
      const isCounted = Number(value) >= low && Number(value) <= high
      assert.ok(isCounted, `${member.name}: ${key} is ${value}, not ${low} to ${high} (${this.describe()})`)
    }
    client.destroy()
  }
}
