/**
 * Uniform access to the inputs of sorted-set algebra: sorted sets, plain sets (every member has score 1) and missing
 * keys (empty). A source is valid only while its command runs.
 */
import type { ElementTable } from '../../../store/collections/element-table.ts'
import { countElements, eachElement } from '../../../store/collections/elements.ts'
import { TYPE_SET, TYPE_SORTED_SET } from '../../../store/entry.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { setHas } from '../../../store/sets/set.ts'
import { countMembers, findMember, scoreOf } from '../../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'

const SET_SCORE = 1

export interface Source {
  /** 0 if the key is missing. */
  readonly ref: number
  readonly length: number
  /** Null if the key is missing or its members are packed. */
  readonly table: ElementTable | null
  readonly hasScores: boolean
  weight: number
}

export type ScoredVisitor = (score: number, bytes: Buffer, start: number, end: number) => void

/** Wraps an entry (0 for a missing key) as a source. Returns undefined if it is neither a set nor a sorted set. */
export function sourceOf(space: Keyspace, ref: number): Source | undefined {
  if (ref === 0) return { ref, length: 0, table: null, hasScores: false, weight: 1 }
  const { entries } = space
  const hasScores = entries.typeOf(ref) === TYPE_SORTED_SET
  if (!hasScores && entries.typeOf(ref) !== TYPE_SET) return undefined
  const length = hasScores ? countMembers(space, ref) : countElements(space, ref)
  const table = entries.isLarge(ref) ? entries.objectOf(ref).elements : null
  return { ref, length, table, hasScores, weight: 1 }
}

/** Visits every member with its score. The bytes are valid only during the visit. */
export function eachMember(space: Keyspace, source: Source, visit: ScoredVisitor): void {
  const ref = source.ref
  if (ref === 0) return
  if (!source.hasScores) {
    eachElement(space, ref, (bytes, start, end) => visit(SET_SCORE, bytes, start, end))
    return
  }
  const walk = new SortedSetWalk()
  walk.open(space, ref, 0, source.length, false)
  while (walk.next()) visit(walk.score, walk.buffer, walk.start, walk.end)
}

/** The member's score, or NaN if the source does not have the member. */
export function scoreIn(space: Keyspace, source: Source, bytes: Buffer, start: number, end: number): number {
  const { ref, table } = source
  if (ref === 0) return Number.NaN
  if (!source.hasScores) return setHas(space, ref, bytes, start, end) ? SET_SCORE : Number.NaN
  if (table !== null) {
    const found = table.find(bytes, start, end)
    return found === 0 ? Number.NaN : table.scoreOf(found)
  }
  const element = findMember(space, ref, bytes, start, end)
  return element === 0 ? Number.NaN : scoreOf(space, ref, element)
}
