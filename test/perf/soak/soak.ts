/*
 * The soak test: runs a constant-rate workload over all key types against three nodes while injecting one fault at a
 * time. The report shows whether a write was lost, a deleted key reappeared, or memory or a queue grew.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { MALLOC_ENVIRONMENT } from '../../../src/tuning/malloc.ts'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { freePorts } from '../../support/child-server.ts'
import {
  type MeshMember,
  MeshProcesses,
  PLACEMENT_FLAGS,
  type Placement,
} from '../../support/mesh-processes.ts'
import { Prng } from '../../support/prng.ts'
import { ALL_FAULTS, type FaultKind, Faults, type PhaseName } from './faults.ts'
import { Ledger } from './ledger.ts'
import { Phases } from './phases.ts'
import type { Endpoint } from './pipelined-connection.ts'
import type { SoakReport } from './report.ts'
import { sampleNode } from './sample-node.ts'
import {
  curvesOf,
  growthOf,
  largestOf,
  MEMORY_KINDS,
  type MemoryKind,
  peaksOf,
  type Sample,
} from './samples.ts'
import { pause, plannedCount, type SendCounts, Workload } from './workload.ts'

export interface SoakOptions {
  readonly minutes: number
  readonly ratePerSecond: number
  readonly seed: number
  readonly placement: Placement
  readonly kinds?: readonly FaultKind[]
  /** The clients and the links use TLS. */
  readonly hasTls?: boolean
  readonly hasDisks?: boolean
  readonly log?: (line: string) => void
}

const NODES = 3
/** Exceeds the number of requests that can be in flight while a node is down for several seconds. */
const KEYS = 40_000
/**
 * Two of the three nodes are never killed, because a recently restarted process shows no memory trend. In
 * single-primary mode one of them is the primary, so that its memory is measured. It is still subject to all other
 * faults, and the `kills` KPI covers killed primaries.
 */
const FIRST_KILLABLE = 2
const SAMPLE_MS = 2000
/** How often to force a GC before sampling, so that the sample shows only retained memory. */
const GC_SAMPLE_INTERVAL_MS = 60_000
const DRAIN_TIMEOUT_MS = 60_000
/**
 * Shorter runs say nothing about memory growth. They skip the fault warm-up.
 */
const LONG_MINUTES_MIN = 15
/**
 * Warm-up before memory is measured. V8 keeps compiling rarely used code for ten minutes, and by then every fault type
 * has run at its maximum duration, so buffers have reached their peak size.
 */
const WARM_UP_MS = 600_000
const SLACK = 8
/** These are not queues: their length depends on the number of nodes, or of recently removed keys. */
const NON_QUEUE_GAUGES = /^(?:links|gossip_members|tombstones|tombstone_bytes)$/
const SLACK_BYTES = 64 * 1024

export async function soak(options: SoakOptions): Promise<SoakReport> {
  const { kinds = ALL_FAULTS, minutes, ratePerSecond, log = () => {}, seed } = options
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-soak-'))
  const [mesh, endpoints] = await startMesh(options, directory)
  const workload = new Workload(new Ledger(new Prng(seed), KEYS), endpoints, ratePerSecond)
  const sampler = new Sampler(mesh)
  try {
    const startMs = performance.now()
    const phases = new Phases('calm', startMs, () => countersOf(workload))
    const enter = (phase: PhaseName): void => phases.enter(phase, performance.now())
    const faults = new Faults(mesh, new Prng(seed + 1), log, enter, FIRST_KILLABLE)
    const first = await sampler.sampleAll()
    const cpuBefore = process.cpuUsage()
    workload.start()
    sampler.start()
    if (isLong(minutes)) await faults.warmUp(kinds)
    await faults.run(startMs + minutes * 60_000, kinds)
    await sampler.stop()
    await workload.stop()
    enter('calm')
    const seconds = (performance.now() - startMs) / 1000
    const { system, user } = process.cpuUsage(cpuBefore)
    const clientCpuShare = (system + user) / 1e6 / seconds
    const leftOver = await sampler.awaitDrained(first)
    const { done, open, refused } = countersOf(workload)
    const failures = Object.fromEntries(workload.ledger.failures)
    workload.ledger.failures.clear()
    const unread = await workload.readAll()
    const result = { clientCpuShare, faults, leftOver, seconds, failures, unread, done, open, refused }
    return reportOf(options, workload, sampler.samples, { ...result, phases: phases.all() })
  } finally {
    workload.end()
    await sampler.stop()
    await mesh.kill()
    rmSync(directory, { recursive: true })
  }
}

/** Returns the mesh and the endpoints of the workload. The faults and the samples always use the plain ports. */
async function startMesh(
  { hasDisks, hasTls, placement }: SoakOptions,
  directory: string,
): Promise<[MeshProcesses, readonly Endpoint[]]> {
  const authority = new Authority()
  const tlsFlags = [...new CertificateFiles(authority).flags, '--mesh-secret', 'the secret of this soak test']
  const tlsPort = await freePorts(NODES)
  const nodeFlags = Array.from({ length: NODES }, (_, i) => [
    ...(hasTls ? [...tlsFlags, '--tls-port', `${tlsPort + i}`] : []),
    ...(hasDisks ? ['--appendonly', 'yes', '--dir', join(directory, `${i}`)] : []),
  ])
  const flags = [...PLACEMENT_FLAGS[placement], '--enable-debug-command', 'local']
  const mesh = await MeshProcesses.start(NODES, flags, nodeFlags, MALLOC_ENVIRONMENT)
  if (!hasTls) return [mesh, mesh.members]
  const secureContext = createSecureContext({ ca: authority.cert, ...authority.issue() })
  return [mesh, mesh.members.map(({ host }, i) => ({ host, port: tlsPort + i, secureContext }))]
}

function isLong(minutes: number): boolean {
  return minutes >= LONG_MINUTES_MIN
}

function countersOf({ ledger, sending }: Workload): Progress {
  const { doneCount: done, unknownCount: open, refusedCount: refused } = ledger
  return { wanted: plannedCount(sending), ...sending, done, refused, open }
}

/** Samples all nodes periodically. */
class Sampler {
  readonly samples: Sample[] = []
  readonly #mesh: MeshProcesses
  /** When each node was last measured after a garbage collection. */
  readonly #lastGcSampleMs = new Map<string, number>()
  #isStopped = true
  #loop: Promise<void> | undefined

  constructor(mesh: MeshProcesses) {
    this.#mesh = mesh
  }

  async sampleAll(): Promise<Sample[]> {
    const seen = await Promise.all(this.#mesh.members.map((member) => this.#sample(member)))
    return seen.filter((sample) => sample !== undefined)
  }

  start(): void {
    this.#isStopped = false
    this.#loop = this.#run()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#loop
  }

  /** Waits for all queues to drain to their initial length. Returns those that did not. */
  async awaitDrained(first: readonly Sample[]): Promise<string[]> {
    const deadlineMs = performance.now() + DRAIN_TIMEOUT_MS
    for (;;) {
      const left = leftOver(first, await this.sampleAll())
      if (left.length === 0 || performance.now() > deadlineMs) return left
      await pause(SAMPLE_MS / 5)
    }
  }

  async #sample(member: MeshMember): Promise<Sample | undefined> {
    const nowMs = performance.now()
    const isDue =
      nowMs - (this.#lastGcSampleMs.get(member.name) ?? Number.NEGATIVE_INFINITY) >= GC_SAMPLE_INTERVAL_MS
    const sample = await sampleNode(member, isDue)
    if (sample?.isAfterGc) this.#lastGcSampleMs.set(member.name, nowMs)
    return sample
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      this.samples.push(...(await this.sampleAll()))
      for (let waitedMs = 0; waitedMs < SAMPLE_MS && !this.#isStopped; waitedMs += 100) await pause(100)
    }
  }
}

function leftOver(first: readonly Sample[], last: readonly Sample[]): string[] {
  const left = first.length === last.length ? [] : [`${first.length - last.length} nodes do not answer`]
  const before = new Map([
    ...largestOf(first),
    ...[...peaksOf(first)].map(([name, { used }]) => [name, used] as const),
  ])
  for (const { gauges, handles, processId, limits } of last) {
    const bounded = [...limits].map(([name, { used }]) => [name, used] as const)
    for (const [name, value] of [...gauges, ...bounded, ['handles', handles] as const]) {
      const slack = name.includes('bytes') ? SLACK_BYTES : SLACK
      const baseline = before.get(name) ?? 0
      if (value > baseline + slack && !NON_QUEUE_GAUGES.test(name))
        left.push(`${processId} ${name} ${baseline} ${value}`)
    }
  }
  return left
}

/** The workload's monotonic request counters. */
interface Progress extends Record<string, number>, SendCounts {
  readonly wanted: number
  readonly done: number
  readonly refused: number
  readonly open: number
}

interface RunResult
  extends Pick<
    SoakReport,
    'clientCpuShare' | 'done' | 'failures' | 'leftOver' | 'open' | 'phases' | 'refused' | 'unread'
  > {
  readonly faults: Faults
  readonly seconds: number
}

function reportOf(
  { minutes, placement, seed }: SoakOptions,
  { ledger, sending }: Workload,
  samples: readonly Sample[],
  { faults, seconds, ...result }: RunResult,
): SoakReport {
  const postGcSamples = samples.filter(({ isAfterGc }) => isAfterGc)
  const { done, open, refused } = result
  const wanted = plannedCount(sending)
  return {
    ...result,
    minutes,
    placement,
    seed,
    faults: Object.fromEntries(faults.counts),
    wanted,
    sending,
    wantedPerSecond: wanted / seconds,
    donePerSecond: done / seconds,
    failedShare: (refused + open) / Math.max(1, done + refused + open),
    lost: ledger.lostCount,
    resurrected: ledger.resurrectedCount,
    growth: byMemoryKind((kind) => growthOf(postGcSamples, WARM_UP_MS, kind)),
    residentMegabytesMax: Math.max(...samples.map(({ bytes }) => bytes.resident)) / 1e6,
    megabytes: byMemoryKind((kind) => curvesOf(postGcSamples, kind)),
    limits: Object.fromEntries(peaksOf(samples)),
    largest: Object.fromEntries(largestOf(samples)),
    failuresAtTheEnd: Object.fromEntries(ledger.failures),
    violations: ledger.violations,
  }
}

function byMemoryKind<T>(compute: (kind: MemoryKind) => T): Record<MemoryKind, T> {
  return Object.fromEntries(MEMORY_KINDS.map((kind) => [kind, compute(kind)])) as Record<MemoryKind, T>
}
