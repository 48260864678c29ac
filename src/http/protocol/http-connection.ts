/**
 * State machine of one HTTP/1.1 connection. It serves one request at a time, and reads the next only after the kernel
 * has accepted the previous response.
 *
 *   new, idle -> head -> routing -> body -> serving -> idle, streaming or closing
 *
 * Timeouts count ticks rather than wall time, so a stall in the node does not time out its clients.
 */
import { Buffer } from 'node:buffer'
import {
  type ClientMemory,
  InputBuffer,
  largeRequestBytes,
  type MemoryAccount,
  MemoryMeter,
  type Sink,
} from '../../../resp/index.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { overloaded, type Problem, problem } from '../problem.ts'
import {
  errorResponse,
  type Handler,
  type HttpHead,
  type HttpResponse,
  INTERNAL,
  type Pending,
  type Respond,
  type Routed,
} from '../route.ts'
import type { HttpLimits } from './limits.ts'
import { MessagePackWriter } from './message-pack.ts'
import { messagePackTypeOf } from './negotiation.ts'
import { areFieldLines, MALFORMED, type Origin, type RequestHead, readHead } from './request-head.ts'

/** Processes the requests of one connection. */
export interface HttpRequestProcessor {
  /** Returns an error response or a handler for the body. The body is not read while the decision is pending. */
  route(head: HttpHead): Routed | Pending<Routed>
  /** Returns false if the current request's credentials have been revoked or no longer permit it. */
  isStillAuthorized(): boolean
  /**
   * The current request must stop blocking: the client has half-closed, its credentials were revoked, or its memory is
   * needed.
   */
  onEnd(): void
  onClose(): void
}

/** Shared by all connections of a port. */
export interface HttpConnectionContext {
  readonly limits: HttpLimits
  readonly memory: ClientMemory
  /** The number of responses by status. */
  readonly responses: Map<number, number>
  /** For the Date header. */
  date: string
  /** The node is leaving, so each connection closes after its next response. */
  isDraining: boolean
  bodiesBytes: number
  unreadBytes: number
  /** Called when `unreadBytes` exceeds its limit. */
  onOutputFull(): void
  /** Called when a request body would exceed the shared budget by `bytes`. */
  onBodiesFull(bytes: number): void
  /** Calls `send` once with the response, possibly compressed. */
  compress(response: HttpResponse, head: HttpHead, send: Respond): void
  onError(error: unknown): void
  soon(run: () => void): void
}

type State = 'new' | 'idle' | 'head' | 'routing' | 'body' | 'serving' | 'streaming' | 'closing' | 'closed'

const TOO_LARGE = problem(413, 'TOO_LARGE', 'the body is too large')
const HEAD_TOO_LARGE = problem(431, 'TOO_LARGE', 'the path and the headers are too large')
const TOO_SLOW = problem(408, 'TOO_SLOW', 'the request did not arrive in time')
const HEAD_END = Buffer.from('\r\n\r\n')
/** A closing connection discards input for this long, because a reset could destroy the response (RFC 9112 9.6). */
const LINGER_MS = 2000
const CR = 13
const LF = 10
const LETTER_A = 65
const LETTER_Z = 90

export class HttpConnection {
  /** Output that the kernel has not accepted yet. */
  unreadBytes = 0
  readonly account: MemoryAccount
  readonly isEvictable = true
  readonly #meter: MemoryMeter
  readonly #context: HttpConnectionContext
  readonly #sink: Sink
  readonly #origin: Origin
  readonly #processor: HttpRequestProcessor
  readonly #input = new InputBuffer()
  #state: State = 'new'
  #stateMs = 0
  #unreadMs = 0
  #sinkBytes = 0
  #head: RequestHead | undefined
  /** An asynchronous routing result, held until `#advance` consumes it. */
  #routed: Routed | undefined
  #upload: { readonly body: RequestBody; readonly handler: Handler } | undefined
  /** The share of this connection in `bodiesBytes`. */
  #bodyBytes = 0
  /** Events buffered until the event loop iteration ends or the socket drains, then sent in one write. */
  #events = ''
  /** Output that precedes `#events`. Long parts are shared with other streams, and get a write of their own. */
  #eventChunks: Buffer[] = []
  #eventChunksBytes = 0
  #onStreamEnd: (() => void) | undefined
  #awaitsMemory = false
  #isPaused = false
  #hasEnded = false

  constructor(context: HttpConnectionContext, sink: Sink, origin: Origin, processor: HttpRequestProcessor) {
    this.#context = context
    this.#sink = sink
    this.#origin = origin
    this.#processor = processor
    this.account = context.memory.open(this)
    this.#meter = new MemoryMeter(context.memory, this.account)
  }

  get remoteAddress(): string {
    return this.#sink.remote
  }

  get isWaitingForServer(): boolean {
    return this.isServing && this.unreadBytes === 0
  }

  evict(): void {
    this.destroy()
  }

  onPermitAvailable(): void {
    this.#context.soon(this.#advance)
  }

  get isServing(): boolean {
    return this.#state === 'serving'
  }

  /** The body bytes that `abortBlockedRequest` would free. */
  get waitingBodyBytes(): number {
    return this.isServing && this.#stateMs > this.#context.limits.servingMs ? this.#bodyBytes : 0
  }

  /** Fails the current request if it is blocked. */
  abortBlockedRequest(): void {
    this.#processor.onEnd()
  }

  #isClosingOrClosed(): boolean {
    return this.#state === 'closing' || this.#state === 'closed'
  }

  #awaitsHead(): boolean {
    return this.#state === 'idle' || this.#state === 'new' || this.#state === 'head'
  }

  /** `chunk` is valid only during this call. */
  onChunk(chunk: Buffer): void {
    if (this.#isClosingOrClosed() || this.#state === 'streaming') return
    this.#input.append(chunk, 0)
    this.#advance()
  }

  onDrain(stillQueued: number): void {
    if (this.#state === 'closed') return
    this.#unreadMs = 0
    this.#sinkBytes = stillQueued
    this.#countOutput()
    if (this.#state === 'streaming') this.#flushEvents()
    else this.#advance()
  }

  onEnd(): void {
    this.#hasEnded = true
    if (this.#state === 'streaming') this.destroy()
    else this.#advance()
  }

  onTick(tickMs: number): void {
    const { limits } = this.#context
    if (this.#sinkBytes > 0) {
      this.#unreadMs += tickMs
      if (this.#unreadMs > limits.unreadMs) this.destroy()
      return
    }
    if (!this.#awaitsMemory) this.#stateMs += tickMs
    const hasTimedOut = (state: State, limitMs: number): boolean =>
      this.#state === state && this.#stateMs > limitMs
    if (hasTimedOut('head', limits.headMs) || hasTimedOut('body', limits.bodyMs)) this.#refuse(TOO_SLOW)
    else if (hasTimedOut('serving', limits.servingMs) && !this.#processor.isStillAuthorized())
      this.abortBlockedRequest()
    else if (this.#state === 'streaming' && !this.#processor.isStillAuthorized()) this.#close()
    else if (hasTimedOut('streaming', limits.heartbeatMs)) this.#sendEvent([HEARTBEAT])
    else if (
      hasTimedOut('new', limits.firstByteMs) ||
      hasTimedOut('idle', limits.idleMs) ||
      hasTimedOut('closing', LINGER_MS)
    )
      this.destroy()
  }

  /** Called when the listener closes. An in-flight request still gets its response. */
  onShutdown(): void {
    if (this.#state === 'routing' || this.#state === 'body' || this.#state === 'serving') return
    if (this.unreadBytes === 0) this.destroy()
    else this.#close()
  }

  /** Called when the socket has closed. No further events follow. */
  onClosed(): void {
    this.destroy()
    this.#processor.onClose()
    this.#onStreamEnd?.()
  }

  destroy(): void {
    this.#enter('closed')
    this.#context.memory.close(this.account)
    this.#clearEvents()
    this.#sinkBytes = 0
    this.#countOutput()
    this.#countBody(0)
    this.#sink.destroy()
  }

  #enter(state: State): void {
    this.#state = state
    this.#stateMs = 0
  }

  /** Begins at most one request, so that a client with many pipelined requests does not hold up the others. */
  readonly #advance = (): void => {
    const input = this.#input
    const { start } = input
    try {
      if (this.#awaitsHead() && this.#sinkBytes === 0) this.#readHead()
      if (this.#state === 'routing' && this.#routed !== undefined) this.#onRouted(this.#routed)
      if (this.#state === 'body' && this.#admitBody()) this.#readBody()
    } catch (error) {
      this.#context.onError(error)
      if (this.#state === 'streaming' || this.#isClosingOrClosed()) this.destroy()
      else this.#refuse(INTERNAL)
    }
    if (this.#hasEnded) this.#finish(input.start !== start)
    if (this.#isClosingOrClosed() || this.#state === 'streaming') input.start = input.end
    input.settle()
    this.#measureMemory()
    const shouldPause = input.end - input.start > this.#context.limits.headBytesMax
    if (shouldPause === this.#isPaused) return
    this.#isPaused = shouldPause
    if (shouldPause) this.#sink.pauseReading()
    else this.#sink.resumeReading()
  }

  /** Handles a half-close by the client. Fully received requests still get responses. */
  #finish(hasAdvanced: boolean): void {
    if (this.#state === 'routing' || this.#awaitsMemory) return
    if (this.#state === 'serving') this.#processor.onEnd()
    else if (hasAdvanced) this.#context.soon(this.#advance)
    else if (this.#sinkBytes === 0) this.#close()
  }

  #readHead(): void {
    const input = this.#input
    const { bytes, end } = input
    if (input.start === end) return
    if (this.#state !== 'head') this.#enter('head')
    // RFC 9112 2.2: empty lines before a request are ignored.
    while (input.start < end && (bytes[input.start] === CR || bytes[input.start] === LF)) input.start++
    const { start } = input
    if (start === end) return
    // Fail early for Redis and TLS clients, which would never complete a request head.
    if (bytes[start]! < LETTER_A || bytes[start]! > LETTER_Z) return this.#refuse(MALFORMED)
    const found = bytes.indexOf(HEAD_END, start)
    const isComplete = found !== -1 && found + HEAD_END.length <= end
    if ((isComplete ? found : end) - start > this.#context.limits.headBytesMax)
      return this.#refuse(HEAD_TOO_LARGE)
    if (!isComplete) return
    input.start = found + HEAD_END.length
    const head = readHead(bytes.toString('latin1', start, found + 2), this.#origin)
    if ('kind' in head) this.#refuse(head)
    else this.#onHead(head)
  }

  #onHead(head: RequestHead): void {
    this.#head = head
    const routed = this.#processor.route(head)
    if (!('start' in routed)) return this.#onRouted(routed)
    this.#enter('routing')
    routed.start((decision) => {
      this.#routed = decision
      this.#context.soon(this.#advance)
    })
  }

  #onRouted(handler: Routed): void {
    const input = this.#input
    const head = this.#head!
    const { bodyLength } = head
    this.#routed = undefined
    if (typeof handler !== 'function') return this.#respond(handler, head.isKeptAlive && bodyLength === 0)
    if (bodyLength !== 'chunked') {
      const refusal = this.#checkBodySize(bodyLength)
      if (refusal !== undefined) return this.#refuse(refusal)
      if (input.end - input.start >= bodyLength) {
        input.start += bodyLength
        return this.#serve(handler, input.bytes.subarray(input.start - bodyLength, input.start))
      }
    }
    this.#upload = { body: new RequestBody(bodyLength), handler }
    this.#enter('body')
    if (head.headers.has('expect')) this.#write(Buffer.from(CONTINUE))
  }

  /** Returns false if the rest of the body must wait for memory. A header alone does not get a permit. */
  #admitBody(): boolean {
    const { limits, memory } = this.#context
    const { bodyLength } = this.#head!
    const hasBegun = this.#bodyBytes + this.#input.end - this.#input.start >= largeRequestBytes / 2
    const bytes = bodyLength === 'chunked' ? limits.bodyBytesMax : bodyLength
    this.#awaitsMemory = hasBegun && !memory.acquire(this.account, bytes, this)
    if (!this.#awaitsMemory) memory.cancelWait(this.account)
    return !this.#awaitsMemory
  }

  #readBody(): void {
    const { body, handler } = this.#upload!
    body.read(this.#input)
    const { bytes, state } = body
    const refusal = state === 'malformed' ? MALFORMED : this.#checkBodySize(bytes.length)
    if (refusal !== undefined) this.#refuse(refusal)
    else if (state === 'complete') this.#serve(handler, bytes)
    else this.#countBody(bytes.length)
  }

  #checkBodySize(bytes: number): Problem | undefined {
    const context = this.#context
    const { limits } = context
    if (bytes > limits.bodyBytesMax) return TOO_LARGE
    if (bytes <= limits.smallBodyBytes) return undefined
    const bytesOfOthersMax = limits.bodiesBytesMax + this.#bodyBytes - bytes
    if (context.bodiesBytes > bytesOfOthersMax) context.onBodiesFull(context.bodiesBytes - bytesOfOthersMax)
    return context.bodiesBytes > bytesOfOthersMax ? overloaded : undefined
  }

  #serve(handler: Handler, body: Buffer): void {
    const head = this.#head!
    this.#upload = undefined
    this.#countBody(body.length)
    this.#enter('serving')
    handler(body, (given) => {
      const response = withBody(given, head)
      if ((response.body?.length ?? 0) < this.#context.limits.compressedBytesMin)
        this.#onResponse(head, response)
      else this.#context.compress(response, head, (compressed) => this.#onResponse(head, compressed))
    })
  }

  #onResponse(head: RequestHead, response: HttpResponse): void {
    if (this.isServing && this.#head === head) this.#respond(response, head.isKeptAlive)
  }

  /** Closes the connection, because the start of the next request is not known. */
  #refuse(refusal: Problem): void {
    this.#respond(errorResponse(refusal), false)
  }

  #respond(given: HttpResponse, mayKeepAlive: boolean): void {
    const response = withBody(given, this.#head)
    const context = this.#context
    const hasBody = this.#head?.method !== 'HEAD'
    const isKeptAlive = mayKeepAlive && response.events === undefined && !context.isDraining
    context.responses.set(response.status, (context.responses.get(response.status) ?? 0) + 1)
    this.#head = undefined
    this.#upload = undefined
    this.#countBody(0)
    this.#enter('idle')
    this.#write(responseBytes(response, context.date, isKeptAlive, hasBody))
    context.memory.onRequestDone(this.account)
    if (this.#isClosingOrClosed()) return
    if (response.events !== undefined && hasBody) {
      this.#enter('streaming')
      this.#onStreamEnd = response.events({
        send: (data, event) => this.#sendEvent([eventText(data, event)]),
        sendLine: (parts) => this.#sendEvent(['data: ', ...parts, '\n\n']),
        end: () => this.#close(),
      })
    } else if (!isKeptAlive) this.#close()
    if (this.#input.start < this.#input.end || this.#hasEnded) context.soon(this.#advance)
  }

  #sendEvent(parts: readonly (string | Buffer)[]): void {
    if (this.#state !== 'streaming') return
    if (!this.#processor.isStillAuthorized()) return this.#close()
    const unreadBytes = parts.reduce((bytes, { length }) => bytes + length, this.unreadBytes)
    if (unreadBytes > this.#context.limits.streamBytesMax) return this.destroy()
    if (this.#events === '') this.#context.soon(() => this.#flushEvents())
    for (const part of parts) {
      if (typeof part === 'string') this.#events += part
      else {
        const text = Buffer.from(this.#events)
        this.#eventChunks.push(text, part)
        this.#eventChunksBytes += text.length + part.length
        this.#events = ''
      }
    }
    this.#stateMs = 0
    this.#countOutput()
  }

  #flushEvents(): void {
    if (this.#events === '' || (this.#sinkBytes > 0 && this.#state === 'streaming')) return
    const chunks = [...this.#eventChunks, Buffer.from(this.#events)]
    this.#clearEvents()
    for (const chunk of chunks) this.#sinkBytes = this.#sink.write(chunk, chunk.length)
    this.#countOutput()
  }

  #clearEvents(): void {
    this.#events = ''
    this.#eventChunks = []
    this.#eventChunksBytes = 0
  }

  #close(): void {
    if (this.#isClosingOrClosed()) return
    this.#enter('closing')
    this.#flushEvents()
    this.#sink.close()
  }

  #write(bytes: Buffer): void {
    this.#sinkBytes = this.#sink.write(bytes, bytes.length)
    this.#countOutput()
  }

  #countOutput(): void {
    const context = this.#context
    const growth = this.#sinkBytes + this.#eventChunksBytes + this.#events.length - this.unreadBytes
    this.unreadBytes += growth
    context.unreadBytes += growth
    if (growth > 0 && context.unreadBytes > context.limits.unreadBytesMax) context.onOutputFull()
    this.#measureMemory()
  }

  #measureMemory(): void {
    this.#meter.set(this.#bodyBytes + this.#input.end - this.#input.start, this.unreadBytes)
  }

  #countBody(bytes: number): void {
    this.#context.bodiesBytes += bytes - this.#bodyBytes
    this.#bodyBytes = bytes
  }
}

type BodyState = 'size' | 'data' | 'data-end' | 'trailer' | 'complete' | 'malformed'

const SIZE_LINE = /^([0-9a-f]{1,12})(?:;[\w.-]+(?:=(?:[\w.-]+|"[ !#-[\]-~]*"))?)*\r\n$/i
const LINE_BYTES_MAX = 1024
const LINE_FEED = 10

/**
 * Collects a body that arrives in several reads, or in chunks (RFC 9112 7.1). Its memory grows with the bytes that have arrived,
 * never with an announced length.
 */
class RequestBody {
  state: BodyState
  readonly #writer = new ByteWriter()
  readonly #isChunked: boolean
  /** Bytes remaining in the current chunk, or in the whole body. */
  #remaining: number

  constructor(length: RequestHead['bodyLength']) {
    this.#isChunked = length === 'chunked'
    this.#remaining = length === 'chunked' ? 0 : length
    this.state = this.#isChunked ? 'size' : 'data'
  }

  get bytes(): Buffer {
    return this.#writer.bytes.subarray(0, this.#writer.length)
  }

  /** Consumes the bytes of `input` that belong to this body. */
  read(input: InputBuffer): void {
    while (input.start < input.end && this.state !== 'complete' && this.state !== 'malformed') {
      if (this.state === 'data') this.#readData(input)
      else if (!this.#readLine(input)) return
    }
  }

  #readData(input: InputBuffer): void {
    const count = Math.min(this.#remaining, input.end - input.start)
    this.#writer.raw(input.bytes, input.start, input.start + count)
    input.start += count
    this.#remaining -= count
    if (this.#remaining === 0) this.state = this.#isChunked ? 'data-end' : 'complete'
  }

  /** Returns false if there is no complete line. */
  #readLine(input: InputBuffer): boolean {
    const bytes = input.bytes.subarray(input.start, Math.min(input.end, input.start + LINE_BYTES_MAX))
    const length = bytes.indexOf(LINE_FEED) + 1
    if (length > 0) this.state = this.#stateAfter(bytes.toString('latin1', 0, length))
    else if (bytes.length === LINE_BYTES_MAX) this.state = 'malformed'
    input.start += length
    return length > 0
  }

  #stateAfter(line: string): BodyState {
    if (this.state === 'data-end') return line === '\r\n' ? 'size' : 'malformed'
    if (this.state === 'trailer') {
      if (line === '\r\n') return 'complete'
      return areFieldLines(line, 0) ? 'trailer' : 'malformed'
    }
    const size = SIZE_LINE.exec(line)
    if (size === null) return 'malformed'
    this.#remaining = Number.parseInt(size[1]!, 16)
    return this.#remaining === 0 ? 'trailer' : 'data'
  }
}

// Serialization of HTTP/1.1 responses (RFC 9112 4) and server-sent events.

/** Clients ignore the reason phrase, and it may be empty. */
const REASONS: Readonly<Record<number, string>> = {
  200: 'OK',
  202: 'Accepted',
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  408: 'Request Timeout',
  409: 'Conflict',
  413: 'Content Too Large',
  415: 'Unsupported Media Type',
  500: 'Internal Server Error',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
}

const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'
const HEARTBEAT = ':\n\n'

/** Writes `json` in the format that the client has asked for. */
function withBody(response: HttpResponse, head: HttpHead | undefined): HttpResponse {
  const { headers, json } = response
  if (json === undefined || response.body !== undefined) return response
  const type = head && messagePackTypeOf(head)
  if (type === undefined) return { ...response, body: `${JSON.stringify(json)}\n` }
  const { bytes } = new MessagePackWriter().value(json)
  return { ...response, body: bytes, headers: { ...headers, 'content-type': type, vary: 'accept' } }
}

/** An event stream has no length: it ends with its connection. */
function responseBytes(response: HttpResponse, date: string, isKeptAlive: boolean, hasBody: boolean): Buffer {
  const { events, headers, status } = response
  let head = `HTTP/1.1 ${status} ${REASONS[status] ?? ''}\r\ndate: ${date}\r\nx-content-type-options: nosniff\r\n`
  head += isKeptAlive ? 'connection: keep-alive\r\n' : 'connection: close\r\n'
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`
  if (headers?.['cache-control'] === undefined) head += 'cache-control: no-store\r\n'
  if (events !== undefined)
    return Buffer.from(`${head}content-type: text/event-stream\r\nx-accel-buffering: no\r\n\r\n`)
  if (headers?.['content-type'] === undefined) head += 'content-type: application/json\r\n'
  const body = response.body!
  head += `content-length: ${Buffer.byteLength(body)}\r\n\r\n`
  if (!hasBody) return Buffer.from(head)
  return typeof body === 'string' ? Buffer.from(head + body) : Buffer.concat([Buffer.from(head), body])
}

function eventText(data: string, event: string | undefined): string {
  return `${event === undefined ? '' : `event: ${event}\n`}data: ${data.replace(/\r\n?|\n/g, '\ndata: ')}\n\n`
}
