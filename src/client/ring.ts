/**
 * Ring [Machine]: the client's view of the mesh: its nodes, the owners of each slot, and the node to send a request to.
 * Any node forwards any request, so an outdated view costs time, but never gives a wrong answer.
 */
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { KeyGroups } from '../store/index/key-groups.ts'
import type { ClientNode, CommandArgument } from './api.ts'
import { Connection, type RequestListener } from './connection.ts'
import { NO_SLOT, type Request, textOf } from './request.ts'
import { addressOf, type Endpoint, type Settings } from './settings.ts'
import type { Shard } from './view.ts'

const SHORT_KEY_BYTES = 1024
/** Each third attempt goes through any node: the known primary may be cut off from its mesh. */
const DETOUR_EVERY = 3

export class Ring {
  readonly seeds: readonly NodePool[]
  /** The nodes that the client may connect to. Members come first, because their identity is checked. */
  pools: readonly NodePool[]
  readonly #parts: PoolParts
  readonly #groups = new KeyGroups()
  readonly #keyBytes = Buffer.alloc(SHORT_KEY_BYTES)
  /** By slot; the primary comes first. */
  readonly #owners = new Array<readonly (NodePool | undefined)[]>(SLOT_COUNT).fill([])
  #members = new Map<string, NodePool>()
  #turn = 0
  #readTurn = 0

  constructor(parts: PoolParts) {
    this.#parts = parts
    this.seeds = parts.settings.seeds.map((seed) => new NodePool(seed, parts))
    this.pools = this.seeds
  }

  update(shards: readonly Shard[], keyGroups: readonly string[]): void {
    const members = new Map<string, NodePool>()
    this.#groups.use(keyGroups)
    this.#owners.fill([])
    for (const { nodes, slots } of shards) {
      const owners = nodes.map((endpoint) => {
        if (endpoint === undefined) return undefined
        const name = `${endpoint.id} ${endpoint.host} ${endpoint.port} ${endpoint.hostname}`
        if (!members.has(name))
          members.set(name, this.#members.get(name) ?? new NodePool(endpoint, this.#parts))
        return members.get(name)
      })
      for (let i = 0; i < slots.length; i += 2) this.#owners.fill(owners, slots[i], slots[i + 1]! + 1)
    }
    const former = this.#members
    this.#members = members
    if (this.#parts.settings.isDirect) this.pools = [...members.values(), ...this.seeds]
    for (const [name, pool] of former) if (!members.has(name)) pool.retire()
  }

  /** A node may be known as a seed and as a member. Requests must not go from one of its addresses to the other. */
  markDown(nodeId: string): void {
    for (const pool of this.pools) if (pool.nodeId === nodeId) pool.state = 'down'
  }

  slotOf(key: CommandArgument | undefined): number {
    if (key === undefined) return NO_SLOT
    if (key instanceof Uint8Array) return this.#groups.slotOf(key, 0, key.length)
    const text = textOf(key)
    if (text.length * 3 > SHORT_KEY_BYTES) return this.slotOf(Buffer.from(text))
    return this.#groups.slotOf(this.#keyBytes, 0, this.#keyBytes.write(text))
  }

  /** Undefined: the client knows no primary that it can reach. */
  primaryOf(slot: number): NodePool | undefined {
    const primary = slot !== NO_SLOT && this.#parts.settings.isDirect ? this.#owners[slot]![0] : undefined
    return primary?.state === 'down' ? undefined : primary
  }

  /** The owners of a slot take turns. Undefined: it is the turn of the primary, or of a replica that is not known to be up. */
  nextReplicaOf(slot: number): NodePool | undefined {
    const owners = this.#owners[slot]!
    const rank = this.#readTurn++ % owners.length
    const replica = rank > 0 ? owners[rank] : undefined
    if (replica?.state === 'untried') replica.probe()
    return replica?.state === 'up' ? replica : undefined
  }

  /** Undefined: all nodes are down. */
  route(slot: number, failures: number): NodePool | undefined {
    if (failures % DETOUR_EVERY === DETOUR_EVERY - 1) return this.inTurn()[0]
    return this.primaryOf(slot) ?? this.#coordinatorOf(slot)
  }

  /** The nodes that are not down, each time beginning with another one. Seeds come after members. */
  inTurn(): NodePool[] {
    const turn = this.#turn++
    const members = this.pools.slice(0, -this.seeds.length)
    return [members, this.seeds].flatMap((pools) => {
      const alive = pools.filter(({ state }) => state !== 'down')
      return alive.map((_, i) => alive[(turn + i) % alive.length]!)
    })
  }

  nodes(): ClientNode[] {
    return [...this.#members.values()].map((pool) => ({
      id: pool.endpoint.id!,
      address: addressOf(pool.endpoint),
      slots: this.#owners.filter(([primary]) => primary === pool).length,
      isDown: pool.state === 'down',
    }))
  }

  /** Chosen by slot, so that the requests of a key stay in order. */
  #coordinatorOf(slot: number): NodePool | undefined {
    const { pools } = this
    const { isDirect } = this.#parts.settings
    // Members come first: the address of a seed may have passed to a node of another mesh.
    const memberCount = pools.length - this.seeds.length
    for (let i = 0; i < memberCount; i++) {
      const pool = pools[(Math.max(slot, 0) + i) % memberCount]!
      if (pool.state === 'up') return pool
    }
    let untried: NodePool | undefined
    for (let i = 0; i < pools.length; i++) {
      const pool = pools[(Math.max(slot, 0) + i) % pools.length]!
      if (pool.state === 'down') continue
      // If one announced address is out of reach, the untried ones probably are too.
      if (pool.state === 'up' || !isDirect) return pool
      untried ??= pool
    }
    return untried
  }
}

interface PoolParts {
  readonly settings: Settings
  readonly requests: RequestListener
  /** All open connections of the client. */
  readonly connections: Set<Connection>
  /** `lostId`: the node that has answered at the address until now, if any. */
  onDown(message: string, lostId: string | undefined): void
}

/**
 * The connections of the client to one address, opened at their first use. Consistency levels belong to a connection, so there is
 * one for each pair of levels in use, and one for each blocking command.
 */
export class NodePool {
  readonly endpoint: Endpoint
  /** A node that is down gets no requests until a handshake with it has succeeded. */
  state: 'untried' | 'up' | 'down' = 'untried'
  /** The node of the last handshake. */
  nodeId: string | undefined
  readonly #parts: PoolParts
  readonly #shared = new Map<string, Connection>()
  /** With the levels of each. */
  readonly #blocking = new Map<Connection, string>()

  constructor(endpoint: Endpoint, parts: PoolParts) {
    this.endpoint = endpoint
    this.#parts = parts
  }

  send(request: Request): void {
    const { blockMs, levels } = request
    const connection = blockMs > 0 ? this.#idleFor(levels) : this.#sharedFor(levels)
    connection.send(request)
  }

  /** Finds out whether a node that is down or untried answers. */
  probe(): void {
    const { levels } = this.#parts.settings
    const connection = this.#shared.get(levels)
    if (connection?.state === 'ready') connection.retire()
    this.#sharedFor(levels)
  }

  /** Closes the connections that blocking commands no longer use. */
  trim(): void {
    for (const connection of this.#blocking.keys()) if (connection.isIdle) connection.close()
  }

  /** The node has left the ring: each connection closes after its last reply. */
  retire(): void {
    for (const connection of this.#shared.values()) connection.retire()
    // At a frozen node, a blocking command would wait for ever.
    for (const connection of this.#blocking.keys()) {
      if (connection.isUsable) connection.close('UNREACHABLE the node has left the mesh')
    }
  }

  #sharedFor(levels: string): Connection {
    let connection = this.#shared.get(levels)
    if (connection?.isUsable !== true) this.#shared.set(levels, (connection = this.#open(levels)))
    return connection
  }

  #idleFor(levels: string): Connection {
    for (const [connection, its] of this.#blocking) {
      if (its === levels && connection.isUsable && connection.isIdle) return connection
    }
    const connection = this.#open(levels)
    this.#blocking.set(connection, levels)
    return connection
  }

  #open(levels: string): Connection {
    const { connections, onDown, requests, settings } = this.#parts
    const connection: Connection = new Connection({
      settings,
      requests,
      levels,
      endpoint: this.endpoint,
      onReady: (nodeId) => {
        this.state = 'up'
        this.nodeId = nodeId
      },
      onDown: (message) => {
        if (this.state === 'down') return
        this.state = 'down'
        onDown(message, this.nodeId)
      },
      onClosed: () => {
        connections.delete(connection)
        this.#blocking.delete(connection)
      },
    })
    connections.add(connection)
    return connection
  }
}
