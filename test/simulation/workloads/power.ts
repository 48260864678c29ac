/*
 * Data simulator runs with a disk on every node. Most seeds use the rounds of outage-rounds.ts. The rest run a steady
 * workload, such as the bank, under the faults of power-losses.ts plus network faults.
 */
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { OutageRounds } from '../faults/outage-rounds.ts'
import { THEMES } from '../faults/outage-themes.ts'
import { PowerLosses } from '../faults/power-losses.ts'
import { DEFAULT_FAULTS, type FaultKind, MEMBERSHIP_FAULTS, withSwitches } from '../faults/random-faults.ts'
import { drawPlacement } from '../harness/run-configuration.ts'
import { Bank } from './bank.ts'
import { ColdKeys } from './cold-keys.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import { hotAndDeletedKeys, SHORT_RETENTION } from './forgetting.ts'
import type { Workload } from './workload.ts'

const SETUP_SALT = -13
const CHAOS_MS = 20_000
const STEADY_EVERY = 5
/** Fraction of steady runs in which an operator switches placement. These start in single-primary mode. */
const SWITCHES_SHARE = 1 / 6
/** Triggers a snapshot after a few dozen writes. */
const FREQUENT_SNAPSHOTS = { 'auto-aof-rewrite-min-size': '4000' }
const FAULT_MIXES: readonly (readonly FaultKind[])[] = [
  ['slow'],
  ['join', 'leave'],
  MEMBERSHIP_FAULTS,
  DEFAULT_FAULTS,
]

export function runPower(options: RunOptions): RunReport {
  if (options.isPersistent === false) throw new Error('The power simulation needs --appendonly yes')
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  return (options.seed % STEADY_EVERY === 0 ? runSteady : runRounds)({ ...options, isPersistent: true }, rng)
}

function runRounds(options: RunOptions, rng: SimulatedRandom): RunReport {
  const theme = THEMES[options.seed % THEMES.length]!
  const { singleNodeShare = 0, isEverysec = false, kinds = [], singlePrimaryShare } = theme
  const size = rng.chance(singleNodeShare) ? 1 : (options.size ?? 3)
  const keys = new ColdKeys(kinds, isEverysec, 0)
  return runData(
    {
      ...options,
      size,
      placement: options.placement ?? drawPlacement(options.seed, singlePrimaryShare),
      // Otherwise new nodes could form a majority of their own seeds and bootstrap a second mesh
      // (docs/internals/guarantees.md).
      hasSameSeeds: true,
      // A snapshot can mask data missing from the WAL, so most seeds take one only as an injected hazard.
      directives: { ...SHORT_RETENTION, ...(rng.chance(0.2) && FREQUENT_SNAPSHOTS) },
      createInjector: (mesh, addClient) => new OutageRounds(mesh, addClient, keys, theme),
    },
    keys,
  )
}

function runSteady(options: RunOptions, rng: SimulatedRandom): RunReport {
  const { chaosMs = CHAOS_MS } = options
  const mix = options.kinds ?? FAULT_MIXES[rng.below(FAULT_MIXES.length)]!
  const switches = rng.chance(SWITCHES_SHARE) && options.placement !== 'sharded'
  const placement = options.placement ?? drawPlacement(options.seed, switches ? 1 : undefined)
  const bank = (isSinglePrimary: boolean) =>
    new Bank({ isSinglePrimary, switches, hasSmallFrames: rng.chance(0.5) })
  const workloads = [
    () => bank(placement !== 'sharded'),
    () => bank(placement !== 'sharded'),
    () => hotAndDeletedKeys(options.seed),
    () => hotAndDeletedKeys(options.seed),
    () => new ColdKeys([], true, 3),
  ]
  const workload: Workload = switches ? bank(true) : workloads[rng.below(workloads.length)]!()
  const kinds = switches ? withSwitches([...mix, ...mix]) : mix
  return runData(
    {
      ...options,
      placement,
      chaosMs,
      directives: FREQUENT_SNAPSHOTS,
      // With everysec, an fsync that overruns the current second would extend the loss window.
      createInjector: (mesh) =>
        new PowerLosses(mesh, kinds, chaosMs, workload instanceof ColdKeys ? 200 : 1500),
    },
    workload,
  )
}
