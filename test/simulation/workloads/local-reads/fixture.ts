/*
 * Fixture for scripted reply cache tests: three data nodes, and a caching edge node 80 ms away. `k` is set to `old`.
 */
import assert from 'node:assert/strict'
import { show } from '../../../support/reply.ts'
import type { Directives } from '../../fixtures/client-fixture.ts'
import { primaryOf } from '../../fixtures/failover-helpers.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'
import { LocalConnection } from './connection.ts'
import { setRoundTrip } from './distance.ts'
import type { RestClient } from './rest-client.ts'

export const ROUND_TRIP_MS = 80
export const [OLD, NEW] = ['"old"', '"new"']
const HIT_MS_MAX = 0.3
const WAIT_MS_MAX = 30_000

export interface FixtureOptions {
  /** The default is so long that no proof expires during a test. */
  readonly boundMs?: number
  readonly directives?: Directives
  /** Gives the edge node the key of this user. The directives must define the user and a mesh secret. */
  readonly edgeUser?: string
  /** Called for each data node and edge node. */
  readonly onNode?: ((node: DataNode) => void) | undefined
}

type CommandLine = string | readonly string[]

/** Stops at the first event that satisfies the condition, so that a test can act before the next frame arrives. */
export function stepUntil({ world }: DataMesh, condition: () => boolean): void {
  const endMs = world.nowMs + WAIT_MS_MAX
  while (!condition()) if (!world.step() || world.nowMs > endMs) assert.fail(`timed out: ${condition}`)
}

class ScriptedClient {
  /** Replies and messages that have not been taken yet. */
  readonly replies: string[] = []
  readonly #mesh: DataMesh
  readonly #connection: LocalConnection

  constructor(mesh: DataMesh, { address }: DataNode, setup: readonly string[]) {
    this.#mesh = mesh
    this.#connection = new LocalConnection(mesh, address, setup)
    this.#connection.onMessage = (reply) => void this.replies.push(show(reply))
    stepUntil(mesh, () => this.#connection.state === 'open')
  }

  send(...commands: CommandLine[]): void {
    const { onMessage } = this.#connection
    this.#connection.send(
      commands.map((line) => [typeof line === 'string' ? line.split(' ') : line, onMessage]),
    )
  }

  take(): string {
    stepUntil(this.#mesh, () => this.replies.length > 0)
    return this.replies.shift()!
  }

  /** Sends a pipeline and returns its last reply. */
  call(...commands: CommandLine[]): string {
    this.send(...commands)
    return commands.map(() => this.take()).at(-1)!
  }

  /** Reports whether the node replied on its own. */
  probe(command: CommandLine): 'hit' | 'miss' {
    const startMs = this.#mesh.world.nowMs
    this.call(command)
    return this.#mesh.world.nowMs - startMs < HIT_MS_MAX ? 'hit' : 'miss'
  }

  /** Repeats a read until it is cached. */
  warm(command: CommandLine = 'GET k'): void {
    for (let tries = 0; this.probe(command) === 'miss'; tries++) assert.ok(tries < 5, `${command} never hits`)
  }
}

export class CacheFixture {
  readonly mesh: DataMesh
  readonly world: DataMesh['world']
  readonly edges: EdgeNodes
  readonly edge: DataNode
  /** The initial roles. */
  readonly primary: DataNode
  readonly replica: DataNode
  readonly atEdge: ScriptedClient
  readonly atPrimary: ScriptedClient
  readonly #onNode: FixtureOptions['onNode']

  constructor({ boundMs = 60_000, directives = {}, edgeUser, onNode }: FixtureOptions = {}) {
    this.mesh = new DataMesh({
      seed: Number(process.env.SEED ?? 1),
      size: 3,
      replicationFactor: 3,
      areDatagramsBlocked: false,
      directivesOf: () => directives,
      onNode,
    })
    this.world = this.mesh.world
    this.#onNode = onNode
    runUntilStable(this.mesh)
    this.primary = this.mesh.nodes[primaryOf(this.mesh)]!
    this.replica = this.mesh.up.find((node) => node !== this.primary)!
    this.edges = new EdgeNodes(this.mesh, 0, edgeUser, { 'max-staleness': String(boundMs) })
    this.edge = this.addEdge()
    this.awaitLinks()
    this.atEdge = this.connect(this.edge)
    this.atPrimary = this.connect(this.primary)
    this.set('old')
  }

  addEdge(): DataNode {
    const node = this.edges.start(this.edges.nodes.length)
    this.#onNode?.(node)
    setRoundTrip(this.mesh, node.address, ROUND_TRIP_MS)
    return node
  }

  awaitLinks(): void {
    runUntil(this.mesh, 'the edge nodes are connected', () => this.edges.areStable)
  }

  connect(node: DataNode, ...setup: string[]): ScriptedClient {
    return new ScriptedClient(this.mesh, node, setup)
  }

  /** Sets `k` and waits for the acknowledgment. */
  set(value: string, client = this.atPrimary): void {
    assert.equal(client.call(`SET k ${value}`), '+OK')
  }

  callRest(client: RestClient, node: DataNode, command: string): string {
    const replies: string[] = []
    client.send(node, command.split(' '), (reply) => replies.push(show(reply)))
    stepUntil(this.mesh, () => replies.length > 0)
    return replies[0]!
  }

  /** Drops all packets between the node and the others. */
  disconnect(node: DataNode, others = this.mesh.up): void {
    for (const { address } of others) {
      this.world.cut(node.address, address)
      this.world.cut(address, node.address)
    }
  }

  /** Reads at the edge node once an invalidation would have arrived. */
  readLater(command = 'GET k'): string {
    this.world.runFor(3 * ROUND_TRIP_MS)
    return this.atEdge.call(command)
  }

  /** Sends a read to the edge node, and then heals the network, so that a miss gets its reply. */
  readAndHeal(command = 'GET k'): string {
    this.atEdge.send(command)
    this.world.runFor(1)
    this.world.heal()
    return this.atEdge.take()
  }

  assertNoFaults(): void {
    assert.deepEqual([...this.mesh.faults, ...this.edges.faults], [])
  }
}
