/*
 * Fault themes for outage-rounds.ts: each seed stresses one part of the design (swarm testing). If faults were chosen
 * independently, a specific combination of five would occur once in thousands of seeds. Other hazards may still be
 * added to a theme at random.
 */
import type { Kind } from '../workloads/cold-keys.ts'

/** In injection order. `domino` crashes a second node during the failover from the first. */
export const HAZARDS = [
  'purge',
  'bad disk',
  'snapshot',
  'slow',
  'hang',
  'join',
  'isolate',
  'lag',
  'flush',
  'domino',
] as const
export type Hazard = (typeof HAZARDS)[number]

export interface Theme {
  readonly hazards: readonly Hazard[]
  /** Request kinds in addition to the defaults. */
  readonly kinds?: readonly Kind[]
  /** Fractions of seeds that start with a single node, and that start in single-primary mode. */
  readonly singleNodeShare?: number
  readonly singlePrimaryShare?: number
  readonly isEverysec?: boolean
}

export const THEMES: readonly Theme[] = [
  { hazards: ['hang'], kinds: ['transaction'] },
  { hazards: ['hang', 'flush'] },
  { hazards: ['isolate'], kinds: ['transaction'] },
  { hazards: ['lag', 'domino'], kinds: ['set', 'change', 'change'], singlePrimaryShare: 0.9 },
  { hazards: ['purge'], kinds: ['delete'] },
  { hazards: ['snapshot'], kinds: ['rename'], singleNodeShare: 0.5, singlePrimaryShare: 1 },
  { hazards: ['join', 'slow'], kinds: ['transaction'], singleNodeShare: 0.6, singlePrimaryShare: 0.2 },
  { hazards: ['join', 'hang'], singleNodeShare: 0.9, singlePrimaryShare: 0.2 },
  { hazards: [], singleNodeShare: 0.3, isEverysec: true },
]
