/*
 * Defines the test tiers and assigns every test file to one. CONTRIBUTING.md explains when each tier runs.
 */
import { createHash } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { MEMBERSHIP_FAULTS, BUSY_FAULTS } from '../simulation/random-faults.ts'
import { sized } from '../support/thorough.ts'
import { filesBelow, readText } from '../tidy/source.ts'

export type TierName = 'quick' | 'system' | 'seeds' | 'long'

/** Maps a script name to its arguments for `node --import tsx`. */
type Scripts = Readonly<Record<string, readonly string[]>>

interface Tier {
  readonly command: string
  /** Concurrent jobs per core. Above 1 for tiers whose tests mostly wait for other processes. */
  readonly lanesPerCore: number
  /** A hung job is killed after this long, so that its output gets printed. */
  readonly jobMinutesMax: number
  scripts(): Scripts
}

export interface TestGroup {
  readonly tier: TierName
  /**
   * - `folder`: all files in a directory share one bundle and one process.
   * - `file`: each file gets its own bundle and process.
   * - `tsx`: each file runs from source, which is required if it has computed imports.
   */
  readonly mode: 'folder' | 'file' | 'tsx'
  readonly slotCount?: number
  /** Run in a separate network namespace, if the user is allowed to create one. */
  readonly hasOwnNetwork?: true
  /** Directories and files. An entry for a file overrides the entry for its directory. */
  readonly paths: readonly string[]
}

/** Most simulation work is per hash slot, even for empty slots. Using fewer halves the run time. */
const FEW_SLOTS = 1024
const FEWEST_SLOTS = 256

const SIMULATIONS: readonly (readonly [name: string, argv: string, seedsCi: number, seedsLong: number])[] = [
  ['data', 'data', 30, 1500],
  ['bank', 'bank', 6, 300],
  ['switches', 'switches', 6, 300],
  ['scenarios', 'data --scenario all', 6, 150],
  ['changes', `data --chaos 30 --kinds ${MEMBERSHIP_FAULTS}`, 4, 60],
  ['busy', `data --kinds ${BUSY_FAULTS}`, 6, 100],
  ['operator', 'data --operator --chaos 40', 10, 200],
  ['forgetting', 'forgetting', 2, 60],
  ['leases', 'leases', 20, 400],
  ['tracking', 'tracking', 10, 200],
  ['edges', 'data --edges 4', 4, 60],
  ['power', 'power', 8, 200],
]

/** These KPIs target speeds and slopes at full size, so a quick run cannot evaluate them. */
const FULL_SIZE_KPIS = 'collapses,hand-off-speed,repair-clean,soak'

/** Derives a seed from the sources, so that CI failures are reproducible while every code change gets new seeds. */
function seedOfSources(): number {
  const hash = createHash('sha256')
  for (const directory of ['src', 'gossip', 'resp'])
    for (const file of filesBelow(directory, '.ts')) hash.update(`${file}\0${readText(file)}\0`)
  return hash.digest().readUInt32BE() >>> 2
}

function simulations(firstSeed: number, isLong: boolean): Scripts {
  const common = `--brief --slots ${isLong ? sized(FEWEST_SLOTS, FEW_SLOTS) : FEW_SLOTS} --workers ${availableParallelism()}`
  const scripts: Record<string, string[]> = {}
  let from = firstSeed
  for (const [name, argv, seedsCi, seedsLong] of SIMULATIONS) {
    const count = isLong ? sized(seedsLong, 3 * seedsLong) : seedsCi
    scripts[name] = `test/simulation/many.ts ${argv} ${common} --from ${from} --seeds ${count}`.split(' ')
    from += count
  }
  return scripts
}

export const TIERS: Readonly<Record<TierName, Tier>> = {
  quick: { command: 'npm test', lanesPerCore: 1, jobMinutesMax: 30, scripts: () => ({}) },
  system: { command: 'npm run test:system', lanesPerCore: 1.5, jobMinutesMax: 25, scripts: () => ({}) },
  seeds: {
    command: 'npm run test:seeds',
    lanesPerCore: 1,
    jobMinutesMax: 15,
    scripts: () => simulations(seedOfSources(), false),
  },
  // Must finish within an hour, so that it can run before a replication change lands. `--thorough` takes several hours.
  long: {
    command: 'npm run test:long',
    lanesPerCore: 1,
    jobMinutesMax: 300,
    scripts: () => ({
      ...(process.env.THOROUGH && {
        quick: ['test/tiers/run.ts', 'quick', '--thorough'],
        system: ['test/tiers/run.ts', 'system', '--thorough'],
        'disk-bytes': ['test/soak/disk-bytes.ts'],
      }),
      ...simulations(Math.floor(Math.random() * 2 ** 30), true),
      rules: ['test/simulation/many.ts', 'rules', '--slots', '32'],
      kpi: [
        'test/kpi/run.ts',
        ...(process.env.THOROUGH ? ['--placement=both'] : ['--quick', `--except=${FULL_SIZE_KPIS}`]),
      ],
      soak: ['test/soak/run.ts', `--minutes=${sized(5, 30)}`],
      'soak:tls-disk': ['test/soak/run.ts', `--minutes=${sized(2, 30)}`, '--tls', '--disk'],
      'soak:spread': ['test/soak/run.ts', `--minutes=${sized(2, 30)}`, '--placement=spread'],
      'soak:bullmq': ['test/soak/bullmq.ts', `--minutes=${sized(3, 10)}`],
      blackouts: ['test/soak/bullmq.ts', `--blackouts=${sized(10, 100)}`],
    }),
  },
}

export const TEST_GROUPS: readonly TestGroup[] = [
  {
    tier: 'quick',
    mode: 'folder',
    paths: [
      'test/commands/',
      'test/config/',
      'test/gossip/',
      'test/log/',
      'test/lua/',
      'test/node/',
      'test/placement/',
      'test/rdb/',
      'test/replication/',
      'test/resp/',
      'test/routing/',
      'test/scripting/',
      'test/session/',
      'test/soak/',
      'test/store/',
      'test/support/',
      'test/tidy/',
      'test/tiers/',
      'test/transport/',
      'test/users/',
      'test/client/reply-reader.test.ts',
      'test/http/item-json.test.ts',
    ],
  },
  { tier: 'quick', mode: 'folder', slotCount: FEW_SLOTS, paths: ['test/simulation/'] },
  { tier: 'quick', mode: 'file', paths: ['test/process/three-nodes.test.ts'] },
  {
    tier: 'system',
    mode: 'file',
    paths: [
      'test/client/',
      'test/conformance/',
      'test/deploy/',
      'test/embedding/',
      'test/frameworks/',
      'test/fuzz/',
      'test/http/',
      'test/libraries/',
      'test/management/',
      'test/metrics/',
      'test/namespaces/',
      'test/process/',
      'test/tracing/',
      'test/transfer/',
      // These need redis-server, etcd or processes of their own.
      'test/config/oracle.test.ts',
      'test/gossip/split-brain-etcd.test.ts',
      'test/lua/memory.test.ts',
      'test/lua/random-scripts.test.ts',
    ],
  },
  // The namespace tests add addresses to this machine, which makes Chromium abort requests with ERR_NETWORK_CHANGED.
  { tier: 'system', mode: 'file', hasOwnNetwork: true, paths: ['test/page/'] },
  { tier: 'system', mode: 'tsx', paths: ['test/kpi/', 'test/conformance/coverage.test.ts'] },
  // Too slow for `npm test`. With fewer slots, one scenario in owner-changes would pass even without its fix.
  {
    tier: 'system',
    mode: 'file',
    paths: [
      'test/commands/keys.test.ts',
      'test/commands/request-budget.test.ts',
      'test/gossip/swim-network.test.ts',
      'test/log/simulated-meshes.test.ts',
      'test/placement/ring.test.ts',
      'test/replication/hand-off.test.ts',
      'test/replication/schedule.test.ts',
      'test/replication/slot-recovery.test.ts',
      'test/replication/takeover.test.ts',
      'test/simulation/atomic-writes.test.ts',
      'test/simulation/owner-changes.test.ts',
      'test/simulation/switches.test.ts',
      'test/store/defragmentation.test.ts',
      'test/store/hash-slot.test.ts',
    ],
  },
  {
    tier: 'system',
    mode: 'file',
    slotCount: FEW_SLOTS,
    paths: [
      'test/simulation/bank.test.ts',
      'test/simulation/config-precedence.test.ts',
      'test/simulation/directives.test.ts',
      'test/simulation/edge-nodes.test.ts',
      'test/simulation/exports.test.ts',
      'test/simulation/flushes.test.ts',
      'test/simulation/mesh-keys.test.ts',
      'test/simulation/frames.test.ts',
      'test/simulation/frame-fuzzer.test.ts',
      'test/simulation/single-primary.test.ts',
      'test/simulation/placement.test.ts',
      'test/simulation/restarts.test.ts',
      'test/simulation/scrub.test.ts',
      'test/simulation/slow-handovers.test.ts',
      'test/simulation/membership.test.ts',
      'test/simulation/membership-partitions.test.ts',
      'test/simulation/concurrent-bootstrap.test.ts',
      'test/simulation/progress.test.ts',
    ],
  },
  {
    tier: 'system',
    mode: 'file',
    slotCount: FEWEST_SLOTS,
    paths: [
      'test/simulation/bootstrap.test.ts',
      'test/simulation/disk.test.ts',
      'test/simulation/disk-rules.test.ts',
    ],
  },
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/process/memory-attacks.test.ts', 'test/transfer/largest-values.test.ts'],
  },
  // It starts a mesh 1,500 times.
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/simulation/disk-bytes.test.ts'] },
  // Fixed-seed runs of simulations that CI already covers with new seeds.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/simulation/changes.test.ts', 'test/simulation/scenarios.test.ts'],
  },
  // Partitions and outages that last minutes.
  {
    tier: 'long',
    mode: 'file',
    slotCount: FEW_SLOTS,
    paths: [
      'test/simulation/absence.test.ts',
      'test/simulation/busy.test.ts',
      'test/simulation/healed.test.ts',
      'test/simulation/long-partitions.test.ts',
      'test/simulation/strategies.test.ts',
    ],
  },
  // Long load tests on real meshes. CI covers the same faults in the simulator and in shorter real-mesh tests.
  {
    tier: 'long',
    mode: 'file',
    paths: [
      'test/client/node-failures.test.ts',
      'test/frameworks/changes.test.ts',
      'test/process/fresh-meshes.test.ts',
      'test/process/frozen-primary-long.test.ts',
      'test/process/mesh-absence.test.ts',
      'test/process/mesh-busy.test.ts',
      'test/process/mesh-churn.test.ts',
      'test/process/mesh-eviction.test.ts',
      'test/process/mesh-kills.test.ts',
      'test/process/mesh-memory-limit.test.ts',
      'test/process/mesh-repair.test.ts',
      'test/transfer/backup-failovers.test.ts',
    ],
  },
]

/** These jobs start first, in this order, so that no long job is left running alone at the end. */
export const LONGEST_FIRST: readonly string[] = [
  'test/replication/',
  'test/simulation/',
  'test/store/',
  'test/routing/',
  'test/commands/',
  'test/gossip/',
  'test/placement/',
  'test/conformance/mesh.test.ts',
  'test/conformance/single-primary.test.ts',
  'test/namespaces/readme.test.ts',
  'test/libraries/libraries.test.ts',
  'test/frameworks/frameworks.test.ts',
  'test/process/mesh-failures.test.ts',
  'test/process/mesh-rebalance.test.ts',
  'test/namespaces/mesh.test.ts',
  'test/page/data.test.ts',
  'test/page/mesh.test.ts',
  'test/process/examples.test.ts',
  'test/process/mesh-chaos.test.ts',
  'test/process/mesh-scripts.test.ts',
  'test/process/rolling-restart.test.ts',
  'test/process/waiting.test.ts',
  'test/simulation/progress.test.ts',
  'test/embedding/package.test.ts',
]
