/**
 * Listens on the HTTP port and enforces the resource limits shared by all connections.
 *
 * Unauthenticated connections have their own limit. When it is reached, an idle one is evicted to admit a new one, so
 * health checks and clients with a token can still connect.
 *
 * `guard` wraps callbacks so that an exception stops only the node, not its host process.
 */
import { Buffer } from 'node:buffer'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'
import {
  type ClientSink,
  isTlsHello,
  type SocketEvents,
  SocketSink,
  type TlsClient,
  TlsSink,
} from '../../resp/index.ts'
import { type OnRefused, TLS_ON_PLAINTEXT_PORT, tlsRefusals } from '../runtime/log/tls-refusals.ts'
import type { TimerGroup } from '../runtime/scheduling/timers.ts'
import { socketIo } from '../runtime/tuning/sockets.ts'
import { ConnectionLimiter } from '../transport/connection-limiter.ts'
import { CredentialShares } from '../transport/credential-shares.ts'
import { isOwnAddress } from '../transport/own-addresses.ts'
import { Compression } from './compression.ts'
import { HttpRouter } from './http-router.ts'
import { HttpConnection, type HttpConnectionContext } from './protocol/http-connection.ts'
import type { HttpLimits } from './protocol/limits.ts'
import { CommandBatch } from './rest/command-batch.ts'
import { SharedTexts } from './rest/event-streams.ts'
import { RestSession, UnsentReplies } from './rest/rest-session.ts'
import type { HttpContext } from './route.ts'

const READ_BYTES = 65_536
const TICK_MS = 500
const CLOSE_GRACE_MS = 5000

export class HttpAdapter {
  port = 0
  readonly limiter: ConnectionLimiter<HttpConnection>
  readonly connectionContext: HttpConnectionContext
  readonly #context: HttpContext
  readonly #timers: TimerGroup
  readonly #batch: CommandBatch
  readonly #held: UnsentReplies
  readonly #texts: SharedTexts
  readonly #onRefused: OnRefused
  readonly #servers: Server[] = []
  readonly #connections = new Set<HttpConnection>()
  /** Authenticated connections, with the user of their first request. Each token has its own user. */
  readonly #clients = new Map<HttpConnection, string>()
  readonly #shares = new CredentialShares()
  /** All sockets read into this buffer. */
  readonly #chunk = Buffer.allocUnsafeSlow(READ_BYTES)
  /** Runs while there is a connection. */
  #ticker: NodeJS.Timeout | undefined
  #onEmpty: (() => void)[] = []

  constructor(
    context: HttpContext,
    limits: HttpLimits,
    timers: TimerGroup,
    onError: (error: unknown) => void,
  ) {
    this.#timers = timers
    this.#context = context
    const { log, memory, ports } = context.node.state
    this.#onRefused = tlsRefusals(log, 'http-port', () => ports.wallMs())
    this.#batch = new CommandBatch(context.node.table)
    this.#held = new UnsentReplies(limits.repliesBytesMax)
    this.#texts = new SharedTexts(timers.soon)
    memory.scale(this.#held, 'bytesMax', 1 / 4)
    this.limiter = new ConnectionLimiter(
      limits.connections,
      (connection) => !connection.isServing,
      (connection) => connection.destroy(),
    )
    const compression = new Compression(context.node.state.config, timers.guard)
    this.connectionContext = {
      limits,
      memory: memory.clients,
      responses: new Map(),
      date: '',
      isDraining: false,
      bodiesBytes: 0,
      unreadBytes: 0,
      onOutputFull: () => this.#dropSlowestReader(),
      onBodiesFull: (bytes) => this.#abortLargestBlocked(bytes),
      compress: (response, head, send) => compression.compress(response, head, send),
      onError,
      soon: timers.soon,
    }
  }

  /** Port 0 picks a free port, the same one for all hosts. */
  async listen(hosts: readonly string[], port: number): Promise<void> {
    this.port = port
    try {
      for (const host of hosts) {
        const server = createServer({ allowHalfOpen: true }, (socket) =>
          this.#onAccepted((events) => new SocketSink(socket, socketIo, this.#chunk, events)),
        )
        server.listen({ host, port: this.port, backlog: this.limiter.limits.countMax })
        await once(server, 'listening')
        this.#servers.push(server.on('error', this.connectionContext.onError))
        this.port = (server.address() as AddressInfo).port
      }
    } catch (error) {
      await this.close()
      throw error
    }
  }

  /** Serves a client of the HTTPS port. */
  adopt(client: TlsClient): void {
    const needsCertificate = this.#context.node.state.config.text('tls-auth-clients') === 'yes'
    this.#onAccepted(
      (events) => new TlsSink(client, socketIo, this.#chunk, events),
      needsCertificate && client.certificateName === undefined,
    )
  }

  /** Waits up to `graceMs` for in-flight requests to complete. */
  async close(graceMs = CLOSE_GRACE_MS): Promise<void> {
    this.connectionContext.isDraining = true
    for (const server of this.#servers.splice(0)) server.close()
    if (this.#connections.size === 0) return
    for (const connection of this.#connections) {
      if (graceMs === 0) connection.destroy()
      else connection.onShutdown()
    }
    const timer = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy()
    }, graceMs)
    await new Promise<void>((resolve) => this.#onEmpty.push(resolve))
    clearTimeout(timer)
  }

  #onAccepted(open: (events: SocketEvents) => ClientSink, lacksCertificate = false): void {
    const { guard } = this.#timers
    let isNew = true
    const sink = open({
      onRead: guard((_sink, bytes, length) => {
        const chunk = bytes.subarray(0, length)
        if (isNew && isTlsHello(chunk)) this.#onRefused(remoteAddress, TLS_ON_PLAINTEXT_PORT)
        isNew = false
        connection.onChunk(chunk)
      }),
      onWritten: guard(({ queuedBytes }) => connection.onDrain(queuedBytes)),
      onEnd: guard<ClientSink>(() => connection.onEnd()),
      onClosed: () => this.#onClosed(connection),
    })
    const remoteAddress = sink.socket.remoteAddress ?? ''
    const isFromThisMachine = isOwnAddress(remoteAddress)
    const rest = new RestSession(this.#context, sink, this.#batch, this.#held, this.#texts)
    const router = new HttpRouter(this.#context, rest, ({ user }) => this.#admit(connection, sink, user.name))
    const connection: HttpConnection = new HttpConnection(
      this.connectionContext,
      sink,
      { remoteAddress, isFromThisMachine, certificateName: sink.certificateName ?? '', lacksCertificate },
      router,
    )
    rest.account = connection.account
    if (this.#connections.size === 0) {
      this.#onTick()
      const tick = guard(() => this.#onTick())
      this.#ticker = setInterval(tick, TICK_MS).unref()
    }
    this.#connections.add(connection)
    if (this.limiter.tryAdmit(remoteAddress, () => isFromThisMachine))
      this.limiter.add(connection, remoteAddress)
    else connection.destroy()
  }

  /** Registers a connection that has authenticated. Returns false if the user has used up its share of `maxclients`. */
  #admit(connection: HttpConnection, sink: ClientSink, userName: string): boolean {
    if (this.#clients.has(connection)) return true
    const { clientsMax, tcpKeepAliveSeconds } = this.#context.node.serverLimits
    if (!this.#shares.tryAcquire(userName, clientsMax)) return false
    // A blocked command has no timeout, so only TCP can notice that its client is gone.
    if (tcpKeepAliveSeconds > 0) sink.keepAlive(tcpKeepAliveSeconds)
    this.limiter.remove(connection)
    this.#clients.set(connection, userName)
    return true
  }

  #onTick(): void {
    this.connectionContext.date = new Date().toUTCString()
    for (const connection of this.#connections) connection.onTick(TICK_MS)
  }

  /**
   * Frees `bytes` of the body budget by aborting the largest blocked requests. They have no timeout, so even a
   * read-only client could otherwise starve all others. Aborts nothing if that would not free enough.
   */
  #abortLargestBlocked(bytes: number): void {
    const waiting = [...this.#connections].filter((candidate) => candidate.waitingBodyBytes > 0)
    if (waiting.reduce((sum, candidate) => sum + candidate.waitingBodyBytes, 0) < bytes) return
    const bytesMax = this.connectionContext.bodiesBytes - bytes
    for (const connection of waiting.sort((a, b) => b.waitingBodyBytes - a.waitingBodyBytes))
      if (this.connectionContext.bodiesBytes > bytesMax) connection.abortBlockedRequest()
  }

  #dropSlowestReader(): void {
    const slowest = this.#connections.values().reduce((a, b) => (b.unreadBytes > a.unreadBytes ? b : a))
    this.#context.node.state.connectionStats.outputLimitDisconnections++
    slowest.destroy()
  }

  #onClosed(connection: HttpConnection): void {
    this.limiter.remove(connection)
    const userName = this.#clients.get(connection)
    if (userName !== undefined) this.#shares.release(userName)
    this.#clients.delete(connection)
    this.#connections.delete(connection)
    try {
      connection.onClosed()
    } catch (error) {
      this.connectionContext.onError(error)
    }
    if (this.#connections.size > 0) return
    clearInterval(this.#ticker)
    for (const resolve of this.#onEmpty.splice(0)) resolve()
  }
}
