/**
 * Consistency levels: how many owners of a key must take part in a read or write. Set by MESH CONSISTENCY, by a key
 * pattern policy, or by configuration.
 */

export type Level = 'one' | 'quorum' | 'all'

/** Weakest first. Forwarded frames encode a level as its index in this list. */
export const LEVELS: readonly Level[] = ['one', 'quorum', 'all']

/** The stricter of two levels; the first may still be unknown. */
export function stricter(known: Level | null, other: Level): Level {
  return known === null || LEVELS.indexOf(other) > LEVELS.indexOf(known) ? other : known
}
