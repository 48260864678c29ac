/*
 * A pipelined client connection for open-loop workloads.
 *
 * Whatever happens to the node, each request completes exactly once: with a reply, or without one if the connection is
 * lost or times out. In that case the client reconnects.
 */
import net from 'node:net'
import { encodeRequest, type Reply, ReplyParser } from '../../support/reply.ts'

const RECONNECT_DELAY_MS = 200
const REPLY_TIMEOUT_MS = 20_000
/**
 * Stop sending once the oldest request has waited this long. It exceeds the peer request timeout, so that a node is not
 * skipped just because it is waiting for another.
 */
const LATE_MS = 5000
const IN_FLIGHT_MAX = 4000
const TIMEOUT_CHECK_MS = 100

export interface PendingRequest {
  readonly sentMs: number
  onReply(reply: Reply): void
  onNoReply(): void
}

export interface Endpoint {
  readonly host: string
  readonly port: number
}

export class PipelinedConnection {
  readonly #endpoint: Endpoint
  readonly #handshake: readonly string[]
  readonly #pending: PendingRequest[] = []
  readonly #timeoutTimer: NodeJS.Timeout
  #socket: net.Socket | undefined
  #isOpen = false
  #isStopped = false

  /** `handshake` is the first command on every connection and must succeed. */
  constructor(endpoint: Endpoint, handshake: readonly string[]) {
    this.#endpoint = endpoint
    this.#handshake = handshake
    this.#timeoutTimer = setInterval(() => this.#checkTimeout(), TIMEOUT_CHECK_MS)
    this.#dial()
  }

  get isUsable(): boolean {
    const oldest = this.#pending[0]
    const isLate = oldest !== undefined && performance.now() - oldest.sentMs > LATE_MS
    return this.#isOpen && !isLate && this.#pending.length < IN_FLIGHT_MAX
  }

  get inFlightCount(): number {
    return this.#pending.length
  }

  send(args: readonly string[], request: PendingRequest): void {
    this.#pending.push(request)
    this.#socket!.write(encodeRequest(args))
  }

  /** Writes all requests that `sendAll` sends with one system call. */
  batch(sendAll: () => void): void {
    this.#socket!.cork()
    sendAll()
    this.#socket!.uncork()
  }

  end(): void {
    this.#isStopped = true
    clearInterval(this.#timeoutTimer)
    this.#socket?.destroy()
  }

  #checkTimeout(): void {
    const oldest = this.#pending[0]
    if (oldest !== undefined && performance.now() - oldest.sentMs > REPLY_TIMEOUT_MS) this.#socket!.destroy()
  }

  #dial(): void {
    const socket = net.connect(this.#endpoint.port, this.#endpoint.host)
    socket.setNoDelay()
    const parser = new ReplyParser()
    this.#socket = socket
    socket.once('connect', () => this.#sendHandshake())
    socket.on('error', () => socket.destroy())
    socket.on('data', (chunk: Buffer) => {
      parser.feed(chunk)
      for (let reply = parser.next(); reply !== undefined; reply = parser.next()) {
        this.#pending.shift()!.onReply(reply)
      }
    })
    socket.once('close', () => {
      this.#isOpen = false
      for (const request of this.#pending.splice(0)) request.onNoReply()
      if (!this.#isStopped) setTimeout(() => this.#isStopped || this.#dial(), RECONNECT_DELAY_MS)
    })
  }

  #sendHandshake(): void {
    const socket = this.#socket!
    this.send(this.#handshake, {
      sentMs: performance.now(),
      onReply: ({ type }) => {
        if (type === 'error') socket.destroy()
        else this.#isOpen = true
      },
      onNoReply: () => {},
    })
  }
}
