/**
 * Public interfaces of the nodes and meshes that an application runs in-process.
 */
import type { MembershipMessage } from '../../mesh/membership/membership-message.ts'
import type { NodeOptions } from './options.ts'

export interface EmbeddedNode extends AsyncDisposable {
  /** The option `id`, or else `host:port`. */
  readonly name: string
  readonly host: string
  /** The port for Redis clients. */
  readonly port: number
  /** `redis://host:port`, with the password if `requirepass` is set. */
  readonly url: string
  /**
   * Set if the `tlsPort` option is given (0 picks a free port); otherwise 0 and empty. If `port` is 0 too, `url` and
   * `httpUrl` are the TLS URLs.
   */
  readonly tlsPort: number
  readonly tlsUrl: string
  readonly httpsUrl: string
  /** `http://host:port`; empty with `http: false`. */
  readonly httpUrl: string
  /** `host:port` for the `seeds` of other nodes; empty with `mesh: false`. */
  readonly busAddress: string
  /** Resolves when the node has stopped for any reason, including SHUTDOWN. */
  readonly closed: Promise<void>
  /** Set when `closed` resolves if the node stopped because of an internal error. Also emitted as a process warning. */
  readonly error: Error | undefined
  /** Calls `listener` for each membership change that this node sees from now on. Returns an unsubscribe function. */
  onMembership(listener: (message: MembershipMessage) => void): () => void
  /** Stops the node gracefully, like SIGTERM: it hands off its keys and leaves the mesh. */
  close(): Promise<void>
  /** Stops the node immediately, like a crash: its peers see a failure. */
  kill(): Promise<void>
}

/** At least `Count` nodes, so that `const [a, b, c] = mesh.nodes` needs no checks. */
type Nodes<Count extends number, Known extends EmbeddedNode[] = []> = Known['length'] extends Count | 64
  ? readonly [...Known, ...EmbeddedNode[]]
  : Nodes<Count, [...Known, EmbeddedNode]>

export interface EmbeddedMesh<Count extends number = 3> extends AsyncDisposable {
  /** The `meshName` of the nodes. */
  readonly name: string
  /** In start order. Stopped nodes stay in the list. */
  readonly nodes: Nodes<Count>
  /** The `url` of each running node. */
  readonly urls: string[]
  /** Starts another node, with `options` overriding those of the mesh. Pass a stopped node's name as `id` to restart it. */
  add(options?: NodeOptions): Promise<EmbeddedNode>
  /** Stops all nodes. They hand off their keys only if the mesh also has nodes started elsewhere. */
  close(): Promise<void>
}
