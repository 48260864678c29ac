/**
 * A client of the failover benchmark: ioredis in Sentinel mode, with the same options for every system. It adds unique
 * members to a set, so a retry is harmless and a lost write can be identified.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { MASTER_NAME, type Machine } from './deployments.ts'

export const KEY = 'writes'
const PAUSE_MS = 10
/** Without timeouts, ioredis waits forever for a frozen server. */
const TIMEOUT_MS = 500
const WAIT_TIMEOUT_MS = 250
const RETRY_MS = 50

interface Acknowledgment {
  readonly member: string
  readonly host: string
  readonly atMs: number
}

export class Writer {
  readonly acknowledged: Acknowledgment[] = []
  readonly #client: Redis
  /** Recorded when connecting, because a socket that was reset right after a reply has no remote address. */
  #host = ''
  #isStopped = false

  /** Writers start with different Sentinels, so that the result does not depend on which machine fails. */
  constructor(index: number, machines: readonly Machine[], waits: boolean) {
    const sentinels = machines.map((_, at) => machines[(index + at) % machines.length]!.sentinel)
    this.#client = new Redis({
      name: MASTER_NAME,
      sentinels: sentinels.map(({ host, port }) => ({ host, port })),
      failoverDetector: true,
      connectTimeout: TIMEOUT_MS,
      disconnectTimeout: TIMEOUT_MS,
      socketTimeout: TIMEOUT_MS,
      sentinelCommandTimeout: TIMEOUT_MS,
      retryStrategy: () => RETRY_MS,
      sentinelRetryStrategy: () => RETRY_MS,
    })
    this.#client.on('connect', () => {
      this.#host = this.#client.stream.remoteAddress ?? ''
    })
    // Connection errors are expected, and the client reconnects.
    this.#client.on('error', () => {})
    // ioredis gives up for good if +switch-master arrives while it is asking a Sentinel for the primary.
    this.#client.on('end', () => {
      if (!this.#isStopped) this.#client.connect().catch(() => {})
    })
    void this.#run(index, waits)
  }

  stop(): void {
    this.#isStopped = true
    this.#client.disconnect()
  }

  async #run(index: number, waits: boolean): Promise<void> {
    for (let sequence = 0; !this.#isStopped; sequence++) {
      // A write that fails was not acknowledged, so it cannot count as lost.
      await this.#write(`${index}:${sequence}`, waits).catch(() => {})
      await sleep(PAUSE_MS)
    }
  }

  async #write(member: string, waits: boolean): Promise<void> {
    const client = this.#client
    await client.sadd(KEY, member)
    const { stream } = client
    const host = this.#host
    // A WAIT that is resent on a new connection says nothing about the write.
    if (waits && ((await client.wait(1, WAIT_TIMEOUT_MS)) === 0 || client.stream !== stream)) return
    this.acknowledged.push({ member, host, atMs: performance.now() })
  }
}
