/**
 * Runs one workload at the primary of one side, and measures the cost of a call.
 */
import { encodeRequest, show } from '../../../support/reply.ts'
import { RespSocket } from '../../../support/resp-socket.ts'
import { primaryOf, type Side } from '../sides.ts'
import { CountingClient } from './counting-client.ts'
import { Calls, type Request, type Size, setupOf } from './inputs.ts'
import type { Workload } from './workloads.ts'

const PIPELINE_DEPTH = 64

/** Microseconds per call. */
export interface Cost {
  readonly elapsedUs: number
  /** Of all three server processes. */
  readonly cpuUs: number
}

interface Sample extends Cost {
  /** The duration of all calls and of their preparation. */
  readonly totalMs: number
}

const encodeAll = (requests: readonly Request[]): Buffer => Buffer.concat(requests.map(encodeRequest))

export class Sampler {
  readonly #side: Side
  readonly #port: number
  readonly #workload: Workload
  readonly #calls: Calls
  readonly #client: CountingClient
  #subscriber: CountingClient | undefined
  /** The encoded requests of each call so far. */
  readonly #encoded: { preparation: Buffer; requests: Buffer }[] = []

  private constructor(side: Side, port: number, workload: Workload, calls: Calls) {
    this.#side = side
    this.#port = port
    this.#workload = workload
    this.#calls = calls
    this.#client = new CountingClient(port)
  }

  /** Replaces the side's data with the workload's fixtures. */
  static async open(side: Side, workload: Workload, size: Size): Promise<Sampler> {
    const port = await primaryOf(side)
    const setup = [['FLUSHALL'], ...setupOf(workload.template, size)]
    const socket = await RespSocket.connect(port)
    socket.send(encodeAll(setup))
    const replies = await socket.take(setup.length)
    socket.destroy()
    const error = replies.find(({ type }) => type === 'error')
    if (error !== undefined || replies.length < setup.length) throw new Error(`the setup got ${show(error)}`)
    const calls = new Calls(workload.template, size, String(replies.at(-1)!.value))
    const sampler = new Sampler(side, port, workload, calls)
    await sampler.#subscribeIfPublishing()
    return sampler
  }

  async sample(callCount: number): Promise<Sample> {
    const calls = this.#encode(callCount)
    const { mode } = this.#workload
    const depth = mode === 'pipelined' ? PIPELINE_DEPTH : 1
    const batches = Array.from({ length: Math.ceil(callCount / depth) }, (_, i) => {
      const batch = calls.slice(i * depth, (i + 1) * depth).map(({ requests }) => requests)
      return { bytes: Buffer.concat(batch), replyCount: batch.length * this.#calls.replyCount }
    })
    const preparationStartMs = performance.now()
    await this.#client.exchange(
      Buffer.concat(calls.map(({ preparation }) => preparation)),
      callCount * this.#calls.preparationOf(0).length,
    )
    const preparationMs = performance.now() - preparationStartMs
    if (!this.#calls.areIdentical) await this.#side.quiesce()

    const startCpuSeconds = this.#side.cpuSeconds
    const startMs = performance.now()
    for (const { bytes, replyCount } of batches) {
      const client = mode === 'new connection' ? new CountingClient(this.#port) : this.#client
      await client.exchange(bytes, replyCount)
      if (client !== this.#client) client.close()
      await this.#subscriber?.receive(replyCount)
    }
    const elapsedMs = performance.now() - startMs
    // The replicas' remaining work belongs to this sample, and must not slow down the next one.
    await this.#side.quiesce()
    return {
      elapsedUs: (1000 * elapsedMs) / callCount,
      cpuUs: (1e6 * (this.#side.cpuSeconds - startCpuSeconds)) / callCount,
      totalMs: preparationMs + elapsedMs,
    }
  }

  close(): void {
    this.#client.close()
    this.#subscriber?.close()
  }

  #encode(callCount: number): { preparation: Buffer; requests: Buffer }[] {
    const encoded = this.#encoded
    for (let call = encoded.length; call < callCount; call++) {
      if (call > 0 && this.#calls.areIdentical) encoded.push(encoded[0]!)
      else {
        const preparation = encodeAll(this.#calls.preparationOf(call))
        encoded.push({ preparation, requests: encodeAll(this.#calls.requestsOf(call)) })
      }
    }
    return encoded.slice(0, callCount)
  }

  async #subscribeIfPublishing(): Promise<void> {
    const [name, channel] = this.#calls.requestsOf(0)[0]!
    if (!name!.endsWith('PUBLISH')) return
    this.#subscriber = new CountingClient(this.#port)
    await this.#subscriber.exchange(encodeRequest([name!.replace('PUBLISH', 'SUBSCRIBE'), channel!]), 1)
  }
}
