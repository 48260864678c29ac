/*
 * Defines the test tiers and assigns every test file to one. CONTRIBUTING.md explains when each tier runs.
 */
import { createHash } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { BUSY_FAULTS, MEMBERSHIP_FAULTS } from '../../simulation/random-faults.ts'
import { filesBelow, readText } from '../repository.ts'
import { sized } from '../thorough.ts'

export type TierName = 'quick' | 'system' | 'seeds' | 'long'

/** Maps a script name to its arguments for `node --import tsx`. */
type Scripts = Readonly<Record<string, readonly string[]>>

interface Tier {
  readonly command: string
  /** A hung job is killed after this long, so that its output gets printed. */
  readonly jobMinutesMax: number
  /** `randomSeed` is drawn for each run, and kept when the run is resumed. */
  scripts(randomSeed: number): Scripts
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
  /** The tests only compute, so they can run at the lowest priority. Implied for simulations outside of `npm test`. */
  readonly isBackground?: true
  /** Run in a separate network namespace, if the user is allowed to create one. */
  readonly hasOwnNetwork?: true
  /** Directories and files. An entry for a file overrides the entry for its directory. */
  readonly paths: readonly string[]
}

/** Most simulation work is per hash slot, even for empty slots. Using fewer halves the run time. */
const FEW_SLOTS = 1024
const FEWEST_SLOTS = 256

const SIMULATIONS: readonly (readonly [name: string, argv: string, seedsCi: number, seedsLong: number])[] = [
  ['data', 'data', 30, 1900],
  ['bank', 'bank', 6, 400],
  ['switches', 'switches', 6, 500],
  ['scenarios', 'data --scenario all', 6, 150],
  ['changes', `data --chaos 30 --kinds ${MEMBERSHIP_FAULTS}`, 4, 60],
  ['busy', `data --kinds ${BUSY_FAULTS}`, 6, 100],
  ['operator', 'data --operator --chaos 40', 10, 200],
  ['forgetting', 'forgetting', 2, 60],
  ['leases', 'leases', 20, 500],
  ['tracking', 'tracking', 10, 200],
  ['edges', 'data --edges 4', 4, 60],
  ['balancer', 'data --edges 2 --balancer --slots 32', 2, 60],
  ['power', 'power --slots 32', 16, 400],
  ['liveness', 'liveness --any-shape --slots 32', 16, 400],
  ['graphs', 'graphs --slots 32', 4, 244],
  ['lost-machine', 'lost-machine --slots 32', 16, 400],
  ['local-reads', 'local-reads --slots 32', 16, 400],
  ['hosts', 'hosts --slots 32', 2, 60],
  ['isolation', 'isolation --any-shape --slots 32', 4, 200],
]

/** These KPIs target speeds and slopes at full size, so a quick run cannot evaluate them. */
const FULL_SIZE_KPIS = 'collapses,hand-off-speed,repair-clean,soak'

/** Derives a seed from the sources, so that CI failures are reproducible while every code change gets new seeds. */
export function seedOfSources(): number {
  const hash = createHash('sha256')
  for (const directory of ['src', 'gossip', 'resp'])
    for (const file of filesBelow(directory, '.ts')) hash.update(`${file}\0${readText(file)}\0`)
  return hash.digest().readUInt32BE() >>> 2
}

function simulations(firstSeed: number, isLong: boolean): Scripts {
  // For a few seeds, a second process would spend more on JIT warm-up than it saves.
  const workers = isLong ? availableParallelism() : 1
  const common = `--brief --slots ${isLong ? sized(FEWEST_SLOTS, FEW_SLOTS) : FEW_SLOTS} --workers ${workers}`
  const scripts: Record<string, string[]> = {}
  let from = firstSeed
  for (const [name, argv, seedsCi, seedsLong] of SIMULATIONS) {
    const count = isLong ? sized(seedsLong, 3 * seedsLong) : seedsCi
    // For a repeated option, the last value wins.
    const [command, ...options] = argv.split(' ')
    const defaults = `test/simulation/many.ts ${command} ${common} --from ${from} --seeds ${count}`
    scripts[name] = [...defaults.split(' '), ...options]
    from += count
  }
  const shardSeeds = isLong ? sized(3000, 9000) : 100
  scripts.shard = `test/unit/raft/fuzz-many.ts --from ${from} --seeds ${shardSeeds}`.split(' ')
  return scripts
}

export const TIERS: Readonly<Record<TierName, Tier>> = {
  quick: { command: 'npm test', jobMinutesMax: 30, scripts: () => ({}) },
  system: { command: 'npm run test:system', jobMinutesMax: 25, scripts: () => ({}) },
  seeds: {
    command: 'npm run test:seeds',
    jobMinutesMax: 15,
    scripts: () => simulations(seedOfSources(), false),
  },
  // Takes over three hours on two cores, and several times as long with `--thorough`.
  long: {
    command: 'npm run test:long',
    jobMinutesMax: 300,
    scripts: (randomSeed) => ({
      ...(process.env.THOROUGH && {
        quick: ['test/support/tiers/run.ts', 'quick', '--thorough'],
        system: ['test/support/tiers/run.ts', 'system', '--thorough'],
        'disk-bytes': ['test/perf/soak/disk-bytes.ts'],
      }),
      ...simulations(randomSeed, true),
      rules: ['test/simulation/many.ts', 'rules', '--slots', '32'],
      // The KPI `soak` would only repeat the jobs below.
      kpi: [
        'test/perf/kpi/run.ts',
        '--allow-slow',
        ...(process.env.THOROUGH
          ? ['--placement=both', '--except=soak']
          : ['--quick', `--except=${FULL_SIZE_KPIS}`]),
      ],
      soak: soak(randomSeed, 60),
      'soak:tls-disk': soak(randomSeed, sized(4, 60), '--tls', '--disk'),
      'soak:sharded': soak(randomSeed, sized(4, 60), '--placement=sharded'),
      jepsen: jepsen(randomSeed),
      'jepsen:disk': jepsen(randomSeed, '--appendonly'),
      'jepsen:sharded': jepsen(randomSeed, '--placement=sharded'),
      'jepsen:sharded-disk': jepsen(randomSeed, '--placement=sharded', '--appendonly'),
      'templates:cache': unattended(randomSeed, 'cache'),
      'templates:durable': unattended(randomSeed, 'durable'),
      'soak:saturation': [
        'test/perf/soak/false-failovers.ts',
        '--mode=saturation',
        `--minutes=${sized(1, 20)}`,
      ],
      'soak:throttling': [
        'test/perf/soak/false-failovers.ts',
        '--mode=throttling',
        `--minutes=${sized(1, 20)}`,
      ],
      'soak:loss': ['test/perf/soak/false-failovers.ts', '--mode=loss', `--minutes=${sized(1, 20)}`],
      'soak:bullmq': ['test/perf/soak/bullmq.ts', `--minutes=${sized(3, 10)}`],
      'bullmq-failovers': ['test/perf/soak/bullmq.ts', '--primary-kills=20'],
      'invisible-failovers': ['test/perf/soak/invisible-failovers.ts', '--kills=50', '--freezes=20'],
      blackouts: ['test/perf/soak/bullmq.ts', `--blackouts=${sized(10, 100)}`],
    }),
  },
}

function soak(seed: number, minutes: number, ...options: string[]): string[] {
  // At the default interval, a short run would have only a few of the faults.
  const interval = minutes < 60 ? ['--fault-interval=30'] : []
  return ['test/perf/soak/run.ts', `--minutes=${minutes}`, ...interval, `--seed=${seed}`, ...options]
}

function unattended(seed: number, preset: string): string[] {
  return [
    'test/system/deploy/unattended/run.ts',
    `--preset=${preset}`,
    `--minutes=${sized(20, 60)}`,
    `--seed=${seed}`,
  ]
}

function jepsen(seed: number, ...options: string[]): string[] {
  return ['test/jepsen/run.ts', `--seconds=${sized(120, 600)}`, `--seed=${seed}`, ...options]
}

export const TEST_GROUPS: readonly TestGroup[] = [
  {
    tier: 'quick',
    mode: 'folder',
    paths: [
      'test/jepsen/',
      'test/unit/commands/',
      'test/unit/config/',
      'test/unit/gossip/',
      'test/unit/log/',
      'test/unit/lua/',
      'test/unit/node/',
      'test/unit/placement/',
      'test/unit/rdb/',
      'test/unit/replication/',
      'test/unit/resp/',
      'test/unit/scripting/',
      'test/unit/session/',
      'test/unit/raft/',
      'test/perf/soak/',
      'test/unit/stats/',
      'test/unit/store/',
      'test/support/',
      'test/tidy/',
      'test/support/tiers/',
      'test/unit/transport/',
      'test/unit/users/',
      'test/system/client/reply-reader.test.ts',
      'test/system/http/item-json.test.ts',
    ],
  },
  { tier: 'quick', mode: 'folder', slotCount: FEW_SLOTS, paths: ['test/simulation/'] },
  // Each routing test starts with a real election for every slot.
  { tier: 'quick', mode: 'folder', slotCount: FEWEST_SLOTS, paths: ['test/unit/routing/'] },
  {
    tier: 'quick',
    mode: 'file',
    paths: [
      'test/system/process/three-nodes.test.ts',
      'test/unit/routing/eviction.test.ts',
      'test/unit/routing/slot-ranges.test.ts',
    ],
  },
  {
    tier: 'system',
    mode: 'file',
    paths: [
      'test/system/client/',
      'test/system/conformance/',
      'test/system/deploy/',
      'test/system/embedding/',
      'test/system/frameworks/',
      'test/system/fuzz/',
      'test/system/http/',
      'test/system/libraries/',
      'test/system/management/',
      'test/system/metrics/',
      'test/system/namespaces/',
      'test/system/process/',
      'test/system/runtimes/',
      'test/system/serverless/',
      'test/system/smoke/',
      'test/system/tracing/',
      'test/system/transfer/',
      // These need redis-server, etcd or processes of their own.
      'test/unit/config/oracle.test.ts',
      'test/unit/gossip/split-brain-etcd.test.ts',
      'test/unit/lua/memory.test.ts',
      'test/unit/lua/random-scripts.test.ts',
    ],
  },
  // The namespace tests add addresses to this machine, which makes Chromium abort requests with ERR_NETWORK_CHANGED.
  { tier: 'system', mode: 'file', hasOwnNetwork: true, paths: ['test/system/page/'] },
  {
    tier: 'system',
    mode: 'tsx',
    paths: ['test/perf/kpi/', 'test/unit/raft/mutants.test.ts', 'test/system/conformance/coverage.test.ts'],
  },
  // These need Spin, and only compute.
  { tier: 'system', mode: 'tsx', isBackground: true, paths: ['test/models/'] },
  // Too slow for `npm test`. With fewer slots, one scenario in owner-changes would pass even without its fix.
  {
    tier: 'system',
    mode: 'file',
    isBackground: true,
    paths: [
      'test/unit/commands/keys.test.ts',
      'test/unit/commands/request-budget.test.ts',
      'test/unit/gossip/swim-network.test.ts',
      'test/unit/log/simulated-meshes.test.ts',
      'test/unit/node/active-expiry.test.ts',
      'test/unit/placement/ring.test.ts',
      'test/simulation/atomic-writes.test.ts',
      'test/simulation/long-links.test.ts',
      'test/simulation/owner-changes.test.ts',
      'test/simulation/switches.test.ts',
      'test/unit/store/defragmentation.test.ts',
      'test/unit/store/hash-slot.test.ts',
    ],
  },
  {
    tier: 'system',
    mode: 'file',
    slotCount: FEW_SLOTS,
    paths: [
      'test/simulation/bank.test.ts',
      'test/simulation/cached-reads.test.ts',
      'test/simulation/config-precedence.test.ts',
      'test/simulation/directives.test.ts',
      'test/simulation/edge-nodes.test.ts',
      'test/simulation/exports.test.ts',
      'test/simulation/flushes.test.ts',
      'test/simulation/large-mesh.test.ts',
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
      'test/simulation/atomic-flushes.test.ts',
      'test/simulation/bad-disks.test.ts',
      'test/simulation/slow-disk-returns.test.ts',
      'test/simulation/hung-disk-replacement.test.ts',
      'test/simulation/hung-disk-restarts.test.ts',
      'test/simulation/bootstrap.test.ts',
      'test/simulation/relays.test.ts',
      'test/simulation/distant-node.test.ts',
      'test/simulation/cluster-admin.test.ts',
      'test/simulation/disk.test.ts',
      'test/simulation/fast-failover.test.ts',
      'test/simulation/unused-links.test.ts',
      'test/simulation/disk-rules.test.ts',
      'test/simulation/health.test.ts',
    ],
  },
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/system/process/memory-attacks.test.ts', 'test/system/transfer/largest-values.test.ts'],
  },
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/simulation/bad-disks-matrix.test.ts'] },
  { tier: 'long', mode: 'file', paths: ['test/system/deploy/kubernetes.test.ts'] },
  // CI runs the same cases under Node.js, and the same scenarios under Bun and Deno.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/system/runtimes/conformance.test.ts', 'test/system/runtimes/node.test.ts'],
  },
  // CI runs the same cases through a replica.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/system/conformance/caching-edge.test.ts', 'test/system/frameworks/caching-edge.test.ts'],
  },
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/simulation/reply-cache-limits-long.test.ts'] },
  { tier: 'long', mode: 'file', slotCount: FEW_SLOTS, paths: ['test/simulation/hundred-nodes.test.ts'] },
  // It starts a mesh 1,500 times.
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/simulation/disk-bytes.test.ts'] },
  // Fixed-seed runs of simulations that CI already covers with new seeds.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/simulation/changes.test.ts', 'test/simulation/scenarios.test.ts'],
  },
  { tier: 'system', mode: 'file', paths: ['test/simulation/raft/sharding.test.ts'] },
  {
    tier: 'system',
    mode: 'file',
    slotCount: 32,
    paths: [
      'test/simulation/address-reuse.test.ts',
      'test/simulation/automatic-failover.test.ts',
      'test/simulation/catalog-faults.test.ts',
      'test/simulation/credential-shares.test.ts',
      'test/simulation/failover.test.ts',
      'test/simulation/failure-domains.test.ts',
      'test/simulation/forget-after.test.ts',
      'test/simulation/interrupted-failovers.test.ts',
      'test/simulation/isolation.test.ts',
      'test/simulation/pubsub/',
      'test/simulation/raft/',
      'test/simulation/disk-majority.test.ts',
      'test/simulation/liveness.test.ts',
      'test/simulation/one-address.test.ts',
      'test/simulation/edge-reports.test.ts',
      'test/simulation/reply-cache-handovers.test.ts',
      'test/simulation/reply-cache-limits.test.ts',
      'test/simulation/reply-cache-outages.test.ts',
      'test/simulation/reply-cache-rules.test.ts',
      'test/simulation/starved-bootstrap.test.ts',
    ],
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
      'test/system/client/node-failures.test.ts',
      'test/system/frameworks/changes.test.ts',
      'test/system/namespaces/one-address.test.ts',
      'test/system/process/container-sizes.test.ts',
      'test/system/process/failovers-long.test.ts',
      'test/system/process/bad-disk-long.test.ts',
      'test/system/process/fresh-meshes.test.ts',
      'test/system/process/frozen-primary-long.test.ts',
      'test/system/process/large-values-long.test.ts',
      'test/system/process/mesh-absence.test.ts',
      'test/system/process/mesh-busy.test.ts',
      'test/system/process/mesh-churn.test.ts',
      'test/system/process/mesh-eviction.test.ts',
      'test/system/process/mesh-kills.test.ts',
      'test/system/process/mesh-memory-limit.test.ts',
      'test/system/process/mesh-repair.test.ts',
      'test/system/process/three-hosts-long.test.ts',
      'test/system/transfer/backup-failovers.test.ts',
    ],
  },
]
