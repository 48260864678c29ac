/**
 * The order of `replica-priority` values, as in Redis: the lowest comes first, and 0 last.
 */

export function comparePriorities(a: number, b: number): number {
  return (a || Number.MAX_SAFE_INTEGER) - (b || Number.MAX_SAFE_INTEGER)
}
