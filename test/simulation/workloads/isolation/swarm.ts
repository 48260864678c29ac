/*
 * Draws the configuration of an isolation run from its seed.
 *
 * Each seed uses only some of the faults and features (swarm testing). With all of them at once, one hides the effects
 * of another: a restart erases the write that a partition left behind, and a flush excuses a lost one.
 */
import { SimulatedRandom } from '../../../support/simulated-random.ts'
import { FAST_PACING, type FaultKind, type Pacing } from '../../faults/random-faults.ts'
import { LIMITS, type Limit } from './limits.ts'

export const FEATURES = [
  'scripts',
  'multi',
  'watch',
  'delete',
  'flush',
  'swap',
  'pops',
  'eviction',
  'large-key',
  'errors',
  'read-one',
  'write-one',
  'level-all',
] as const
export type Feature = (typeof FEATURES)[number]

/** `edge` stands for the faults of edge-nodes.ts. */
type Fault = FaultKind | 'edge'

/** Most runs have one of these, because they leave writes with an unknown outcome on a node that keeps running. */
const PARTITIONS: readonly Fault[] = ['alone', 'deaf', 'split', 'flapping', 'long-split']
const FAULTS: readonly Fault[] = [
  ...PARTITIONS,
  ...(['one-way', 'bridge', 'loss', 'delay', 'slow', 'frames', 'reset'] as const),
  ...([
    'kill',
    'power',
    'resize',
    'freeze',
    'busy',
    'client-pause',
    'clock',
    'join',
    'leave',
    'leave-together',
    'forget',
    'wipe-replicas',
    'failover',
    'edge',
    'rollback',
  ] as const),
]

export const PACINGS = {
  overlapping: FAST_PACING,
  brief: { gapMsMax: 4000, durationMsMin: 200, durationMsMax: 3000, pauseMsMax: 3000 },
  /** Each fault outlasts the timeouts of requests, and usually ends before the next begins. */
  spaced: { gapMsMin: 5000, gapMsMax: 8000, durationMsMin: 3000, durationMsMax: 5500, pauseMsMax: 5500 },
} satisfies Record<string, Pacing>
type PacingName = keyof typeof PACINGS
const PACING_NAMES = Object.keys(PACINGS) as PacingName[]

export interface Swarm {
  readonly features: readonly Feature[]
  readonly faults: readonly Fault[]
  readonly limits: readonly Limit[]
  readonly pacing: PacingName
  readonly edgeCount: number
  readonly chaosMs: number
  /** With eviction, this node has less memory than the others, if the mesh has a node with this number. */
  readonly smallNode: number
}

const SWARM_SALT = -40
const SMALL_NODE_CHOICES = 6
const CHAOS_MS = 25_000
const LONG_SPLIT_CHAOS_MS = 60_000

/** Every choice is drawn even if it is fixed, so that fixing one leaves the others as they were. */
export function drawSwarm(seed: number, fixed: Partial<Swarm>): Swarm {
  const rng = new SimulatedRandom(seed, SWARM_SALT)
  const pick = <Item>(items: readonly Item[]): Item => items[rng.below(items.length)]!
  const subset = <Item>(items: readonly Item[], share: number): Item[] =>
    items.filter(() => rng.chance(share))
  const firstFault = pick(rng.chance(0.75) ? PARTITIONS : FAULTS)
  // A rollback needs other faults to become difficult, so it is in more runs than any of them.
  const faults = [
    ...new Set([firstFault, ...subset(FAULTS, pick([0, 0.1, 0.3])), ...subset<Fault>(['rollback'], 0.25)]),
  ]
  return {
    faults,
    features: subset(FEATURES, pick([0.3, 0.5, 0.8])),
    limits: subset(LIMITS, pick([0, 0.4, 0.8])),
    pacing: pick(PACING_NAMES),
    edgeCount: pick([0, 1, 1]),
    chaosMs: (fixed.faults ?? faults).includes('long-split') ? LONG_SPLIT_CHAOS_MS : CHAOS_MS,
    smallNode: rng.below(SMALL_NODE_CHOICES),
    ...fixed,
  }
}

/** The options of `npm run sim` that fix all choices. */
export function formatSwarm({
  chaosMs,
  edgeCount,
  faults,
  features,
  limits,
  pacing,
  smallNode,
}: Swarm): string {
  const list = (names: readonly string[]): string => names.join(',') || 'none'
  const lists = `--features ${list(features)} --kinds ${list(faults)} --limits ${list(limits)}`
  return `${lists} --pacing ${pacing} --edges ${edgeCount} --chaos ${chaosMs / 1000} --small-node ${smallNode}`
}

/** The inverse of `formatSwarm`, for the options that are present. */
export function parseSwarm(options: Readonly<Record<string, unknown>>): Partial<Swarm> {
  const { chaos, edges, features, kinds, limits, pacing, 'small-node': smallNode } = options
  return {
    ...(features !== undefined && { features: parseNames(features, FEATURES) }),
    ...(kinds !== undefined && { faults: parseNames(kinds, FAULTS) }),
    ...(limits !== undefined && { limits: parseNames(limits, LIMITS) }),
    ...(pacing !== undefined && { pacing: parseName(String(pacing), PACING_NAMES) }),
    ...(edges !== undefined && { edgeCount: Number(edges) }),
    ...(chaos !== undefined && { chaosMs: Number(chaos) * 1000 }),
    ...(smallNode !== undefined && { smallNode: Number(smallNode) }),
  }
}

function parseNames<Name extends string>(option: unknown, known: readonly Name[]): readonly Name[] {
  if (option === 'all') return known
  if (option === 'none') return []
  return String(option)
    .split(',')
    .map((name) => parseName(name, known))
}

function parseName<Name extends string>(text: string, known: readonly Name[]): Name {
  const name = known.find((each) => each === text)
  if (name === undefined) throw new Error(`${text} is not one of ${known.join(', ')}`)
  return name
}
