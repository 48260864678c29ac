/**
 * TCP transport for peer links.
 *
 * As with client connections, all sockets read into one shared buffer instead of allocating per read, and write through
 * a SocketWriter. Connect timeouts, silent peers and authentication are handled by the links. A `Wire` is one
 * connection. `guard` wraps callbacks so that an exception stops only the node, not its host process.
 */
import { Buffer } from 'node:buffer'
import net from 'node:net'
import type { Duplex } from 'node:stream'
import { joinAddress, splitAddress } from '../../gossip/index.ts'
import { SocketWriter, withView } from '../../resp/index.ts'
import { type Guard, unguarded } from '../runtime/assertion.ts'
import { RUNTIME } from '../runtime/engine.ts'
import { socketIo } from '../runtime/tuning/sockets.ts'
import type { AcceptWire, Address, Wire, WireCloseReason, WireEvents, Wires } from './wires.ts'

/** Maximum size of one read. */
const readBytes = 262144
const keepAliveMs = 15000
/** A closed socket that cannot flush its remaining bytes is destroyed after this time. */
const lingerMs = 1000

export interface ListenOptions {
  readonly hosts: readonly string[]
  /** 0 takes any free port, the same for all hosts. */
  readonly port: number
  readonly accept: AcceptWire
  /** Whether connections from this address are accepted at all. */
  mayEnter(remoteAddress: string): boolean
  /** Returns the bytes to send to a rejected peer, or undefined to close without a reply. */
  refusalFor(remote: string): Buffer | undefined
}

export interface Listening {
  readonly port: number
  /** Stops accepting connections. Existing ones stay open. */
  close(): void
}

/** Wraps a new socket, before any reads or writes, in TLS (tls-wires.ts). */
export interface Encryption {
  dial(socket: Duplex, events: WireEvents): Wire
  accept(socket: Duplex, accept: (wire: Wire) => WireEvents): void
}

class TcpWire implements Wire {
  readonly #socket: net.Socket
  readonly #writer: SocketWriter
  events: WireEvents | undefined
  #isClosed: boolean
  #closeReason: WireCloseReason

  constructor(socket: net.Socket, guard: Guard) {
    this.#socket = socket
    this.events = undefined
    this.#isClosed = false
    this.#closeReason = 'closed'
    const onWritten = guard(() => {
      if (!this.#isClosed) this.events?.onDrain()
    })
    this.#writer = new SocketWriter(socket, socketIo, onWritten)
    socket.on('error', (error) => {
      this.#closeReason = closeReasonOf(error)
    })
    const onClose = guard(() => {
      this.#isClosed = true
      this.events?.onClosed(this.#closeReason)
    })
    socket.on('close', onClose)
  }

  write(bytes: Buffer): boolean {
    return this.writePrefix(bytes, bytes.length)
  }

  writePrefix(bytes: Buffer, length: number): boolean {
    if (this.#isClosed) return false
    this.#writer.write(bytes, 0, length)
    return this.#writer.queuedBytes === 0 && !this.#socket.destroyed
  }

  close(): void {
    const socket = this.#socket
    if (this.#isClosed) return
    this.#isClosed = true
    if (socket.connecting) socket.destroy()
    else endSocket(socket, this.#writer)
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  onRead(chunk: Buffer, length: number): void {
    // After a read that fills the buffer, libuv reads the same socket again, up to 32 times.
    if (!this.#isClosed) this.events?.onBytes(chunk, length, length === readBytes)
  }
}

export class TcpWires implements Wires {
  /** All sockets read into this buffer; a listener copies the bytes it needs later. */
  readonly #chunk: Buffer
  readonly #sockets = new Set<net.Socket>()
  readonly #guard: Guard
  readonly #encryption: Encryption | undefined

  constructor(guard = unguarded, encryption?: Encryption) {
    this.#guard = guard
    this.#encryption = encryption
    this.#chunk = withView(Buffer.allocUnsafeSlow(encryption === undefined ? readBytes : 0))
  }

  dial(address: Address, events: WireEvents): Wire {
    const { host, port } = splitAddress(address)
    let wire: TcpWire | undefined
    const onRead = this.#guard((chunk: Buffer, length: number) => wire?.onRead(chunk, length))
    const readOptions = this.#readOptions(onRead)
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs, ...readOptions }
    // Node.js throws on an invalid port. Report it as an ordinary closed connection instead.
    const isPort = port >= 1 && port <= 65535
    const socket = this.#track(isPort ? net.connect({ ...options, host, port }) : new net.Socket().destroy())
    if (this.#encryption !== undefined) return this.#encryption.dial(socket, events)
    wire = new TcpWire(socket, this.#guard)
    wire.events = events
    if (readOptions.onread === undefined) socketIo.read(socket, this.#chunk, onRead)
    socket.on(
      'connect',
      this.#guard(() => events.onOpen()),
    )
    return wire
  }

  async listen(options: ListenOptions): Promise<Listening> {
    const servers: net.Server[] = []
    const close = () => {
      for (const server of servers) server.close()
    }
    let { port } = options
    try {
      for (const host of options.hosts) {
        const server = net.createServer(
          this.#guard((socket: net.Socket) => this.#onAccepted(socket, options)),
        )
        servers.push(server)
        port = await listening(server, host, port)
        // A failed accept must not end the process. The peer dials again.
        server.on('error', () => {})
      }
    } catch (error) {
      close()
      throw error
    }
    return { port, close }
  }

  /** Destroys all sockets immediately, as a process exit would. */
  async destroy(): Promise<void> {
    const closed = (socket: net.Socket) => new Promise((resolve) => socket.destroy().once('close', resolve))
    await Promise.all([...this.#sockets].map(closed))
  }

  #track(socket: net.Socket): net.Socket {
    this.#sockets.add(socket)
    return socket.once('close', () => this.#sockets.delete(socket))
  }

  #onAccepted(socket: net.Socket, options: ListenOptions): void {
    this.#track(socket)
    const { remoteAddress, remotePort } = socket
    // A peer that has already disconnected has no address any more.
    if (remoteAddress === undefined) return void socket.destroy()
    const remote = joinAddress(remoteAddress, remotePort!)
    if (!options.mayEnter(remoteAddress)) {
      const refusal = options.refusalFor(remote)
      if (refusal === undefined) return void socket.destroy()
      socket.on('error', () => {}).write(refusal)
      return endSocket(socket.resume())
    }
    socket.setNoDelay(true)
    socket.setKeepAlive(true, keepAliveMs)
    if (this.#encryption !== undefined)
      return this.#encryption.accept(socket, (encrypted) => options.accept(encrypted, remote))
    const wire = new TcpWire(socket, this.#guard)
    socketIo.read(
      socket,
      this.#chunk,
      this.#guard((bytes: Buffer, length: number) => wire.onRead(bytes, length)),
    )
    wire.events = options.accept(wire, remote)
  }

  /** TLS reads its sockets itself. Only Node.js is trusted with `onread`: Bun calls back without filling the buffer. */
  #readOptions(onRead: (chunk: Buffer, length: number) => void): { onread?: net.OnReadOpts } {
    if (this.#encryption !== undefined || RUNTIME !== 'Node.js') return {}
    const buffer = this.#chunk
    const callback = (length: number): boolean => {
      onRead(buffer, length)
      return true
    }
    return { onread: { buffer, callback } }
  }
}

export function endSocket(socket: Duplex, writer: { end(): void } = socket): void {
  writer.end()
  const timer = setTimeout(() => socket.destroy(), lingerMs).unref()
  socket.once('close', () => clearTimeout(timer))
}

function listening(server: net.Server, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host, port }, () => {
      server.removeListener('error', reject)
      resolve((server.address() as net.AddressInfo).port)
    })
  })
}

export function closeReasonOf(error: unknown): WireCloseReason {
  switch ((error as NodeJS.ErrnoException).code) {
    case 'ECONNREFUSED':
      return 'refused'
    case 'ECONNRESET':
    case 'EPIPE':
      return 'reset'
    case 'ETIMEDOUT':
    case 'EHOSTUNREACH':
    case 'ENETUNREACH':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return 'unreachable'
    default:
      return 'closed'
  }
}
