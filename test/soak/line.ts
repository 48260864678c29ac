/*
 * Soak line: one connection of a workload: requests are pipelined, replies arrive in their order.
 *
 * Whatever happens to the node, each request ends exactly once: with a reply, or without one if the connection is
 * lost or silent for too long; then it connects again.
 */
import net from 'node:net'
import { encodeRequest, type Reply, ReplyParser } from '../support/reply.ts'

const DIAL_MS = 200
const SILENT_MS = 20_000
/**
 * After a late request no more are sent. The limit is longer than a node waits for another, so that a blocked node is
 * not given up.
 */
const LATE_MS = 5000
const UNDER_WAY_MAX = 4000
const LOOK_MS = 100

export interface Waiting {
  readonly sentMs: number
  onReply(reply: Reply): void
  onNoReply(): void
}

export class Line {
  readonly #host: string
  readonly #port: number
  readonly #greeting: readonly string[]
  readonly #waiting: Waiting[] = []
  readonly #looking: NodeJS.Timeout
  #socket: net.Socket | undefined
  #isOpen = false
  #isOver = false

  /** `greeting`: sent first on each connection; the reply must be OK. */
  constructor(host: string, port: number, greeting: readonly string[]) {
    this.#host = host
    this.#port = port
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
    const socket = net.connect({ host: this.#host, port: this.#port, noDelay: true })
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
