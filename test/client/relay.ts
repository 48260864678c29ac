/*
 * Relay: a TCP proxy between the SDK and a node, with which a test sees the requests, and drops or replaces replies.
 */
import { once } from 'node:events'
import net from 'node:net'
import type { TestContext } from 'node:test'

const FAULTY = /\*[^*]*faulty[^*]*/

/** The request runs, and the connection breaks (`cut`) or falls silent (`mute`). Or it does not run, and gets this error. */
type Fault = 'cut' | 'mute' | `-${string}`

export class Relay {
  port = 0
  #target = 0
  readonly chunks: string[] = []
  /** One for each of the next requests that name a key with `faulty` in it. */
  faults: Fault[] = []
  readonly #sockets: net.Socket[] = []
  readonly #server = net.createServer()

  static async to(context: TestContext, { port }: { port: number }): Promise<Relay> {
    const relay = new Relay()
    relay.#target = port
    relay.#server.on('connection', (client) => relay.#join(client, net.connect(relay.#target, '127.0.0.1')))
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening')
    relay.port = (relay.#server.address() as net.AddressInfo).port
    context.after(() => relay.close())
    return relay
  }

  /** How often the client has sent this word. */
  count(word: string): number {
    return this.chunks.join('').split(`\r\n${word}\r\n`).length - 1
  }

  /** The address of the relay now belongs to another node. */
  moveTo({ port }: { port: number }): void {
    this.#target = port
    for (const socket of this.#sockets) socket.destroy()
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  /** The node itself writes the error, so that the replies to a refresh of the ring keep their order. */
  #join(client: net.Socket, node: net.Socket): void {
    let isMute = false
    this.#sockets.push(client, node)
    client.on('error', () => {}).on('close', () => node.destroy())
    node.on('error', () => {}).on('close', () => client.destroy())
    node.on('data', (chunk) => isMute || client.write(chunk))
    client.on('data', (chunk) => {
      let text = chunk.toString('latin1')
      this.chunks.push(text)
      const fault = FAULTY.test(text) ? this.faults.shift() : undefined
      if (fault?.startsWith('-')) text = text.replace(FAULTY, `EVAL "return {err='${fault.slice(1)}'}" 0\r\n`)
      else if (fault !== undefined) isMute = true
      node.write(fault === 'cut' ? `${text}QUIT\r\n` : text, 'latin1')
    })
  }
}
