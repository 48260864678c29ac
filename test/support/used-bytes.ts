/*
 * Measures the memory of a keyspace for tests that look for leaks.
 */
import type { Keyspace } from '../../src/store/keyspace.ts'

/** First frees the removed collections, which a node would do in the background. */
export function settledBytesOf(space: Keyspace): number {
  while (space.entries.large.lazyFree.step());
  return space.usedBytes()
}
