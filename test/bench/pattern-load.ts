/**
 * Pattern load [Adapter]: runs patterns for some seconds in a hundred loops over a few ioredis connections, and returns throughput,
 * p99 latency and errors.
 *
 * A failure does not end the run. Errors are counted by their text, and a timeout counts as an error. Both sides get the same
 * loops and the same number of connections.
 */
import { Redis } from 'ioredis'
import { percentile } from './closed-loop.ts'
import { countError, type Errors } from './errors.ts'
import type { Client, Command, Pattern } from './patterns.ts'

export interface Outcome {
  /** Commands that were answered without an error. */
  readonly perSecond: number
  readonly p99Ms: number
  readonly errors: Errors
}

const LOOPS = 100
/** Longer than the mesh takes to answer TIMEOUT. */
const ANSWER_MS = 6000
const CONNECT_MS = 5000
const BREATH_MS = 1

/** Runs the patterns side by side, with an equal share of the loops each. Connects to each of `ports` once a pattern. */
export function load(
  patterns: readonly Pattern[],
  ports: readonly number[],
  seconds: number,
  isMesh: boolean,
) {
  const loops = Math.ceil(LOOPS / patterns.length)
  return Promise.all(patterns.map((pattern) => new PatternLoad(pattern, isMesh).run(ports, loops, seconds)))
}

class PatternLoad {
  readonly #pattern: Pattern
  readonly #isMesh: boolean
  readonly #errors: Errors = new Map()
  #waitsMs: number[] = []
  #replyCount = 0
  #turns = 0
  #endMs = Number.POSITIVE_INFINITY

  constructor(pattern: Pattern, isMesh: boolean) {
    this.#pattern = pattern
    this.#isMesh = isMesh
  }

  async run(ports: readonly number[], loops: number, seconds: number): Promise<Outcome> {
    const connections = ports.map((port) => this.#connect(port))
    try {
      const clients = connections.map((connection) => this.#clientOf(connection))
      await Promise.all(connections.map((connection) => this.#greet(connection)))
      for (const command of this.#pattern.prepare) await clients[0]!.request(...command)
      this.#replyCount = 0
      this.#waitsMs = []
      this.#endMs = performance.now() + seconds * 1000
      await Promise.all(Array.from({ length: loops }, (_, i) => this.#loop(clients[i % clients.length]!)))
      const waits = Float64Array.from(this.#waitsMs).sort()
      const p99Ms = waits.length === 0 ? ANSWER_MS : percentile(waits, 0.99)
      return { perSecond: this.#replyCount / seconds, p99Ms, errors: this.#errors }
    } finally {
      for (const connection of connections) connection.disconnect()
    }
  }

  async #loop(client: Client): Promise<void> {
    while (performance.now() < this.#endMs) await this.#pattern.turn(client, this.#turns++)
  }

  #connect(port: number): Redis {
    const connection = new Redis({
      port,
      host: '127.0.0.1',
      commandTimeout: ANSWER_MS,
      connectTimeout: CONNECT_MS,
      // A command that was cut off is an error here; ioredis would send it once more and say nothing.
      autoResendUnfulfilledCommands: false,
      maxRetriesPerRequest: 0,
    })
    connection.on('error', (error) => this.#fail(error))
    return connection
  }

  async #greet(connection: Redis): Promise<void> {
    const level = this.#pattern.readLevel ?? 'ONE'
    const words = this.#isMesh ? ['MESH', 'CONSISTENCY', 'READ', level, 'WRITE', 'QUORUM'] : ['PING']
    await connection.call(words[0]!, ...words.slice(1)).catch((error) => this.#fail(error))
  }

  #clientOf(connection: Redis): Client {
    return {
      request: (name, ...words) => this.#measure(() => connection.call(name, ...words)),
      transaction: (...commands) => this.#measure(() => execute(connection, commands)),
    }
  }

  async #measure(send: () => Promise<unknown>): Promise<unknown> {
    const sentMs = performance.now()
    try {
      const answer = await send()
      if (performance.now() < this.#endMs) this.#replyCount++
      return answer
    } catch (error) {
      this.#fail(error as Error)
      // Without this pause, commands that fail immediately would starve the event loop.
      await new Promise((resolve) => setTimeout(resolve, BREATH_MS))
      return undefined
    } finally {
      this.#waitsMs.push(performance.now() - sentMs)
    }
  }

  #fail({ message }: Error): void {
    countError(this.#errors, message)
  }
}

async function execute(connection: Redis, commands: readonly Command[]): Promise<unknown> {
  const answers = await connection.multi(commands.map((command) => ['call', ...command])).exec()
  for (const [error] of answers ?? []) if (error !== null) throw error
  return answers
}
