/*
 * Data simulator runs whose faults do not heal until availability has been checked (liveness-checker.ts). The safety
 * checks of data.ts follow.
 *
 *   form mesh -> a few permanent faults -> served? terms stable? nobody removed? health true? -> heal -> data.ts
 */
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { LivenessChecker } from '../checkers/liveness-checker.ts'
import {
  LIVENESS_FAULTS,
  type LivenessFault,
  LivenessFaults,
  NODE_FAULTS,
} from '../faults/liveness-faults.ts'
import { paddingWrite, RESIZED_CACHE } from '../faults/memory-changes.ts'
import { allPairs, type NodePair } from '../faults/permanent-faults.ts'
import { fixLimits, SMALL_SYNC_BUFFER } from '../fixtures/raft-scene.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import { SingleKeys } from './workload.ts'

const SETUP_SALT = -40
const FAULTS_MAX = 5
/** Without a majority, only health and safety can be checked, so few runs may take out more than a minority. */
const UNLIMITED_SHARE = 0.2
const MOST_MEMBERS_DIE_SHARE = 0.15
const WARM_UP_MS = 2000
/** Faults follow each other during a failover, during a removal, or after it. */
const GAPS_MS_MAX = [500, 8000, 20_000]
/** A node that restarts while another is unreachable can rejoin only after that one has been removed. */
const SERVE_WITHIN_MS = 45_000
/** Without datagrams, a link takes two seconds to time out. */
const GRAPH_SERVE_WITHIN_MS = 5000
/** A log that has all of the cache would replace the sync of a restarted node. */
const CACHE_LOG_BYTES = 500_000
const CLIENT_OPTIONS = { thinkMsMax: 1500, unknownWritesMax: 4 }
/** The defaults would only lengthen each run. The scrub starts after healing, so that nodes can become idle. */
const DIRECTIVES = { 'busy-timeout': '8', 'scrub-interval': '0' }

interface Graph {
  readonly size: number
  readonly links: readonly NodePair[]
}

/** The 4 connected graphs of three labeled nodes, and the 728 of five. */
export const CONNECTED_GRAPHS = [...connectedGraphs(3), ...connectedGraphs(5)]

export type FaultScript = (faults: LivenessFaults, runFor: (durationMs: number) => void) => void

/** Injects a few random faults. `kindNames` restricts their kinds. */
export function runLiveness(options: RunOptions, kindNames?: readonly string[]): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const size = [3, 3, 4, 5, 5, 5][rng.below(6)]!
  const kinds = drawKinds(rng, options.size ?? size, kindNames)
  const isPersistent = options.isPersistent ?? (kinds.includes('disk') || undefined)
  const isFullCache = kinds.includes('resize')
  const limits = {
    ...(rng.chance(0.5) && SMALL_SYNC_BUFFER),
    ...(isFullCache && { logBytes: CACHE_LOG_BYTES }),
  }
  const onNode: RunOptions['onNode'] = (node) => {
    fixLimits(node.mesh.replication.host, limits)
    options.onNode?.(node)
  }
  const runOptions = { size, ...options, isFullCache, isPersistent, onNode }
  return runScript(runOptions, SERVE_WITHIN_MS, (faults, runFor) => {
    for (const [at, kind] of kinds.entries()) {
      runFor(rng.between(0, at === 0 ? WARM_UP_MS : GAPS_MS_MAX[rng.below(GAPS_MS_MAX.length)]!))
      faults.inject(kind)
    }
    if (kindNames === undefined && rng.chance(MOST_MEMBERS_DIE_SHARE)) faults.killAllButQuorum()
  })
}

function drawKinds(rng: SimulatedRandom, size: number, kindNames?: readonly string[]): LivenessFault[] {
  const allowed = LIVENESS_FAULTS.filter((kind) => kindNames?.includes(kind) ?? true)
  if (allowed.length === 0) throw new Error(`--kinds must name some of ${[...new Set(LIVENESS_FAULTS)]}`)
  const kinds = Array.from(
    { length: 2 + rng.below(FAULTS_MAX - 1) },
    () => allowed[rng.below(allowed.length)]!,
  )
  let spareNodes = rng.chance(UNLIMITED_SHARE) ? size : (size - 1) >> 1
  return kinds.filter((kind) => !NODE_FAULTS.some((other) => other === kind) || spareNodes-- > 0)
}

/** Cuts all links but those of one connected graph. Any 732 consecutive seeds cover all graphs. */
export function runGraph(options: RunOptions): RunReport {
  const { links, size } = CONNECTED_GRAPHS.at((options.seed - 1) % CONNECTED_GRAPHS.length)!
  return runScript({ ...options, size }, GRAPH_SERVE_WITHIN_MS, (faults, runFor) => {
    runFor(WARM_UP_MS)
    faults.network.keepOnly(links)
  })
}

/** Injects the faults of a script. Requests may fail for `serveWithinMs` after it has returned. */
export function runScript(
  options: RunOptions & { readonly isFullCache?: boolean },
  serveWithinMs: number,
  script: FaultScript,
): RunReport {
  const directives = {
    ...DIRECTIVES,
    ...(options.isFullCache && RESIZED_CACHE.directives),
    ...options.directives,
  }
  let checker: LivenessChecker | undefined
  const createInjector: RunOptions['createInjector'] = (mesh, addClient) => {
    const faults = new LivenessFaults(mesh)
    checker = new LivenessChecker(mesh, faults, addClient)
    script(faults, (durationMs) => checker!.runFor(durationMs))
    checker.check(serveWithinMs)
    const end = (): void => {
      faults.heal()
      for (const { node } of mesh.up) node.state.config.set('scrub-interval', '1')
    }
    return { log: faults.network.log, end }
  }
  const paddingCount = options.isFullCache ? RESIZED_CACHE.paddingCount : 0
  const padding = Array.from({ length: paddingCount }, (_, number) => paddingWrite(number, '86400'))
  const workload = new SingleKeys(
    { ...CLIENT_OPTIONS, isPaused: () => checker?.areClientsPaused === true },
    padding,
  )
  const report = runData({ ...options, chaosMs: 0, createInjector, directives }, workload)
  return { ...report, violations: [...(checker?.violations ?? []), ...report.violations] }
}

function connectedGraphs(size: number): Graph[] {
  const pairs = allPairs(size)
  const graphs = Array.from({ length: 2 ** pairs.length }, (_, bits) => ({
    size,
    links: pairs.filter((_, at) => (bits & (1 << at)) !== 0),
  }))
  return graphs.filter(isConnected)
}

function isConnected({ links, size }: Graph): boolean {
  const reached = new Set([0])
  // Iteration over a Set includes the elements that are added meanwhile.
  for (const number of reached)
    for (const [a, b] of links) if (a === number || b === number) reached.add(a).add(b)
  return reached.size === size
}
