/**
 * Describes a history by the first index of each recent term. This is enough to tell whether a position belongs to it, and
 * where two histories diverge, long after the entries have been trimmed.
 */
import type { Position } from './position.ts'

export interface History {
  /** The first position of each term, in ascending order. Older terms may have been forgotten. */
  readonly terms: readonly Position[]
  readonly lastIndex: number
}

/** Undefined if the index is beyond the history, or too old to be remembered. */
export function termAt({ lastIndex, terms }: History, index: number): number | undefined {
  if (index === 0) return 0
  if (index > lastIndex) return undefined
  for (let at = terms.length - 1; at >= 0; at--) if (terms[at]!.index <= index) return terms[at]!.term
  return undefined
}

/** The index up to which two histories are known to be equal. It is 0 if they remember no common term. */
export function commonIndex(a: History, b: History): number {
  for (let inA = a.terms.length - 1; inA >= 0; inA--) {
    const inB = b.terms.findIndex(({ term }) => term === a.terms[inA]!.term)
    if (inB !== -1) return Math.min(lastIndexOfTerm(a, inA), lastIndexOfTerm(b, inB))
  }
  return 0
}

function lastIndexOfTerm({ lastIndex, terms }: History, at: number): number {
  return at + 1 < terms.length ? terms[at + 1]!.index - 1 : lastIndex
}
