/*
 * Generates constant-rate background load on real nodes while a test changes the mesh. Each connection writes its own
 * keys and reads them back, so every reply is known in advance.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { show } from './reply.ts'
import type { RespSocket } from './resp-socket.ts'

const BATCH_MS = 20
const KEYS_PER_CLIENT = 500

export class SteadyLoad {
  doneCount = 0
  /** Unexpected replies and connection errors. */
  readonly failures: string[] = []
  readonly #startMs = performance.now()
  readonly #runs: Promise<void>[]
  #isStopped = false

  /** The clients must already be connected and authenticated. */
  constructor(clients: readonly RespSocket[], perSecond = 5000) {
    this.#runs = clients.map((client, at) =>
      this.#run(client, `load:${at}`, perSecond / clients.length).catch(
        (error) => void this.failures.push(String(error)),
      ),
    )
  }

  /** Stops the load, waits for outstanding replies and returns the totals. */
  async stop(): Promise<{ doneCount: number; perSecond: number; failures: string[] }> {
    this.#isStopped = true
    await Promise.all(this.#runs)
    const { doneCount, failures } = this
    return {
      doneCount,
      failures,
      perSecond: Math.round((1000 * doneCount) / (performance.now() - this.#startMs)),
    }
  }

  async #run(client: RespSocket, prefix: string, perSecond: number): Promise<void> {
    for (let pairs = 0; !this.#isStopped; await sleep(BATCH_MS)) {
      // A delayed batch is larger, to maintain the rate.
      const duePairs = Math.ceil(((performance.now() - this.#startMs) * perSecond) / 2000)
      const expected: string[] = []
      for (; pairs < duePairs; pairs++) {
        client.command('SET', `${prefix}:${pairs % KEYS_PER_CLIENT}`, `value ${pairs}`)
        client.command('GET', `${prefix}:${pairs % KEYS_PER_CLIENT}`)
        expected.push('OK', `value ${pairs}`)
      }
      const replies = await client.take(expected.length)
      if (replies.length < expected.length) throw new Error('the connection closed or timed out')
      for (const [at, reply] of replies.entries()) {
        if (reply.type !== 'error' && String(reply.value) === expected[at]) this.doneCount++
        else this.failures.push(`${show(reply)} instead of ${expected[at]}`)
      }
    }
  }
}
