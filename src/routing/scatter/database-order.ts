/**
 * Database order [Machine]: which logical database is which physical one, for the whole mesh. SWAPDB makes a new order with a
 * higher version. A node that receives a higher version applies it by swaps, so that watches and blocked clients notice, as on a
 * standalone node.
 */
import type { NodeState } from '../../session/node-state.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'

export class DatabaseOrder {
  /** 0: the initial order. */
  version = 0
  readonly #onChanged: () => void
  readonly #node: NodeState

  constructor(node: NodeState, onChanged: () => void) {
    this.#onChanged = onChanged
    this.#node = node
  }

  bytes(): Buffer {
    return Buffer.from(this.#node.space.databaseMap)
  }

  swap(first: number, second: number, nowMs: number): void {
    this.version = this.#node.space.hlc.next(nowMs, this.version)
    this.#swapHere(first, second)
    this.#onChanged()
  }

  /** Applies the order if it is newer; false: these bytes are no order. */
  offer(order: Uint8Array, version: number): boolean {
    const isOrder = order.length === DATABASE_COUNT && new Set(order).size === DATABASE_COUNT
    if (!isOrder || order.some((physical) => physical >= DATABASE_COUNT)) return false
    if (version <= this.version) return true
    this.version = version
    const { databaseMap } = this.#node.space
    for (let logical = 0; logical < DATABASE_COUNT; logical++) {
      const other = databaseMap.indexOf(order[logical]!)
      if (other !== logical) this.#swapHere(logical, other)
    }
    this.#onChanged()
    return true
  }

  /** For an edge node, which may outlive its mesh: applies also an older order. */
  follow(order: Uint8Array): void {
    this.offer(order, this.version + 1)
  }

  #swapHere(first: number, second: number): void {
    const { space, waiters, watches } = this.#node
    space.swapDatabases(first, second)
    watches.onSwapped(first, second)
    waiters.onDatabasesSwapped(space.databaseMap[first]!, space.databaseMap[second]!)
  }
}
