/**
 * Runs a node on real network ports: opens them, and shuts down either gracefully or immediately. It changes no
 * process-wide state, so both `hypercache start` and `startNode` use it.
 */

import { isIP } from 'node:net'
import { join } from 'node:path'
import { joinAddress, monotonicMs } from '../../gossip/index.ts'
import { emptyLargePool, type RunningServer, startServer } from '../../resp/index.ts'
import { upstashVariables } from '../config/http-tokens.ts'
import type { Config } from '../config/index.ts'
import { hasPlaintextPort, portsOf } from '../config/ports.ts'
import { fromLatin1 } from '../config/tokens.ts'
import { VERSION } from '../config/version.ts'
import { publishedSecrets } from '../config/weaknesses.ts'
import { DiskFailure } from '../disk/data-directory.ts'
import { Disk } from '../disk/disk.ts'
import { type HttpOptions, openHttp, type RunningHttp, refusalResponse } from '../http/open-http.ts'
import { meshSettings } from '../mesh/membership/settings.ts'
import { Node } from '../node/standalone/node.ts'
import type { NodePorts } from '../redis/session/node-state.ts'
import { protectedModeError } from '../redis/session/protected-mode.ts'
import { guardOf, isAssertionFailure, type OnError } from '../runtime/assertion.ts'
import type { Log } from '../runtime/log/log.ts'
import { containerTooSmall } from '../runtime/log/memory-messages.ts'
import { TLS_ON_PLAINTEXT_PORT, tlsRefusals } from '../runtime/log/tls-refusals.ts'
import { TimerGroup } from '../runtime/scheduling/timers.ts'
import { socketIo } from '../runtime/tuning/sockets.ts'
import { releaseAll } from '../store/reusable.ts'
import { type Certificates, openCertificates } from '../transport/certificates.ts'
import type { Transport } from '../transport/custom-transport.ts'
import { isLoopback, isOwnAddress } from '../transport/own-addresses.ts'
import { missingFeatureError } from '../transport/runtime-support.ts'
import { TlsListener, type TlsListenerOptions } from '../transport/tls-listener.ts'
import { availableBindHosts } from './bind-hosts.ts'
import { RealDirectory } from './disk-directory.ts'
import { awaitsReadmission, servesWithoutThisHost } from './host-shutdown.ts'
import { luaPorts, releaseLuaHost } from './lua.ts'
import {
  addressesOf,
  type OpenMeshOptions,
  openMesh,
  type RunningMesh,
  reachableHost,
} from './mesh-adapters.ts'
import { persistenceWarnings, redisFilesError } from './redis-files.ts'
import { generateId, systemPorts } from './system.ts'
import { NodeTransfers } from './transfer/node-transfers.ts'
import { openUnixSocket } from './unix-socket.ts'

const GRACE_MS = 5000
/** How often a leaving node checks whether its clients have disconnected. */
const HANDOFF_POLL_MS = 10
/** Gossip admits nobody while a member is unreachable, so a stopping host cannot wait for a readmission indefinitely. */
const READMISSION_TIMEOUT_MS = 3000
const WORKER_LINK_WAIT_MS = 3000
const FAILED = 'this node is stopping because of a bug: restart it, and report this line'

type StopScope = 'node' | 'host'

export class RunningNode {
  readonly node: Node
  readonly #closure = Promise.withResolvers<void>()
  /** Resolves once all of the node's ports, timers and threads are closed, whatever triggered the shutdown. */
  readonly closed = this.#closure.promise
  /**
   * The fatal error that stopped the node: a failed assertion, a disk failure, or an exception outside a request, which
   * the `guard` wrapper around callbacks catches.
   */
  failure: Error | undefined
  mesh: RunningMesh | undefined
  http: RunningHttp | undefined
  certificates: Certificates | undefined
  /** Set before `listen` if this is one of the workers of an edge node. */
  worker: Pick<HttpOptions, 'scrape'> | undefined
  /** 0 if the node does not serve HTTPS. */
  httpsPort = 0
  readonly #tlsListeners = new Map<string, TlsListener>()
  #server: RunningServer | undefined
  #directory: RealDirectory | undefined
  #disk: Disk | undefined
  #hosts: readonly string[] = []
  readonly timers = new TimerGroup(guardOf((error) => this.#fail(error)))
  readonly #lua = luaPorts(this.timers)
  readonly #transfers: NodeTransfers
  #phase: 'running' | 'draining' | 'closing' = 'running'

  /** `ports` overrides the default system ports. */
  constructor(config: Config, log: Log, ports: Partial<NodePorts> = {}) {
    const system = systemPorts((reason) => void this.stop(reason), this.timers, this.#lua)
    this.node = new Node(
      config,
      log,
      { ...system, onLeaving: () => this.#onLeaving(), ...ports },
      generateId(),
    )
    this.node.state.onError = this.#onError
    this.#transfers = new NodeTransfers(this.node, this.timers, (error) => this.#onError('request', error))
    this.node.state.transfers = this.#transfers
  }

  get isRunning(): boolean {
    return this.#phase === 'running'
  }

  /** Opens all ports. If that fails, `kill` closes those that are open. `transport` replaces the bus port. */
  async listen(transport?: Transport): Promise<void> {
    const { node } = this
    const { config } = node.state
    const missingFeature = missingFeatureError(config)
    if (missingFeature !== undefined) throw new Error(missingFeature)
    if (node.state.users.startError !== undefined) throw new Error(node.state.users.startError)
    const filesError = redisFilesError(config)
    if (filesError !== undefined) throw new Error(filesError)
    for (const warning of persistenceWarnings(config)) node.state.log.warning(warning)
    const addresses = await Promise.all((await availableBindHosts(config.list('bind'))).map(addressOf))
    // In `bind localhost -::1`, both may be the same address.
    const hosts = [...new Set(addresses)]
    this.#hosts = hosts
    this.certificates = await openCertificates(config, node.state.log, this.timers)
    if (this.certificates !== undefined) node.state.certificates = this.certificates
    if (config.is('appendonly')) await this.#openDisk()
    if (this.worker !== undefined) await this.#linkBeforeListening()
    this.#server = await listen(node, hosts, this.timers, this.#onError)
    node.state.port = this.#server.port
    if (config.is('mesh')) this.mesh ??= await this.#openBus(transport)
    if (config.is('http')) this.http = await serveHttp(this, hosts, this.#onError)
    if (config.text('unixsocket') !== '') await openUnixSocket(this.#server, config)
    const { httpsPort, tlsPort } = portsOf(config)
    const [server, http] = [this.#server, this.http]
    if (tlsPort !== 0) {
      const clients = {
        errorOf: (reason: string) => `-ERR ${reason}\r\n`,
        onClient: server.adopt.bind(server),
      }
      await this.#listenWithTls('tls-port', tlsPort, clients).catch(
        rethrowWithAdvice('for TLS: choose another --tls-port'),
      )
    }
    if (httpsPort === 0 || http === undefined) return
    const clients = { errorOf: refusalResponse, onClient: http.adopt, admitsProbes: true }
    this.httpsPort = await this.#listenWithTls('https-port', httpsPort, clients).then(
      () => httpsPort,
      (error) => continueWithoutPort(node, 'https-port', httpsPort, error) ?? 0,
    )
  }

  #openBus(transport?: Transport): Promise<RunningMesh> {
    return openBus(this.node, this.#hosts, this.timers, this.#onError, {
      transport,
      certificates: this.certificates,
      disk: this.#disk,
      diskCalls: this.#directory?.calls.sequence,
    })
  }

  /**
   * A worker gets its share of the connections as soon as it listens, even though its siblings are ready and it is not. So it
   * waits for the mesh first, but not for long: health checks need a reply while the mesh is down.
   */
  async #linkBeforeListening(): Promise<void> {
    const { state } = this.node
    state.port = state.config.number('port')
    this.mesh = await this.#openBus()
    await this.mesh.start()
    const { readiness } = this.mesh.mesh
    await new Promise<void>((resolve) => {
      readiness.whenReady(resolve)
      this.timers.after(WORKER_LINK_WAIT_MS, resolve)
    })
  }

  async #openDisk(): Promise<void> {
    const { config, ports } = this.node.state
    const { after, guard, soon } = this.timers
    const directory = new RealDirectory(
      fromLatin1(join(config.text('dir'), config.text('appenddirname'))),
      guard,
    )
    this.#directory = directory
    directory.make()
    await directory.lock()
    this.#disk = new Disk(this.node, { directory, after, soon, monotonicMs, wallMs: ports.wallMs })
  }

  /** Loads the persisted data, while clients get -LOADING. Returns false if the node was stopped in the meantime. */
  async #load(disk: Disk): Promise<boolean> {
    const owner = { id: '', name: '', address: '', layout: '' }
    const loaded = new Promise<void>((done) =>
      this.timers.guard(() => (this.mesh ? this.mesh.mesh.disk!.load(done) : disk.load(owner, done)))(),
    )
    await Promise.race([loaded, this.closed])
    if (this.failure !== undefined) throw this.failure
    return this.isRunning
  }

  #listenWithTls(
    directive: string,
    port: number,
    clients: Pick<TlsListenerOptions, 'errorOf' | 'onClient' | 'admitsProbes'>,
  ): Promise<void> {
    const { config, connectionStats, log } = this.node.state
    const report = tlsRefusals(log, directive, Date.now)
    const listener = new TlsListener({
      ...clients,
      config,
      certificates: this.certificates!,
      timers: this.timers,
      onRefused: (host, reason) => {
        connectionStats.connectionsRejected++
        report(host, reason)
      },
      onError: (error) => this.#onError('accept', error),
    })
    this.#tlsListeners.set(directive, listener)
    return listener.listen(this.#hosts, port)
  }

  #closeClients(graceMs: number): Promise<unknown> {
    for (const listener of this.#tlsListeners.values()) listener.close()
    return Promise.all([this.#server?.close(graceMs), this.http?.close(graceMs)])
  }

  /** Leaves the mesh and disconnects clients, which would only get errors. HTTP stays open for probes and operators. */
  #onLeaving(): void {
    if (!this.isRunning || this.mesh === undefined) return
    this.http?.drain()
    this.node.state.handoff.begin()
    void this.mesh.leave(async () => {
      this.#tlsListeners.get('tls-port')?.close()
      await this.#server?.close(GRACE_MS)
    })
  }

  /** Joins or bootstraps the mesh. `onReady` is called once the node can handle a write to any key. */
  async join(notices: readonly string[], onReady?: () => void): Promise<void> {
    const { config, log, port } = this.node.state
    const tlsPort = config.number('tls-port') || undefined
    if (this.#disk !== undefined && !(await this.#load(this.#disk))) return
    if (this.worker === undefined) await this.mesh?.start()
    for (const notice of notices) log.notice(notice)
    for (const { advice, text } of startupWarnings(this.node.state.config)) log.warning(`${text} ${advice}`)
    logHttpAddress(this.node, this.#hosts, 'http', this.http?.port ?? 0)
    logHttpAddress(this.node, this.#hosts, 'https', this.httpsPort)
    const unixsocket = fromLatin1(config.text('unixsocket')) || undefined
    const reportReady = (): void => {
      log.notice('ready to accept connections', {
        port,
        tlsPort,
        unixsocket,
        pid: process.pid,
        version: VERSION,
      })
      onReady?.()
    }
    if (this.mesh === undefined) reportReady()
    else this.mesh.mesh.readiness.whenReady(reportReady)
  }

  /** Shuts the node down gracefully. With the scope `host`, the other nodes of this host are stopping too. */
  stop(reason: string, scope: StopScope = 'node'): Promise<void> {
    if (!this.isRunning) return this.closed
    this.#phase = 'draining'
    this.node.state.log.notice('stopping', { reason })
    void this.#drain(scope).then(
      () => this.kill(),
      (error) => this.#fail(error),
    )
    return this.closed
  }

  /** Stops the node immediately without handing off data. Its peers see a crash. */
  kill(): Promise<void> {
    if (this.#phase === 'closing') return this.closed
    this.#phase = 'closing'
    this.timers.close()
    this.#disk?.log.end()
    this.#directory?.close()
    this.#transfers.close()
    this.node.state.spans?.close()
    const closing: unknown[] = [this.#lua.thread.end(), this.#closeClients(0)]
    closing.push(this.mesh?.close(this.failure !== undefined))
    void Promise.allSettled(closing).then(releaseShared).then(this.#closure.resolve)
    return this.closed
  }

  /** An exception in a request only closes that connection, unless it indicates that the node's state is corrupt. */
  readonly #onError: OnError = (what, error) => {
    if (isAssertionFailure(error) || error instanceof DiskFailure) return this.#fail(error)
    const text = error instanceof Error ? error.stack : String(error)
    this.node.state.log.warning('unexpected error', { what, error: text })
  }

  /**
   * Closes all sockets synchronously, so no reply or acknowledgment is sent from corrupt state. Later errors are
   * ignored as consequences of the first.
   */
  #fail(error: unknown): void {
    if (this.failure !== undefined) return
    this.failure = error instanceof Error ? error : new Error(String(error))
    const { log } = this.node.state
    if (error instanceof DiskFailure)
      log.report('warning', 'disk-failed', `this node is stopping: ${error.message}`)
    else log.report('warning', 'node-failed', FAILED, { error: this.failure.stack })
    void this.kill()
  }

  /**
   * First redirects the clients that support it to other nodes, while still serving. Then leaves the mesh, so that
   * peers route requests elsewhere. The remaining connections are closed just before the node is removed, because peers
   * would not reply to requests that it forwards after that.
   */
  async #drain(scope: StopScope): Promise<void> {
    const { http, mesh, node } = this
    const keysSentBefore = mesh?.mesh.eventLog.keysSent ?? 0
    const wait = (): Promise<void> => new Promise((resolve) => this.timers.after(HANDOFF_POLL_MS, resolve))
    http?.drain()
    if (!(await endLongScript(node, wait))) return
    await redirectClients(node, wait)
    const closeClients = () => this.#closeClients(GRACE_MS)
    const disk = this.#disk
    // A persistent node keeps its slots. If each one handed off its keys, a full shutdown would leave a single copy.
    const keepsSlots =
      disk !== undefined || (scope === 'host' && mesh !== undefined && (await canSpareHost(mesh, wait)))
    const staysOwner =
      keepsSlots && !node.state.isDraining && mesh?.mesh.members.decommission.state !== 'handing-over'
    await (staysOwner ? mesh?.resign(closeClients) : mesh?.leave(closeClients))
    await closeClients()
    if (disk !== undefined) await new Promise<void>((done) => this.timers.guard(() => disk.finish(done))())
    if (mesh === undefined || staysOwner) node.state.log.report('notice', 'goodbye', 'goodbye')
    else mesh.mesh.eventLog.logDeparture(keysSentBefore)
  }
}

/**
 * Nodes in one process share cursors, buffers and the Lua engine. Drops their references to the node that last used
 * them.
 */
function releaseShared(): void {
  releaseAll()
  releaseLuaHost()
  emptyLargePool()
}

/**
 * Kills or waits for a long script. Returns false if it has already written and does not finish. The node must then
 * exit without handing off its data, which contains the script's partial writes. The other owners have all earlier
 * writes.
 */
async function endLongScript(
  { state: { isShuttingDown, log, scripting } }: Node,
  wait: () => Promise<void>,
): Promise<boolean> {
  const endMs = performance.now() + (isShuttingDown ? 0 : GRACE_MS)
  while (scripting.long !== null && (scripting.long.tryKill() || performance.now() < endMs)) await wait()
  if (scripting.long === null) return true
  log.warning('exiting in the middle of a script: its writes are discarded', {
    script: scripting.long.script.name,
  })
  return false
}

/** Whether the other hosts can serve every key, counting the nodes that gossip is about to readmit. */
async function canSpareHost({ mesh }: RunningMesh, wait: () => Promise<void>): Promise<boolean> {
  const endMs = performance.now() + READMISSION_TIMEOUT_MS
  while (!servesWithoutThisHost(mesh)) {
    if (!awaitsReadmission(mesh) || performance.now() >= endMs) return false
    await wait()
  }
  return true
}

async function redirectClients({ state }: Node, wait: () => Promise<void>): Promise<void> {
  const { handoff, log, router, waiters } = state
  const count = handoff.begin()
  while (handoff.waitingCount() > 0) {
    handoff.endWaits((session) => [waiters, router].some((waits) => waits?.unblock(session, true)))
    await wait()
  }
  if (count > 0) log.notice('clients were redirected to other nodes', { clients: count })
}

/** Resolves a name such as `localhost` once, so that all ports get the same address. */
async function addressOf(host: string): Promise<string> {
  if (isIP(host) !== 0) return host
  const [first] = await addressesOf(host, 4).catch(({ code }: NodeJS.ErrnoException) => {
    throw new Error(`bind: cannot resolve ${host} (${code})`)
  })
  return first!
}

function openBus(
  node: Node,
  hosts: readonly string[],
  timers: TimerGroup,
  onError: OnError,
  overrides: Pick<OpenMeshOptions, 'certificates' | 'transport' | 'disk' | 'diskCalls'>,
): Promise<RunningMesh> {
  const { config, port, runId } = node.state
  const settings = meshSettings(
    config,
    runId,
    port,
    reachableHost(hosts),
    hosts,
    overrides.disk?.manifest.current?.owner.id,
  )
  const options = { bindHosts: hosts, seeds: config.list('seeds'), ...overrides, timers, onError }
  return openMesh(node, settings, options).catch(
    rethrowWithAdvice('for the mesh: choose another --bus-port, or --mesh no'),
  )
}

async function serveHttp(
  { mesh, node, timers, worker }: RunningNode,
  hosts: readonly string[],
  onError: OnError,
): Promise<RunningHttp | undefined> {
  const { httpPort: port, httpsPort } = portsOf(node.state.config, node.state.port)
  const open = (listenPort: number): Promise<RunningHttp> =>
    openHttp(node, mesh?.mesh, {
      hosts: listenPort === 0 ? [] : hosts,
      port: listenPort,
      timers,
      onError: (error) => onError('http', error),
      scrape: worker?.scrape,
    })
  return open(port).catch(
    (error) => continueWithoutPort(node, 'http-port', port, error) ?? (httpsPort === 0 ? undefined : open(0)),
  )
}

/** Continues without an HTTP port that cannot be opened, unless the operator configured that port explicitly. */
function continueWithoutPort(
  { state }: Node,
  name: 'http-port' | 'https-port',
  port: number,
  error: PortError,
): undefined {
  if (state.config.number(name) !== 0)
    rethrowWithAdvice(`for HTTP: choose another --${name}, or --http no`)(error)
  state.log.warning('HTTP listener disabled', { port, error: error.message })
}

function logHttpAddress(
  { state: { config, log } }: Node,
  hosts: readonly string[],
  scheme: string,
  port: number,
): void {
  if (port === 0) return
  const url = `${scheme}://${joinAddress(reachableHost(hosts), port)}`
  log.notice('serving HTTP', { page: `${url}/`, rest: upstashVariables(url, config) })
}

function listen(
  node: Node,
  hosts: readonly string[],
  timers: TimerGroup,
  onError: OnError,
): Promise<RunningServer> {
  const { config } = node.state
  const onRefused = tlsRefusals(node.state.log, 'port', Date.now)
  return startServer({
    socketIo,
    hosts: hasPlaintextPort(config) ? hosts : [],
    onTlsHello: (host) => onRefused(host, TLS_ON_PLAINTEXT_PORT),
    port: config.number('port'),
    limits: node.serverLimits,
    stats: node.state.connectionStats,
    memory: node.state.memory.clients,
    clock: { nowMs: () => Date.now() },
    onConnection: (connection) => node.acceptClient(connection),
    nextId: () => node.state.clients.nextId,
    // Reading a client's address takes a system call per client. On loopback only this machine can connect, so skip it.
    ...(hosts.every(isLoopback)
      ? {}
      : { accept: (from) => (isOwnAddress(from) ? undefined : protectedModeError(node.state)) }),
    hasDeferredWork: () => timers.soonCount > 0 || node.inputObserver.isScheduled,
    onInputStart: () => node.inputObserver.onInputStart(),
    onInputEnd: () => node.inputObserver.onInputEnd(),
    guard: timers.guard,
    onError,
  }).catch(rethrowWithAdvice('for clients: choose another --port'))
}

type PortError = NodeJS.ErrnoException & { readonly port?: number }

export function isPortTaken(error: unknown): error is PortError {
  return (((error as Error).cause ?? error) as PortError).code === 'EADDRINUSE'
}

/** Returns a handler that rethrows a listen error. If the port is in use, it adds the port and `advice` to the message. */
function rethrowWithAdvice(advice: string): (error: PortError) => never {
  return (error) => {
    const { port } = (error.cause ?? error) as PortError
    if (isPortTaken(error)) error.message = `port in use: ${port ?? error.message} (${advice})`
    throw error
  }
}

function startupWarnings(config: Config): { text: string; advice: string }[] {
  const bytes = config.memoryShortfallBytes
  return [...publishedSecrets(config), ...(bytes > 0 ? [containerTooSmall('this node', bytes)] : [])]
}
