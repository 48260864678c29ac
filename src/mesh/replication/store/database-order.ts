/**
 * Presents the order of the databases, which SWAPDB changes, as one more key. Syncs and checksums then cover it without
 * knowing of it. While there are several shards, the order is fixed by their descriptors instead, and is no key.
 */

import type { Key, Version } from '../../../raft/store.ts'
import { notifyAfterSwap } from '../../../redis/session/database-changes.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'

/** An empty name in a database that does not exist. Its point is 0, which is the hash of no real key. */
export const ORDER_KEY: Key = String.fromCharCode(DATABASE_COUNT)

export const INITIAL_ORDER = Uint8Array.from({ length: DATABASE_COUNT }, (_, database) => database)

/** The number of permutations. */
export const ORDER_COUNT = INITIAL_ORDER.reduce((product, database) => product * (database + 1), 1)

export function isDatabaseOrder(order: Uint8Array): boolean {
  return order.length === DATABASE_COUNT && INITIAL_ORDER.every((database) => order.includes(database))
}

/** The version is the rank of the permutation, so the initial order counts as an absent key. 16! is below 2^45. */
export function versionOfOrder(order: Uint8Array): Version {
  let rank = 0
  for (let at = 0; at < DATABASE_COUNT; at++) {
    rank *= DATABASE_COUNT - at
    for (let later = at + 1; later < DATABASE_COUNT; later++) if (order[later]! < order[at]!) rank++
  }
  return { term: 0, timestamp: rank }
}

/** The inverse of `versionOfOrder`. */
export function orderWithRank(rank: number): Uint8Array {
  const unused = [...INITIAL_ORDER]
  let [remainder, placeValue] = [rank, ORDER_COUNT]
  return INITIAL_ORDER.map(() => {
    placeValue /= unused.length
    const at = Math.floor(remainder / placeValue)
    remainder %= placeValue
    return unused.splice(at, 1)[0]!
  })
}

/** Applies the order as a series of swaps, so that watches and blocked clients are notified as by SWAPDB. */
export function applyOrder(node: NodeState, order: Uint8Array): void {
  const { space } = node
  for (let logical = 0; logical < DATABASE_COUNT; logical++) {
    const other = space.databaseMap.indexOf(order[logical]!)
    if (other === logical) continue
    space.swapDatabases(logical, other)
    notifyAfterSwap(node, logical, other)
  }
}
