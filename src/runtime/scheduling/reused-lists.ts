/**
 * Helpers that shrink reused arrays in place, to avoid allocating per command or frame.
 */

/**
 * Empties the array but keeps its capacity. Setting its length to 0 would cost one V8 runtime call, and regrowing it
 * another.
 */
export function empty(list: unknown[]): void {
  while (list.length > 0) list.pop()
}

/** Avoids `splice`, which allocates an array for the removed elements. */
export function dropFirst(list: unknown[], count: number): void {
  if (count === 0) return
  for (let at = count; at < list.length; at++) list[at - count] = list[at]
  for (let left = count; left > 0; left--) list.pop()
}

/** Like `filter`, but in place. */
export function retain<Item>(list: Item[], isKept: (item: Item) => boolean): void {
  let kept = 0
  for (const item of list) if (isKept(item)) list[kept++] = item
  while (list.length > kept) list.pop()
}
