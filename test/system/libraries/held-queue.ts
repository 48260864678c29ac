/*
 * A BullMQ queue whose jobs are running, waiting or delayed until the test releases them. Nothing touches their keys
 * meanwhile, so they are the first that an LRU policy would evict.
 */
import assert from 'node:assert/strict'
import { Queue, Worker } from 'bullmq'
import type { Redis } from 'ioredis'
import { type Address, addressOf, range, waitUntil } from './flow.ts'

const NAME = 'held'
const JOB_COUNT = 200
const RUNNING_COUNT = 20
const DELAYED_COUNT = 20
/** Longer than any test, so that no delayed job becomes due, and no lock is renewed or expires. */
const DAY_MS = 86_400_000

export class HeldQueue {
  readonly #queue: Queue
  readonly #worker: Worker
  readonly #release = Promise.withResolvers<void>()
  readonly #jobIds: string[] = []
  readonly #startedIds: string[] = []

  constructor(producer: Address, consumer: Address, onError: (error: Error) => void) {
    this.#queue = new Queue(NAME, { connection: addressOf(producer) }).on('error', onError)
    this.#worker = new Worker(
      NAME,
      (job) => {
        this.#startedIds.push(job.id!)
        return this.#release.promise
      },
      { connection: addressOf(consumer), concurrency: RUNNING_COUNT, lockDuration: DAY_MS },
    ).on('error', onError)
  }

  /** Adds the jobs, and waits until the worker is busy. */
  async fill(): Promise<void> {
    const jobs = await this.#queue.addBulk(
      range(JOB_COUNT).map((i) => ({
        name: 'job',
        data: i,
        opts: { delay: i < DELAYED_COUNT ? DAY_MS : 0 },
      })),
    )
    this.#jobIds.push(...jobs.map(({ id }) => id!))
    await waitUntil('the worker is busy', () => this.#startedIds.length === RUNNING_COUNT)
  }

  /** Counts the acknowledged jobs, and the locks of running jobs, that no longer exist. Call it before `finish`. */
  async losses(client: Redis): Promise<{ jobs: number; locks: number }> {
    const countMissing = async (keys: string[]): Promise<number> =>
      keys.length - (await client.exists(keys.map((key) => this.#queue.toKey(key))))
    return {
      jobs: await countMissing(this.#jobIds),
      locks: await countMissing(this.#startedIds.map((id) => `${id}:lock`)),
    }
  }

  /** Releases the jobs, and throws unless each of them completes after running once. */
  async finish(): Promise<void> {
    await this.#queue.promoteJobs()
    this.#release.resolve()
    await waitUntil(
      'the held jobs complete',
      async () => (await this.#queue.getCompletedCount()) === JOB_COUNT,
    )
    assert.deepEqual(this.#startedIds.toSorted(), this.#jobIds.toSorted())
  }

  async close(): Promise<void> {
    await Promise.all([this.#worker.close(true), this.#queue.close()])
  }
}
