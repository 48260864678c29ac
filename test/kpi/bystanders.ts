/**
 * Lightweight clients that measure latency alongside a heavy load, sending one small SET or GET to each port every 5
 * ms.
 *
 * Errors are counted by message. A closed connection or a timeout counts as an error, and the client reconnects. This
 * process's own stalls are subtracted from the latencies.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { countError, type Errors } from '../bench/errors.ts'
import { RespSocket } from '../support/resp-socket.ts'

const INTERVAL_MS = 5
const ANSWER_MS = 60_000
const REOPEN_MS = 100
const TICK_MS = 2
const KEYS = 100

export class Bystanders {
  readonly #errors: Errors
  readonly #waitsMs: number[] = []
  #isOver = false
  /** The total time for which this process was stalled. */
  #stoodMs = 0
  #tickedMs = performance.now()
  readonly #ticker = setInterval(() => this.#tick(), TICK_MS)
  readonly #running: Promise<unknown>

  constructor(ports: readonly number[], errors: Errors) {
    this.#errors = errors
    this.#running = Promise.all(ports.map((port, number) => this.#run(port, number)))
  }

  /** Stops the clients and returns their latencies in ascending order. */
  async end(): Promise<readonly number[]> {
    this.#isOver = true
    await this.#running
    clearInterval(this.#ticker)
    return this.#waitsMs.sort((a, b) => a - b)
  }

  #tick(): void {
    const nowMs = performance.now()
    this.#stoodMs += Math.max(0, nowMs - this.#tickedMs - 2 * TICK_MS)
    this.#tickedMs = nowMs
  }

  /** The current time, minus the stalls of this process. */
  #nowMs(): number {
    this.#tick()
    return this.#tickedMs - this.#stoodMs
  }

  async #run(port: number, number: number): Promise<void> {
    let socket: RespSocket | undefined
    for (let turn = 0; !this.#isOver; turn++) {
      const startMs = this.#nowMs()
      socket ??= await RespSocket.connect(port).catch(() => undefined)
      const key = `small:${number}:${turn % KEYS}`
      socket?.command(...(turn % 2 === 0 ? ['SET', key, 'x'] : ['GET', key]))
      const reply = await socket?.next(ANSWER_MS)
      this.#waitsMs.push(this.#nowMs() - startMs)
      const hasFailed = reply === undefined || ['closed', 'silence', 'error'].includes(reply.type)
      if (hasFailed)
        countError(this.#errors, `small requests: ${reply?.value || reply?.type || 'not let in'}`)
      if (reply?.type === 'closed' || reply?.type === 'silence') {
        socket!.destroy()
        socket = undefined
      }
      await pause(socket === undefined ? REOPEN_MS : INTERVAL_MS)
    }
    socket?.destroy()
  }
}
