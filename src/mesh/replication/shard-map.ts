/**
 * Finds this node's shards by slot. It follows the shard table after each step of Raft.
 */

import { type Configuration, membersOf } from '../../raft/descriptor.ts'
import { type Member, type NodeId, nodeOf } from '../../raft/member.ts'
import type { Progress } from '../../raft/primary/progress.ts'
import type { Shard } from '../../raft/shard.ts'
import type { ShardTable } from '../../raft/shard-table.ts'
import { SlotSet } from '../../raft/slot-set.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export const ALL_SLOTS = SlotSet.of({ start: 0, end: SLOT_COUNT })

export class ShardMap {
  /** Ordered by their first slots, and empty until this node has descriptors. The array is replaced rather than modified. */
  all: readonly Shard[] = []
  /** The shard with all slots, if there is one. */
  sole: Shard | undefined
  readonly #indexes = new Uint16Array(SLOT_COUNT)
  #table: ShardTable | undefined
  #version = 0
  #configurations: readonly Configuration[] = []
  #members: readonly Member[] = []

  /** The shards of which this node is the primary. */
  get led(): Shard[] {
    return this.all.filter(({ primary }) => primary !== null)
  }

  /** The progress of each follower in the shards that this node leads. */
  get followers(): Progress[] {
    return this.led.flatMap(({ primary }) => [...primary!.followers])
  }

  /** The voters and learners of all shards. Returns the same array until a configuration changes. */
  get members(): readonly Member[] {
    const { all } = this
    const known = this.#configurations
    if (all.length !== known.length || all.some(({ state }, at) => state.configuration !== known[at])) {
      this.#configurations = all.map(({ state }) => state.configuration)
      this.#members = [...new Set(this.#configurations.flatMap(membersOf))]
    }
    return this.#members
  }

  /** The voters and learners of the shards in which this node is one itself. */
  get partnerIds(): Set<NodeId> {
    const own = this.all.filter(
      ({ state }) => state.isVoter || state.configuration.learners.includes(state.host.self),
    )
    return new Set(own.flatMap(({ state }) => membersOf(state.configuration).map(nodeOf)))
  }

  /** The memory of all logs. */
  get logBytes(): number {
    return this.all.reduce((sum, { state }) => sum + state.log.bytes, 0)
  }

  /** The memory for the large values that syncs are sending. */
  get transferBytes(): number {
    return this.followers.reduce((sum, { sync }) => sum + (sync?.heldBytes ?? 0), 0)
  }

  get hintBytes(): number {
    return this.all.reduce((sum, { state }) => sum + state.log.hints.bytes, 0)
  }

  /** The slot's shard, as an index into `all`. */
  indexAt(slot: number): number {
    return this.sole === undefined ? this.#indexes[slot]! : 0
  }

  at(slot: number): Shard | undefined {
    return this.all.length > 1 ? this.all[this.#indexes[slot]!] : this.sole
  }

  /** Returns true if the shards have changed. */
  follow(table: ShardTable): boolean {
    if (table === this.#table && table.version === this.#version) return false
    this.#table = table
    this.#version = table.version
    this.all = [...table.shards].sort((a, b) => a.descriptor.slots.first - b.descriptor.slots.first)
    this.sole = this.all.length === 1 ? this.all[0] : undefined
    this.#indexes.fill(0)
    for (const [index, { descriptor }] of this.all.entries()) descriptor.slots.fill(this.#indexes, index)
    return true
  }
}
