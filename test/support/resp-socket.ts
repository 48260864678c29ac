/*
 * A raw RESP client for tests. It can send arbitrary bytes, and returns every reply with its type.
 *
 * It never throws on legal server behavior. A closed socket and a timeout are returned as pseudo-replies (CLOSED,
 * SILENCE), so that they can be compared between two servers too. Push messages are queued separately.
 */
import net from 'node:net'
import { type Argument, CLOSED, encodeRequest, type Reply, ReplyParser, SILENCE } from './reply.ts'

const DEADLINE_MS = 20_000

export class RespSocket {
  readonly pushes: Reply[] = []
  readonly replies: Reply[] = []
  isClosed = false
  /** Set when the bytes received were not RESP at all. */
  failure = ''
  private readonly socket: net.Socket
  private readonly parser = new ReplyParser()
  private waiting: (() => void) | undefined

  constructor(socket: net.Socket) {
    this.socket = socket
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => this.onData(chunk))
    socket.on('error', () => this.onClose())
    socket.on('close', () => this.onClose())
  }

  static connect(port: number, host = '127.0.0.1'): Promise<RespSocket> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ port, host })
      socket.once('error', reject)
      socket.once('connect', () => {
        socket.removeListener('error', reject)
        resolve(new RespSocket(socket))
      })
    })
  }

  private onData(chunk: Buffer): void {
    try {
      this.parser.feed(chunk)
      for (let reply = this.parser.next(); reply !== undefined; reply = this.parser.next()) {
        if (reply.type === 'push') this.pushes.push(reply)
        else this.replies.push(reply)
      }
    } catch (error) {
      this.failure = String(error)
      this.replies.push({ type: 'closed', value: this.failure })
      this.destroy()
    }
    this.wake()
  }

  private onClose(): void {
    this.isClosed = true
    this.wake()
  }

  private wake(): void {
    const waiting = this.waiting
    this.waiting = undefined
    waiting?.()
  }

  send(bytes: Buffer): void {
    if (!this.isClosed) this.socket.write(bytes)
  }

  /** Closes the sending side; the peer can still reply. */
  end(): void {
    this.socket.end()
  }

  command(...argv: Argument[]): void {
    this.send(encodeRequest(argv))
  }

  async call(...argv: Argument[]): Promise<Reply> {
    this.command(...argv)
    return this.next()
  }

  /** Returns the next reply, or CLOSED or SILENCE if none arrives. */
  async next(deadlineMs = DEADLINE_MS): Promise<Reply> {
    await this.until(() => this.replies.length > 0, deadlineMs)
    return this.replies.shift() ?? (this.isClosed ? CLOSED : SILENCE)
  }

  /** Waits for `count` replies and returns them; fewer if the peer closes or stops replying. */
  async take(count: number, deadlineMs = DEADLINE_MS): Promise<Reply[]> {
    await this.until(() => this.replies.length >= count, deadlineMs)
    return this.replies.splice(0, count)
  }

  /** Waits until `count` replies are buffered, without consuming them. */
  async waitForReplies(count: number, deadlineMs = DEADLINE_MS): Promise<void> {
    await this.until(() => this.replies.length >= count, deadlineMs)
  }

  async waitForPushes(count: number): Promise<void> {
    await this.until(() => this.pushes.length >= count, DEADLINE_MS)
  }

  async closed(deadlineMs = DEADLINE_MS): Promise<boolean> {
    await this.until(() => this.isClosed, deadlineMs)
    return this.isClosed
  }

  /** Waits until the condition holds, the peer closes, or no data has arrived for `deadlineMs`. */
  private async until(condition: () => boolean, deadlineMs: number): Promise<void> {
    while (!condition() && !this.isClosed) {
      const timedOut = await new Promise<boolean>((resolve) => {
        const timer = setTimeout(() => resolve(true), deadlineMs)
        this.waiting = () => {
          clearTimeout(timer)
          resolve(false)
        }
      })
      if (timedOut) return
    }
  }

  pauseReading(): void {
    this.socket.pause()
  }

  resumeReading(): void {
    this.socket.resume()
  }

  destroy(): void {
    this.isClosed = true
    this.socket.destroy()
  }
}
