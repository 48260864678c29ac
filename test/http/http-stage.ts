/*
 * HTTP stage: a single node with a real HTTP port on loopback, and a client that can send anything to it: well-formed
 * requests with fetch, and raw bytes.
 */
import { once } from 'node:events'
import net from 'node:net'
import { loadConfig } from '../../src/config/index.ts'
import type { HttpLimits } from '../../src/http/http-door.ts'
import { openHttp, type RunningHttp } from '../../src/http/open-http.ts'
import { Log } from '../../src/log/log.ts'
import { Node } from '../../src/node/node.ts'
import { systemPorts } from '../../src/process/system.ts'

export interface Answer {
  readonly status: number
  readonly json: Record<string, unknown>
  readonly headers: Headers
}

export class HttpStage {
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
  ): Promise<HttpStage> {
    const stage = new HttpStage({ 'http-items': 'yes', ...settings })
    stage.http = await openHttp(stage.node, undefined, { hosts: ['127.0.0.1'], port: 0, limits })
    return stage
  }

  get url(): string {
    return `http://127.0.0.1:${this.http.port}`
  }

  async ask(
    method: string,
    path: string,
    json?: unknown,
    headers: Record<string, string> = {},
  ): Promise<Answer> {
    const body = json === undefined ? null : typeof json === 'string' ? json : JSON.stringify(json)
    const type = json === undefined ? {} : { 'content-type': 'application/json' }
    const response = await fetch(`${this.url}${path}`, { method, body, headers: { ...type, ...headers } })
    const text = await response.text()
    return { status: response.status, json: text === '' ? {} : JSON.parse(text), headers: response.headers }
  }

  /** Sends these bytes; returns everything the node sends until it closes the connection. */
  async raw(...parts: string[]): Promise<string> {
    const socket = net.connect(this.http.port, '127.0.0.1')
    let answer = ''
    socket.on('data', (chunk) => (answer += chunk.toString('latin1')))
    socket.on('error', () => {})
    await once(socket, 'connect')
    for (const part of parts) socket.write(part, 'latin1')
    if (!socket.closed) await once(socket, 'close')
    return answer
  }

  close(): Promise<void> {
    return this.http.close()
  }
}

export async function withStage(
  settings: Readonly<Record<string, string>>,
  limits: Partial<HttpLimits>,
  run: (stage: HttpStage) => Promise<void>,
): Promise<void> {
  const stage = await HttpStage.open(settings, limits)
  try {
    await run(stage)
  } finally {
    await stage.close()
  }
}
