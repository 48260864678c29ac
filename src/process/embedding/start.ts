/**
 * Implements `startNode` and `startMesh`: the defaults for embedded nodes and the handles returned to the application.
 * A handle drops its reference to a stopped node, so the memory is freed even if the application keeps the handle.
 */
import { basename } from 'node:path'
import { joinAddress } from '../../../gossip/index.ts'
import { fromLatin1 } from '../../config/tokens.ts'
import type { MembershipMessage } from '../../mesh/membership/membership-message.ts'
import { xxhashReady } from '../../store/xxhash.ts'
import { hostOf, LOOPBACK, NODES_MAX, socketPathOf } from '../local-mesh.ts'
import { redisFilesError } from '../redis-files.ts'
import type { RunningNode } from '../running-node.ts'
import { generateId } from '../system.ts'
import type { EmbeddedMesh, EmbeddedNode } from './handles.ts'
import { launch, loadOptions } from './launch.ts'
import type { MeshOptions, NodeOptions } from './options.ts'

export async function startNode(options: NodeOptions): Promise<EmbeddedNode> {
  checkIsObject(options)
  await xxhashReady
  const isNewMesh = !options.seeds?.length && !options.busPort
  const [running] = await launch({
    count: 1,
    plan: (freePort) => [withAddresses(options, freePort)],
    isNewMesh,
  })
  return new NodeHandle(running!)
}

export async function startMesh(meshOptions: MeshOptions): Promise<EmbeddedMesh<number>> {
  checkIsObject(meshOptions)
  await xxhashReady
  const { nodes: count = 3, ...given } = meshOptions
  if (!Number.isInteger(count) || count < 1 || count > NODES_MAX)
    throw new TypeError(`nodes: argument must be a number from 1 to ${NODES_MAX}`)
  if ((given as NodeOptions).edge)
    throw new TypeError('edge: startMesh starts data nodes. Use mesh.add({ edge: true }) or startNode')
  const joins = (given.seeds ?? []).length > 0
  // A unique name also keeps meshes separate when one reuses the port of another's dead node.
  const isNewMesh = given.meshName === undefined && !joins
  const options = {
    ...given,
    mesh: true,
    ...(isNewMesh && { meshName: `embedded-${generateId().slice(0, 16)}` }),
  }
  const plan = (freePort: () => number): NodeOptions[] => {
    const plans = Array.from({ length: count }, (_, i) => withAddresses(optionsForNode(options, i), freePort))
    if (options.appendonly) checkSharedDirectory(options.dir, plans[0]!)
    const seeds = plans.map(({ bind, busPort }) => joinAddress(hostOf(String(bind).split(/[ ,]+/)), busPort!))
    return joins ? plans : plans.map((item) => ({ ...item, seeds }))
  }
  return new MeshHandle(options, await launch({ count, plan, isNewMesh }))
}

/** Rejects a call such as `startMesh(5)`, which would otherwise silently start the default three nodes. */
function checkIsObject(options: unknown): void {
  if (typeof options !== 'object' || options === null) throw new TypeError('the options must be an object')
}

/** Persistent nodes see only their own subdirectories, so they would miss the files of Redis in `dir` itself. */
function checkSharedDirectory(dir: string | undefined, firstNode: NodeOptions): void {
  const error = redisFilesError(loadOptions({ ...firstNode, dir }).config, basename(firstNode.dir!))
  if (error !== undefined) throw new Error(error)
}

/** Derives the options of one node from those of the mesh. */
function optionsForNode(options: NodeOptions, index: number): NodeOptions {
  // Nodes that join an existing mesh get no default names, since those may already be in use.
  const prefix = options.id || (options.seeds?.length ? '' : 'node')
  const dirOption = options.appendonly && { dir: `${options.dir ?? '.'}/${prefix || 'node'}-${index + 1}` }
  const unixsocket = options.unixsocket && socketPathOf(options.unixsocket, index)
  const own = { ...options, ...dirOption, unixsocket, id: prefix && `${prefix}-${index + 1}` }
  return withPorts(own, (first) => first && +first + index)
}

function withAddresses({ bind = LOOPBACK, ...options }: NodeOptions, freePort: () => number): NodeOptions {
  return withPorts({ ...options, bind }, (given) => (given === 0 ? freePort() : given))
}

function withPorts(options: NodeOptions, choose: (given: number) => number): NodeOptions {
  const { busPort, httpPort, httpsPort, port, tlsPort } = options
  const isTlsOnly = port === 0 && tlsPort !== undefined
  if (port === 0 && options.unixsocket && !isTlsOnly)
    throw new TypeError(
      'port: 0 with unixsocket disables TCP, which an embedded node needs for its URL. Omit port, or use hypercache start',
    )
  return {
    ...options,
    port: isTlsOnly ? 0 : choose(port ?? 0) || undefined,
    busPort: choose(busPort ?? 0),
    httpPort: isTlsOnly && !httpPort ? 0 : choose(httpPort ?? 0),
    ...(tlsPort !== undefined && { tlsPort: choose(tlsPort), httpsPort: choose(httpsPort ?? 0) }),
  }
}

class NodeHandle implements EmbeddedNode {
  readonly name: string
  readonly host: string
  readonly port: number
  readonly url: string
  readonly tlsPort: number
  readonly tlsUrl: string
  readonly httpUrl: string
  readonly httpsUrl: string
  readonly busAddress: string
  readonly closed: Promise<void>
  error: Error | undefined
  #running: RunningNode | undefined
  readonly #listeners = new Set<(message: MembershipMessage) => void>()

  constructor(running: RunningNode) {
    const { config, port } = running.node.state
    const password = fromLatin1(config.text('requirepass'))
    this.host = hostOf(config.list('bind'))
    this.port = port
    this.tlsPort = config.number('tls-port')
    this.name = config.text('id') || joinAddress(this.host, port || this.tlsPort)
    // redis-cli would take a missing user name for an empty one.
    const login = password && `default:${encodeURIComponent(password)}@`
    const urlOf = (start: string, at = 0): string => (at === 0 ? '' : start + joinAddress(this.host, at))
    this.tlsUrl = urlOf(`rediss://${login}`, this.tlsPort)
    this.url = urlOf(`redis://${login}`, port) || this.tlsUrl
    this.httpsUrl = urlOf('https://', running.httpsPort)
    this.httpUrl = urlOf('http://', running.http?.port) || this.httpsUrl
    this.busAddress = running.mesh?.mesh.busAddress ?? ''
    this.#running = running
    this.closed = running.closed.then(() => {
      this.#running = undefined
      this.error = running.failure
      if (this.error !== undefined)
        process.emitWarning(`The node ${this.name} has stopped. ${this.error}`, 'HyperCacheWarning')
    })
  }

  get isRunning(): boolean {
    return this.#running?.isRunning === true
  }

  /** The bus addresses of the peers that this node considers alive. */
  get peers(): string[] {
    const all = this.#running?.mesh?.mesh.peerStatuses.all() ?? []
    return [...all].filter(({ isAlive }) => isAlive).map(({ record }) => record.address)
  }

  onMembership(listener: (message: MembershipMessage) => void): () => void {
    if (typeof listener !== 'function') throw new TypeError('the listener must be a function')
    const listeners = this.#listeners
    // The listener may throw or close the node: it must not run in the middle of gossip.
    const deferredListener = (message: MembershipMessage) =>
      queueMicrotask(() => listeners.has(deferredListener) && listener(message))
    listeners.add(deferredListener)
    const channel = this.#running?.mesh?.mesh.pubsub.channel
    if (channel !== undefined)
      channel.onEvent ??= (message) => {
        for (const item of listeners) item(message)
      }
    return () => void listeners.delete(deferredListener)
  }

  close(): Promise<void> {
    void this.#running?.stop('close')
    return this.closed
  }

  kill(): Promise<void> {
    void this.#running?.kill()
    return this.closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

class MeshHandle implements EmbeddedMesh<number> {
  readonly name: string
  readonly nodes: NodeHandle[]
  readonly #options: NodeOptions
  readonly #additions: Promise<unknown>[] = []
  #nextIndex: number
  #closing: Promise<void> | undefined

  constructor(options: NodeOptions, nodes: readonly RunningNode[]) {
    this.name = nodes[0]!.node.state.config.text('mesh-name')
    this.nodes = nodes.map((running) => new NodeHandle(running))
    this.#options = options
    this.#nextIndex = nodes.length
  }

  get urls(): string[] {
    return this.#alive().map(({ url }) => url)
  }

  #alive(): NodeHandle[] {
    return this.nodes.filter((node) => node.isRunning)
  }

  async add(own: NodeOptions = {}): Promise<EmbeddedNode> {
    const seeds = this.#alive()
      .slice(0, NODES_MAX)
      .map(({ busAddress }) => busAddress)
    if (this.#closing !== undefined || seeds.length === 0) throw new Error('the mesh is closed')
    if (this.#alive().some(({ name }) => name === own.id))
      throw new TypeError(`id: ${own.id} is still running`)
    const index = this.#nextIndex++
    // An edge node inherits the options of the mesh, except those for storing data.
    const inherited = own.edge
      ? { ...this.#options, appendonly: undefined, virtualNodes: undefined }
      : this.#options
    const added = launch({
      count: 1,
      plan: (freePort) => [withAddresses({ ...optionsForNode(inherited, index), seeds, ...own }, freePort)],
      isCancelled: () => this.#closing !== undefined,
    }).then(([running]) => {
      this.nodes.push(new NodeHandle(running!))
      return this.nodes.at(-1)!
    })
    this.#additions.push(added)
    return added
  }

  close(): Promise<void> {
    this.#closing ??= Promise.allSettled(this.#additions).then(async () => {
      const own = new Set(this.nodes.map(({ busAddress }) => busAddress))
      const hasOthers = this.#alive().some(({ peers }) => peers.some((address) => !own.has(address)))
      if (hasOthers) for (const node of this.nodes) await node.close()
      else await Promise.all(this.nodes.map((node) => node.kill()))
    })
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
