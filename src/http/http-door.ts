/**
 * HTTP door [Door]: listens, reads bodies and writes responses. Everything that can grow is limited: connections, requests
 * per connection, the time for a head and a body, the bytes of one body and of all, and how long a response may stay unread.
 *
 * When all places are taken, a connection without a complete request is closed for a new one, so that health checks get in.
 */
import { Buffer } from 'node:buffer'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { ConnectionPlaces, type ConnectionPlacesLimits } from '../transport/connection-places.ts'
import { isOwnAddress } from '../transport/own-addresses.ts'
import type { Handler, HttpRouter } from './http-router.ts'
import { overloaded, problem } from './item-port.ts'
import { answerOf, type HttpAnswer, type HttpHead, INTERNAL } from './route.ts'

export interface HttpLimits {
  readonly connections: ConnectionPlacesLimits
  /** Time from the start of a connection to its first byte. */
  readonly firstByteMs: number
  readonly requestsPerConnectionMax: number
  readonly headBytesMax: number
  readonly headMs: number
  /** Head and body together. */
  readonly requestMs: number
  /** Between two requests of a connection. */
  readonly idleMs: number
  /** A connection without traffic for this long is closed: its client does not read the response. */
  readonly silenceMs: number
  readonly bodyBytesMax: number
  /** Of all requests together, while they are read and served. */
  readonly bodiesBytesMax: number
  /** Requests being served at a time. */
  readonly servedMax: number
}

export function defaultHttpLimits(): HttpLimits {
  return {
    connections: { countMax: 256, perHostMax: 192, knownCountMax: 32 },
    firstByteMs: 2000,
    requestsPerConnectionMax: 10_000,
    headBytesMax: 16_384,
    headMs: 10_000,
    requestMs: 30_000,
    idleMs: 5000,
    silenceMs: 30_000,
    bodyBytesMax: 8 * 2 ** 20,
    bodiesBytesMax: 64 * 2 ** 20,
    servedMax: 512,
  }
}

export interface HttpDoorOptions {
  readonly hosts: readonly string[]
  /** 0 takes any free port, the same for all hosts. */
  readonly port: number
  readonly router: HttpRouter
  readonly limits: HttpLimits
  onError(error: unknown): void
}

export interface HttpDoor {
  readonly port: number
  /** Connections closed or refused because all places were taken. */
  readonly places: ConnectionPlaces<Socket>['counters']
  close(graceMs?: number): Promise<void>
}

const CLOSE_GRACE_MS = 1000
const TOO_LARGE = problem(413, 'TOO_LARGE', 'the body is too large')

export async function listenForHttp(options: HttpDoorOptions): Promise<HttpDoor> {
  const { hosts, onError } = options
  const reception = new Reception(options)
  const servers: Server[] = []
  const close = (graceMs = CLOSE_GRACE_MS): Promise<unknown> =>
    Promise.all(servers.map((server) => closeServer(server, graceMs)))
  let { port } = options
  try {
    for (const host of hosts) {
      const server = reception.makeServer()
      servers.push(server)
      port = await listening(server, host, port)
      server.on('error', onError)
    }
  } catch (error) {
    await close()
    throw error
  }
  return {
    port,
    places: reception.places.counters,
    close: async (graceMs) => void (await close(graceMs)),
  }
}

class Reception {
  readonly #router: HttpRouter
  readonly #limits: HttpLimits
  readonly #onError: (error: unknown) => void
  readonly places: ConnectionPlaces<Socket>
  /** Connections that have sent a complete request and wait for the response. */
  readonly #awaiting = new Set<Socket>()
  #bodiesBytes = 0
  #served = 0

  constructor({ router, limits, onError }: HttpDoorOptions) {
    this.places = new ConnectionPlaces(
      limits.connections,
      (socket) => !this.#awaiting.has(socket),
      (socket) => socket.destroy(),
    )
    this.#router = router
    this.#limits = limits
    this.#onError = onError
  }

  makeServer(): Server {
    const { headBytesMax, headMs, idleMs, requestMs } = this.#limits
    const server = createServer(
      {
        maxHeaderSize: headBytesMax,
        headersTimeout: headMs,
        requestTimeout: requestMs,
        keepAliveTimeout: idleMs,
        // Each check wakes the process, even without connections.
        connectionsCheckingInterval: headMs / 2,
        insecureHTTPParser: false,
      },
      (request, response) => this.#onRequest(request, response),
    )
    server.on('connection', (socket) => this.#onConnection(socket))
    server.maxRequestsPerSocket = this.#limits.requestsPerConnectionMax
    server.setTimeout(this.#limits.silenceMs, (socket) => socket.destroy())
    // Clients that wait for `100 Continue` get the decision from the head alone.
    server.on('checkContinue', (request, response) => this.#onRequest(request, response))
    return server
  }

  #onConnection(socket: Socket): void {
    const host = socket.remoteAddress ?? ''
    if (!this.places.makeRoomFor(host, () => isOwnAddress(host))) {
      socket.destroy()
      return
    }
    this.places.take(socket, host)
    // Read what arrived while this process was busy before closing a connection as silent.
    const hangUp = (): void => void (socket.bytesRead === 0 && socket.destroy())
    const timer = setTimeout(() => setImmediate(hangUp), this.#limits.firstByteMs).unref()
    socket.on('close', () => {
      clearTimeout(timer)
      this.places.leave(socket)
    })
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    request.on('error', () => {})
    response.on('error', () => {})
    const head = headOf(request)
    const handler = this.#router.route(head)
    if (typeof handler !== 'function') return end(request, response, handler)
    const refusal = this.#refusesSize(request)
    if (refusal !== undefined) return end(request, response, refusal)
    if (this.#served >= this.#limits.servedMax) return end(request, response, answerOf(overloaded))
    if (request.headers.expect !== undefined) response.writeContinue()
    this.#served++
    let bytes = 0
    response.on('close', () => {
      this.#served--
      this.#bodiesBytes -= bytes
    })
    const chunks: Buffer[] = []
    let isRefused = false
    request.on('data', (chunk: Buffer) => {
      if (isRefused) return
      bytes += chunk.length
      this.#bodiesBytes += chunk.length
      chunks.push(chunk)
      const isTooLarge = bytes > this.#limits.bodyBytesMax
      if (!isTooLarge && this.#bodiesBytes <= this.#limits.bodiesBytesMax) return
      isRefused = true
      chunks.length = 0
      end(request, response, answerOf(isTooLarge ? TOO_LARGE : overloaded))
    })
    request.on('end', () => {
      if (!isRefused) this.#serve(handler, Buffer.concat(chunks), request, response)
    })
  }

  #serve(handler: Handler, body: Buffer, request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request
    this.#awaiting.add(socket)
    response.on('close', () => {
      this.#awaiting.delete(socket)
      this.places.rest(socket)
    })
    try {
      handler(body, (answer) => end(request, response, answer))
    } catch (error) {
      this.#onError(error)
      end(request, response, answerOf(INTERNAL))
    }
  }

  #refusesSize({ headers }: IncomingMessage): HttpAnswer | undefined {
    const bytes = Number(headers['content-length'] ?? 0)
    if (bytes > this.#limits.bodyBytesMax) return answerOf(TOO_LARGE)
    return bytes + this.#bodiesBytes > this.#limits.bodiesBytesMax ? answerOf(overloaded) : undefined
  }
}

function headOf({ headers, method, socket, url }: IncomingMessage): HttpHead {
  const target = url ?? ''
  const remoteAddress = socket.remoteAddress ?? ''
  const mark = target.indexOf('?')
  return {
    method: method ?? '',
    path: mark === -1 ? target : target.slice(0, mark),
    query: mark === -1 ? '' : target.slice(mark + 1),
    remoteAddress,
    isFromThisMachine: isOwnAddress(remoteAddress),
    headers: new Map(Object.entries(headers).map(([name, value]) => [name, String(value)])),
  }
}

/** If the body is incomplete, closes the connection after the response, because the rest of the body is no request. */
function end(request: IncomingMessage, response: ServerResponse, answer: HttpAnswer): void {
  if (response.writableEnded || response.destroyed) return
  if (answer.events !== undefined) {
    response.writeHead(200, { 'content-type': 'text/event-stream', ...answer.headers }).flushHeaders()
    const send = (data: string, event?: string): void =>
      void response.write(
        `${event === undefined ? '' : `event: ${event}\n`}${data.replace(/^/gm, 'data: ')}\n\n`,
      )
    return void response.on('close', answer.events({ send, end: () => response.end() }))
  }
  const body = Buffer.from(answer.body ?? `${JSON.stringify(answer.json)}\n`)
  response.writeHead(answer.status, {
    'content-type': 'application/json',
    ...answer.headers,
    ...(request.complete ? {} : { connection: 'close' }),
    'content-length': body.length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  })
  response.end(body)
  if (!request.complete) request.resume()
}

function listening(server: Server, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host, port }, () => {
      server.removeListener('error', reject)
      resolve((server.address() as AddressInfo).port)
    })
  })
}

/** Lets requests under way get their responses, for `graceMs` at most. */
function closeServer(server: Server, graceMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => server.closeAllConnections(), graceMs)
    server.close(() => {
      clearTimeout(timer)
      resolve()
    })
    server.closeIdleConnections()
  })
}
