/*
 * Describes the data and the traffic of an aged cache.
 */

export const DEFAULT_PROFILE = {
  /** Strings to load, rounded up to whole blocks. */
  keys: 1_000_000,
  valueBytes: 100,
  /** The fraction of these keys that have a TTL of one to two hours. */
  ttlShare: 0.5,
  /** Keys to evict before the traffic starts. */
  evictions: 200_000,
  /** With 0, the limit is what `keys` and the list take on each system, or none if `evictions` is 0 too. */
  maxmemoryBytes: 0,
  /** The length of one list, whose elements have `valueBytes` each. It must fit in the default `collection-size-limit`. */
  listElements: 500_000,
  listWritesPerSecond: 500,
  /** The rate of SETs of new keys with a short TTL. */
  expirationsPerSecond: 3000,
  /** The longest of these TTLs, and therefore the time until keys expire at the full rate. */
  shortTtlMs: 5000,
  /** The requests whose latency is measured: 50 % GET, 40 % SET of a loaded key, and 10 % SET of a new key. */
  requestsPerSecond: 5000,
}

export type Profile = Readonly<typeof DEFAULT_PROFILE>

export const LIST_KEY = 'aged:list'
/** Keys are loaded in blocks that share a prefix and a TTL. */
export const BLOCK_KEYS = 5000
const HOUR_SECONDS = 3600
/** Coprime with HOUR_SECONDS, so that consecutive blocks get scattered TTLs. */
const TTL_STRIDE_SECONDS = 2227

export function prefixOf(block: number): string {
  return `k${String(block).padStart(5, '0')}:`
}

/** The name that `loadKeys` gives to key number `index`. */
export function keyOf(index: number): string {
  return prefixOf(Math.floor(index / BLOCK_KEYS)) + String(index % BLOCK_KEYS).padStart(12, '0')
}

export function setOptionsOf(block: number, { ttlShare }: Profile): string[] {
  const hasTtl = Math.floor((block + 1) * ttlShare) > Math.floor(block * ttlShare)
  return hasTtl ? ['EX', String(HOUR_SECONDS + ((block * TTL_STRIDE_SECONDS) % HOUR_SECONDS))] : []
}
