/** Handles [Adapter]: what a program can do with the nodes and meshes that it has started in its own process. */
import type { MembershipMessage } from '../mesh/membership-message.ts'
import type { NodeOptions } from './options.ts'

export interface EmbeddedNode extends AsyncDisposable {
  /** The option `id`, or else `host:port`. */
  readonly name: string
  readonly host: string
  /** The port for Redis clients. */
  readonly port: number
  /** `redis://host:port`, with the password if `requirepass` is set. */
  readonly url: string
  /** With the option `tlsPort`, where 0 takes a free port; else 0 and empty. With `port: 0` too, `url` and `httpUrl` are these. */
  readonly tlsPort: number
  readonly tlsUrl: string
  readonly httpsUrl: string
  /** `http://host:port`; empty with `http: false`. */
  readonly httpUrl: string
  /** `host:port` for the `seeds` of other nodes; empty with `mesh: false`. */
  readonly busAddress: string
  /** Resolves when the node has ended, also by the command SHUTDOWN. */
  readonly closed: Promise<void>
  /** Set when `closed` resolves, if the node has stopped because of a defect of its own. It is also a warning of the process. */
  readonly error: Error | undefined
  /** Calls `listener` with each change of the members that this node sees from now on. Returns the function that ends this. */
  onMembership(listener: (message: MembershipMessage) => void): () => void
  /** Ends the node gracefully, like SIGTERM: it hands its keys over and leaves its mesh. */
  close(): Promise<void>
  /** Ends the node at once, like a crash: its peers see a failure. */
  kill(): Promise<void>
}

/** At least `Count` nodes, so that `const [a, b, c] = mesh.nodes` needs no checks. */
type Nodes<Count extends number, Known extends EmbeddedNode[] = []> = Known['length'] extends Count | 64
  ? readonly [...Known, ...EmbeddedNode[]]
  : Nodes<Count, [...Known, EmbeddedNode]>

export interface EmbeddedMesh<Count extends number = 3> extends AsyncDisposable {
  /** The `meshName` of the nodes. */
  readonly name: string
  /** In the order of their starts. Nodes that have ended keep their places. */
  readonly nodes: Nodes<Count>
  /** The `url` of each node that has not ended. */
  readonly urls: string[]
  /** Starts one more node, with the options of the mesh and these. With the name of an ended node as `id` it is a restart. */
  add(options?: NodeOptions): Promise<EmbeddedNode>
  /** Ends all nodes. They hand their keys over only if the mesh also has other nodes. */
  close(): Promise<void>
}
