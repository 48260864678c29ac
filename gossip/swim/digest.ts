/**
 * Summarizes a member list as 64 bucket sums, so that two nodes can compare lists without sending them.
 *
 * Each member that is not dead or left adds a hash of (id, generation, incarnation) to its bucket. The sums are
 * order-independent and updated incrementally. Only the records of differing buckets are exchanged. A collision has a
 * probability of about 1 in 4 billion and lasts only until the bucket's next change.
 */

export const BUCKET_COUNT = 64
const BUCKET_SHIFT = 26

/** FNV-1a over the characters, with a final mix, because ids often differ in their last character only. */
export function hashOfId(id: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < id.length; at++) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193)
  return mix(hash)
}

export function bucketOf(idHash: number): number {
  return idHash >>> BUCKET_SHIFT
}

export function hashOfVersion(idHash: number, generation: number, incarnation: number): number {
  const low = generation | 0
  const high = Math.floor(generation / 4294967296)
  return mix(mix(mix(idHash ^ low) + high) ^ Math.imul(incarnation, 0x9e3779b1))
}

/** murmur3's finalizer: every input bit changes about half of the output bits. */
function mix(value: number): number {
  let hash = value | 0
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
