/**
 * The mesh-wide setting that ranks one owner first in single-primary mode (src/node/failover/failover.ts).
 *
 * It names a process, not a node: a restart or a removal ends the preference, so a node never takes the role back merely
 * by returning.
 */

export const PREFERRED_PRIMARY = 'preferred-primary'

/** An operator's request, or the former primary's problem: it was slow, could not commit, or kept failing and returning. */
const REASONS = ['manual', 'slow', 'stalled', 'unstable'] as const

export type FailoverReason = (typeof REASONS)[number]

export interface Preference {
  readonly id: string
  /** The process generation of the node. */
  readonly generation: number
  readonly reason: FailoverReason
  /** The number of consecutive automatic moves up to this one. It determines the probation before the next. */
  readonly streak: number
}

export function encodePreference({ generation, id, reason, streak }: Preference): string {
  return [id, generation, reason, streak].join()
}

/** Returns undefined if the setting is absent or malformed. */
export function decodePreference(value: string | undefined): Preference | undefined {
  const match = /^(.+),(\d+),(\w+),(\d{1,9})$/.exec(value ?? '')
  const reason = REASONS.find((known) => known === match?.[3])
  if (match === null || reason === undefined) return undefined
  return { id: match[1]!, generation: Number(match[2]), reason, streak: Number(match[4]) }
}
