/**
 * A TLS listener for client or HTTP connections. Performs the handshake, verifies the client certificate, and passes
 * accepted connections to `onClient`. Handshakes have a deadline and a concurrency limit.
 */
import { once } from 'node:events'
import { createServer, type Server, type Socket } from 'node:net'
import type { TLSSocket, Server as TlsServer } from 'node:tls'
import type { TlsClient } from '../../resp/index.ts'
import type { Config } from '../config/index.ts'
import { toLatin1 } from '../config/tokens.ts'
import { NO_CERTIFICATE, type OnRefused } from '../runtime/log/tls-refusals.ts'
import type { Timer, TimerGroup } from '../runtime/scheduling/timers.ts'
import type { Certificates } from './certificates.ts'
import { ConnectionLimiter, type ConnectionLimiterLimits } from './connection-limiter.ts'
import { TLS_HANDSHAKE } from './frame.ts'

export interface HandshakeLimits extends ConnectionLimiterLimits {
  readonly handshakeMs: number
}

/** Each handshake uses up to 100 KB of memory. */
const LIMITS: HandshakeLimits = { countMax: 1024, perHostMax: 768, knownCountMax: 0, handshakeMs: 10_000 }

export interface TlsListenerOptions {
  readonly certificates: Certificates
  readonly config: Config
  readonly timers: TimerGroup
  readonly limits?: HandshakeLimits
  /** If true, `onClient` also receives clients without a certificate and must enforce tls-auth-clients itself. */
  readonly admitsProbes?: boolean
  /** Formats a refusal as an error in this port's protocol. */
  errorOf(reason: string): string
  onClient(client: TlsClient): void
  readonly onRefused: OnRefused
  onError(error: unknown): void
}

interface Handshake {
  readonly host: string
  readonly endpoints: string
  readonly deadline: Timer
  isRefused: boolean
}

export class TlsListener {
  readonly #options: TlsListenerOptions
  readonly #servers: Server[] = []
  /** Keyed by TCP socket. A refused client stays here until it has read the error and disconnected. */
  readonly #handshakes = new Map<Socket, Handshake>()
  readonly #byEndpoints = new Map<string, Socket>()
  readonly #limiter: ConnectionLimiter<Socket>
  #tlsServer: TlsServer

  constructor(options: TlsListenerOptions) {
    this.#options = options
    this.#limiter = new ConnectionLimiter(
      options.limits ?? LIMITS,
      () => true,
      (socket) => this.#drop(socket, 'too many handshakes are in progress, and this was the oldest'),
    )
    this.#tlsServer = this.#newTlsServer()
    options.certificates.onReload(() => {
      this.#tlsServer = this.#newTlsServer()
    })
  }

  async listen(hosts: readonly string[], port: number): Promise<void> {
    const { config, onError, timers } = this.#options
    const onAccepted = timers.guard((socket: Socket) => this.#onAccepted(socket))
    for (const host of hosts) {
      const server = createServer({ allowHalfOpen: true, noDelay: true }, onAccepted)
      await once(server.listen({ host, port, backlog: config.number('tcp-backlog') }), 'listening')
      this.#servers.push(server.on('error', onError))
    }
  }

  /** Connections already passed to `onClient` stay open. */
  close(): void {
    for (const server of this.#servers.splice(0)) server.close()
    for (const socket of this.#handshakes.keys()) socket.destroy()
  }

  /** Each server has its own session ticket key, so no ticket outlives a removed CA. */
  #newTlsServer(): TlsServer {
    const { certificates, config, timers } = this.#options
    // #onSecure refuses bad certificates. node:tls would close the connection without saying why.
    const clientAuth = { requestCert: config.text('tls-auth-clients') !== 'no', rejectUnauthorized: false }
    const onSecure = timers.guard((socket: TLSSocket) => this.#onSecure(socket))
    const onFailed = timers.guard((error: NodeJS.ErrnoException, socket: TLSSocket) => {
      // The addresses are gone if the client has disconnected, and then its TCP socket is closed too.
      const tcpSocket = this.#byEndpoints.get(endpointsOf(socket))
      if (tcpSocket !== undefined)
        this.#drop(tcpSocket, `the handshake has failed (${error.code ?? error.message})`)
      socket.destroy()
    })
    return certificates.tls
      .createServer({ ...certificates.current.options, ...clientAuth }, onSecure)
      .on('tlsClientError', onFailed)
  }

  #onAccepted(socket: Socket): void {
    const { limits = LIMITS, timers } = this.#options
    const host = socket.remoteAddress ?? ''
    socket.on('error', () => socket.destroy()).on('close', () => this.#forget(socket))
    if (!this.#limiter.tryAdmit(host, () => false)) return void socket.destroy()
    this.#limiter.add(socket, host)
    const onTimeout = (): void =>
      this.#drop(socket, `the handshake took longer than ${limits.handshakeMs} ms`)
    const endpoints = endpointsOf(socket)
    this.#byEndpoints.set(endpoints, socket)
    this.#handshakes.set(socket, {
      host,
      endpoints,
      deadline: timers.after(limits.handshakeMs, onTimeout),
      isRefused: false,
    })
    socket.once(
      'readable',
      timers.guard(() => this.#onFirstBytes(socket)),
    )
  }

  #onFirstBytes(socket: Socket): void {
    const bytes: Buffer | null = socket.read()
    // Probably a load balancer health check.
    if (bytes === null || socket.destroyed) return void socket.destroy()
    if (bytes[0] !== TLS_HANDSHAKE) return this.#refuse(socket, socket, 'this port needs TLS')
    socket.unshift(bytes)
    this.#tlsServer.emit('connection', socket)
  }

  #onSecure(socket: TLSSocket): void {
    const { admitsProbes, config, onClient } = this.#options
    const tcpSocket = this.#byEndpoints.get(endpointsOf(socket))
    if (tcpSocket === undefined || tcpSocket.destroyed) return void socket.destroy()
    const { raw, subject, valid_to: validTo } = socket.getPeerCertificate()
    if (raw === undefined) {
      if (config.text('tls-auth-clients') === 'yes' && !admitsProbes)
        return this.#refuse(tcpSocket, socket, NO_CERTIFICATE)
    } else if (!socket.authorized || Date.parse(validTo) < Date.now()) {
      // OpenSSL does not recheck the validity period when a session is resumed.
      const why = socket.authorizationError ?? 'CERT_HAS_EXPIRED'
      return this.#refuse(tcpSocket, socket, `the client certificate is not valid on this node (${why})`)
    }
    this.#forget(tcpSocket)
    // With several common names, CN is an array and maps to no user.
    const hasName = config.text('tls-auth-clients-user') === 'CN' && typeof subject?.CN === 'string'
    const name = hasName ? toLatin1(subject.CN as string) : ''
    onClient({ socket, certificateName: raw === undefined ? undefined : name })
  }

  /** Discards further input: closing a socket with unread input resets it, and the client could lose the error message. */
  #refuse(tcpSocket: Socket, stream: Socket, reason: string): void {
    this.#report(tcpSocket, reason)
    stream.on('error', () => stream.destroy()).resume()
    stream.end(this.#options.errorOf(reason))
  }

  #drop(socket: Socket, reason: string): void {
    this.#report(socket, reason)
    socket.destroy()
  }

  #report(socket: Socket, reason: string): void {
    const handshake = this.#handshakes.get(socket)
    if (handshake === undefined || handshake.isRefused) return
    handshake.isRefused = true
    this.#options.onRefused(handshake.host, reason)
  }

  #forget(socket: Socket): void {
    const handshake = this.#handshakes.get(socket)
    if (handshake !== undefined) {
      this.#options.timers.cancel(handshake.deadline)
      this.#byEndpoints.delete(handshake.endpoints)
    }
    this.#handshakes.delete(socket)
    this.#limiter.remove(socket)
  }
}

/** Identifies a connection. node:tls has no public way to get from a TLS socket back to its TCP socket. */
function endpointsOf({ localAddress, localPort, remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}
