/**
 * Vector clocks that version the membership state.
 *
 * Each member counts its own changes, and versions are compared entry by entry. Entries are keyed by id and generation,
 * so a restarted node's changes are never confused with those it made before the restart.
 */
import type { GenerationId } from '../member.ts'
import type { VectorClock } from './mesh-state.ts'

/** `after`: the first clock covers everything in the second, and more. */
export type ClockRelation = 'same' | 'before' | 'after' | 'concurrent'

export const EMPTY_CLOCK: VectorClock = new Map()

export const CLOCK_COUNT_MAX = 16_384

/** Far above what a correct node reaches. Higher values are refused, so that no node can exhaust the counter. */
export const COUNTER_MAX = 2 ** 48

/** An id contains no spaces. */
export function generationKey(id: string, generation: number): string {
  return id + ' ' + generation
}

export function parseGenerationKey(key: string): GenerationId {
  const split = key.lastIndexOf(' ')
  return { id: key.slice(0, split), generation: Number(key.slice(split + 1)) }
}

export function relation(a: VectorClock, b: VectorClock): ClockRelation {
  if (a === b) return 'same'
  const isAhead = exceeds(a, b)
  const isBehind = exceeds(b, a)
  if (isAhead) return isBehind ? 'concurrent' : 'after'
  return isBehind ? 'before' : 'same'
}

/** True if any entry of `a` is higher than in `b`. */
function exceeds(a: VectorClock, b: VectorClock): boolean {
  for (const [key, counter] of a) if (counter > (b.get(key) ?? 0)) return true
  return false
}

export function increment(clock: VectorClock, key: string): VectorClock {
  return new Map(clock).set(key, (clock.get(key) ?? 0) + 1)
}

/** Entry-wise maximum. Returns `a` or `b` itself if it already equals the result. */
export function mergeClocks(a: VectorClock, b: VectorClock): VectorClock {
  const related = relation(a, b)
  if (related === 'same' || related === 'after') return a
  if (related === 'before') return b
  const merged = new Map(a)
  for (const [key, counter] of b) if (counter > (merged.get(key) ?? 0)) merged.set(key, counter)
  return merged
}

/** Drops the entries of ended generations, whose changes all nodes already have. */
export function prune(clock: VectorClock, isRemoved: (node: GenerationId) => boolean): VectorClock {
  let kept: Map<string, number> | undefined
  for (const key of clock.keys()) {
    if (!isRemoved(parseGenerationKey(key))) continue
    kept ??= new Map(clock)
    kept.delete(key)
  }
  return kept ?? clock
}
