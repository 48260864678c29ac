/*
 * Divides a history into parts that share no key, so that the checker needs memory for only one of them at a time.
 *
 * This hides no anomaly. No transaction spans two parts, so each part is one object in the sense of linearizability,
 * and a history is linearizable if that of each object is (Herlihy and Wing's locality theorem).
 */

/** Keeps the order of the items within each part. Every item must have a key. */
export function independentPartsOf<Item>(
  items: readonly Item[],
  keysOf: (item: Item) => readonly string[],
): Item[][] {
  // A union-find forest. A key without a parent represents its part.
  const parents = new Map<string, string>()
  const rootOf = (key: string): string => {
    let root = key
    while (parents.has(root)) root = parents.get(root)!
    return root
  }
  for (const item of items) {
    const [first, ...others] = new Set(keysOf(item).map(rootOf))
    for (const other of others) parents.set(other, first!)
  }
  const parts = Map.groupBy(items, (item) => rootOf(keysOf(item)[0]!))
  return [...parts.values()]
}
