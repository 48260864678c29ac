/**
 * The placement epoch counts a mesh's switches between single-primary and sharded mode, so it is odd in sharded mode.
 */
export const FIRST_EPOCH = 0
export const FIRST_SHARDED_EPOCH = 1

export function isShardedEpoch(epoch: number): boolean {
  return epoch % 2 === 1
}
