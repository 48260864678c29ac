/**
 * The RESP listener. Creates a Connection for each socket and limits the impact one client can have on others.
 * Connections take turns, each running a bounded batch of requests.
 *
 * Each chunk costs one clock read and one try/catch. Output is flushed once per event loop iteration, because a write
 * between two reads wakes the client immediately and costs twice as much. Only a client that is alone is answered at once.
 * A single sweep every 500 ms checks all timeouts, avoiding per-socket timers. An exception closes only the affected
 * connection, and an accept error closes none.
 */

import { Buffer } from 'node:buffer'
import { unlinkSync } from 'node:fs'
import net from 'node:net'
import { Args } from './args.ts'
import { withView } from './bytes.ts'
import { ClientMemory } from './client-memory.ts'
import { type CloseReason, Connection, type ConnectionContext, type ConnectionHandler } from './connection.ts'
import { type ConnectionLimits, type ConnectionStats, defaultConnectionLimits } from './limits.ts'
import { RequestScan } from './request-scan.ts'
import { slabsForClients } from './slab-pool.ts'
import { type SocketIo, standardSocketIo } from './socket-io.ts'
import { type ClientSink, type SocketEvents, SocketSink } from './socket-sink.ts'
import { isTlsHello, type TlsClient, TlsSink } from './tls-sink.ts'
import { TurnQueue } from './turn-queue.ts'

export interface ServerLimits extends ConnectionLimits {
  clientsMax: number
  backlogMax: number
  /** 0 turns TCP keep-alive off. */
  tcpKeepAliveSeconds: number
}

export function defaultServerLimits(): ServerLimits {
  return { ...defaultConnectionLimits(), clientsMax: 10000, backlogMax: 511, tcpKeepAliveSeconds: 300 }
}

export interface ServerOptions {
  hosts: readonly string[]
  /** 0 takes any free port, the same for all hosts. */
  port: number
  limits: ServerLimits
  stats: ConnectionStats
  /** Limits the memory of all clients together. By default, there is no limit. */
  memory?: ClientMemory
  clock: { nowMs(): number }
  socketIo?: SocketIo
  onConnection(connection: Connection): ConnectionHandler
  /**
   * Whether the application has scheduled work for the end of this event loop iteration, such as telling other servers of a request.
   * No reply then overtakes that work, not even that of a lone client.
   */
  hasDeferredWork?(): boolean
  /** Called around the handling of each chunk that a client has sent. */
  onInputStart?(): void
  onInputEnd?(): void
  /** Allocates connection ids, for listeners that share an id space. */
  nextId?(): number
  /** The error text for a rejected client ('DENIED ...'), or undefined to accept it. */
  accept?(remoteAddress: string): string | undefined
  /** Called before closing a client that started a TLS handshake on the plaintext port. */
  onTlsHello?(remoteAddress: string): void
  /** Errors that are not sent to a client as a reply. */
  onError?(what: string, error: unknown): void
  /** Wraps the callbacks of sockets and timers. Without it, an error outside of a request is uncaught. */
  guard?<A = void, B = void, C = void>(run: (a: A, b: B, c: C) => void): (a: A, b: B, c: C) => void
}

export interface RunningServer {
  readonly port: number
  readonly connections: ReadonlyMap<number, Connection>
  /** Also listens on a Unix socket. Its clients are on this machine, so `accept` is not called for them. */
  listenOnPath(path: string): Promise<void>
  /** Takes over a client that completed its TLS handshake on another port. */
  adopt(client: TlsClient): void
  /** Sends output written outside of requests now, instead of at the end of this event loop iteration. */
  flush(): void
  /** Stops accepting, sends all pending replies, and disconnects remaining clients after `graceMs`. With 0 nothing is sent. */
  close(graceMs?: number): Promise<void>
}

/** Maximum size of one read; the kernel's socket buffers are about this large. */
const readBytes = 65536
/** How long output waits for the other replies of a pipeline. */
const CORK_MS = 1
/** A closed client that retains more memory than this does not become the `keptClient`. */
const KEPT_CLIENT_BYTES_MAX = 64 * 1024
const tickMs = 500
const refusalLingerMs = 1000
const refusedMax = 1000
/**
 * Maximum number of clients per tick for which keep-alive is enabled. A burst of connections is spread over several
 * ticks.
 */
const keptAlivePerTick = 500

export async function startServer(options: ServerOptions): Promise<RunningServer> {
  const listener = new Listener(options)
  try {
    await listener.listen()
  } catch (error) {
    await listener.close(0)
    throw error
  }
  return listener
}

function stopListening(server: net.Server): void {
  const address = server.address()
  server.close()
  try {
    // Bun leaves the file of a Unix socket behind.
    if (typeof address === 'string') unlinkSync(address)
  } catch {
    // Other runtimes have removed it already.
  }
}

class Listener implements RunningServer {
  port: number
  readonly connections: Map<number, Connection>
  /**
   * A closed client, which is never read. If a full collection finds no client's objects, V8 frees their hidden classes and discards all
   * optimized code that handles requests.
   */
  keptClient: ClientSink | undefined
  readonly #options: ServerOptions
  readonly #io: SocketIo
  readonly #context: ConnectionContext
  readonly #turns: TurnQueue<Connection>
  readonly #sinks: Set<ClientSink>
  /** Clients that had not authenticated when they connected, oldest first. */
  readonly #unauthenticated: Set<Connection>
  readonly #refused: Map<ClientSink, number>
  readonly #servers: net.Server[]
  /** All sockets read into this buffer; at the end of its chunk a connection copies the unparsed bytes. */
  readonly #chunk: Buffer
  /** Runs while any client is connected. */
  #ticker: NodeJS.Timeout | undefined
  #nextId: number
  readonly #events: SocketEvents
  readonly #tick: () => void
  /** One resolver per pending `close` call. A later call may shorten the grace period. */
  readonly #onEmpty: (() => void)[]

  constructor(options: ServerOptions) {
    this.port = options.port
    this.connections = new Map()
    this.#options = options
    this.#io = options.socketIo ?? standardSocketIo
    const { guard = (run) => run } = options
    const onImmediate = guard(() => this.#onImmediate())
    const onCorkTimeout = guard(() => this.#turns.onCorkTimeout())
    this.#turns = new TurnQueue(
      () => setImmediate(onImmediate),
      () => setTimeout(onCorkTimeout, CORK_MS),
    )
    this.#tick = guard(() => this.#onTick())
    this.#events = {
      onRead: guard((sink, chunk, length) => {
        const { connection } = sink
        if (connection === undefined) return
        if (connection.bytesIn !== 0 || !isTlsHello(chunk.subarray(0, length)))
          return this.#onData(connection, chunk, length)
        // The parser would wait for the end of an inline request, and the client for the handshake.
        options.onTlsHello?.(sink.socket.remoteAddress ?? '')
        connection.destroy('error')
      }),
      onWritten: guard(({ connection, queuedBytes }) => {
        if (connection?.hasUnsent) connection.onDrain(queuedBytes)
      }),
      onEnd: guard(({ connection }) => connection?.onEnd()),
      onClosed: guard((sink, hadError) => {
        if (sink.connection === undefined) this.#refused.delete(sink)
        else this.#onClose(sink, sink.connection, hadError ? 'error' : 'client')
      }),
    }
    this.#context = {
      args: new Args(),
      scan: new RequestScan(),
      slabs: slabsForClients(),
      limits: options.limits,
      stats: options.stats,
      memory: options.memory ?? new ClientMemory(),
      turns: this.#turns,
      clock: options.clock,
      hasDeferredWork: options.hasDeferredWork,
    }
    this.#sinks = new Set()
    this.#unauthenticated = new Set()
    this.#refused = new Map()
    this.#servers = []
    this.#chunk = withView(Buffer.allocUnsafeSlow(readBytes))
    this.#ticker = undefined
    this.#nextId = 1
    this.#onEmpty = []
  }

  async listen(): Promise<void> {
    for (const host of this.#options.hosts) {
      const server = await this.#listenOn({ host, port: this.port })
      this.port = (server.address() as net.AddressInfo).port
    }
  }

  async listenOnPath(path: string): Promise<void> {
    await this.#listenOn({ path })
  }

  async #listenOn(address: net.ListenOptions): Promise<net.Server> {
    // Replies are written as latin1, one character per byte.
    const socketPath = address.path && Buffer.from(address.path).toString('latin1')
    const server = net.createServer({ allowHalfOpen: true }, (socket) =>
      this.#onAccepted(new SocketSink(socket, this.#io, this.#chunk, this.#events, socketPath)),
    )
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ ...address, backlog: this.#options.limits.backlogMax }, () => {
        server.removeListener('error', reject)
        resolve()
      })
    })
    server.on('error', (error) => {
      this.#options.onError?.('accept', error)
    })
    this.#servers.push(server)
    return server
  }

  adopt(client: TlsClient): void {
    this.#onAccepted(new TlsSink(client, this.#io, this.#chunk, this.#events))
  }

  flush(): void {
    this.#turns.flush()
  }

  async close(graceMs = 1000): Promise<void> {
    for (const server of this.#servers) stopListening(server)
    this.#servers.length = 0
    for (const sink of this.#refused.keys()) sink.destroy()
    if (graceMs === 0) for (const sink of this.#sinks) sink.destroy()
    else for (const connection of this.connections.values()) connection.closeAfterFlush()
    if (this.#sinks.size > 0) {
      const timer = setTimeout(() => {
        for (const sink of this.#sinks) sink.socket.destroy()
      }, graceMs)
      await new Promise<void>((resolve) => {
        this.#onEmpty.push(resolve)
      })
      clearTimeout(timer)
    }
    clearInterval(this.#ticker)
  }

  #onAccepted(sink: ClientSink): void {
    const { limits, stats } = this.#options
    const accept = sink.socketPath === undefined ? this.#options.accept : undefined
    stats.connectionsReceived++
    this.#ticker ??= setInterval(this.#tick, tickMs).unref()
    const refusal =
      this.connections.size >= limits.clientsMax && !this.#evictUnauthenticated()
        ? 'ERR max number of clients reached'
        : accept?.(sink.socket.remoteAddress ?? '')
    if (refusal !== undefined) this.#refuse(sink, refusal)
    else this.#createConnection(sink)
  }

  #createConnection(sink: ClientSink): void {
    const { clock, onConnection, onError } = this.#options
    try {
      const id = this.#options.nextId?.() ?? this.#nextId++
      const connection = new Connection(id, this.#context, sink, clock.nowMs(), onConnection)
      sink.connection = connection
      this.connections.set(connection.id, connection)
      this.#sinks.add(sink)
      this.#turns.noteSender(connection)
      if (!connection.handler.isAuthenticated) this.#unauthenticated.add(connection)
    } catch (error) {
      onError?.('connection', error)
      sink.destroy()
    }
  }

  /**
   * Closes the oldest unauthenticated client, which has had the most time to authenticate. Returns false if there is
   * none.
   */
  #evictUnauthenticated(): boolean {
    for (const connection of this.#unauthenticated) {
      this.#unauthenticated.delete(connection)
      if (connection.isClosed || connection.handler.isAuthenticated) continue
      this.#options.stats.slowRequestDisconnections++
      connection.destroy('slow-request')
      return true
    }
    return false
  }

  /** Sends the error and closes. The socket lingers briefly so that a TCP reset does not discard the message. */
  #refuse(sink: ClientSink, text: string): void {
    this.#options.stats.connectionsRejected++
    if (this.#refused.size >= refusedMax) {
      sink.destroy()
      return
    }
    this.#refused.set(sink, this.#options.clock.nowMs() + refusalLingerMs)
    sink.socket.end(`-${text}\r\n`, 'latin1')
  }

  #onData(connection: Connection, chunk: Buffer, length: number): void {
    this.#options.onInputStart?.()
    try {
      connection.onChunk(chunk, this.#options.clock.nowMs(), length, this.#turns.noteSender(connection))
    } catch (error) {
      this.#onFault(connection, error)
    }
    this.#options.onInputEnd?.()
  }

  #onImmediate(): void {
    const connection = this.#turns.onWake()
    if (connection !== undefined) {
      try {
        connection.onTurn(this.#options.clock.nowMs())
      } catch (error) {
        this.#onFault(connection, error)
      }
    }
    this.#turns.flush()
  }

  #onClose(sink: ClientSink, connection: Connection, reason: CloseReason): void {
    this.connections.delete(connection.id)
    this.#sinks.delete(sink)
    this.#unauthenticated.delete(connection)
    try {
      connection.onClosed(reason)
    } catch (error) {
      this.#options.onError?.('close', error)
    }
    if (connection.retainedBytes <= KEPT_CLIENT_BYTES_MAX) this.keptClient = sink
    if (this.#sinks.size === 0) for (const resolve of this.#onEmpty.splice(0)) resolve()
    this.#turns.flush()
  }

  #onFault(connection: Connection, error: unknown): void {
    this.#options.onError?.('request', error)
    connection.onFault()
  }

  #onTick(): void {
    const nowMs = this.#options.clock.nowMs()
    this.#keepAlive()
    for (const sink of this.#sinks) {
      const connection = sink.connection!
      if (connection.hasUnsent) connection.onDrain(sink.queuedBytes)
      connection.onTick(nowMs)
    }
    for (const [sink, untilMs] of this.#refused) {
      if (nowMs > untilMs) sink.destroy()
    }
    if (this.#sinks.size > 0 || this.#refused.size > 0) return
    clearInterval(this.#ticker)
    this.#ticker = undefined
  }

  /**
   * Enables keep-alive at the tick, not at connect: clients with a single request have left by then, and save four system
   * calls.
   */
  #keepAlive(): void {
    const { tcpKeepAliveSeconds } = this.#options.limits
    if (tcpKeepAliveSeconds === 0) return
    let count = 0
    for (const sink of this.#sinks) {
      if (sink.isKeptAlive) continue
      sink.keepAlive(tcpKeepAliveSeconds)
      if (++count === keptAlivePerTick) break
    }
  }
}
