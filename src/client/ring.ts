/**
 * Ring [Machine]: the client's view of the mesh: its nodes, the primary of each slot, and the node to send a request to.
 * Any node forwards any request, so an outdated view costs time, but never gives a wrong answer.
 */
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { KeyGroups } from '../store/index/key-groups.ts'
import type { ClientNode, CommandArgument } from './api.ts'
import { NodePool, type PoolParts } from './node-pool.ts'
import { NO_SLOT, textOf } from './request.ts'
import { addressOf } from './settings.ts'

/** An element of the reply to CLUSTER SHARDS. Its first node is the primary. */
export interface Shard {
  readonly slots: readonly number[]
  readonly nodes: readonly { readonly id: string; readonly endpoint: string; readonly port: number }[]
}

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
  readonly #primaries = new Array<NodePool | undefined>(SLOT_COUNT).fill(undefined)
  #members = new Map<string, NodePool>()
  #turn = 0

  constructor(parts: PoolParts) {
    this.#parts = parts
    this.seeds = parts.settings.seeds.map((seed) => new NodePool(seed, parts))
    this.pools = this.seeds
  }

  update(shards: readonly Shard[], keyGroups: readonly string[]): void {
    const members = new Map<string, NodePool>()
    this.#groups.use(keyGroups)
    this.#primaries.fill(undefined)
    for (const { nodes, slots } of shards) {
      const [primary] = nodes.map(({ endpoint: host, id, port }) => {
        const name = `${id} ${host} ${port}`
        if (!members.has(name))
          members.set(name, this.#members.get(name) ?? new NodePool({ host, port, id }, this.#parts))
        return members.get(name)
      })
      for (let i = 0; i < slots.length; i += 2) this.#primaries.fill(primary, slots[i], slots[i + 1]! + 1)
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
    const primary = slot !== NO_SLOT && this.#parts.settings.isDirect ? this.#primaries[slot] : undefined
    return primary?.state === 'down' ? undefined : primary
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
      slots: this.#primaries.filter((primary) => primary === pool).length,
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
