/*
 * A client for multi-megabyte replies. It buffers chunks until the reply to a marker request arrives, then parses them
 * in one pass.
 *
 * The regular test client parses incrementally, which would dominate the timing of a reply with half a million
 * elements. Supports one request at a time.
 */
import net from 'node:net'
import { type Argument, encodeRequest, type Reply, ReplyParser } from '../../support/reply.ts'

const MARK = encodeRequest(['ECHO', 'end of the heavy answer'])
const ECHOED = Buffer.from('\r\nend of the heavy answer\r\n')
const DEADLINE_MS = 60_000

export class HeavyClient {
  readonly #socket: net.Socket

  private constructor(socket: net.Socket) {
    this.#socket = socket
  }

  static connect(port: number): Promise<HeavyClient> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ port, host: '127.0.0.1', noDelay: true })
      socket.once('error', reject)
      socket.once('connect', () => resolve(new HeavyClient(socket)))
    })
  }

  async call(...argv: Argument[]): Promise<Reply> {
    return this.callWith(argv)
  }

  /** For requests with too many arguments to pass them one by one. */
  async callWith(argv: readonly Argument[]): Promise<Reply> {
    const bytes = await this.#collect(Buffer.concat([encodeRequest(argv), MARK]))
    const parser = new ReplyParser()
    parser.feed(bytes)
    const reply = parser.next()
    if (reply === undefined) throw new Error(`no whole reply in ${bytes.length} bytes`)
    return reply
  }

  #collect(request: Buffer): Promise<Buffer> {
    const socket = this.#socket
    const chunks: Buffer[] = []
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('no answer in time')), DEADLINE_MS)
      const finish = (settle: () => void): void => {
        clearTimeout(timer)
        socket.removeAllListeners('data')
        socket.removeAllListeners('close')
        settle()
      }
      socket.on('close', () => finish(() => reject(new Error('closed instead of answered'))))
      socket.on('data', (chunk: Buffer) => {
        chunks.push(chunk)
        const tail = Buffer.concat(chunks.slice(-ECHOED.length)).subarray(-ECHOED.length)
        if (tail.equals(ECHOED)) finish(() => resolve(Buffer.concat(chunks)))
      })
      socket.write(request)
    })
  }

  destroy(): void {
    this.#socket.destroy()
  }
}
