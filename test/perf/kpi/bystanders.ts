/**
 * Lightweight clients that measure latency alongside a heavy load, sending one small SET or GET to each port every 5
 * ms.
 *
 * Errors are counted by message. A closed connection or a timeout counts as an error, and the client reconnects. This
 * process's own stalls are subtracted from the latencies.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { RespSocket } from '../../support/resp-socket.ts'
import { countError, type Errors } from '../bench/errors.ts'

const INTERVAL_MS = 5
const REPLY_TIMEOUT_MS = 60_000
const RECONNECT_DELAY_MS = 100
const TICK_MS = 2
const KEYS = 100

export class Bystanders {
  readonly #errors: Errors
  readonly #latenciesMs: number[] = []
  #isStopped = false
  /** The total time for which this process was stalled. */
  #stalledMs = 0
  #tickedMs = performance.now()
  readonly #ticker = setInterval(() => this.#tick(), TICK_MS)
  readonly #running: Promise<unknown>

  constructor(ports: readonly number[], errors: Errors) {
    this.#errors = errors
    this.#running = Promise.all(ports.map((port, number) => this.#run(port, number)))
  }

  /** Stops the clients and returns their latencies in ascending order. */
  async end(): Promise<readonly number[]> {
    this.#isStopped = true
    await this.#running
    clearInterval(this.#ticker)
    return this.#latenciesMs.sort((a, b) => a - b)
  }

  #tick(): void {
    const nowMs = performance.now()
    this.#stalledMs += Math.max(0, nowMs - this.#tickedMs - 2 * TICK_MS)
    this.#tickedMs = nowMs
  }

  /** The current time, minus the stalls of this process. */
  #nowMs(): number {
    this.#tick()
    return this.#tickedMs - this.#stalledMs
  }

  async #run(port: number, number: number): Promise<void> {
    let socket: RespSocket | undefined
    for (let iteration = 0; !this.#isStopped; iteration++) {
      const startMs = this.#nowMs()
      socket ??= await RespSocket.connect(port).catch(() => undefined)
      const key = `small:${number}:${iteration % KEYS}`
      socket?.command(...(iteration % 2 === 0 ? ['SET', key, 'x'] : ['GET', key]))
      const reply = await socket?.next(REPLY_TIMEOUT_MS)
      this.#latenciesMs.push(this.#nowMs() - startMs)
      const hasFailed = reply === undefined || ['closed', 'silence', 'error'].includes(reply.type)
      if (hasFailed)
        countError(this.#errors, `small requests: ${reply?.value || reply?.type || 'not let in'}`)
      if (reply?.type === 'closed' || reply?.type === 'silence') {
        socket!.destroy()
        socket = undefined
      }
      await pause(socket === undefined ? RECONNECT_DELAY_MS : INTERVAL_MS)
    }
    socket?.destroy()
  }
}
