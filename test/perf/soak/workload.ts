/*
 * A checked open-loop workload: clients send requests to all nodes at a constant rate, regardless of node
 * failures.
 *
 * The clock drives the rate, not the replies. Requests that cannot be sent are counted by reason and dropped. Clients
 * read and write at QUORUM, so the ledger can check every reply exactly.
 */
import type { Ledger, Request } from './ledger.ts'
import { type Endpoint, PipelinedConnection } from './pipelined-connection.ts'

const CONNECTIONS_PER_NODE = 4
const TICK_MS = 5
/** Maximum backlog that a delayed tick catches up on. */
const CATCH_UP_MS_MAX = 1000
const HANDSHAKE = ['MESH', 'CONSISTENCY', 'READ', 'quorum']
const FINAL_READ_TIMEOUT_MS = 60_000
const RETRY_MS = 100

/** Breaks down the planned requests into sent and unsent, by reason. */
export interface SendCounts {
  sent: number
  /** No node accepted the request: all connections were down, full or blocked. */
  unsentNoLine: number
  /** No key without a request in flight was found. */
  unsentNoKey: number
  /** The load generator itself fell behind. */
  unsentLate: number
}

export function plannedCount({ sent, unsentLate, unsentNoKey, unsentNoLine }: SendCounts): number {
  return sent + unsentLate + unsentNoKey + unsentNoLine
}

export class Workload {
  readonly ledger: Ledger
  readonly sending: SendCounts = { sent: 0, unsentNoLine: 0, unsentNoKey: 0, unsentLate: 0 }
  readonly #connections: readonly PipelinedConnection[]
  readonly #endpoints: readonly Endpoint[]
  readonly #perMs: number
  #timer: NodeJS.Timeout | undefined
  #sentUntilMs = 0
  #nextIndex = 0

  constructor(ledger: Ledger, endpoints: readonly Endpoint[], ratePerSecond: number) {
    this.ledger = ledger
    this.#endpoints = endpoints
    this.#perMs = ratePerSecond / 1000
    this.#connections = endpoints.flatMap((endpoint) => {
      return Array.from({ length: CONNECTIONS_PER_NODE }, () => new PipelinedConnection(endpoint, HANDSHAKE))
    })
  }

  start(): void {
    this.#sentUntilMs = performance.now()
    this.#timer = setInterval(() => this.#tick(), TICK_MS)
  }

  /** Stops sending; resolves when no request is in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    while (this.#connections.some(({ inFlightCount }) => inFlightCount > 0)) await pause(TICK_MS)
  }

  end(): void {
    clearInterval(this.#timer)
    for (const connection of this.#connections) connection.end()
  }

  /**
   * Reads every key through every node; returns the number of reads without a result. All nodes should be healthy by
   * then.
   */
  async readAll(): Promise<number> {
    const { unknownCount, refusedCount } = this.ledger
    let unread = -unknownCount - refusedCount
    for (const endpoint of this.#endpoints) unread += await this.#readAllAt(endpoint)
    return unread + this.ledger.unknownCount + this.ledger.refusedCount
  }

  async #readAllAt(endpoint: Endpoint): Promise<number> {
    const connection = new PipelinedConnection(endpoint, HANDSHAKE)
    const deadlineMs = performance.now() + FINAL_READ_TIMEOUT_MS
    let unsent = 0
    const now = (): number => performance.now()
    for (const request of this.ledger.readsOfAll(now)) {
      while (!connection.isUsable && now() < deadlineMs) await pause(TICK_MS)
      if (connection.isUsable) this.#request(connection, request)
      else unsent++
    }
    while (connection.inFlightCount > 0) await pause(RETRY_MS)
    connection.end()
    return unsent
  }

  #tick(): void {
    const { sending } = this
    const nowMs = performance.now()
    const missed = Math.floor((nowMs - this.#sentUntilMs - CATCH_UP_MS_MAX) * this.#perMs)
    if (missed > 0) {
      sending.unsentLate += missed
      this.#sentUntilMs += missed / this.#perMs
    }
    const count = Math.floor((nowMs - this.#sentUntilMs) * this.#perMs)
    this.#sentUntilMs += count / this.#perMs
    for (let i = 0; i < count; i++) {
      const connection = this.#pickConnection()
      const request = connection === undefined ? undefined : this.ledger.next(nowMs)
      if (connection === undefined) sending.unsentNoLine++
      else if (request === undefined) sending.unsentNoKey++
      else {
        sending.sent++
        this.#request(connection, request)
      }
    }
  }

  #request(connection: PipelinedConnection, request: Request): void {
    connection.send(request.operation.args, {
      sentMs: request.operation.invokedMs,
      onReply: (reply) => this.ledger.onReply(request, reply, performance.now()),
      onNoReply: () => this.ledger.onNoReply(request, performance.now()),
    })
  }

  #pickConnection(): PipelinedConnection | undefined {
    for (let tries = 0; tries < this.#connections.length; tries++) {
      const connection = this.#connections[this.#nextIndex++ % this.#connections.length]!
      if (connection.isUsable) return connection
    }
    return undefined
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
