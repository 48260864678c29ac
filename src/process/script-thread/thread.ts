/**
 * The main-thread side of the long-script worker. Starts the worker, serves its calls in time slices of a few
 * milliseconds, and terminates it after a period without long scripts.
 */
import type { Worker } from 'node:worker_threads'
import { HOST_CALLS } from '../../redis/lua/redis/host.ts'
import type { ScriptJob, ScriptThread, ScriptThreadEvents } from '../../redis/scripting/script.ts'
import { CAN_END_THREADS } from '../../runtime/engine.ts'
import {
  CHANNEL_BYTES,
  decodeArgs,
  ENDED,
  ENDED_WITH_COUNTED_ERROR,
  encodeArgs,
  INTERRUPTION,
  MAIN,
  REPLY,
  ScriptChannel,
} from './channel.ts'

/** Control returns to the event loop after each slice. */
const SLICE_MS = 2
const IDLE_MS = 10_000

interface Running {
  readonly worker: Worker
  readonly channel: ScriptChannel
}

export class WorkerScriptThread implements ScriptThread {
  readonly #code: () => string
  readonly #soon: (run: () => void) => void
  #running: Running | undefined
  #idleTimer: NodeJS.Timeout | undefined
  #interruption: string | undefined
  /** The error that terminated the worker. */
  #failure: unknown
  #hasEnded = false

  /** `code` returns the CommonJS source text that the worker runs. */
  constructor(code: () => string, soon: (run: () => void) => void) {
    this.#code = code
    this.#soon = soon
  }

  start(job: ScriptJob, events: ScriptThreadEvents): void {
    if (this.#hasEnded) return
    clearTimeout(this.#idleTimer)
    this.#interruption = undefined
    try {
      this.#running ??= this.#spawn()
      this.#running.channel.reset()
      this.#running.worker.postMessage({ ...job, request: encodeArgs(job.request) })
    } catch (error) {
      this.#failure = error
      this.#close()
    }
    this.#soon(() => this.#serve(events))
  }

  interrupt(error: string): void {
    this.#interruption = error
    this.#running?.channel.interrupt()
  }

  /** Called on node shutdown. A running job gets no `onEnd`, so a partially executed script is never replicated. */
  async end(): Promise<void> {
    this.#hasEnded = true
    clearTimeout(this.#idleTimer)
    // An interrupted job asks for the reason, and sleeps because it gets no reply.
    if (!CAN_END_THREADS) this.#running?.channel.interrupt()
    else await this.#running?.worker.terminate()
    this.#running = undefined
  }

  #serve(events: ScriptThreadEvents): void {
    if (this.#hasEnded) return
    if (!this.#serveSlice(events)) return
    events.onTick()
    this.#soon(() => this.#serve(events))
  }

  /** Returns false once the job has ended. */
  #serveSlice(events: ScriptThreadEvents): boolean {
    if (this.#running === undefined) {
      const reason = String(this.#failure).replace(/\s+/g, ' ')
      events.onEnd(Buffer.from(`-ERR the thread for long scripts has failed: ${reason}\r\n`), false)
      return false
    }
    const { channel } = this.#running
    const endMs = performance.now() + SLICE_MS
    while (performance.now() < endMs && channel.waitForTurn(SLICE_MS)) {
      const { tag } = channel
      const bytes = channel.receive()
      if (tag === ENDED || tag === ENDED_WITH_COUNTED_ERROR) {
        if (CAN_END_THREADS) this.#idleTimer = setTimeout(() => this.#close(), IDLE_MS).unref()
        events.onEnd(bytes, tag === ENDED_WITH_COUNTED_ERROR)
        return false
      }
      if (this.#interruption !== undefined) channel.send(INTERRUPTION, Buffer.from(this.#interruption))
      else channel.send(REPLY, events.onCall(HOST_CALLS[tag]!, decodeArgs(bytes)))
    }
    return true
  }

  #spawn(): Running {
    const memory = new SharedArrayBuffer(CHANNEL_BYTES)
    const { MessageChannel, Worker } = process.getBuiltinModule('node:worker_threads')
    const { port1, port2 } = new MessageChannel()
    const worker = new Worker(this.#code(), {
      eval: true,
      execArgv: [],
      workerData: { memory, port: port2 },
      transferList: [port2],
    })
    worker.on('error', (error) => {
      this.#failure = error
      if (this.#running?.worker === worker) this.#close()
    })
    worker.unref()
    return { worker, channel: new ScriptChannel(MAIN, memory, port1) }
  }

  #close(): void {
    if (CAN_END_THREADS) void this.#running?.worker.terminate()
    this.#running = undefined
  }
}
