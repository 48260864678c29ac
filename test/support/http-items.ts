/**
 * An HTTP client for the /internal/set, get and del routes.
 *
 * A refused connection means the request had no effect. If the connection breaks later, the outcome is unknown.
 */
import { Buffer } from 'node:buffer'
import { Agent, request as httpRequest, type IncomingMessage } from 'node:http'
import {
  bytesJson,
  type GetRequest,
  type Item,
  type ItemRequest,
  isCount,
  isJson,
  type Json,
  readBytes,
  readCount,
  type SetRequest,
} from '../../src/http/item-json.ts'
import { isProblem, outcomeUnknown, overloaded, type Problem, problem } from '../../src/http/problem.ts'
import type { Level } from '../../src/redis/session/consistency-level.ts'

export interface Stored {
  readonly kind: 'stored'
}

export interface Found {
  readonly kind: 'found'
  readonly item: Item | undefined
}

export interface Removed {
  readonly kind: 'removed'
  readonly count: number
}

export interface HttpItemsOptions {
  readonly host: string
  readonly port: number
  /** The node's HTTP bearer token, or empty for none. */
  readonly token?: string
  readonly deadlineMs?: number
  readonly connectionsMax?: number
  /** Maximum number of requests in flight. Further requests are refused. */
  readonly waitingMax?: number
}

const DEADLINE_MS = 12_000
const CONNECTIONS_MAX = 32
const WAITING_MAX = 1024
/** Twice the body limit of a node, because base64 and escapes are longer than the bytes they encode. */
const RESPONSE_BYTES_MAX = 16 * 2 ** 20
const UNREACHABLE = problem(503, 'NOT_DONE', 'the node cannot be reached')
const BAD_RESPONSE = problem(502, 'BAD_ANSWER', 'the node sent an unexpected reply')

export class HttpItems {
  readonly #options: HttpItemsOptions
  readonly #agent: Agent
  #waiting = 0

  constructor(options: HttpItemsOptions) {
    this.#options = options
    this.#agent = new Agent({ keepAlive: true, maxSockets: options.connectionsMax ?? CONNECTIONS_MAX })
  }

  set(request: SetRequest, done: (outcome: Stored | Problem) => void): void {
    this.#request('POST', '/internal/set', setJson(request), (json) =>
      done(isProblem(json) ? json : storedOf(json)),
    )
  }

  get(request: GetRequest, done: (outcome: Found | Problem) => void): void {
    const path = `/internal/get?${getQuery(request)}`
    this.#request('GET', path, undefined, (json) => done(isProblem(json) ? json : foundOf(json)))
  }

  remove(request: ItemRequest, done: (outcome: Removed | Problem) => void): void {
    const path = `/internal/del?${removeQuery(request)}`
    this.#request('DELETE', path, undefined, (json) => done(isProblem(json) ? json : removedOf(json)))
  }

  close(): void {
    this.#agent.destroy()
  }

  #request(method: string, path: string, json: Json | undefined, done: (json: unknown) => void): void {
    const { deadlineMs = DEADLINE_MS, host, port, token = '', waitingMax = WAITING_MAX } = this.#options
    if (this.#waiting >= waitingMax) {
      setImmediate(() => done(overloaded))
      return
    }
    this.#waiting++
    let isSettled = false
    const end = (outcome: unknown): void => {
      if (isSettled) return
      isSettled = true
      this.#waiting--
      clearTimeout(timer)
      done(outcome)
    }
    const body = json === undefined ? undefined : Buffer.from(JSON.stringify(json))
    const headers = {
      ...(token === '' ? {} : { authorization: `Bearer ${token}` }),
      ...(body === undefined ? {} : { 'content-type': 'application/json', 'content-length': body.length }),
    }
    const request = httpRequest({ agent: this.#agent, host, port, method, path, headers })
    const timer = setTimeout(() => request.destroy(), deadlineMs)
    let hasConnected = false
    request.on('socket', (socket) => {
      if (socket.connecting) socket.once('connect', () => (hasConnected = true))
      else hasConnected = true
    })
    request.on('response', (response) => read(response, end))
    request.on('error', () => end(hasConnected ? outcomeUnknown : UNREACHABLE))
    request.on('close', () => end(hasConnected ? outcomeUnknown : UNREACHABLE))
    request.end(body)
  }
}

function read(response: IncomingMessage, end: (outcome: unknown) => void): void {
  const chunks: Buffer[] = []
  let bytes = 0
  response.on('error', () => end(outcomeUnknown))
  response.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > RESPONSE_BYTES_MAX) {
      end(BAD_RESPONSE)
      response.destroy()
    } else chunks.push(chunk)
  })
  response.on('end', () => {
    const status = response.statusCode ?? 0
    const json = parsed(Buffer.concat(chunks).toString('utf8'))
    end(status === 200 ? json : problemOf(status, json))
  })
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export function setJson(request: SetRequest): Json {
  const { database, expiresAtMs, level, ttlMs } = request
  return {
    ...bytesJson('key', request.key),
    ...bytesJson('value', request.value),
    ...(ttlMs === 0 ? {} : { expiration_ms: ttlMs }),
    ...(expiresAtMs === 0 ? {} : { expires_at: expiresAtMs }),
    ...(level === undefined ? {} : { consistency: level }),
    database,
  }
}

export function getQuery({ database, isOwnCopyEnough, key, level }: GetRequest): string {
  return `key=${percentEncoded(key)}&database=${database}${levelQuery(level)}&local=${isOwnCopyEnough}`
}

export function removeQuery({ database, key, level }: ItemRequest): string {
  return `key=${percentEncoded(key)}&database=${database}${levelQuery(level)}`
}

export function problemOf(status: number, json: unknown): Problem {
  if (!isJson(json) || typeof json.error !== 'string' || typeof json.code !== 'string') return BAD_RESPONSE
  return problem(status, json.code, json.error)
}

export function storedOf(json: unknown): Stored | Problem {
  return isJson(json) ? { kind: 'stored' } : BAD_RESPONSE
}

export function removedOf(json: unknown): Removed | Problem {
  if (!isJson(json) || typeof json.removed !== 'number') return BAD_RESPONSE
  return { kind: 'removed', count: json.removed }
}

export function foundOf(json: unknown): Found | Problem {
  if (!isJson(json) || typeof json.found !== 'boolean') return BAD_RESPONSE
  if (!json.found) return { kind: 'found', item: undefined }
  const { item } = json
  if (!isJson(item)) return BAD_RESPONSE
  const value = readBytes(item, 'value')
  const { term, version } = item
  const expiresAtMs = readCount(item, 'expires_at')
  if (isProblem(value) || isProblem(expiresAtMs) || !isCount(version) || !isCount(term)) return BAD_RESPONSE
  return { kind: 'found', item: { value, expiresAtMs, version, term } }
}

function levelQuery(level: Level | undefined): string {
  return level === undefined ? '' : `&consistency=${level}`
}

function percentEncoded(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) {
    const character = String.fromCharCode(byte)
    text += /[A-Za-z0-9._-]/.test(character) ? character : `%${byte.toString(16).padStart(2, '0')}`
  }
  return text
}
