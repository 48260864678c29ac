/*
 * One ioredis connection, with replies in the form that the simulator's checker takes.
 *
 * By default, ioredis reconnects and sends unanswered requests again. A transaction could then run twice, or without
 * its WATCH and its consistency levels, and the checker would blame the mesh. Here a connection is never reopened.
 */
import { Redis, ReplyError } from 'ioredis'
import { commandsOf } from '../simulation/checkers/request.ts'
import type { Request } from '../simulation/workloads/workload.ts'
import { CLOSED, type Reply, SILENCE } from '../support/reply.ts'

/** Above the 8 s that docs/consistency.md recommends, so that a running node can report the outcome first. */
const TIMEOUT_MS = 10_000

export class Connection {
  readonly #redis: Redis
  #hasGivenUp = false

  private constructor(host: string, port: number) {
    this.#redis = new Redis({
      host,
      port,
      lazyConnect: true,
      retryStrategy: null,
      // A handoff to another node would replace the connection too.
      maintNotifications: 'disabled',
      autoResendUnfulfilledCommands: false,
      enableOfflineQueue: false,
      // The check would wait inside ioredis while a node loads its disk. The caller retries instead.
      enableReadyCheck: false,
      // When the client gives up, the socket must close at once, even if the node is paused.
      disconnectTimeout: 0,
    })
    // Each error also rejects the pending requests.
    this.#redis.on('error', () => {})
  }

  /** Returns undefined unless the node accepts the connection and each request of `setup`. */
  static async open(host: string, port: number, setup: readonly Request[]): Promise<Connection | undefined> {
    const connection = new Connection(host, port)
    const redis = connection.#redis
    try {
      await connection.#withTimeout(redis.connect())
      for (const [name, ...args] of setup) await connection.#withTimeout(redis.call(name!, ...args))
      return connection
    } catch {
      connection.close()
      return undefined
    }
  }

  get isOpen(): boolean {
    return !this.#hasGivenUp && this.#redis.status === 'ready'
  }

  /** Without a reply, returns CLOSED if the other side has closed the connection, and SILENCE if this side has. */
  async send(request: Request): Promise<Reply> {
    const calls = commandsOf(request).map(([name, ...args]) =>
      this.#redis.call(name!, ...args).catch((error: unknown) => error),
    )
    // Only the last reply of a MULTI matters. If a command is not queued, EXEC fails.
    const result = await this.#withTimeout(calls.at(-1)!)
    if (result instanceof Error && !(result instanceof ReplyError)) return this.#hasGivenUp ? SILENCE : CLOSED
    return result === null && request[0] === 'MULTI' ? { type: 'nil-array', value: '' } : replyOf(result)
  }

  close(): void {
    this.#hasGivenUp = true
    this.#redis.disconnect()
  }

  async #withTimeout<Result>(pending: Promise<Result>): Promise<Result> {
    const timer = setTimeout(() => this.close(), TIMEOUT_MS)
    try {
      return await pending
    } finally {
      clearTimeout(timer)
    }
  }
}

function replyOf(result: unknown): Reply {
  if (result === null) return { type: 'nil', value: '' }
  if (Array.isArray(result)) return { type: 'array', value: result.map(replyOf) }
  if (result instanceof Error) return { type: 'error', value: result.message }
  return { type: typeof result === 'number' ? 'integer' : 'bulk', value: String(result) }
}
