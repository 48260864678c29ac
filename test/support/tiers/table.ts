/*
 * Defines the test tiers and assigns every test file to one. CONTRIBUTING.md explains when each tier runs.
 */
import { createHash } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { BUSY_FAULTS, MEMBERSHIP_FAULTS } from '../../simulation/faults/random-faults.ts'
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
    const defaults = `test/simulation/runner/many.ts ${command} ${common} --from ${from} --seeds ${count}`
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
      rules: ['test/simulation/runner/many.ts', 'rules', '--slots', '32'],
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
      'test/unit/redis/commands/',
      'test/unit/config/',
      'test/unit/gossip/',
      'test/unit/runtime/log/',
      'test/unit/redis/lua/',
      'test/unit/node/',
      'test/unit/mesh/placement/',
      'test/unit/store/rdb/',
      'test/unit/mesh/replication/',
      'test/unit/resp/',
      'test/unit/redis/scripting/',
      'test/unit/redis/session/',
      'test/unit/raft/',
      'test/perf/soak/',
      'test/unit/redis/stats/',
      'test/unit/store/',
      'test/support/',
      'test/tidy/',
      'test/support/tiers/',
      'test/unit/transport/',
      'test/unit/redis/users/',
      'test/unit/client/reply-reader.test.ts',
      'test/unit/http/item-json.test.ts',
    ],
  },
  { tier: 'quick', mode: 'folder', slotCount: FEW_SLOTS, paths: ['test/simulation/'] },
  // Each routing test starts with a real election for every slot.
  { tier: 'quick', mode: 'folder', slotCount: FEWEST_SLOTS, paths: ['test/unit/mesh/routing/'] },
  {
    tier: 'quick',
    mode: 'file',
    paths: [
      'test/unit/process/three-nodes.test.ts',
      'test/unit/mesh/routing/eviction.test.ts',
      'test/unit/mesh/routing/slot-ranges.test.ts',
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
      'test/system/process/config-oracle.test.ts',
      'test/system/mesh/split-brain-etcd.test.ts',
      'test/system/lua/memory.test.ts',
      'test/system/lua/random-scripts.test.ts',
    ],
  },
  // The namespace tests add addresses to this machine, which makes Chromium abort requests with ERR_NETWORK_CHANGED.
  { tier: 'system', mode: 'file', hasOwnNetwork: true, paths: ['test/system/page/'] },
  {
    tier: 'system',
    mode: 'tsx',
    paths: ['test/perf/kpi/', 'test/system/raft/mutants.test.ts', 'test/system/conformance/coverage.test.ts'],
  },
  // These need Spin, and only compute.
  { tier: 'system', mode: 'tsx', isBackground: true, paths: ['test/models/'] },
  // Too slow for `npm test`. With fewer slots, one scenario in owner-changes would pass even without its fix.
  {
    tier: 'system',
    mode: 'file',
    isBackground: true,
    paths: [
      'test/system/components/key-commands.test.ts',
      'test/system/components/request-budget.test.ts',
      'test/system/components/swim-network.test.ts',
      'test/system/components/mesh-logs.test.ts',
      'test/system/components/active-expiry.test.ts',
      'test/system/components/ring.test.ts',
      'test/system/simulation/consistency/atomic-writes.test.ts',
      'test/system/simulation/network/long-links.test.ts',
      'test/system/simulation/placement/owner-changes.test.ts',
      'test/system/simulation/configuration/switches.test.ts',
      'test/system/components/defragmentation.test.ts',
      'test/system/components/hash-slot.test.ts',
    ],
  },
  {
    tier: 'system',
    mode: 'file',
    slotCount: FEW_SLOTS,
    paths: [
      'test/system/simulation/consistency/bank.test.ts',
      'test/system/simulation/edge/cached-reads.test.ts',
      'test/system/simulation/configuration/config-precedence.test.ts',
      'test/system/simulation/configuration/directives.test.ts',
      'test/system/simulation/edge/edge-nodes.test.ts',
      'test/system/simulation/clients/exports.test.ts',
      'test/system/simulation/consistency/flushes.test.ts',
      'test/system/simulation/placement/large-mesh.test.ts',
      'test/system/simulation/security/mesh-keys.test.ts',
      'test/system/simulation/network/frames.test.ts',
      'test/system/simulation/network/frame-fuzzer.test.ts',
      'test/system/simulation/clients/single-primary.test.ts',
      'test/system/simulation/placement/placement.test.ts',
      'test/system/simulation/failover/restarts.test.ts',
      'test/system/simulation/raft/scrub.test.ts',
      'test/system/simulation/failover/slow-handovers.test.ts',
      'test/system/simulation/membership/membership.test.ts',
      'test/system/simulation/membership/membership-partitions.test.ts',
      'test/system/simulation/membership/concurrent-bootstrap.test.ts',
      'test/system/simulation/clients/progress.test.ts',
    ],
  },
  {
    tier: 'system',
    mode: 'file',
    slotCount: FEWEST_SLOTS,
    paths: [
      'test/system/simulation/consistency/atomic-flushes.test.ts',
      'test/system/simulation/disk/bad-disks.test.ts',
      'test/system/simulation/disk/slow-disk-returns.test.ts',
      'test/system/simulation/disk/hung-disk-replacement.test.ts',
      'test/system/simulation/disk/hung-disk-restarts.test.ts',
      'test/system/simulation/membership/bootstrap.test.ts',
      'test/system/simulation/network/relays.test.ts',
      'test/system/simulation/network/distant-node.test.ts',
      'test/system/simulation/configuration/cluster-admin.test.ts',
      'test/system/simulation/disk/disk.test.ts',
      'test/system/simulation/failover/fast-failover.test.ts',
      'test/system/simulation/network/unused-links.test.ts',
      'test/system/simulation/disk/disk-rules.test.ts',
      'test/system/simulation/failover/health.test.ts',
    ],
  },
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/long/memory/memory-attacks.test.ts', 'test/long/transfer/largest-values.test.ts'],
  },
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/long/simulation/bad-disks-matrix.test.ts'] },
  { tier: 'long', mode: 'file', paths: ['test/long/deploy/kubernetes.test.ts'] },
  // CI runs the same cases under Node.js, and the same scenarios under Bun and Deno.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/long/runtimes/conformance.test.ts', 'test/long/runtimes/node.test.ts'],
  },
  // CI runs the same cases through a replica.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/long/conformance/caching-edge.test.ts', 'test/long/frameworks/caching-edge.test.ts'],
  },
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/long/simulation/reply-cache-limits.test.ts'] },
  { tier: 'long', mode: 'file', slotCount: FEW_SLOTS, paths: ['test/long/simulation/hundred-nodes.test.ts'] },
  // It starts a mesh 1,500 times.
  { tier: 'long', mode: 'file', slotCount: 32, paths: ['test/long/simulation/disk-bytes.test.ts'] },
  // Fixed-seed runs of simulations that CI already covers with new seeds.
  {
    tier: 'long',
    mode: 'file',
    paths: ['test/long/simulation/changes.test.ts', 'test/long/simulation/scenarios.test.ts'],
  },
  { tier: 'system', mode: 'file', paths: ['test/system/simulation/raft/sharding.test.ts'] },
  {
    tier: 'system',
    mode: 'file',
    slotCount: 32,
    paths: [
      'test/system/simulation/membership/address-reuse.test.ts',
      'test/system/simulation/failover/automatic-failover.test.ts',
      'test/system/simulation/consistency/catalog-faults.test.ts',
      'test/system/simulation/security/credential-shares.test.ts',
      'test/system/simulation/failover/failover.test.ts',
      'test/system/simulation/failover/failure-domains.test.ts',
      'test/system/simulation/membership/forget-after.test.ts',
      'test/system/simulation/failover/interrupted-failovers.test.ts',
      'test/system/simulation/consistency/isolation.test.ts',
      'test/system/simulation/pubsub/',
      'test/system/simulation/raft/',
      'test/system/simulation/disk/disk-majority.test.ts',
      'test/system/simulation/failover/liveness.test.ts',
      'test/system/simulation/edge/one-address.test.ts',
      'test/system/simulation/edge/edge-reports.test.ts',
      'test/system/simulation/edge/reply-cache-handovers.test.ts',
      'test/system/simulation/edge/reply-cache-limits.test.ts',
      'test/system/simulation/edge/reply-cache-outages.test.ts',
      'test/system/simulation/edge/reply-cache-rules.test.ts',
      'test/system/simulation/membership/starved-bootstrap.test.ts',
    ],
  },
  // Partitions and outages that last minutes.
  {
    tier: 'long',
    mode: 'file',
    slotCount: FEW_SLOTS,
    paths: [
      'test/long/simulation/absence.test.ts',
      'test/long/simulation/busy.test.ts',
      'test/long/simulation/healed.test.ts',
      'test/long/simulation/long-partitions.test.ts',
      'test/long/simulation/strategies.test.ts',
    ],
  },
  // Long load tests on real meshes. CI covers the same faults in the simulator and in shorter real-mesh tests.
  {
    tier: 'long',
    mode: 'file',
    paths: [
      'test/long/client/node-failures.test.ts',
      'test/long/frameworks/changes.test.ts',
      'test/long/namespaces/one-address.test.ts',
      'test/long/memory/container-sizes.test.ts',
      'test/long/failures/failovers.test.ts',
      'test/long/failures/bad-disk.test.ts',
      'test/long/mesh/fresh-meshes.test.ts',
      'test/long/failures/frozen-primary.test.ts',
      'test/long/memory/large-values.test.ts',
      'test/long/failures/mesh-absence.test.ts',
      'test/long/failures/mesh-busy.test.ts',
      'test/long/failures/mesh-churn.test.ts',
      'test/long/memory/mesh-eviction.test.ts',
      'test/long/failures/mesh-kills.test.ts',
      'test/long/memory/mesh-memory-limit.test.ts',
      'test/long/failures/mesh-repair.test.ts',
      'test/long/failures/three-hosts.test.ts',
      'test/long/transfer/backup-failovers.test.ts',
    ],
  },
]
