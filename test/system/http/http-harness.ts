/*
 * Test harness for a single node with a real HTTP listener on loopback. It can send well-formed requests with fetch, or
 * arbitrary raw bytes.
 */
import { once } from 'node:events'
import net from 'node:net'
import { loadConfig } from '../../../src/config/index.ts'
import { openHttp, type RunningHttp } from '../../../src/http/open-http.ts'
import type { HttpLimits } from '../../../src/http/protocol/limits.ts'
import { Node } from '../../../src/node/standalone/node.ts'
import { systemPorts } from '../../../src/process/system.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import { TimerGroup } from '../../../src/runtime/scheduling/timers.ts'
import { eventually } from '../../support/eventually.ts'

export interface JsonResponse {
  readonly status: number
  readonly json: Record<string, unknown>
  readonly headers: Headers
}

class RawClient {
  readonly socket: net.Socket
  /** Resolves with everything that was received. */
  readonly closed: Promise<string>
  received = ''

  constructor(port: number) {
    this.socket = net.connect(port, '127.0.0.1').on('error', () => {})
    this.socket.on('data', (chunk) => (this.received += chunk.toString('latin1')))
    this.closed = new Promise((resolve) => this.socket.on('close', () => resolve(this.received)))
  }

  until(pattern: RegExp): Promise<void> {
    return eventually(`the node sends ${pattern}`, () => pattern.test(this.received))
  }
}

export class HttpHarness {
  readonly node: Node
  readonly errors: unknown[] = []
  http!: RunningHttp

  private constructor(settings: Readonly<Record<string, string>>) {
    const argv = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
    const { config, errors } = loadConfig({ argv, environment: {}, readFile: () => '' })
    if (errors.length > 0) throw new Error(errors.join())
    this.node = new Node(
      config,
      new Log({ sink: (line) => this.errors.push(line), level: 'warning', nowMs: () => 0 }),
      systemPorts(() => {}),
      'e'.repeat(40),
    )
  }

  static async open(
    settings: Readonly<Record<string, string>> = {},
    limits: Partial<HttpLimits> = {},
  ): Promise<HttpHarness> {
    const harness = new HttpHarness({ 'http-items': 'yes', ...settings })
    harness.http = await openHttp(harness.node, undefined, {
      hosts: ['127.0.0.1'],
      port: 0,
      limits,
      timers: new TimerGroup(),
      onError: (error) => void harness.errors.push(error),
    })
    return harness
  }

  get url(): string {
    return `http://127.0.0.1:${this.http.port}`
  }

  async request(
    method: string,
    path: string,
    json?: unknown,
    headers: Record<string, string> = {},
  ): Promise<JsonResponse> {
    const body = json === undefined ? null : typeof json === 'string' ? json : JSON.stringify(json)
    const type = json === undefined ? {} : { 'content-type': 'application/json' }
    const response = await fetch(`${this.url}${path}`, { method, body, headers: { ...type, ...headers } })
    const text = await response.text()
    return { status: response.status, json: text === '' ? {} : JSON.parse(text), headers: response.headers }
  }

  /** Sends these bytes; returns everything the node sends until it closes the connection. */
  async raw(...parts: string[]): Promise<string> {
    return (await this.connect(...parts)).closed
  }

  /** Sends these bytes on a new connection. */
  async connect(...parts: string[]): Promise<RawClient> {
    const client = new RawClient(this.http.port)
    await once(client.socket, 'connect')
    for (const part of parts) client.socket.write(part, 'latin1')
    return client
  }

  close(): Promise<void> {
    return this.http.close()
  }
}

export async function withHarness(
  settings: Readonly<Record<string, string>>,
  limits: Partial<HttpLimits>,
  run: (harness: HttpHarness) => Promise<void>,
): Promise<void> {
  const harness = await HttpHarness.open(settings, limits)
  try {
    await run(harness)
  } finally {
    await harness.close()
  }
}
