/**
 * The order of `replica-priority` values, as in Redis: the lowest comes first, and 0 last.
 */

/** Maps a priority to a number that sorts in that order. */
export function sortKeyOfPriority(priority: number): number {
  return priority || Number.MAX_SAFE_INTEGER
}

export function comparePriorities(a: number, b: number): number {
  return sortKeyOfPriority(a) - sortKeyOfPriority(b)
}
