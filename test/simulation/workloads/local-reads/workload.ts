/*
 * `npm run sim -- local-reads`: data simulator runs with reply caches at edge nodes, standbys and replicas. The seed
 * selects the staleness bound, the distances, the table sizes and the mix of faults.
 */
import { SimulatedRandom } from '../../../support/simulated-random.ts'
import { checkLocalReads } from '../../checkers/local-reads-checker.ts'
import { type FaultKind, MEMBERSHIP_FAULTS, type Pacing } from '../../faults/random-faults.ts'
import { CLOCK_RATE_SPREAD, type DataMesh } from '../../harness/data-mesh.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'
import { BALANCER_POLICIES, LoadBalancer } from '../../harness/load-balancer.ts'
import { disableRule } from '../../mutations/disk-rules.ts'
import { type RunOptions, type RunReport, runData } from '../data.ts'
import type { Workload } from '../workload.ts'
import { Application, type Traffic } from './application.ts'
import { CacheFaults } from './cache-faults.ts'
import { setRoundTrip } from './distance.ts'
import { QuiescentChecks } from './quiescence.ts'
import { Recorder } from './recorder.ts'
import { Requests } from './requests.ts'
import { TokenClient } from './token-client.ts'

const SETUP_SALT = -40
const CHAOS_MS = 7000
const PACING: Pacing = { gapMsMax: 2000, durationMsMin: 20, durationMsMax: 3000, pauseMsMax: 2500 }
const KINDS: readonly FaultKind[] = [...MEMBERSHIP_FAULTS, 'failover', 'busy', 'frames', 'switch']
const BOUNDS_MS = [300, 500, 1000, 3000, 60_000]
const ROUND_TRIPS_MS = [2, 20, 80, 80]
const WRITE_SHARES = [0.02, 0.04, 0.08]
const EDGE_COUNT = 2
const WARM_UP_MS = 300
/** Clients continue while the mesh heals, since that is when deposed primaries and old frames return. */
const HEALING_TRAFFIC_MS = 1200
const SETTLE_TIMEOUT_MS = 60_000

export function runLocalReads(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = KINDS.filter(() => rng.chance(0.5))
  const workload = new CachedReads(rng, options)
  const defaults = { pace: PACING, kinds: kinds.length === 0 ? KINDS : kinds }
  // The workload starts its own edge nodes, and disables the rule on all nodes.
  const nodes = { edgeCount: 0, without: undefined, onNode: workload.prepare }
  const timing = { chaosMs: CHAOS_MS, clockRateSpread: CLOCK_RATE_SPREAD }
  return workload.complete(runData({ ...defaults, ...options, ...nodes, ...timing }, workload))
}

function drawSetup(rng: SimulatedRandom) {
  const pick = (values: readonly number[]): number => values[rng.below(values.length)]!
  return {
    boundMs: pick(BOUNDS_MS),
    writeShare: pick(WRITE_SHARES),
    edgeRoundTripsMs: Array.from({ length: EDGE_COUNT }, () => pick(ROUND_TRIPS_MS)),
    doDataNodesCache: rng.chance(0.8),
    isLastNodeDistant: rng.chance(0.3),
    hasTinyTables: rng.chance(0.2),
    balancerPolicy: rng.chance(0.25) ? BALANCER_POLICIES[rng.below(BALANCER_POLICIES.length)] : undefined,
  }
}

class CachedReads implements Workload {
  readonly directives: Workload['directives']
  readonly clients = []
  readonly firstRequests = []
  readonly lastRequests = []
  readonly #options: RunOptions
  readonly #setup: ReturnType<typeof drawSetup>
  readonly #violations: string[] = []
  readonly #allNodes: DataNode[] = []
  #running: { traffic: Traffic; edges: EdgeNodes; faults: CacheFaults } | undefined

  constructor(rng: SimulatedRandom, options: RunOptions) {
    this.#options = options
    this.#setup = drawSetup(rng)
    const { boundMs, doDataNodesCache } = this.#setup
    // Other simulations cover the scrub, and waiting for it would make a run much longer.
    this.directives = { 'max-staleness': String(doDataNodesCache ? boundMs : 0), 'scrub-interval': '0' }
  }

  readonly prepare = (node: DataNode): void => {
    this.#allNodes.push(node)
    if (this.#setup.hasTinyTables) shrinkTables(node)
    if (this.#options.without !== undefined) disableRule(this.#options.without)(node)
  }

  watch(mesh: DataMesh): void {
    const { boundMs, doDataNodesCache, edgeRoundTripsMs, isLastNodeDistant, writeShare } = this.#setup
    const { addresses, world } = mesh
    const edges = new EdgeNodes(mesh, 0, undefined, { 'max-staleness': String(boundMs) })
    const balancer = this.#setup.balancerPolicy && new LoadBalancer(mesh, this.#setup.balancerPolicy)
    const startEdge = (number: number): void => {
      const isConfined = balancer !== undefined && number === 1
      const seeds = isConfined ? [balancer.address] : addresses
      const node = edges.start(number, seeds)
      if (isConfined) balancer.confine(node.address)
      this.prepare(node)
      setRoundTrip(mesh, node.address, edgeRoundTripsMs[number % EDGE_COUNT]!, seeds)
    }
    if (isLastNodeDistant) setRoundTrip(mesh, addresses.at(-1)!, 80)
    for (let number = 0; number < (this.#options.edgeCount || EDGE_COUNT); number++) startEdge(number)
    this.#awaitLinks(mesh, edges)
    const recorder = new Recorder(mesh, boundMs)
    const requests = new Requests(world.rng, recorder.wallMs)
    const traffic = { mesh, recorder, requests, writeShare, isStopped: false, lastWrittenKey: undefined }
    // In a mesh with more nodes than copies, the youngest nodes are standbys.
    const atDataNodes = doDataNodesCache
      ? [addresses.at(world.rng.chance(0.5) ? -1 : world.rng.below(3))!]
      : []
    for (const address of [...edges.nodes.map((node) => node.address), ...atDataNodes])
      new Application(traffic, address)
    new TokenClient(traffic, () => [...edges.nodes, ...edges.nodes, ...mesh.up])
    world.runFor(WARM_UP_MS)
    this.#running = { traffic, edges, faults: new CacheFaults(mesh, edges, startEdge) }
  }

  onFaultsHealed({ world }: DataMesh): void {
    const { faults, traffic } = this.#running!
    faults.end()
    world.runFor(HEALING_TRAFFIC_MS)
    traffic.isStopped = true
  }

  onConverged(mesh: DataMesh): void {
    const { edges, traffic } = this.#running!
    this.#awaitLinks(mesh, edges)
    const { boundMs, hasTinyTables, isLastNodeDistant } = this.#setup
    const nodes = [...edges.nodes, ...mesh.up]
    // Under tight flow control, the writes of closed connections can wait in a backlog for seconds.
    if (!mesh.world.runUntil(() => nodes.every((node) => node.mesh.forwards.count === 0), SETTLE_TIMEOUT_MS))
      this.#violations.push('forwarded requests are still open although all clients have left')
    const checks = new QuiescentChecks(traffic, nodes)
    // Tiny tables keep evicting subscriptions, so they are never at rest.
    if (!hasTinyTables) checks.checkTracking()
    checks.checkEquality()
    // A primary that is far from its replicas cannot renew a short proof in time.
    const isBoundTooShort = isLastNodeDistant && boundMs < 1000
    // Tight flow control pauses a connection as soon as a few replies are waiting for their quorum.
    const isFlowTight = mesh.up[0]!.restoreChunkSize !== undefined
    if (!hasTinyTables && !isBoundTooShort && !isFlowTight) checks.checkHitRatio()
    this.#violations.push(...checks.violations)
  }

  check(): ReturnType<Workload['check']> {
    const { edges, traffic } = this.#running!
    const { deliveries, history } = traffic.recorder
    const errors = edges.faults.map((error) => `an edge node threw ${(error as Error).stack}`)
    const violations = checkLocalReads(history, deliveries, this.#setup.boundMs)
    return { violations: [...errors, ...violations, ...this.#violations], undecided: [] }
  }

  /** Adds this workload's operations and faults to the report. */
  complete(report: RunReport): RunReport {
    const history = this.#running?.traffic.recorder.history ?? []
    const count = (wanted: string): number => history.filter(({ outcome }) => outcome === wanted).length
    const faults = [
      `0 ${JSON.stringify(this.#setup)}`,
      ...report.faults,
      ...(this.#running?.faults.log ?? []),
    ]
    return {
      ...report,
      history,
      operations: history.length,
      done: count('done'),
      failed: count('failed'),
      open: count('open'),
      cacheHits: this.#allNodes.reduce((sum, { mesh }) => sum + mesh.routing.replyCache.stats().hits, 0),
      faults: faults.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10)),
    }
  }

  #awaitLinks({ world }: DataMesh, edges: EdgeNodes): void {
    if (!world.runUntil(() => edges.areStable, SETTLE_TIMEOUT_MS, 100))
      this.#violations.push('the edge nodes do not connect to a healthy mesh')
  }
}

/** Leaves space for about two thirds of the workload's keys, one queued invalidation and two sync tokens. */
function shrinkTables({ mesh: { routing }, node }: DataNode): void {
  routing.replyCache.table.limits.bytesMax = 2500
  routing.cacheSubscribers.keys.limits.bytesMax = 1000
  Object.assign(routing.cacheSubscribers.limits, { queueBytes: 50, keptMs: 1500, countMax: 3 })
  node.state.syncTokens.limits.seenCount = 2
}
