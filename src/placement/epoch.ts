/**
 * The placement epoch tracks a mesh's switches between single-primary and sharded mode (placement-switch.ts). Its
 * number increases monotonically and cycles through the four phases.
 */
export const PHASES = [
  'single-primary',
  'switching-to-sharded',
  'sharded',
  'switching-to-single-primary',
] as const

export type Phase = (typeof PHASES)[number]

export interface Epoch {
  readonly number: number
  /** The term in which a single primary held all slots during the last switch, or 0 if there has been none. */
  readonly term: number
}

export const FIRST_EPOCH: Epoch = { number: 0, term: 0 }
export const FIRST_SHARDED_EPOCH: Epoch = { number: PHASES.indexOf('sharded'), term: 0 }

export function phaseOf({ number }: Epoch): Phase {
  return PHASES[number % PHASES.length]!
}

/** True during a switch, when one primary holds all slots and runs no requests. */
export function isSealed({ number }: Epoch): boolean {
  return number % 2 === 1
}

/** True if all slots share one tail. During a switch, the preceding mode still applies. */
export function hasAllSlotsTail({ number }: Epoch): boolean {
  return number % PHASES.length < PHASES.indexOf('sharded')
}

export function switchCountOf({ number }: Epoch): number {
  return number >>> 1
}
