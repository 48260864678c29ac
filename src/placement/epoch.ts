/**
 * Placement epoch [Rule]: how far a mesh has come in its switches between the two placements (placement-switch.ts).
 * The number only rises, and goes round through four phases.
 */
export const PHASES = ['together', 'spreading', 'spread', 'gathering'] as const

export type Phase = (typeof PHASES)[number]

export interface Epoch {
  readonly number: number
  /** The term under which one primary held all slots at the last switch; 0: there was none. */
  readonly term: number
}

export const FIRST_EPOCH: Epoch = { number: 0, term: 0 }
export const FIRST_SPREAD_EPOCH: Epoch = { number: PHASES.indexOf('spread'), term: 0 }

export function phaseOf({ number }: Epoch): Phase {
  return PHASES[number % PHASES.length]!
}

/** Between two placements: one primary holds all slots, and runs no request. */
export function isSealed({ number }: Epoch): boolean {
  return number % 2 === 1
}

/** A seal keeps the tails of the placement before it. */
export function hasJointTail({ number }: Epoch): boolean {
  return number % PHASES.length < PHASES.indexOf('spread')
}

export function switchCountOf({ number }: Epoch): number {
  return number >>> 1
}
