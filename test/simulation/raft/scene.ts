/*
 * A simulated mesh with the default configuration, and clients that check what it acknowledges.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { ShardHost } from '../../../src/mesh/replication/shard-host.ts'
import type { Counters } from '../../../src/raft/counters.ts'
import type { Shard } from '../../../src/raft/shard.ts'
import { connect, type Directives } from '../client-fixture.ts'
import { runUntil, runUntilStable } from '../data-helpers.ts'
import { DataMesh, type DataMeshOptions } from '../data-mesh.ts'
import { primaryOf } from '../failover-helpers.ts'
import { LocalConnection } from '../local-reads/connection.ts'

export interface SceneOptions extends Partial<DataMeshOptions> {
  readonly directives?: Directives
  /** Limits of the shard that differ from the defaults, on every node. */
  readonly limits?: Partial<ShardHost['limits']>
  readonly isLoaded?: boolean
}

const FILL = "for i = ARGV[2], ARGV[3] do redis.call('SET', ARGV[1] .. i, ARGV[4]) end return 1"
const FILL_STEP = 200

/** A few keys overflow it. */
export const SMALL_SYNC_BUFFER = { syncBufferBytes: 200, syncBufferBytesMax: 500 }

export class Scene {
  readonly mesh: DataMesh
  /** One at each node of a loaded scene. */
  readonly writers: Writer[] = []
  /** Of all nodes. */
  readonly logLines: string[] = []
  readonly isLoaded: boolean

  constructor({ directives = {}, isLoaded = false, limits = {}, ...options }: SceneOptions = {}) {
    this.isLoaded = isLoaded
    this.mesh = new DataMesh({
      seed: Number(process.env.SEED ?? 1),
      size: 3,
      replicationFactor: 3,
      areDatagramsBlocked: false,
      directivesOf: () => directives,
      onNode: ({ mesh }) => fixLimits(mesh.replication.host, limits),
      onLine: (_node, line) => this.logLines.push(line),
      ...options,
    })
    runUntilStable(this.mesh)
    if (isLoaded) for (const number of this.mesh.nodes.keys()) this.startWriter(number)
    this.runFor(200)
  }

  get primary(): number {
    return primaryOf(this.mesh)
  }

  /** The primary, followed by the other voters and then the standbys. */
  get roles(): [primary: number, replica: number, other: number, ...standbys: number[]] {
    const { primary } = this
    const rankOf = (number: number): number =>
      number === primary ? 0 : this.nodeAt(number).mesh.roles.ownsAll ? 1 : 2
    const running = [...this.mesh.nodes.keys()].filter((number) => this.mesh.isUp(number))
    return running.sort((a, b) => rankOf(a) - rankOf(b)) as [number, number, number]
  }

  get hasReportedLoss(): boolean {
    return this.logLines.some((line) => line.includes('acknowledged writes may have been lost'))
  }

  nodeAt(number: number) {
    return this.mesh.nodes[number]!
  }

  shardAt(number: number): Shard {
    return this.nodeAt(number).mesh.replication.host.shards.sole!
  }

  countersAt(number: number): Counters {
    return this.nodeAt(number).mesh.replication.host.counters
  }

  /** A field of MESH INFO. */
  statAt(number: number, name: string): number {
    return Number(
      this.nodeAt(number)
        .node.state.mesh.stats()
        .find(([other]) => other === name)![1],
    )
  }

  connect(number: number): ReturnType<typeof connect> {
    return connect(this.mesh, this.nodeAt(number))
  }

  /** Sends the requests on a new connection, and returns the last reply. */
  call(number: number, ...requests: (string | string[])[]): string {
    const client = this.connect(number)
    const replies = requests.map((request) => client.call(request))
    client.close()
    return replies.at(-1)!
  }

  /** Sets the keys from `${prefix}1` to `${prefix}${count}`. */
  fill(prefix: string, count: number, value = 'value'): void {
    const client = this.connect(this.primary)
    for (let first = 1; first <= count; first += FILL_STEP) {
      const last = Math.min(count, first + FILL_STEP - 1)
      assert.equal(client.call(['EVAL', FILL, '0', prefix, String(first), String(last), value]), ':1')
    }
    client.close()
  }

  startWriter(number: number, key = `counter${this.writers.length}`): Writer {
    const writer = new Writer(this.mesh, number, key)
    this.writers.push(writer)
    return writer
  }

  runFor(durationMs: number): void {
    this.mesh.world.runFor(durationMs)
  }

  runUntil(what: string, condition: () => boolean): void {
    runUntil(this.mesh, what, condition, 1)
  }

  restart(number: number, downMs = 100): void {
    this.mesh.crash(number, false)
    this.runFor(downMs)
    this.mesh.start(number)
  }

  awaitReady(number: number): void {
    this.runUntil(`n${number} is ready`, () => this.nodeAt(number).mesh.readiness.isReady)
  }

  /** Stops a node as SIGTERM does, and waits until it has exited. */
  drain(number: number): void {
    this.mesh.leave(number, 20_000)
    this.runUntil(`n${number} has left`, () => !this.mesh.isUp(number))
  }

  /** Changes the placement mode, and waits until the mesh is stable. */
  switchTo(mode: 'sharded' | 'single-primary'): void {
    assert.ok(this.nodeAt(0).mesh.placementController.setMode(mode))
    this.runUntil(`the mesh is ${mode}`, () =>
      this.mesh.up.every(
        ({ mesh }) => (mesh.replication.host.shards.sole === undefined) === (mode === 'sharded'),
      ),
    )
    runUntilStable(this.mesh)
  }

  /** Repeats a write until it is acknowledged, and returns how long that took. */
  awaitService(number: number): number {
    const startMs = this.mesh.world.nowMs
    const writer = new Writer(this.mesh, number, 'probe')
    this.runUntil(`n${number} serves`, () => writer.acknowledged > 0)
    writer.isStopped = true
    return this.mesh.world.nowMs - startMs
  }

  /** Stops the writers, and checks through this node that each acknowledged increment was applied exactly once. */
  assertNothingLost(number: number): void {
    for (const writer of this.writers) writer.isStopped = true
    this.awaitService(number)
    this.runFor(100)
    for (const writer of this.writers) writer.assertCountedAt(number)
    assert.deepEqual(this.mesh.faults, [])
  }

  /** Like `assertNothingLost`, once all nodes are back and have equal copies. */
  assertHealed(): void {
    runUntilStable(this.mesh)
    this.assertNothingLost(this.primary)
    runUntil(this.mesh, 'the copies are equal', () => this.mesh.slotsThatDiffer().length === 0)
  }
}

/** Increments a counter through one node, one request at a time, and reconnects when that node restarts. */
export class Writer {
  readonly key: string
  acknowledged = 0
  /** Requests that timed out, or whose connection was closed. */
  unknown = 0
  readonly errors: string[] = []
  /** The longest wait for a reply. */
  slowestMs = 0
  isStopped = false
  readonly #mesh: DataMesh
  readonly #number: number
  #connection: LocalConnection | undefined

  constructor(mesh: DataMesh, number: number, key: string) {
    this.#mesh = mesh
    this.#number = number
    this.key = key
    this.#poll()
  }

  /** Checks through this node that each acknowledged increment was applied exactly once. */
  assertCountedAt(number: number): void {
    const { acknowledged, key, unknown } = this
    const client = connect(this.#mesh, this.#mesh.nodes[number]!)
    client.call('MESH CONSISTENCY READ QUORUM')
    const value = Number(client.call(`INCRBY ${key} 0`).slice(1))
    client.close()
    assert.ok(
      value >= acknowledged && value <= acknowledged + unknown,
      `${key} is ${value}, after ${acknowledged} acknowledged and ${unknown} unknown`,
    )
  }

  #poll(): void {
    const mesh = this.#mesh
    const connection = this.#connection
    if (this.isStopped) return
    mesh.world.at(mesh.world.nowMs + 5, () => this.#poll())
    if (connection?.state === 'open' && connection.pendingCount === 0) this.#send(connection)
    else if ((connection?.state ?? 'closed') === 'closed' && mesh.isUp(this.#number))
      this.#connection = new LocalConnection(mesh, mesh.addresses[this.#number]!)
  }

  #send(connection: LocalConnection): void {
    const { world } = this.#mesh
    const sentMs = world.nowMs
    this.unknown++
    connection.send([
      [
        ['INCR', this.key],
        ({ type, value }) => {
          this.slowestMs = Math.max(this.slowestMs, world.nowMs - sentMs)
          if (type === 'error') this.errors.push(String(value))
          else this.acknowledged++
          if (!String(value).startsWith('TIMEOUT')) this.unknown--
        },
      ],
    ])
  }
}

/** Stops the writers, and checks through this node that they know the outcome of every increment. */
export function assertCountedExactly(mesh: DataMesh, writers: readonly Writer[], number: number): void {
  for (const writer of writers) writer.isStopped = true
  mesh.world.runFor(500)
  for (const writer of writers) {
    assert.equal(writer.unknown, 0)
    writer.assertCountedAt(number)
  }
}

/** The memory budget would set some of the limits again. */
export function fixLimits({ limits }: ShardHost, fixed: Partial<ShardHost['limits']>): void {
  for (const [name, value] of Object.entries(fixed))
    Object.defineProperty(limits, name, { get: () => value, set: () => {} })
}

/** Declares one test on an idle mesh, and one with a writer at every node. */
export function testIdleAndLoaded(name: string, options: SceneOptions, run: (scene: Scene) => void): void {
  test(`${name} (idle)`, () => run(new Scene(options)))
  test(`${name} (under load)`, () => run(new Scene({ ...options, isLoaded: true })))
}
