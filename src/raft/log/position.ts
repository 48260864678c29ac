/**
 * A position identifies a log entry and, because a term has only one primary, the whole history up to that entry.
 */

export interface Position {
  readonly term: number
  readonly index: number
}

/** The position of a copy that has no history. */
export const NO_POSITION: Position = { term: 0, index: 0 }

/** Raft's "more up-to-date" order: by term, then by index. */
export function comparePositions(a: Position, b: Position): number {
  return a.term - b.term || a.index - b.index
}
