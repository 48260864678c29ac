/*
 * Outage themes: each seed of outage-rounds.ts presses on one part of the design (swarm testing). If all faults were drawn
 * independently, five that belong together would meet once in thousands of seeds. Any other hazard may still join those of the theme.
 */
import type { Kind } from './cold-keys.ts'

/** In the order in which they begin. `domino`: the next node ends during the failover from the one before. */
export const HAZARDS = [
  'purge',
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
  /** Requests beside the usual ones. */
  readonly kinds?: readonly Kind[]
  /** The shares of seeds that begin with one node, and that begin together. */
  readonly aloneShare?: number
  readonly togetherShare?: number
  readonly isEverysec?: boolean
}

export const THEMES: readonly Theme[] = [
  { hazards: ['hang'], kinds: ['transaction'] },
  { hazards: ['hang', 'flush'] },
  { hazards: ['isolate'], kinds: ['transaction'] },
  { hazards: ['lag', 'domino'], kinds: ['set', 'change', 'change'], togetherShare: 0.9 },
  { hazards: ['purge'], kinds: ['delete'] },
  { hazards: ['snapshot'], kinds: ['rename'], aloneShare: 0.5, togetherShare: 1 },
  { hazards: ['join', 'slow'], kinds: ['transaction'], aloneShare: 0.6, togetherShare: 0.2 },
  { hazards: ['join', 'hang'], aloneShare: 0.9, togetherShare: 0.2 },
  { hazards: [], aloneShare: 0.3, isEverysec: true },
]
