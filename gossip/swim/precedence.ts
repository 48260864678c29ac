/**
 * Decides which of two updates about a member takes precedence (SWIM 4.2).
 *
 * The higher (generation, incarnation) is newer. On a tie the worse liveness wins, since only the member itself can
 * refute it, by raising its incarnation. This is a total order, so members that receive the same updates reach the same
 * view.
 */
import type { Liveness } from '../member.ts'

/** Also the wire encoding. For equal (generation, incarnation), the higher rank wins. */
export const LIVENESS_RANK: Readonly<Record<Liveness, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 }
export const LIVENESS_BY_RANK: readonly Liveness[] = ['alive', 'suspect', 'dead', 'left']

/** A correct member never refutes this many times between two messages, so a larger jump is treated as forged. */
export const INCARNATION_JUMP_MAX = 2 ** 20

/** 32 bits on the wire. */
export const INCARNATION_MAX = 0xffffffff

/** Upper bound on generation numbers, so that a restart can always use a higher one. */
export const GENERATION_MAX = 2 ** 52

export interface KnownState {
  readonly record: { readonly generation: number; readonly incarnation: number }
  readonly liveness: Liveness
}

export function isDeadOrLeft(liveness: Liveness): boolean {
  return liveness === 'dead' || liveness === 'left'
}

/** True if `liveness` at (generation, incarnation) overrides the known state. */
export function supersedes(
  liveness: Liveness,
  generation: number,
  incarnation: number,
  known: KnownState,
): boolean {
  const order = generation - known.record.generation || incarnation - known.record.incarnation
  if (order < 0) return false
  if (order === 0) return LIVENESS_RANK[liveness] > LIVENESS_RANK[known.liveness]
  // A newer suspicion does not revive a dead member. Either a refutation or another dead message will follow.
  return liveness !== 'suspect' || !isDeadOrLeft(known.liveness)
}

/** True if the incarnation is implausibly far ahead within the same generation, which indicates forgery. */
export function isIncarnationJump(generation: number, incarnation: number, known: KnownState): boolean {
  return (
    generation === known.record.generation && incarnation - known.record.incarnation > INCARNATION_JUMP_MAX
  )
}
