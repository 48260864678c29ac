/**
 * The CLI's HTTP client for a node's management routes. Every failure is turned into an actionable message and an exit
 * code.
 */
import { Buffer } from 'node:buffer'
import { request as httpRequest } from 'node:http'
import { joinAddress } from '../../../gossip/index.ts'
import type { Config } from '../../config/index.ts'
import { type Member, OVERVIEW, type Overview } from '../../node/management/reports.ts'
import { object, readJson, type Schema, text } from '../../node/management/schema.ts'
import { connectTls, UntrustedNode } from '../../transport/tls-client.ts'

export const EXIT = { ok: 0, problem: 1, usage: 2, noAccess: 3 } as const

export class Failure extends Error {
  readonly exitCode: number
  /** The `code` from the node's error response, or a local one such as NO_ANSWER. */
  readonly code: string

  constructor(message: string, exitCode: number, code = '') {
    super(message)
    this.exitCode = exitCode
    this.code = code
  }
}

const PATHS_WITH_FORCE = ['/cluster/drain', '/cluster/leave']
const DEADLINE_MS = 10_000
const RESPONSE_BYTES_MAX = 16 * 2 ** 20
const REFUSAL = object({ error: text(), code: text() })
const USE_TLS = ": specify the node's config file with --config, or pass --tls-port and --tls-ca-cert-file"
const NO_TOKEN =
  "the token is wrong or missing: pass -a, set HYPERCACHE_HTTP_ADMIN_TOKEN, or specify the node's config file with --config"

export class NodeApi {
  readonly url: string
  /** True if the operator gave an explicit URL, possibly of a TLS proxy. The token must then not be sent anywhere else. */
  readonly isUrlPinned: boolean
  readonly #token: string
  readonly #config: Config
  readonly #deadlineMs: number

  /** `config` supplies the certificate files for HTTPS. */
  constructor(url: string, token: string, isUrlPinned: boolean, config: Config, deadlineMs = DEADLINE_MS) {
    this.#config = config
    this.#deadlineMs = deadlineMs
    this.url = url.replace(/\/+$/, '')
    this.#token = token
    this.isUrlPinned = isUrlPinned
  }

  /** A member's loopback address refers to the machine of the node that reported it. */
  hostOf({ host }: Member): string {
    const urlHost = new URL(this.url).hostname.replace(/^\[|\]$/g, '')
    return ['', '127.0.0.1', '::1'].includes(host) ? urlHost : host
  }

  at(member: Member, deadlineMs?: number): NodeApi {
    const url = `${this.isTls ? 'https' : 'http'}://${joinAddress(this.hostOf(member), this.httpPortOf(member))}`
    return new NodeApi(url, this.#token, false, this.#config, deadlineMs)
  }

  get isTls(): boolean {
    return this.url.startsWith('https:')
  }

  /** Never downgrades from HTTPS, which would send the token to another node in the clear. */
  httpPortOf({ httpPort, httpsPort }: Member): number {
    return this.isTls ? httpsPort : httpPort
  }

  overview(): Promise<Overview> {
    return this.request('/cluster/overview', OVERVIEW)
  }

  /** GET, or POST if there is an input. */
  async request<Value>(path: string, schema: Schema<Value>, input?: object): Promise<Value> {
    const { body, status } = await this.#send(path, input).catch((error: NodeJS.ErrnoException) => {
      if (error instanceof UntrustedNode)
        throw new Failure(
          `${error.message}. Specify its CA with --tls-ca-cert-file, and address the node by a name in its certificate`,
          EXIT.noAccess,
          'UNTRUSTED',
        )
      const reason =
        error.name === 'AbortError'
          ? 'timeout'
          : error.code === 'ENOENT'
            ? error.message
            : (error.code ?? error.message)
      const advice = 'Specify a running node with --host and --port, or with --url'
      throw new Failure(`no node responds at ${this.url} (${reason}). ${advice}`, EXIT.noAccess, 'NO_ANSWER')
    })
    const value = status < 300 ? readJson(schema, body) : undefined
    if (value !== undefined) return value
    const refusal = readJson(REFUSAL, body)
    if (refusal === undefined || refusal.code === 'NOT_FOUND')
      throw new Failure(
        `${this.url} is not a node of this version (HTTP status ${status}). Check the address, or use the hypercache command of that node's release`,
        EXIT.noAccess,
      )
    const exitCode = { 400: EXIT.usage, 401: EXIT.noAccess, 403: EXIT.noAccess }[status] ?? EXIT.problem
    const hint =
      refusal.code === 'UNSAFE' && PATHS_WITH_FORCE.includes(path)
        ? ' (--force overrides this check)'
        : refusal.error.endsWith('needs TLS')
          ? USE_TLS
          : ''
    throw new Failure(status === 401 ? NO_TOKEN : refusal.error + hint, exitCode, refusal.code)
  }

  async #send(path: string, input: object | undefined): Promise<{ status: number; body: string }> {
    const url = new URL(this.url + path)
    const signal = AbortSignal.timeout(this.#deadlineMs)
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const socket = this.isTls
      ? await connectTls(this.#config, host, Number(url.port || 443), signal)
      : undefined
    const options = {
      method: input === undefined ? 'GET' : 'POST',
      headers: {
        'content-type': 'application/json',
        // Sent even without a token, because a GET without this header is read-only.
        authorization: `Bearer ${this.#token}`,
      },
      ...(socket === undefined
        ? { agent: false }
        : { createConnection: () => socket, protocol: 'http:', defaultPort: 443 }),
      signal,
    }
    return new Promise((resolve, reject) => {
      const request = httpRequest(url, options, (response) => {
        let body = ''
        response.setEncoding('utf8').on('error', reject)
        response.on('data', (chunk: string) => {
          body += chunk
          if (body.length > RESPONSE_BYTES_MAX) request.destroy(new Error('the response is too long'))
        })
        response.on('end', () => resolve({ status: response.statusCode!, body }))
      })
      request.on('error', reject).end(input && Buffer.from(JSON.stringify(input)))
    })
  }
}

/** Returns the error if it is a Failure. Any other error is a bug and is rethrown. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Failure) return error
  throw error
}
