/**
 * Closed-loop load generator for workloads that redis-benchmark cannot produce. A lane is one connection with one batch
 * of requests in flight; it sends the next batch once all replies have arrived.
 *
 * Requests are pre-encoded and reply bytes are counted rather than parsed, so the client's CPU cost is low and
 * identical for every server. An error, a nil or excess reply bytes abort the run.
 */
import net from 'node:net'
import tls from 'node:tls'

export interface Lane {
  readonly port: number
  /** Default: 127.0.0.1. */
  readonly host?: string
  /** If set, the lane uses TLS and trusts this certificate. */
  readonly ca?: Buffer
  /** A request that is sent once after connecting. The reply must be OK. */
  readonly greeting?: Buffer | undefined
  /** The lane sends these batches round-robin. */
  readonly batches: readonly Buffer[]
  /** Total reply length per batch: a single value for all batches, or one value for each. */
  readonly replyBytes: number | readonly number[]
  /** Substring that identifies an error in non-RESP replies. */
  readonly errorMark?: string
}

export interface RunResult {
  readonly seconds: number
  /** The latency of every batch, in ascending order. */
  readonly latenciesMs: Float64Array
}

const OK = '+OK\r\n'
/** In these loads, only an error or a nil reply contains this byte. */
const MINUS = 45
const READ_BYTES = 65_536

/** Sends `batchCount` batches in total over all lanes. */
export async function runLanes(lanes: readonly Lane[], batchCount: number): Promise<RunResult> {
  const { close, run } = await openLanes(lanes)
  return run(batchCount).finally(close)
}

/**
 * Like runLanes(), but with separate open, run and close steps, so a measurement can exclude connection setup and
 * teardown.
 */
export async function openLanes(lanes: readonly Lane[]) {
  const runners = lanes.map((lane) => new Runner(lane))
  const close = (): void => {
    for (const runner of runners) runner.end()
  }
  await Promise.all(runners.map((runner) => runner.ready)).catch((error) => {
    close()
    throw error
  })
  return { run: (batchCount: number) => sendBatches(runners, batchCount), close }
}

async function sendBatches(runners: readonly Runner[], batchCount: number): Promise<RunResult> {
  const latenciesMs = new Float64Array(batchCount)
  let sent = 0
  let replyCount = 0
  const startedMs = performance.now()
  await new Promise<void>((resolve, reject) => {
    const onReply = (runner: Runner, latencyMs: number): void => {
      latenciesMs[replyCount++] = latencyMs
      if (replyCount === batchCount) resolve()
      else if (sent < batchCount) {
        sent++
        runner.send()
      }
    }
    for (const runner of runners) {
      runner.onReply = onReply
      runner.onFailed = reject
      if (sent++ < batchCount) runner.send()
    }
  })
  const seconds = (performance.now() - startedMs) / 1000
  return { seconds, latenciesMs: latenciesMs.sort() }
}

export function percentile(sorted: Float64Array, fraction: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * fraction))]!
}

class Runner {
  onReply: (runner: Runner, latencyMs: number) => void = () => {}
  onFailed: (error: Error) => void = () => {}
  /** Resolves once the lane is connected and has received the reply to its greeting, if any. */
  readonly ready: Promise<void>
  readonly #lane: Lane
  readonly #socket: net.Socket
  #next = 0
  #remainingBytes = 0
  #sentMs = 0

  constructor(lane: Lane) {
    this.#lane = lane
    const onread = { buffer: Buffer.allocUnsafe(READ_BYTES), callback: this.#onRead.bind(this) }
    const options = { port: lane.port, host: lane.host ?? '127.0.0.1', noDelay: true, onread }
    this.#socket = lane.ca ? tls.connect({ ...options, ca: lane.ca }).setNoDelay() : net.connect(options)
    this.ready = new Promise((resolve, reject) => {
      this.onFailed = reject
      this.onReply = () => resolve()
      this.#socket.on('error', (error) => this.onFailed(error))
      this.#socket.on('close', () => this.onFailed(new Error(`port ${lane.port} has closed a connection`)))
      this.#socket.once(lane.ca ? 'secureConnect' : 'connect', () => {
        if (lane.greeting === undefined) resolve()
        else this.#write(lane.greeting, OK.length)
      })
    })
  }

  send(): void {
    const { replyBytes, batches } = this.#lane
    const at = this.#next++ % batches.length
    this.#write(batches[at]!, typeof replyBytes === 'number' ? replyBytes : replyBytes[at]!)
  }

  end(): void {
    this.onFailed = () => {}
    this.#socket.destroy()
  }

  #write(bytes: Buffer, replyBytes: number): void {
    this.#remainingBytes = replyBytes
    this.#sentMs = performance.now()
    this.#socket.write(bytes)
  }

  #onRead(count: number, buffer: Uint8Array): boolean {
    this.#remainingBytes -= count
    if (
      this.#remainingBytes < 0 ||
      (buffer as Buffer).subarray(0, count).includes(this.#lane.errorMark ?? MINUS)
    )
      this.onFailed(new Error(`answer: ${Buffer.from(buffer.subarray(0, count)).toString('latin1', 0, 200)}`))
    else if (this.#remainingBytes === 0) this.onReply(this, performance.now() - this.#sentMs)
    return true
  }
}
