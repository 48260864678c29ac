/*
 * Derives the placement and persistence of a run from its seed, unless the caller sets them.
 *
 * Each uses its own random stream, so overriding one on the command line leaves the rest of the setup unchanged.
 */
import { coreIn } from '../../src/membership/core-switch.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'

const PLACEMENTS = ['auto', 'single-primary', 'sharded'] as const
export type PlacementMode = (typeof PLACEMENTS)[number]

const PLACEMENT_SALT = -30
const PERSISTENCE_SALT = -31
const SINGLE_PRIMARY_SHARE = 0.7
/**
 * Fraction of single-primary runs that use the default, `auto`. Those with more nodes than copies may become sharded
 * later.
 */
const AUTO_SHARE = 0.75
const PERSISTENT_SHARE = 0.3

export function isPlacementMode(name: string): name is PlacementMode {
  return PLACEMENTS.some((placement) => placement === name)
}

export function drawPlacement(seed: number, singlePrimaryShare = SINGLE_PRIMARY_SHARE): PlacementMode {
  const rng = new SimulatedRandom(seed, PLACEMENT_SALT)
  if (!rng.chance(singlePrimaryShare) && coreIn(process.env) === 'legacy') return 'sharded'
  return rng.chance(AUTO_SHARE) ? 'auto' : 'single-primary'
}

export function drawPersistence(seed: number): boolean {
  return new SimulatedRandom(seed, PERSISTENCE_SALT).chance(PERSISTENT_SHARE)
}
