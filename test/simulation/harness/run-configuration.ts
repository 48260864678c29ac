/*
 * Derives the placement and persistence of a run from its seed, unless the caller sets them.
 *
 * Each uses its own random stream, so overriding one on the command line leaves the rest of the setup unchanged.
 */
import { SimulatedRandom } from '../../support/simulated-random.ts'

const PLACEMENTS = ['single-primary', 'sharded'] as const
export type PlacementMode = (typeof PLACEMENTS)[number]

const PLACEMENT_SALT = -30
const PERSISTENCE_SALT = -31
const SHAPE_SALT = -32
const SINGLE_PRIMARY_SHARE = 0.7
const PERSISTENT_SHARE = 0.3
const LARGE_SHARE = 0.1
const [LARGE_SIZE_MIN, LARGE_SIZE_MAX] = [7, 12]
/** Undefined leaves the choice to the simulation, which uses three or five copies. */
const COPIES = [1, 2, 2, ...new Array<undefined>(7).fill(undefined)]

export function isPlacementMode(name: string): name is PlacementMode {
  return PLACEMENTS.some((placement) => placement === name)
}

export function drawPlacement(seed: number, singlePrimaryShare = SINGLE_PRIMARY_SHARE): PlacementMode {
  return new SimulatedRandom(seed, PLACEMENT_SALT).chance(singlePrimaryShare) ? 'single-primary' : 'sharded'
}

export function drawPersistence(seed: number): boolean {
  return new SimulatedRandom(seed, PERSISTENCE_SALT).chance(PERSISTENT_SHARE)
}

/** For `--any-shape`: sometimes more nodes or fewer copies than the simulations would choose. */
export function drawShape(seed: number): { size?: number; replicationFactor?: number } {
  const rng = new SimulatedRandom(seed, SHAPE_SALT)
  const replicationFactor = COPIES[rng.below(COPIES.length)]
  const size = LARGE_SIZE_MIN + rng.below(LARGE_SIZE_MAX - LARGE_SIZE_MIN + 1)
  return { ...(replicationFactor && { replicationFactor }), ...(rng.chance(LARGE_SHARE) && { size }) }
}
