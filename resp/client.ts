/**
 * A minimal pipelining RESP2 client built on the redis-parser package.
 *
 * Replies arrive in request order, so pending requests form a queue. An error reply is returned as a ReplyError value,
 * while a lost connection or a missed deadline rejects the promise. Reconnecting is left to the caller. redis-parser
 * trusts the lengths it reads, so connect only to trusted nodes.
 */

import { Buffer } from 'node:buffer'
import net from 'node:net'
import type { Duplex } from 'node:stream'
import RedisParser from 'redis-parser'
import { copyBytes, withView } from './bytes.ts'
import { decimalWidth, writeDecimal } from './reply-writer.ts'

export class ReplyError extends Error {
  override readonly name = 'ReplyError'

  /** The first word: ERR, MOVED, WRONGTYPE ... */
  get code(): string {
    return this.message.split(' ', 1)[0]!
  }
}

/** Simple and bulk strings both arrive as bytes. */
export type Reply = null | number | Buffer | ReplyError | Reply[]
export type Argument = string | Buffer | number

/** An argument given as a range of an existing buffer. */
export interface ByteRange {
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
}

type Request = readonly (Argument | ByteRange)[]

/** `length` requests, already encoded by `encodeRequests`. */
export interface EncodedRequests {
  readonly length: number
  readonly bytes: Buffer
}

export interface ConnectOptions {
  host: string
  port: number
  /** An existing connection to use, such as a TLS socket. */
  socket?: net.Socket
  username?: string
  password?: string
  connectTimeoutMs?: number
  /** Default reply timeout. 0 means no limit. */
  deadlineMs?: number
}

export interface CallOptions {
  deadlineMs?: number
}

/** The requests of one call. */
interface PendingCall {
  readonly resolve: (replies: Reply[]) => void
  readonly reject: (error: Error) => void
  readonly count: number
  readonly replies: Reply[]
  readonly dueMs: number
}

const deadlineTickMs = 50
/** Further calls are refused once this many requests are in flight. */
const inFlightMax = 1000000

async function open(options: ConnectOptions): Promise<net.Socket> {
  const socket = net.connect({ host: options.host, port: options.port, noDelay: true })
  await new Promise<void>((resolve, reject) => {
    const timeoutMs = options.connectTimeoutMs ?? 5000
    const timer = setTimeout(() => {
      socket.destroy()
      reject(new Error(`no connection to ${options.host}:${options.port} within ${timeoutMs} ms`))
    }, timeoutMs)
    socket.once('connect', () => {
      clearTimeout(timer)
      socket.removeListener('error', reject)
      resolve()
    })
    socket.once('error', reject)
    socket.once('error', () => clearTimeout(timer))
  })
  return socket
}

export async function connect(options: ConnectOptions): Promise<Client> {
  const client = new Client(options.socket ?? (await open(options)), options.deadlineMs ?? 10000)
  if (options.password === undefined) return client
  const credentials =
    options.username === undefined ? [options.password] : [options.username, options.password]
  const reply = await client.call('AUTH', ...credentials)
  if (!(reply instanceof ReplyError)) return client
  client.destroy(reply)
  throw reply
}

export class Client {
  readonly #socket: Duplex
  readonly #parser: RedisParser
  readonly #deadlineMs: number
  #pending: PendingCall[]
  #first: number
  #inFlightCount = 0
  #closeError: Error | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(socket: Duplex, deadlineMs: number) {
    this.#socket = socket
    this.#deadlineMs = deadlineMs
    this.#pending = []
    this.#first = 0
    this.#closeError = undefined
    this.#timer = undefined
    this.#parser = new RedisParser({
      returnReply: (reply) => this.#settle(reply),
      returnError: (error) => this.#settle(error),
      returnFatalError: (error) => this.destroy(error),
      returnBuffers: true,
      stringNumbers: false,
    })
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('error', (error) => this.destroy(error))
    socket.on('close', () => this.destroy(new Error('the connection was closed')))
  }

  async call(...request: Argument[]): Promise<Reply> {
    return (await this.pipeline([request]))[0]!
  }

  /** Sends all requests in one write; an error reply to one does not stop the others. */
  pipeline(requests: readonly Request[] | EncodedRequests, options: CallOptions = {}): Promise<Reply[]> {
    const { deadlineMs = this.#deadlineMs } = options
    const dueMs = deadlineMs > 0 ? Date.now() + deadlineMs : Infinity
    return new Promise((resolve, reject) => {
      if (this.#closeError !== undefined) return reject(this.#closeError)
      if (this.#inFlightCount >= inFlightMax) return reject(new Error('too many requests in flight'))
      if (requests.length === 0) return resolve([])
      this.#inFlightCount += requests.length
      this.#pending.push({ resolve, reject, count: requests.length, replies: [], dueMs })
      if (deadlineMs > 0) this.#timer ??= setInterval(() => this.#onTick(), deadlineTickMs)
      this.#socket.write('bytes' in requests ? requests.bytes : encodeRequests(requests))
    })
  }

  /** Sends nothing more, waits for pending replies, then closes the connection. */
  async close(): Promise<void> {
    if (this.#closeError !== undefined) return
    const lastPending = this.#pending[this.#pending.length - 1]
    if (lastPending !== undefined) await this.pipeline([['PING']]).catch(() => undefined)
    this.destroy(new Error('the connection was closed by its owner'))
  }

  destroy(reason: Error): void {
    if (this.#closeError !== undefined) return
    this.#closeError = reason
    clearInterval(this.#timer)
    this.#socket.destroy()
    const pending = this.#pending.slice(this.#first)
    this.#pending = []
    this.#first = 0
    for (const entry of pending) entry.reject(reason)
  }

  #onData(chunk: Buffer): void {
    try {
      this.#parser.execute(chunk)
    } catch (error) {
      this.destroy(error as Error)
    }
  }

  #settle(reply: unknown): void {
    const entry = this.#pending[this.#first]
    if (entry === undefined || entry.replies.push(toReply(reply)) < entry.count) return
    this.#inFlightCount -= entry.count
    this.#first++
    if (this.#first === this.#pending.length) {
      this.#pending = []
      this.#first = 0
      clearInterval(this.#timer)
      this.#timer = undefined
    } else if (this.#first >= 4096 && this.#first * 2 > this.#pending.length) {
      this.#pending = this.#pending.slice(this.#first)
      this.#first = 0
    }
    entry.resolve(entry.replies)
  }

  /** Rejects timed-out calls but keeps them queued, so that late replies still match the right requests. */
  #onTick(): void {
    const nowMs = Date.now()
    for (let i = this.#first; i < this.#pending.length; i++) {
      const entry = this.#pending[i]!
      if (entry.dueMs <= nowMs) entry.reject(new Error('no reply within the deadline'))
    }
  }
}

function toReply(reply: unknown): Reply {
  if (reply instanceof Error) return new ReplyError(reply.message)
  if (Array.isArray(reply)) {
    for (let i = 0; i < reply.length; i++) reply[i] = toReply(reply[i])
  }
  return reply as Reply
}

/** Strings are encoded as UTF-8. */
export function encodeRequests(requests: readonly Request[]): Buffer {
  let size = 0
  for (const request of requests) {
    size += headerBytesMax
    for (const arg of request) size += headerBytesMax + bytesMaxOf(arg)
  }
  const bytes = Buffer.allocUnsafe(size)
  if (size > Buffer.poolSize) withView(bytes)
  let at = 0
  for (const request of requests) {
    at = writeHeader(bytes, at, 42, request.length)
    for (const arg of request) {
      if (typeof arg !== 'object') at = writeText(bytes, at, String(arg))
      else at = ArrayBuffer.isView(arg) ? writeBytes(bytes, at, arg) : writeRange(bytes, at, arg)
    }
  }
  return bytes.subarray(0, at)
}

/** Includes the CRLF after the argument. */
const headerBytesMax = 16
/** Up to this length, a loop is faster than a native call. */
const loopBytesMax = 24

function bytesMaxOf(arg: Argument | ByteRange): number {
  if (typeof arg !== 'object') return typeof arg === 'number' ? 32 : 3 * arg.length
  return ArrayBuffer.isView(arg) ? arg.length : arg.end - arg.start
}

function writeRange(bytes: Buffer, start: number, arg: ByteRange): number {
  const length = arg.end - arg.start
  const at = writeHeader(bytes, start, 36, length)
  copyBytes(arg.bytes, arg.start, arg.end, bytes, at)
  return endLine(bytes, at + length)
}

function writeBytes(bytes: Buffer, start: number, arg: Buffer): number {
  const { length } = arg
  const at = writeHeader(bytes, start, 36, length)
  if (length > loopBytesMax) bytes.set(arg, at)
  else for (let i = 0; i < length; i++) bytes[at + i] = arg[i]!
  return endLine(bytes, at + length)
}

/** Command names, options and numbers are short ASCII strings, so they are written without a temporary buffer. */
function writeText(bytes: Buffer, start: number, text: string): number {
  const at = writeHeader(bytes, start, 36, text.length)
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code > 127 || i === loopBytesMax) return writeBytes(bytes, start, Buffer.from(text))
    bytes[at + i] = code
  }
  return endLine(bytes, at + text.length)
}

function writeHeader(bytes: Buffer, at: number, typeByte: number, count: number): number {
  bytes[at] = typeByte
  const end = at + 1 + decimalWidth(count)
  writeDecimal(bytes, end, count)
  return endLine(bytes, end)
}

function endLine(bytes: Buffer, at: number): number {
  bytes[at] = 13
  bytes[at + 1] = 10
  return at + 2
}
