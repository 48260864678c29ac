/**
 * Condenses the versions of keys into one number, which is equal on all intact copies at the same position.
 */
import type { ShardState } from './shard-state.ts'
import { type Key, pointsOf } from './store.ts'

/** The largest prime below 2^45. The sums stay exact in a float. */
const MODULUS = 35_184_372_088_777

/** `keys` is null for the whole shard, which costs no more than adding the digests that the store maintains. */
export function checksumOf({ descriptor, host: { store } }: ShardState, keys: readonly Key[] | null): number {
  let checksum = 0
  const add = (value: number): void => {
    checksum = (checksum * 31 + (value % MODULUS)) % MODULUS
  }
  if (keys === null) for (const points of pointsOf(descriptor.slots)) add(store.summarize(points).digest)
  for (const key of keys ?? []) {
    const { term, timestamp } = store.versionOf(key)
    add(term)
    add(timestamp)
  }
  return checksum
}
