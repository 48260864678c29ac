/*
 * A pipelined client connection for the soak workload.
 *
 * Whatever happens to the node, each request completes exactly once: with a reply, or without one if the connection is
 * lost or times out. In that case the client reconnects.
 */
import net from 'node:net'
import tls from 'node:tls'
import { encodeRequest, type Reply, ReplyParser } from '../support/reply.ts'

const DIAL_MS = 200
const SILENT_MS = 20_000
/**
 * Stop sending once the oldest request has waited this long. It exceeds the peer request timeout, so that a node is not
 * skipped just because it is waiting for another.
 */
const LATE_MS = 5000
const UNDER_WAY_MAX = 4000
const LOOK_MS = 100

export interface Waiting {
  readonly sentMs: number
  onReply(reply: Reply): void
  onNoReply(): void
}

export interface Endpoint {
  readonly host: string
  readonly port: number
  /** If it is set, the connection uses TLS. */
  readonly secureContext?: tls.SecureContext
}

export class Line {
  readonly #endpoint: Endpoint
  readonly #greeting: readonly string[]
  readonly #waiting: Waiting[] = []
  readonly #looking: NodeJS.Timeout
  #socket: net.Socket | undefined
  #isOpen = false
  #isOver = false

  /** `handshake` is the first command on every connection and must succeed. */
  constructor(endpoint: Endpoint, greeting: readonly string[]) {
    this.#endpoint = endpoint
    this.#greeting = greeting
    this.#looking = setInterval(() => this.#look(), LOOK_MS)
    this.#dial()
  }

  get isUsable(): boolean {
    const oldest = this.#waiting[0]
    const isLate = oldest !== undefined && performance.now() - oldest.sentMs > LATE_MS
    return this.#isOpen && !isLate && this.#waiting.length < UNDER_WAY_MAX
  }

  get underWayCount(): number {
    return this.#waiting.length
  }

  send(words: readonly string[], waiting: Waiting): void {
    this.#waiting.push(waiting)
    this.#socket!.write(encodeRequest(words))
  }

  end(): void {
    this.#isOver = true
    clearInterval(this.#looking)
    this.#socket?.destroy()
  }

  #look(): void {
    const oldest = this.#waiting[0]
    if (oldest !== undefined && performance.now() - oldest.sentMs > SILENT_MS) this.#socket!.destroy()
  }

  #dial(): void {
    const { host, port, secureContext } = this.#endpoint
    const socket: net.Socket = secureContext
      ? tls.connect({ host, port, secureContext })
      : net.connect(port, host)
    socket.setNoDelay()
    const parser = new ReplyParser()
    this.#socket = socket
    socket.once('connect', () => this.#greet())
    socket.on('error', () => socket.destroy())
    socket.on('data', (chunk: Buffer) => {
      parser.feed(chunk)
      for (let reply = parser.next(); reply !== undefined; reply = parser.next()) {
        this.#waiting.shift()!.onReply(reply)
      }
    })
    socket.once('close', () => {
      this.#isOpen = false
      for (const waiting of this.#waiting.splice(0)) waiting.onNoReply()
      if (!this.#isOver) setTimeout(() => this.#isOver || this.#dial(), DIAL_MS)
    })
  }

  #greet(): void {
    const socket = this.#socket!
    this.send(this.#greeting, {
      sentMs: performance.now(),
      onReply: ({ type }) => {
        if (type === 'error') socket.destroy()
        else this.#isOpen = true
      },
      onNoReply: () => {},
    })
  }
}
