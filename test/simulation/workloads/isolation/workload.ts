/*
 * The isolation workload: clients at every node send transactions over cold keys, and checker.ts looks for a serial
 * order. It sees the mesh only through RESP, so it does not depend on how replication works.
 *
 *   swarm.ts draws the run -> planner.ts -> session.ts sends -> attempt.ts interprets the replies -> checker.ts
 */
import { SimulatedRandom } from '../../../support/simulated-random.ts'
import { formatOperation } from '../../checkers/history.ts'
import { findAnomalies } from '../../checkers/isolation/checker.ts'
import type { Anomaly } from '../../checkers/isolation/transaction.ts'
import { PADDING, paddingWrite, RESIZED_CACHE } from '../../faults/memory-changes.ts'
import { RandomFaults } from '../../faults/random-faults.ts'
import type { ClientOptions, DataClient, Level } from '../../harness/data-client.ts'
import { CLOCK_RATE_SPREAD, type DataMesh } from '../../harness/data-mesh.ts'
import { drawPlacement } from '../../harness/run-configuration.ts'
import { type AddClient, type RunOptions, type RunReport, runData } from '../data.ts'
import type { Request, Workload } from '../workload.ts'
import { type Attempt, type Levels, transactionsOf } from './attempt.ts'
import { FollowUps, OVERDUE_MS } from './follow-ups.ts'
import { directivesOf, shrinkInternalLimits } from './limits.ts'
import { changesData, isEvictable, TTL_SECONDS } from './plan.ts'
import { Planner } from './planner.ts'
import { awaitEndOfRepair, REPAIR_INTERVAL_SECONDS } from './repair-traffic.ts'
import { Session } from './session.ts'
import { drawSwarm, type Feature, formatSwarm, PACINGS, type Swarm } from './swarm.ts'

const WORKLOAD_SALT = -41
const QUORUM: Levels = { readLevel: 'quorum', writeLevel: 'quorum' }
const PRIMARY_SHARE = 0.6
const BURST_SIZE = 12
const BURST_DELAY_MS_MAX = 200
const SPONTANEOUS_BURST_SHARE = 0.02
const REPORTED_PER_KIND_MAX = 2
const FINAL_READS_MS = 60_000
/** With every Nth seed, the monotonic clocks drift apart as fast as the fault model allows. */
const DRIFT_EVERY = 3

/** Padding keeps the memory full. The keys without a TTL, including the large one, always fit. */
const MAXMEMORY_BYTES = 1_440_000
/** Only a little less, so that the node is synced at once. The fault `resize` has larger differences. */
const SMALL_MAXMEMORY_BYTES = 1_340_000
const PADDING_SHARE = 0.15
/** In one of so many runs with eviction, patterns instead of the lack of a TTL keep the checked keys. They exclude only the padding. */
const PROTECTION_EVERY = 3
const PROTECTION = { 'maxmemory-policy': 'allkeys-lru', 'maxmemory-protected-keys': '[^p]* p[^a]*' }

/** After a flush or swap with an unknown outcome, another one would explain whatever the first does later. */
const DATABASE_PAUSE_MS = 30_000

export interface IsolationReport extends RunReport {
  readonly anomalies: readonly Anomaly[]
}

export function runIsolation(options: RunOptions, fixed: Partial<Swarm> = {}): IsolationReport {
  const placement = options.placement ?? drawPlacement(options.seed)
  const drawn = drawSwarm(options.seed, fixed)
  const isSharded = placement === 'sharded'
  const isResized = drawn.faults.includes('resize')
  // Flushes and swaps are not atomic across shards.
  const features = [...new Set([...drawn.features, ...(isResized ? (['eviction'] as const) : [])])].filter(
    (feature) => !isSharded || (feature !== 'flush' && feature !== 'swap'),
  )
  const swarm = { ...drawn, features }
  const { chaosMs, edgeCount, faults, limits, pacing, smallNode } = swarm
  const kinds = faults.filter((fault) => fault !== 'edge')
  const workload = new Isolation(options.seed, swarm, isSharded)
  const report = runData(
    {
      clockRateSpread: options.seed % DRIFT_EVERY === 0 ? CLOCK_RATE_SPREAD : 0,
      ...options,
      placement,
      chaosMs,
      edgeCount,
      directivesOf: (number) => ({
        ...options.directivesOf?.(number),
        ...(features.includes('eviction') && evictionOf(number === smallNode)),
        ...(isResized && RESIZED_CACHE.directives),
        ...(features.includes('eviction') && options.seed % PROTECTION_EVERY === 2 && PROTECTION),
      }),
      hasEdgeFaults: faults.includes('edge'),
      onNode: (node) => {
        shrinkInternalLimits(node, limits, features.includes('eviction') ? PADDING.length : 0)
        options.onNode?.(node)
      },
      createInjector: (mesh) => {
        const injector = new RandomFaults(mesh, kinds, PACINGS[pacing], PRIMARY_SHARE)
        workload.faultLog = injector.log
        return injector
      },
    },
    workload,
  )
  return { ...report, faults: [formatSwarm(swarm), ...report.faults], anomalies: workload.anomalies }
}

function evictionOf(isSmall: boolean): Record<string, string> {
  const maxmemory = isSmall ? SMALL_MAXMEMORY_BYTES : MAXMEMORY_BYTES
  return { maxmemory: String(maxmemory), 'maxmemory-policy': 'volatile-lru' }
}

class Isolation implements Workload {
  readonly directives: Workload['directives']
  /** Each client has state of its own, so `watch` adds them. */
  readonly clients = []
  readonly firstRequests: readonly Request[]
  readonly lastRequests = []
  anomalies: readonly Anomaly[] = []
  /** Grows whenever a fault begins or ends. */
  faultLog: readonly string[] = []
  readonly #rng: SimulatedRandom
  readonly #features: readonly Feature[]
  readonly #planner: Planner
  readonly #followUps = new FollowUps()
  readonly #sessions: Session[] = []
  readonly #attempts: Attempt[] = []
  readonly #databaseAttempts: Attempt[] = []
  readonly #violations: string[] = []
  #mesh!: DataMesh
  #addClient!: AddClient
  #areFaultsOver = false
  #paddingCount = 0

  constructor(seed: number, { faults, features, limits }: Swarm, isSharded: boolean) {
    this.#rng = new SimulatedRandom(seed, WORKLOAD_SALT)
    this.#features = features
    this.#planner = new Planner(this.#rng, features, isSharded)
    const fullCount = faults.includes('resize')
      ? RESIZED_CACHE.paddingCount
      : MAXMEMORY_BYTES / PADDING.length
    const paddingCount = features.includes('eviction') ? fullCount : 0
    this.firstRequests = Array.from({ length: paddingCount }, () => this.#padding())
    this.directives = {
      'repair-interval': String(REPAIR_INTERVAL_SECONDS),
      ...directivesOf(limits),
    }
  }

  watch(mesh: DataMesh, edgeAddresses: readonly string[], addClient: AddClient): void {
    this.#mesh = mesh
    this.#addClient = addClient
    const has = (feature: Feature): boolean => this.#features.includes(feature)
    const thinkMsMax = this.#rng.between(700, 1800)
    // Clients stay with their node, so that each side of a partition has some, and so does a node that restarts.
    for (const address of [...mesh.addresses, ...edgeAddresses]) {
      const options = { addresses: [address], thinkMsMin: 5, thinkMsMax }
      const bursts = { ...options, thinkMsMax: BURST_DELAY_MS_MAX, pipeline: BURST_SIZE }
      const addBursts = (writeLevel: Level): void => {
        const readLevel = has('read-one') && this.#rng.chance(0.5) ? 'one' : 'quorum'
        this.#addWorker({ readLevel, writeLevel }, { ...bursts, isPaused: this.#untilNextFault() })
      }
      this.#addWorker(QUORUM, options)
      addBursts('quorum')
      if (has('write-one')) addBursts('one')
      if (has('level-all')) this.#addWorker({ readLevel: 'all', writeLevel: 'all' }, options)
      if (has('flush') || has('swap')) this.#addAdministrator(bursts)
    }
    // This one also reaches the nodes that join.
    this.#addWorker(QUORUM, {
      addresses: mesh.addresses,
      thinkMsMin: 5,
      thinkMsMax,
      pipeline: 4,
      reconnects: true,
    })
  }

  onFaultsHealed(): void {
    this.#areFaultsOver = true
  }

  onStable(mesh: DataMesh): void {
    const isAcknowledgedWrite = ({ operation, plan }: Attempt): boolean =>
      operation.outcome === 'done' && plan.steps.some(changesData)
    const violation = awaitEndOfRepair(mesh, () => this.#attempts.filter(isAcknowledgedWrite).length)
    if (violation !== undefined) this.#violations.push(violation)
  }

  onConverged(mesh: DataMesh): void {
    const plans = this.#planner.finalReads(this.#attempts.map(({ plan }) => plan))
    const firstAt = this.#attempts.length
    let planned = 0
    const options = { addresses: [mesh.up[0]!.address], thinkMsMin: 1, thinkMsMax: 2, pipeline: 50 }
    const client = this.#addSession(QUORUM, options, (session) => {
      if (planned < plans.length) return session.queue(plans[planned++]!)
      client.isStopped = true
      session.queueUnchecked(['PING'])
    })
    mesh.world.runUntil(() => client.isDone, FINAL_READS_MS, 50)
    const done = this.#attempts.slice(firstAt).filter(({ operation }) => operation.outcome === 'done')
    if (done.length < plans.length)
      this.#violations.push(`only ${done.length} of ${plans.length} final reads succeeded`)
  }

  check(): ReturnType<Workload['check']> {
    for (const { refusedSelect } of this.#sessions) {
      if (refusedSelect !== undefined) throw new Error(`SELECT failed: ${formatOperation(refusedSelect)}`)
    }
    this.anomalies = findAnomalies(this.#attempts.flatMap(transactionsOf), isEvictable)
    return { violations: [...this.#violations, ...summarize(this.anomalies)], undecided: [] }
  }

  #addWorker(levels: Levels, options: ConnectionOptions): void {
    const canSettle = levels.readLevel === 'quorum' && levels.writeLevel === 'quorum'
    this.#addSession(levels, options, (session) => {
      const { nowMs } = this.#mesh.world
      // A client of an isolated node would only collect refusals for the follow-ups.
      const isServed = session.latest?.operation.outcome === 'done'
      const target = canSettle && isServed ? this.#followUps.take(nowMs) : undefined
      const plans = target === undefined ? this.#planner.next(nowMs) : this.#planner.conflictWith(target)
      if (target !== undefined) this.#followUps.onPlanned(plans[0]!, target)
      for (const plan of plans) session.queue(plan)
      if (this.#features.includes('eviction') && this.#rng.chance(PADDING_SHARE))
        session.queueUnchecked(this.#padding())
    })
  }

  #padding(): Request {
    return paddingWrite(++this.#paddingCount, TTL_SECONDS)
  }

  /** Flushes and swaps have their own clients, which stop when the faults end so that they excuse no later loss. */
  #addAdministrator(options: ConnectionOptions): void {
    const isInDoubt = ({ operation: { invokedMs, outcome } }: Attempt): boolean => {
      const ageMs = this.#mesh.world.nowMs - invokedMs
      return outcome === 'open' && ageMs > OVERDUE_MS && ageMs < DATABASE_PAUSE_MS
    }
    const isWaiting = this.#untilNextFault()
    const isPaused = (): boolean =>
      isWaiting() || this.#areFaultsOver || this.#databaseAttempts.some(isInDoubt)
    this.#addSession(QUORUM, { ...options, pipeline: 1, isPaused }, (session) =>
      session.queue(this.#planner.nextForDatabases(this.#mesh.world.nowMs)),
    )
  }

  /**
   * Returns an `isPaused` that lets its client send once after each change of the faults, and rarely otherwise. Most
   * defects need a request that reaches a node which has not noticed a fault yet, and steady load would be costly.
   */
  #untilNextFault(): () => boolean {
    let seenCount = 0
    return () => {
      const hasChanged = this.faultLog.length > seenCount
      seenCount = this.faultLog.length
      return !hasChanged && !this.#rng.chance(SPONTANEOUS_BURST_SHARE)
    }
  }

  #addSession(levels: Levels, options: ConnectionOptions, refill: (session: Session) => void): DataClient {
    const session = new Session(levels, (attempt) => {
      this.#attempts.push(attempt)
      this.#followUps.onAttempt(attempt)
      if (!('key' in attempt.plan.steps[0]!)) this.#databaseAttempts.push(attempt)
    })
    this.#sessions.push(session)
    return this.#addClient({ ...session.clientOptions(() => refill(session)), ...options })
  }
}

type ConnectionOptions = Pick<
  ClientOptions,
  'addresses' | 'thinkMsMin' | 'thinkMsMax' | 'pipeline' | 'reconnects' | 'isPaused'
>

/** One defect can damage hundreds of keys. */
function summarize(anomalies: readonly Anomaly[]): string[] {
  return [...new Set(anomalies.map(({ kind }) => kind))].flatMap((kind) => {
    const texts = anomalies.filter((anomaly) => anomaly.kind === kind).map(({ text }) => text)
    const omitted = texts.splice(REPORTED_PER_KIND_MAX).length
    return omitted === 0 ? texts : [...texts, `${kind}: ${omitted} more`]
  })
}
