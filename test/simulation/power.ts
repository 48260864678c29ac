/*
 * Power: runs of the data simulator with a disk at each node, in two styles. Most seeds have the rounds of outage-rounds.ts.
 * The others have steady clients, the bank among them, and the faults of power-losses.ts beside those of the network.
 */
import { SimulatedRandom } from '../support/simulated-random.ts'
import { Bank } from './bank.ts'
import { ColdKeys } from './cold-keys.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import { switchOff } from './disk-rules.ts'
import { hotAndEndingKeys, SHORT_AGES } from './forgetting.ts'
import { OutageRounds } from './outage-rounds.ts'
import { THEMES } from './outage-themes.ts'
import { PowerLosses } from './power-losses.ts'
import { CHANGES, TROUBLES, type TroubleKind, withSwitches } from './troubles.ts'
import type { Workload } from './workload.ts'

const SETUP_SALT = -13
const CHAOS_MS = 20_000
const STEADY_EVERY = 5
/** A log of a few dozen writes is due for a snapshot. */
const WITH_DISK = { appendonly: 'yes', 'auto-aof-rewrite-min-size': '4000' }
const MIXES: readonly (readonly TroubleKind[])[] = [['slow'], ['join', 'leave'], CHANGES, TROUBLES]

export function runPower(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const onNode = options.without === undefined ? undefined : switchOff(options.without)
  return (options.seed % STEADY_EVERY === 0 ? runSteady : runRounds)({ ...options, onNode }, rng)
}

function runRounds(options: RunOptions, rng: SimulatedRandom): RunReport {
  const theme = THEMES[options.seed % THEMES.length]!
  const { aloneShare = 0, isEverysec = false, kinds = [], togetherShare = 0.5 } = theme
  const size = rng.chance(aloneShare) ? 1 : (options.size ?? 3)
  const isTogether = rng.chance(togetherShare) || options.isTogether === true
  const keys = new ColdKeys(kinds, isEverysec, 0)
  return runData(
    {
      ...options,
      size,
      isTogether,
      // Otherwise new nodes could be a majority of their own seeds, and found a second mesh (docs/inside/promises.md).
      hasSameSeeds: true,
      // A snapshot may heal what the log lacks, so most seeds take one only as a hazard.
      directives: { ...SHORT_AGES, ...(rng.chance(0.2) ? WITH_DISK : { appendonly: 'yes' }) },
      troublesOf: (mesh, addClient) => new OutageRounds(mesh, addClient, keys, theme),
    },
    keys,
  )
}

function runSteady(options: RunOptions, rng: SimulatedRandom): RunReport {
  const { chaosMs = CHAOS_MS } = options
  const mix = options.kinds ?? MIXES[rng.below(MIXES.length)]!
  const isTogether = rng.chance(0.6) || options.isTogether === true
  const bank = (switches: boolean) =>
    new Bank({ isTogether: isTogether || switches, switches, hasSmallFrames: rng.chance(0.5) })
  const workloads = [
    () => bank(false),
    () => bank(false),
    () => bank(true),
    () => hotAndEndingKeys(options.seed),
    () => hotAndEndingKeys(options.seed),
    () => new ColdKeys([], true, 3),
  ]
  const at = rng.below(workloads.length)
  const workload: Workload = workloads[at]!()
  const kinds = at === 2 ? withSwitches([...mix, ...mix]) : mix
  return runData(
    {
      ...options,
      isTogether,
      chaosMs,
      directives: WITH_DISK,
      // With everysec, a sync that takes longer than the rest of the second moves the second that is at risk.
      troublesOf: (mesh) => new PowerLosses(mesh, kinds, chaosMs, workload instanceof ColdKeys ? 200 : 1500),
    },
    workload,
  )
}
