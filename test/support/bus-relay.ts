/*
 * A man-in-the-middle proxy between real nodes. Each node advertises its relay's port, so all TCP and UDP traffic
 * between nodes passes through here and can be recorded or modified.
 */
import dgram from 'node:dgram'
import net from 'node:net'
import { freePort } from './child-server.ts'
import type { NodeLocation } from './mesh-processes.ts'

const HOST = '127.0.0.1'

/** Takes a TCP chunk or a datagram and returns what to forward instead. Each direction of a path gets its own instance. */
export type Interceptor = (bytes: Buffer, kind: 'tcp' | 'udp') => readonly Buffer[]

export class BusRelay {
  readonly #realPorts: readonly number[]
  readonly #newInterceptor: () => Interceptor
  /** Keyed by the node's real port. */
  readonly #udp = new Map<number, dgram.Socket>()
  readonly #servers: net.Server[] = []
  readonly #sockets = new Set<net.Socket>()

  private constructor(realPorts: readonly number[], newInterceptor: () => Interceptor) {
    this.#realPorts = realPorts
    this.#newInterceptor = newInterceptor
  }

  static async open(count: number, newInterceptor: () => Interceptor): Promise<BusRelay> {
    const ports: number[] = []
    while (ports.length < count) ports.push((await freePort()) + 10_000)
    return new BusRelay(ports, newInterceptor)
  }

  /** For `MeshProcesses.start`: the relay takes the usual bus port, and the node listens on another one. */
  readonly locationOf = (index: number): NodeLocation => ({
    host: HOST,
    launch: (command, argv) => {
      const port = Number(argv[argv.indexOf('--port') + 1]) + 10_000
      const realPort = this.#realPorts[index]!
      if (!this.#udp.has(realPort)) this.#listen(port, realPort)
      return [command, [...argv, '--bus-port', String(realPort), '--cluster-announce-bus-port', String(port)]]
    },
  })

  close(): void {
    for (const item of [...this.#udp.values(), ...this.#servers]) item.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #listen(port: number, realPort: number): void {
    const udp = dgram.createSocket('udp4').bind(port, HOST)
    const intercept = this.#newInterceptor()
    this.#udp.set(realPort, udp)
    udp.on('message', (bytes, from) => {
      for (const item of intercept(bytes, 'udp')) (this.#udp.get(from.port) ?? udp).send(item, realPort, HOST)
    })
    const server = net.createServer({ noDelay: true }, (inbound) => {
      const outbound = net.connect({ port: realPort, host: HOST, noDelay: true })
      this.#pipe(inbound, outbound)
      this.#pipe(outbound, inbound)
    })
    this.#servers.push(server.listen(port, HOST))
  }

  #pipe(from: net.Socket, to: net.Socket): void {
    const intercept = this.#newInterceptor()
    this.#sockets.add(from)
    from.on('data', (bytes: Buffer) => {
      for (const item of intercept(bytes, 'tcp')) to.write(item)
    })
    from.on('error', () => {})
    from.on('close', () => this.#sockets.delete(from) && to.end())
  }
}
