/*
 * The soak test: ages a mesh, keeps it under load, and kills, pauses or restarts one node at a time. It only collects the
 * figures. verdict.ts judges them.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ask, Nodes } from '../../jepsen/nodes.ts'
import { eventually } from '../../support/eventually.ts'
import { MemoryWatcher } from '../../support/memory-watcher.ts'
import { type MeshMember, type MeshProcesses, parseStats } from '../../support/mesh-processes.ts'
import { Prng, seedOf } from '../../support/prng.ts'
import { ROOT } from '../../support/repository.ts'
import { fill } from '../aged/fill.ts'
import { DEFAULT_PROFILE, type Profile } from '../aged/profile.ts'
import { cacheRequests, expiringRequests } from '../aged/requests.ts'
import { CheckedCounters, createHash, HASH_FIELDS, HASH_KEY, SMALL_KEYS } from './checked-counters.ts'
import { Clients } from './clients.ts'
import { FaultSchedule, inject } from './faults.ts'
import { leftoversOf } from './leftovers.ts'
import { Load } from './load.ts'
import type { SoakOptions } from './options.ts'
import { quietMsOf } from './repair-traffic.ts'
import { residentBytesOf, Sampler } from './sampler.ts'
import { increaseOf, type Sample } from './samples.ts'
import { LIMIT_BYTES, type StartedMesh, startMesh } from './start-mesh.ts'
import { type Period, thirdsOf } from './thirds.ts'
import { formatCounts, formatMegabytes, formatSeconds, type Recovery, type SoakResult } from './verdict.ts'

/** The rates leave two cores enough time for a sync. */
const PROFILE: Profile = {
  ...DEFAULT_PROFILE,
  // Far more than fit, so the cache is evicting once they are loaded. `maxmemory` remains as the nodes were started.
  keys: 1_200_000,
  evictions: 0,
  // With volatile-lru, new keys without a TTL would eventually fill the cache, and -OOM would be the right reply.
  ttlShare: 1,
  // The checked hash takes the place of the list.
  listElements: 0,
  requestsPerSecond: 2000,
  expirationsPerSecond: 1000,
}
/** For the small keys, and again for the hash. */
const INCREMENTS_PER_SECOND = 250
/** A sync yields to the load, so it can take minutes on busy cores. */
const RECOVERY_TIMEOUT_MS = 600_000
/** Repair traffic has ended once there has been none for this long. */
const QUIET_MS = 10_000
/** Longer than `repair-interval`, so that it exposes a repair that anti-entropy starts again and again. */
const FINAL_QUIET_MS = 45_000
const SETTLE_TIMEOUT_MS = 60_000
const REPLY_TIMEOUT_MS = 5000
const PROGRESS_MS = 60_000

type Log = (line: string) => void

/** Rejects if the mesh cannot be started or filled. Later failures are part of the result. */
export async function soak(options: SoakOptions, log: Log): Promise<SoakResult> {
  const dataDirectory = mkdtempSync(path.join(tmpdir(), 'hypercache-soak-'))
  const logDirectory = path.join(ROOT, 'dist/soak', `${Date.now()}-${options.seed}`)
  mkdirSync(logDirectory, { recursive: true })
  try {
    const run = new SoakRun(options, await startMesh(options, dataDirectory), log)
    try {
      await run.execute()
    } finally {
      await run.close(logDirectory)
      log(`the logs of the nodes are in ${logDirectory}`)
    }
    return run.result
  } finally {
    rmSync(dataDirectory, { recursive: true })
  }
}

class SoakRun {
  readonly #options: SoakOptions
  readonly #log: Log
  readonly #mesh: MeshProcesses
  readonly #nodes: Nodes
  readonly #watcher: MemoryWatcher
  readonly #sampler: Sampler
  readonly #clients: Clients
  readonly #smallKeys: CheckedCounters
  readonly #hashFields: CheckedCounters
  readonly #problems: string[] = []
  readonly #faultCounts: Record<string, number> = {}
  readonly #recoveries: Recovery[] = []
  #survivor!: MeshMember
  #load!: Load
  /** While faults were injected. */
  #period!: Period
  #lastFaultEndMs = 0
  #hasRepairEnded = false
  #leftovers: readonly string[] = []

  constructor(options: SoakOptions, { endpoints, mesh }: StartedMesh, log: Log) {
    this.#options = options
    this.#log = log
    this.#mesh = mesh
    this.#nodes = new Nodes(mesh, (problem) => this.#addProblem(problem))
    this.#watcher = new MemoryWatcher(mesh, LIMIT_BYTES)
    this.#sampler = new Sampler(mesh)
    this.#clients = new Clients(endpoints)
    this.#smallKeys = new CheckedCounters(SMALL_KEYS, this.#clients, new Prng(seedOf(options.seed, 0)))
    this.#hashFields = new CheckedCounters(HASH_FIELDS, this.#clients, new Prng(seedOf(options.seed, 1)))
  }

  /** Available once `execute` has resolved. */
  get result(): SoakResult {
    const { resident, samples } = this.#sampler
    const heap = samples
      .filter(({ node }) => node === this.#survivor.name)
      .map(({ atMs, heapBytes }) => ({ atMs, bytes: heapBytes }))
    return {
      minutes: this.#options.minutes,
      limitBytes: LIMIT_BYTES,
      peakBytes: Object.fromEntries(this.#watcher.peakBytes),
      resident: thirdsOf(resident, this.#period, Math.max),
      heap: thirdsOf(heap, this.#period, Math.min),
      streams: this.#load.counts,
      errorCounts: this.#clients.errorCounts,
      evictedKeys: increaseOf(samples, 'evictedKeys'),
      expiredKeys: increaseOf(samples, 'expiredKeys'),
      smallKeys: this.#smallKeys.bounds.report,
      hashFields: this.#hashFields.bounds.report,
      faultCounts: this.#faultCounts,
      recoveries: this.#recoveries,
      hasRepairEnded: this.#hasRepairEnded,
      cleanComparisons: increaseOf(samples, 'cleanComparisons'),
      dirtyComparisons: increaseOf(samples, 'dirtyComparisons'),
      leftovers: this.#leftovers,
      problems: this.#problems,
    }
  }

  async execute(): Promise<void> {
    await this.#clients.connected()
    const idleSamples = await this.#sampleAll()
    this.#load = this.#createLoad(await this.#age())
    // The node that is the least likely to be elected, so that primaries can be killed.
    this.#survivor = (await this.#mesh.byRank(HASH_KEY)).at(-1)!
    this.#log(`starting the load; ${this.#survivor.name} will only be paused`)
    await this.#runUnderLoad()
    this.#log('reading all counters')
    await this.#attempt(() => this.#readCounters())
    await this.#awaitDrainedQueues(idleSamples)
  }

  async close(logDirectory: string): Promise<void> {
    this.#clients.close()
    this.#watcher.stop()
    await this.#nodes.close(logDirectory)
  }

  /** Returns the number of cache keys that were written. */
  async #age(): Promise<number> {
    this.#log('filling the mesh')
    const { server } = await this.#findPrimary()
    await createHash(server)
    return fill(server, PROFILE)
  }

  #createLoad(keyCount: number): Load {
    const clients = this.#clients
    const random = new Prng(seedOf(this.#options.seed, 2))
    const cacheRequestOf = cacheRequests(PROFILE, keyCount, random)
    const expiringRequestOf = expiringRequests(PROFILE, random)
    return new Load(clients, [
      { name: 'INCR', perSecond: INCREMENTS_PER_SECOND, send: () => this.#smallKeys.increment() },
      { name: 'HINCRBY', perSecond: INCREMENTS_PER_SECOND, send: () => this.#hashFields.increment() },
      {
        name: 'GET and SET',
        perSecond: PROFILE.requestsPerSecond,
        send: (sequence) => clients.send(cacheRequestOf(sequence)),
      },
      {
        name: 'SET with a short TTL',
        perSecond: PROFILE.expirationsPerSecond,
        send: (sequence) => clients.send(expiringRequestOf(sequence)),
      },
    ])
  }

  async #runUnderLoad(): Promise<void> {
    const startMs = performance.now()
    const progressTimer = setInterval(() => this.#logProgress(startMs), PROGRESS_MS)
    this.#sampler.start()
    this.#load.start()
    await this.#attempt(() => this.#injectFaults(startMs))
    this.#period = { startMs, endMs: performance.now() }
    // The load continues, because a repair that ends only on an idle mesh would never end in production.
    if (this.#problems.length === 0) await this.#attempt(() => this.#awaitRepair(FINAL_QUIET_MS))
    this.#hasRepairEnded = this.#problems.length === 0
    this.#load.stop()
    this.#sampler.stop()
    clearInterval(progressTimer)
  }

  async #injectFaults(startMs: number): Promise<void> {
    const { faultIntervalSeconds, minutes, seed } = this.#options
    const intervalMs = faultIntervalSeconds * 1000
    const endMs = startMs + minutes * 60_000
    const schedule = new FaultSchedule(this.#mesh.members, this.#survivor, new Prng(seedOf(seed, 3)))
    let dueMs = startMs + intervalMs / 2
    while (Math.max(dueMs, performance.now()) < endMs) {
      await this.#sleepUntil(dueMs)
      // A second failure while a node is still catching up may cause an outage, which is not what this test is about.
      await this.#awaitReady()
      await this.#awaitRepair(QUIET_MS)
      dueMs = performance.now() + intervalMs
      await this.#injectAndRecover(schedule)
    }
    await this.#sleepUntil(endMs)
  }

  async #injectAndRecover(schedule: FaultSchedule<MeshMember>): Promise<void> {
    const fault = schedule.next(await this.#findPrimary())
    const name = `${fault.kind} ${fault.role}`
    this.#faultCounts[name] = (this.#faultCounts[name] ?? 0) + 1
    this.#log(`${name} ${fault.victim.name} for ${formatSeconds(fault.absenceMs)}`)
    await inject(this.#nodes, fault)
    this.#lastFaultEndMs = performance.now()
    await this.#awaitReady()
    const readyMs = performance.now() - this.#lastFaultEndMs
    await this.#awaitRepair(QUIET_MS)
    const repairMs = performance.now() - this.#quietMs - this.#lastFaultEndMs
    this.#recoveries.push({ readyMs, repairMs })
    this.#log(`ready after ${formatSeconds(readyMs)}, repaired after ${formatSeconds(repairMs)}`)
  }

  /** In sharded mode, this is the primary of the large hash. */
  async #findPrimary(): Promise<MeshMember> {
    let primary: MeshMember | undefined
    await this.#until('the mesh has a primary', SETTLE_TIMEOUT_MS, async () => {
      const [reply] = await ask(this.#mesh.at(0).server, [['MESH', 'OWNERS', HASH_KEY]], REPLY_TIMEOUT_MS)
      const owners = typeof reply?.value === 'object' ? reply.value.map(parseStats) : []
      const name = owners.find((owner) => owner.get('role') === 'primary')?.get('name')
      primary = this.#mesh.members.find((member) => member.name === name)
      return primary !== undefined
    })
    return primary!
  }

  async #awaitReady(): Promise<void> {
    await this.#until('all nodes are ready', RECOVERY_TIMEOUT_MS, async () => {
      const readiness = await Promise.all(this.#mesh.members.map((member) => this.#nodes.isReady(member)))
      return readiness.every(Boolean)
    })
    await this.#nodes.formed(SETTLE_TIMEOUT_MS)
  }

  get #quietMs(): number {
    const names = this.#mesh.members.map(({ name }) => name)
    return quietMsOf(this.#sampler.samples, names, this.#lastFaultEndMs)
  }

  #awaitRepair(quietMs: number): Promise<void> {
    const what = `no repair traffic for ${formatSeconds(quietMs)}`
    return this.#until(what, RECOVERY_TIMEOUT_MS, () => this.#quietMs >= quietMs)
  }

  #sleepUntil(atMs: number): Promise<void> {
    return this.#until('the next step is due', Number.POSITIVE_INFINITY, () => performance.now() >= atMs)
  }

  /** Like `eventually`, but gives up as soon as there is a problem, such as a node that was killed at its limit. */
  #until(what: string, timeoutMs: number, condition: () => boolean | Promise<boolean>): Promise<void> {
    const check = (): boolean | Promise<boolean> => {
      if (this.#problems.length > 0) throw new Error(`stopped early, while waiting until: ${what}`)
      return condition()
    }
    return eventually(what, check, timeoutMs)
  }

  async #readCounters(): Promise<void> {
    await this.#clients.drained()
    await this.#clients.readAtQuorum()
    await this.#smallKeys.readAll()
    await this.#hashFields.readAll()
  }

  async #sampleAll(): Promise<Sample[]> {
    let samples: Sample[] = []
    await this.#until('all nodes reply', SETTLE_TIMEOUT_MS, async () => {
      samples = await this.#sampler.sampleNow()
      return samples.length === this.#mesh.members.length
    })
    return samples
  }

  async #awaitDrainedQueues(idleSamples: readonly Sample[]): Promise<void> {
    const deadlineMs = performance.now() + SETTLE_TIMEOUT_MS
    do {
      await sleep(1000)
      this.#leftovers = leftoversOf(idleSamples, await this.#sampler.sampleNow())
    } while (this.#leftovers.length > 0 && performance.now() < deadlineMs)
  }

  /** Records the failure of a step, so that the verdict still has the figures up to then. */
  async #attempt(step: () => Promise<void>): Promise<void> {
    try {
      await step()
    } catch (error) {
      this.#addProblem((error as Error).message)
    }
  }

  /** Only the first line is kept for the verdict, because some errors include the output of all nodes. */
  #addProblem(problem: string): void {
    this.#problems.push(problem.split('\n', 1)[0]!)
    this.#log(problem)
  }

  #logProgress(startMs: number): void {
    const minute = Math.round((performance.now() - startMs) / 60_000)
    const resident = this.#mesh.members.map((member) => formatMegabytes(residentBytesOf(member)))
    const acknowledged = this.#load.counts.reduce((sum, { acknowledgedCount }) => sum + acknowledgedCount, 0)
    const lost = this.#smallKeys.bounds.report.lostCount + this.#hashFields.bounds.report.lostCount
    const parts = [
      `minute ${minute} of ${this.#options.minutes}: resident ${resident.join(', ')}`,
      `peaks ${this.#watcher.describe()}`,
      `${acknowledged} requests acknowledged, ${lost} writes lost`,
      `errors: ${formatCounts(this.#clients.errorCounts)}`,
    ]
    this.#log(parts.join('; '))
  }
}
