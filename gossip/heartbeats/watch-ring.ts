/**
 * Assigns the peers that each member monitors, based on Pekko's heartbeat ring.
 *
 * Ids are ordered on a ring by hash, and each member monitors the next `count` reachable ones clockwise. The cost per
 * member is therefore independent of mesh size, and members of a rack do not monitor only each other. Unreachable
 * members in between are also monitored but do not count, so every member is monitored by its `count` reachable
 * predecessors however many of its neighbors are unreachable. (Pekko stops at `count` members in total, which leaves
 * the end of a long unreachable range unmonitored.)
 */

const FNV_OFFSET = 0x811c9dc5
const FNV_PRIME = 0x01000193

/** FNV-1a, 32 bits, over the characters of a printable ASCII string: the same on every node. */
export function ringHash(id: string): number {
  let hash = FNV_OFFSET
  for (let at = 0; at < id.length; at++) hash = Math.imul(hash ^ id.charCodeAt(at), FNV_PRIME)
  return hash >>> 0
}

/** Ring order: by hash, then lexicographically. */
export function compareOnRing(a: string, b: string): number {
  return ringHash(a) - ringHash(b) || (a < b ? -1 : a > b ? 1 : 0)
}

/** The ids in ring order: compute this once per membership change. */
export function ringOrder(ids: Iterable<string>): string[] {
  const hashed = Array.from(ids, (id) => ({ id, hash: ringHash(id) }))
  hashed.sort((a, b) => a.hash - b.hash || (a.id < b.id ? -1 : a.id > b.id ? 1 : 0))
  return hashed.map((entry) => entry.id)
}

/**
 * The members that `self` watches, clockwise: the next `count` reachable ids and the unreachable ids before the last of
 * them. `ids` must be distinct and in ring order; `self` need not be in the list.
 */
export function watchedBy(
  self: string,
  ids: readonly string[],
  isReachable: (id: string) => boolean,
  count: number,
): string[] {
  const watched: string[] = []
  if (count <= 0) return watched
  const start = positionOf(self, ids)
  let reachableCount = 0
  for (let step = 0; step < ids.length; step++) {
    const id = ids[(start + step) % ids.length]!
    if (id === self) continue
    watched.push(id)
    if (isReachable(id) && ++reachableCount === count) break
  }
  return watched
}

/** The index of `id` on the ring, or its insertion point. */
function positionOf(id: string, ids: readonly string[]): number {
  let low = 0
  let high = ids.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareOnRing(ids[middle]!, id) < 0) low = middle + 1
    else high = middle
  }
  return low
}
