/**
 * Reused lists [Rule]: shortens lists that are used again, so that a command or a frame allocates none.
 */

/** Keeps the capacity of the list: setting its length to 0 costs a call of the runtime, and growing again another. */
export function empty(list: unknown[]): void {
  while (list.length > 0) list.pop()
}

/** `splice` would make a list of what it removes. */
export function dropFirst(list: unknown[], count: number): void {
  if (count === 0) return
  for (let at = count; at < list.length; at++) list[at - count] = list[at]
  for (let left = count; left > 0; left--) list.pop()
}
