/*
 * A model of StackExchange.Redis 2.6 to 2.8 with `serviceName`, for which the tests have no .NET runtime or package. It sends the
 * library's handshakes and makes its decisions, and its methods name their originals.
 *
 * The library opens two multiplexers: one to the sentinels, with only the commands that a sentinel has, and one for data. The
 * test calls the methods that the library calls from its event handlers and timers.
 */
import assert from 'node:assert/strict'
import type { Reply } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'

export interface Options {
  readonly protocol: 2 | 3
  readonly password?: string
}

const CLIENT_NAME = 'web-1(SE.Redis-v2.8.41)'

/** ServerEndPoint. */
class Server {
  readonly port: number
  socket: RespSocket | undefined
  type = 'standalone'
  isReplica = false
  isRedundantPrimary = false

  constructor(port: number) {
    this.port = port
  }

  get isConnected(): boolean {
    return this.socket?.isClosed === false
  }

  async connect(handshake: readonly string[]): Promise<void> {
    this.socket = await RespSocket.connect(this.port).catch(() => undefined)
    if (this.socket !== undefined) await this.configure(handshake)
  }

  /** Sends a pipeline, and passes its replies to the AutoConfigureProcessor, which ignores errors. */
  async configure(lines: readonly string[]): Promise<void> {
    for (const line of lines) this.socket!.command(...line.split(' '))
    for (const [at, reply] of (await this.socket!.take(lines.length)).entries()) {
      const line = lines[at]!
      if (reply.type === 'error') continue
      if (line === 'SENTINEL MASTERS') this.type = 'sentinel'
      if (line === 'CLUSTER NODES') this.type = 'cluster'
      if (line.startsWith('HELLO')) this.type = fieldOf(reply, 'mode')
      if (line === 'INFO server') this.type = /^redis_mode:(\w+)/m.exec(String(reply.value))![1]!
      if (line === 'INFO replication') this.isReplica = /^role:slave/m.test(String(reply.value))
    }
  }
}

/** ConnectionMultiplexer. */
export class Multiplexer {
  type = 'standalone'
  /** The configured servers. */
  #servers: Server[] = []
  /** The servers that requests are routed to. It keeps those that are no longer configured. */
  readonly #snapshot: Server[] = []
  readonly #options: Options
  readonly #isForSentinels: boolean

  constructor(options: Options, isForSentinels: boolean) {
    this.#options = options
    this.#isForSentinels = isForSentinels
  }

  /** AnyServer. Consecutive requests take turns among these, so they stay in order only if there is one. */
  get selectable(): Server[] {
    return this.#snapshot.filter(
      (server) =>
        server.type === this.type && server.isConnected && !server.isReplica && !server.isRedundantPrimary,
    )
  }

  get sentinels(): Server[] {
    return this.#snapshot.filter((server) => server.type === 'sentinel' && server.isConnected)
  }

  has(port: number): boolean {
    return this.#servers.some((server) => server.port === port)
  }

  async setEndpoints(ports: readonly number[]): Promise<void> {
    this.#servers = [...new Set(ports)].map((port) => new Server(port))
    this.#snapshot.push(...this.#servers)
    await this.reconfigure()
  }

  /** ReconfigureAsync, which also runs whenever a connection fails or is restored. Only sentinels are then queried again. */
  async reconfigure(): Promise<void> {
    // The heartbeat also reconnects the servers that are no longer configured.
    for (const server of this.#snapshot) {
      if (!server.isConnected) await server.connect([...this.#login(), ...this.#discovery()])
      else await server.configure(this.#isForSentinels ? this.#discovery() : ['PING'])
    }
    const connected = this.#servers.filter((server) => server.isConnected)
    this.type =
      ['cluster', 'standalone', 'sentinel'].find((type) =>
        connected.some((server) => server.type === type),
      ) ?? this.type
    // NominatePreferredPrimary, without a tie-breaker.
    const primaries = connected.filter((server) => !server.isReplica)
    for (const server of primaries) server.isRedundantPrimary = server !== primaries[0]
  }

  /** HandshakeAsync. */
  #login(): string[] {
    const { password, protocol } = this.#options
    const credentials = password === undefined ? '' : ` AUTH default ${password}`
    return [
      ...(protocol === 3 ? [`HELLO 3${credentials} SETNAME ${CLIENT_NAME}`] : []),
      ...(password === undefined ? [] : [`AUTH ${password}`]),
      ...(this.#isForSentinels
        ? []
        : [`CLIENT SETNAME ${CLIENT_NAME}`, 'CLIENT SETINFO lib-name SE.Redis', 'CLIENT ID']),
    ]
  }

  /** AutoConfigureAsync, and the tracer that ends it. */
  #discovery(): string[] {
    const common = ['SENTINEL MASTERS', 'INFO replication', 'INFO server']
    if (this.#isForSentinels) return [...common, 'PING']
    const settings = ['CONFIG GET replica-read-only', 'CONFIG GET databases']
    return [...settings, ...common, 'CLUSTER NODES', 'GET __Booksleeve_TieBreak', 'ECHO tracer']
  }

  close(): void {
    for (const { socket } of this.#snapshot) socket?.destroy()
  }
}

export class SentinelManagedClient {
  readonly sentinel: Multiplexer
  readonly data: Multiplexer
  /** The library asks all sentinels at once and takes any answer, so the model asks them in turn. */
  #queryCount = 0

  constructor(options: Options) {
    this.sentinel = new Multiplexer(options, true)
    this.data = new Multiplexer(options, false)
  }

  /** SentinelPrimaryConnect and GetSentinelMasterConnection. */
  async connect(sentinelPorts: readonly number[]): Promise<void> {
    await this.sentinel.setEndpoints(sentinelPorts)
    assert.equal(this.sentinel.type, 'sentinel', 'The ConnectionMultiplexer is not a Sentinel connection')
    assert.ok(await this.trySwitchPrimary(), 'Failed connecting to configured primary')
    assert.equal(listOf(await this.call('ROLE'))[0]!.value, 'master')
    assert.ok(await this.trySwitchPrimary(), 'Failed connecting to switch primary')
  }

  /** SwitchPrimary, which runs after `+switch-master`, and every second while a connection is down. */
  async trySwitchPrimary(): Promise<boolean> {
    const address = await this.#askSentinel('get-master-addr-by-name')
    if (address.type !== 'array') return false
    const primary = Number(listOf(address)[1]!.value)
    if (this.data.has(primary)) return true
    const replicas = listOf(await this.#askSentinel('replicas')).map((row) => Number(fieldOf(row, 'port')))
    await this.data.setEndpoints([primary, ...replicas])
    return true
  }

  #askSentinel(subcommand: string): Promise<Reply> {
    const { sentinels } = this.sentinel
    return sentinels[this.#queryCount++ % sentinels.length]!.socket!.call('SENTINEL', subcommand, 'mymaster')
  }

  call(line: string): Promise<Reply> {
    const { selectable } = this.data
    assert.equal(selectable.length, 1, 'the number of nodes that the requests are spread over')
    return selectable[0]!.socket!.call(...line.split(' '))
  }

  close(): void {
    this.sentinel.close()
    this.data.close()
  }
}

function listOf({ value }: Reply): readonly Reply[] {
  assert.ok(typeof value !== 'string', String(value))
  return value
}

function fieldOf(map: Reply, name: string): string {
  const items = listOf(map)
  return String(items[items.findIndex(({ value }) => value === name) + 1]!.value)
}
