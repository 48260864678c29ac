/*
 * Runs a mesh of real processes on loopback. Nodes can be started, killed, frozen, removed, and restarted with the same
 * name and port.
 *
 * Tests wait for replies from nodes rather than sleeping. All processes are killed when the test ends.
 */
import assert from 'node:assert/strict'
import { ChildServer, freePort } from './child-server.ts'
import { eventually } from './eventually.ts'
import { nodeCommand } from './our-node.ts'
import { type Reply, show } from './reply.ts'
import type { RespSocket } from './resp-socket.ts'

const DEADLINE_MS = 60_000
const CLEAN_ROUNDS = 3
const PROBES = 200
/** How much of a node's output is shown when a test has failed. */
const OUTPUT_CHARS_MAX = 3000
const POLL_INTERVAL_MS = 20
export const BROKER_FLAGS: readonly string[] = ['--virtual-nodes', '0']
/** The bound is long, so that a lost invalidation shows as a wrong reply. */
export const CACHING_EDGE_FLAGS: readonly string[] = [...BROKER_FLAGS, '--max-staleness', '60000']
export const SHARDED_FLAGS: readonly string[] = ['--placement', 'sharded']
/** A mesh with no more nodes than its replication factor defaults to single-primary mode. */
export const PLACEMENT_FLAGS = { 'single-primary': [], sharded: SHARDED_FLAGS } as const
export type Placement = keyof typeof PLACEMENT_FLAGS
export const PLACEMENTS: readonly Placement[] = ['single-primary', 'sharded']
const SLOT_COUNT = 16384

/** Where a node runs: its address, and how to launch a command there. */
export interface NodeLocation {
  readonly host: string
  /** The address that the node listens on, if that is not `host`. */
  readonly bind?: string
  launch(command: string, argv: readonly string[]): readonly [command: string, argv: string[]]
}

const LOOPBACK: NodeLocation = { host: '127.0.0.1', launch: (command, argv) => [command, [...argv]] }

export class MeshMember {
  readonly name: string
  readonly port: number
  readonly busPort: number
  readonly #flags: readonly string[]
  readonly #environment: NodeJS.ProcessEnv
  readonly #location: NodeLocation
  #server: ChildServer | undefined

  constructor(
    name: string,
    port: number,
    flags: readonly string[],
    environment: NodeJS.ProcessEnv,
    location: NodeLocation,
  ) {
    this.#location = location
    this.name = name
    this.port = port
    this.busPort = port + 10_000
    this.#flags = flags
    this.#environment = environment
  }

  /** The node owns nothing and only forwards requests. */
  get isBroker(): boolean {
    return this.#flags.join(' ').includes(BROKER_FLAGS.join(' '))
  }

  /** The node takes precedence as the primary of its slots. */
  get isPreferred(): boolean {
    return this.#flags.join(' ').includes('--replica-priority 1')
  }

  get host(): string {
    return this.#location.host
  }

  get bus(): string {
    return `${this.host}:${this.busPort}`
  }

  get server(): ChildServer {
    if (this.#server === undefined) throw new Error(`${this.name} was never started`)
    return this.#server
  }

  get isRunning(): boolean {
    return this.#server !== undefined && !this.#server.hasExited
  }

  /** Starts the process and waits until it replies to PING. It may not have discovered its peers yet. */
  /** `changed` has names and values of flags that differ for this process only. */
  async start(seeds: readonly string[], changed: Readonly<Record<string, string>> = {}): Promise<void> {
    const { host, name, port } = this
    const baseFlags = [
      '--port',
      String(port),
      '--bind',
      this.#location.bind ?? host,
      '--id',
      name,
      '--mesh',
      'yes',
    ]
    const kept = this.#flags.filter((flag, at, all) => !(flag in changed || (all[at - 1] ?? '') in changed))
    const flags = [...kept, ...Object.entries(changed).flat()]
    const args = [...nodeCommand(), 'start', ...baseFlags, '--seeds', seeds.join(','), ...flags]
    const [command, argv] = this.#location.launch(process.execPath, args)
    const environment = { ...process.env, ...this.#environment }
    this.#server = await ChildServer.start(name, command, () => argv, environment, port, host)
  }

  connect(): Promise<RespSocket> {
    return this.server.connect()
  }

  kill(): Promise<void> {
    return this.server.kill()
  }

  /** SIGSTOP: the process keeps its data, but does nothing. */
  freeze(): void {
    this.server.signal('SIGSTOP')
  }

  thaw(): void {
    this.server.signal('SIGCONT')
  }
}

export class MeshProcesses {
  readonly members: MeshMember[] = []
  readonly #flags: readonly string[]
  readonly #environment: NodeJS.ProcessEnv
  readonly #locationOf: (index: number) => NodeLocation

  private constructor(
    flags: readonly string[],
    environment: NodeJS.ProcessEnv,
    locationOf: (index: number) => NodeLocation,
  ) {
    this.#flags = flags
    this.#environment = environment
    this.#locationOf = locationOf
  }

  /**
   * Starts `count` nodes concurrently and waits until they form one mesh. `nodeFlags[i]` holds extra flags for node i,
   * and `environment` extra variables for all nodes.
   */
  static async form(
    count: number,
    flags: readonly string[] = [],
    nodeFlags: readonly (readonly string[])[] = [],
    environment: NodeJS.ProcessEnv = {},
    locationOf: (index: number) => NodeLocation = () => LOOPBACK,
  ): Promise<MeshProcesses> {
    const mesh = new MeshProcesses(flags, environment, locationOf)
    for (let i = 0; i < count; i++) await mesh.#createMember(nodeFlags[i])
    try {
      const seeds = mesh.members.filter(({ isBroker }) => !isBroker).map(({ bus }) => bus)
      // Wait for every start to settle. A node still starting when another fails could not be killed yet and would
      // leak.
      const starts = await Promise.allSettled(mesh.members.map((member) => member.start(seeds)))
      for (const start of starts) if (start.status === 'rejected') throw start.reason
      await mesh.formed(count)
    } catch (error) {
      await mesh.kill()
      throw error
    }
    return mesh
  }

  /** Like `form`, but also waits until the mesh acknowledges writes. */
  static async start(...options: Parameters<typeof MeshProcesses.form>): Promise<MeshProcesses> {
    const mesh = await MeshProcesses.form(...options)
    try {
      await mesh.#untilWritable()
    } catch (error) {
      await mesh.kill()
      throw error
    }
    return mesh
  }

  /**
   * Writes may have an unknown outcome while slots change primary. Waits until writes to many slots, through every
   * node, are acknowledged three rounds in a row.
   */
  async #untilWritable(): Promise<void> {
    const clients = await Promise.all(this.members.map((member) => member.connect()))
    const deadline = Date.now() + DEADLINE_MS
    try {
      for (let cleanRounds = 0; cleanRounds < CLEAN_ROUNDS;) {
        let refused = 0
        for (const client of clients) {
          for (let i = 0; i < PROBES; i++) client.command('SET', `probe:${i}`, 'x')
          const replies = await client.take(PROBES)
          refused += replies.filter(({ type, value }) => type === 'error' && !isRedirection(value)).length
        }
        cleanRounds = refused === 0 ? cleanRounds + 1 : 0
        assert.ok(Date.now() < deadline, 'the mesh never confirms all writes')
        await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
      }
      for (let i = 0; i < PROBES; i++) clients[0]!.command('DEL', `probe:${i}`)
      await clients[0]!.take(PROBES)
    } finally {
      for (const client of clients) client.destroy()
    }
  }

  async #createMember(extraFlags: readonly string[] = [], name?: string): Promise<MeshMember> {
    const port = await freePort()
    const index = this.members.length
    const flags = [...this.#flags, ...extraFlags]
    const location = this.#locationOf(index)
    const member = new MeshMember(name ?? `node-${index + 1}`, port, flags, this.#environment, location)
    this.members.push(member)
    return member
  }

  at(index: number): MeshMember {
    return this.members[index]!
  }

  get running(): readonly MeshMember[] {
    return this.members.filter((member) => member.isRunning)
  }

  /** The owners of the key in order of rank, then the other nodes. */
  async byRank(key = 'k'): Promise<MeshMember[]> {
    const client = await this.running[0]!.connect()
    const shown = JSON.stringify(await client.call('MESH', 'OWNERS', key))
    client.destroy()
    const rankOf = ({ name }: MeshMember): number => shown.indexOf(`"${name}"`) >>> 0
    return this.members.toSorted((a, b) => rankOf(a) - rankOf(b))
  }

  /** `byRank` for a mesh of three nodes. */
  async primaryAndReplicas(key?: string): Promise<[MeshMember, MeshMember, MeshMember]> {
    const [primary, second, third] = await this.byRank(key)
    return [primary!, second!, third!]
  }

  /** Starts another node. Its peers discover it shortly after this returns. */
  async add(flags: readonly string[] = [], name?: string): Promise<MeshMember> {
    const seeds = this.running.filter(({ isBroker }) => !isBroker).map(({ bus }) => bus)
    const member = await this.#createMember(flags, name)
    await member.start(seeds)
    return member
  }

  /** Restarts a dead node, empty, with its name and port. */
  async restart(member: MeshMember, changed: Readonly<Record<string, string>> = {}): Promise<void> {
    const others = this.running.filter((item) => item !== member)
    await member.start(
      others.map(({ bus }) => bus),
      changed,
    )
  }

  /**
   * Waits until `count` nodes agree on slot ownership, every running node is ready to be a primary, and every slot has
   * exactly one primary.
   */
  async formed(count: number, deadlineMs = DEADLINE_MS): Promise<void> {
    const { running } = this
    const clients = await Promise.all(running.map((member) => member.connect()))
    const owners = running.flatMap(({ isBroker }, i) => (isBroker ? [] : [i]))
    const preferred = owners.filter((i) => running[i]!.isPreferred)
    const primaries = preferred.length > 0 ? preferred : owners
    // 0.2.0, which the benchmarks compare with, calls the mode `spread`.
    const isSharded = this.#flags.includes('sharded') || this.#flags.includes('spread')
    let views: Stats[] = []
    const describe = (): string => {
      const shown = views.map((view) => JSON.stringify([...view])).join('\n')
      return `a mesh of ${count}:\n${shown}\n${running.map(({ server }) => server.output).join('\n')}`
    }
    const check = async (): Promise<boolean> => {
      views = (await Promise.all(clients.map((client) => client.call('MESH', 'INFO')))).map(parseStats)
      return isFormed(views, count, owners, isSharded ? primaries : [])
    }
    await eventually(describe, check, deadlineMs)
    for (const client of clients) client.destroy()
  }

  async kill(): Promise<void> {
    for (const member of this.running) member.thaw()
    await Promise.all(this.running.map((member) => member.kill()))
  }
}

/** With --redirect moved a -MOVED reply is the expected result. */
function isRedirection(value: Reply['value']): boolean {
  return String(value).startsWith('MOVED ')
}

type Stats = ReadonlyMap<string, string>

export function parseStats({ value }: Reply): Stats {
  const flat = typeof value === 'string' ? [] : value.map((item) => String(item.value))
  return new Map(flat.flatMap((name, i) => (i % 2 === 0 ? [[name, flat[i + 1]!] as const] : [])))
}

export async function cacheHitsOf(node: Pick<ChildServer, 'connect'>): Promise<number> {
  const client = await node.connect()
  const stats = parseStats(await client.call('MESH', 'INFO'))
  client.destroy()
  return Number(stats.get('mesh_reply_cache_hits'))
}

/** `owners` and `primaries` index into `views`: the nodes that own slots, and those that must be the primary of some. */
function isFormed(
  views: readonly Stats[],
  count: number,
  owners: readonly number[],
  primaries: readonly number[],
): boolean {
  const fingerprintsMatch = new Set(views.map((view) => view.get('mesh_fingerprint'))).size === 1
  // Edge nodes are not members.
  const membersCount = count - (views.length - owners.length)
  const seeAllMembers = views.every((view) => view.get('mesh_nodes') === String(membersCount))
  const areOk = owners.every((i) => {
    const view = views[i]!
    const isReady = view.get('mesh_state') === 'ok' && view.get('mesh_ready') === '1'
    // The upgrade test also runs 0.2.0 and earlier, which have other names for the slot counts.
    return isReady && (view.get('mesh_slots_recovering') ?? view.get('mesh_slots_unsettled')) === '0'
  })
  const slotCounts = views.map((view) =>
    Number(view.get('mesh_slots_serving') ?? view.get('mesh_slots_acting')),
  )
  const sum = slotCounts.reduce((total, item) => total + item, 0)
  const areSlotsCovered = primaries.every((i) => slotCounts[i]! > 0) && sum === SLOT_COUNT
  return fingerprintsMatch && seeAllMembers && areOk && areSlotsCovered
}

export function knownNodes(clusterInfo: string): number {
  return Number(/^cluster_known_nodes:(\d+)/m.exec(clusterInfo)?.[1] ?? 0)
}

/** Repeats the request until the reply is as expected; fails with the last reply if it never is. */
export async function until(
  member: MeshMember | ChildServer,
  argv: readonly string[],
  isExpected: (reply: Reply) => boolean,
): Promise<void> {
  let client = await member.connect()
  let reply: Reply
  const describe = (): string =>
    `${member.name} still answers ${argv.join(' ')} with ${show(reply, 2000)}\n${('server' in member ? member.server : member).output}`
  const check = async (): Promise<boolean> => {
    // In single-primary mode, the node closes the connection when a write's outcome is unknown.
    if (client.isClosed) client = await member.connect()
    reply = await client.call(...argv)
    return reply.type !== 'closed' && isExpected(reply)
  }
  try {
    await eventually(describe, check, DEADLINE_MS)
  } finally {
    client.destroy()
  }
}

/** Starts a mesh, runs the test, and always stops the mesh. */
export async function withMesh(
  count: number,
  flags: readonly string[],
  run: (mesh: MeshProcesses) => Promise<void>,
): Promise<void> {
  const mesh = await MeshProcesses.start(count, flags)
  try {
    await run(mesh)
    for (const { name, server } of mesh.members) {
      assert.doesNotMatch(
        server.output,
        /unhandled|uncaught|unexpected error|because of a bug/i,
        `${name}: nothing escaped`,
      )
    }
  } catch (error) {
    for (const { name, server } of mesh.members)
      console.error(`${name} said:\n${server.output.slice(-OUTPUT_CHARS_MAX)}`)
    throw error
  } finally {
    await mesh.kill()
  }
}
