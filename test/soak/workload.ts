/*
 * The soak test's open-loop workload: clients send requests to all nodes at a constant rate, regardless of node
 * failures.
 *
 * The clock drives the rate, not the replies. Requests that cannot be sent are counted by reason and dropped. Clients
 * read and write at QUORUM, so the ledger can check every reply exactly.
 */
import type { Ledger, Request } from './ledger.ts'
import { type Endpoint, Line } from './line.ts'

const LINES_EACH = 4
const TURN_MS = 5
/** Maximum backlog that a delayed tick catches up on. */
const ARREARS_MS_MAX = 1000
const GREETING = ['MESH', 'CONSISTENCY', 'READ', 'quorum']
const FINAL_MS = 60_000
const RETRY_MS = 100

/** Breaks down the planned requests into sent and unsent, by reason. */
export interface Sending {
  sent: number
  /** No node accepted the request: all connections were down, full or blocked. */
  unsentNoLine: number
  /** No key without a request in flight was found. */
  unsentNoKey: number
  /** The load generator itself fell behind. */
  unsentLate: number
}

export function wantedOf({ sent, unsentLate, unsentNoKey, unsentNoLine }: Sending): number {
  return sent + unsentLate + unsentNoKey + unsentNoLine
}

export class Workload {
  readonly ledger: Ledger
  readonly sending: Sending = { sent: 0, unsentNoLine: 0, unsentNoKey: 0, unsentLate: 0 }
  readonly #lines: readonly Line[]
  readonly #endpoints: readonly Endpoint[]
  readonly #perMs: number
  #turns: NodeJS.Timeout | undefined
  #sentUntilMs = 0
  #at = 0

  constructor(ledger: Ledger, endpoints: readonly Endpoint[], ratePerSecond: number) {
    this.ledger = ledger
    this.#endpoints = endpoints
    this.#perMs = ratePerSecond / 1000
    this.#lines = endpoints.flatMap((endpoint) => {
      return Array.from({ length: LINES_EACH }, () => new Line(endpoint, GREETING))
    })
  }

  start(): void {
    this.#sentUntilMs = performance.now()
    this.#turns = setInterval(() => this.#turn(), TURN_MS)
  }

  /** Stops sending; resolves when no request is in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#turns)
    while (this.#lines.some(({ underWayCount }) => underWayCount > 0)) await pause(TURN_MS)
  }

  end(): void {
    clearInterval(this.#turns)
    for (const line of this.#lines) line.end()
  }

  /**
   * Reads every key through every node; returns the number of reads without a result. All nodes should be healthy by
   * then.
   */
  async readAll(): Promise<number> {
    const { openCount, refusedCount } = this.ledger
    let unread = -openCount - refusedCount
    for (const endpoint of this.#endpoints) unread += await this.#readAllAt(endpoint)
    return unread + this.ledger.openCount + this.ledger.refusedCount
  }

  async #readAllAt(endpoint: Endpoint): Promise<number> {
    const line = new Line(endpoint, GREETING)
    const deadlineMs = performance.now() + FINAL_MS
    let unsent = 0
    const now = (): number => performance.now()
    for (const request of this.ledger.readsOfAll(now)) {
      while (!line.isUsable && now() < deadlineMs) await pause(TURN_MS)
      if (line.isUsable) this.#request(line, request)
      else unsent++
    }
    while (line.underWayCount > 0) await pause(RETRY_MS)
    line.end()
    return unsent
  }

  #turn(): void {
    const { sending } = this
    const nowMs = performance.now()
    const missed = Math.floor((nowMs - this.#sentUntilMs - ARREARS_MS_MAX) * this.#perMs)
    if (missed > 0) {
      sending.unsentLate += missed
      this.#sentUntilMs += missed / this.#perMs
    }
    const count = Math.floor((nowMs - this.#sentUntilMs) * this.#perMs)
    this.#sentUntilMs += count / this.#perMs
    for (let i = 0; i < count; i++) {
      const line = this.#usable()
      const request = line === undefined ? undefined : this.ledger.next(nowMs)
      if (line === undefined) sending.unsentNoLine++
      else if (request === undefined) sending.unsentNoKey++
      else {
        sending.sent++
        this.#request(line, request)
      }
    }
  }

  #request(line: Line, request: Request): void {
    line.send(request.operation.words, {
      sentMs: request.operation.invokedMs,
      onReply: (reply) => this.ledger.onReply(request, reply, performance.now()),
      onNoReply: () => this.ledger.onNoReply(request, performance.now()),
    })
  }

  #usable(): Line | undefined {
    for (let tries = 0; tries < this.#lines.length; tries++) {
      const line = this.#lines[this.#at++ % this.#lines.length]!
      if (line.isUsable) return line
    }
    return undefined
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
