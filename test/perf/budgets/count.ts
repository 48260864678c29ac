/*
 * Counts what a request costs on each node.
 *
 * Each workload runs for several ticks, and a single one counts. That includes the work of a tick, but not rarer work such as
 * gossip, which would fall into one run and not into the next.
 */
import type { Tally } from './probe-protocol.ts'
import { NODES, type ProbedMesh } from './probed-mesh.ts'
import { requestsPerTick, type Workload, WorkloadClient } from './workloads.ts'

export const MEASURES = ['calls', 'bytes', 'frames', 'writes'] as const
export type Measure = (typeof MEASURES)[number]

/** Amounts per request, for each node. */
export interface Costs extends Record<Measure, readonly number[]> {
  readonly callsByFunction: readonly Tally[]
}

/** Frames are not counted for each tick, because asking a node for them takes many calls. */
type TickCosts = Omit<Costs, 'frames'>

/** A full cache does background work in many of its ticks, so it takes longer to find a cheap one. */
const countedTicksOf = ({ evicts }: Workload): number => (evicts ? 8 : 3)
/** Enough for V8 to optimize what runs for each round trip. */
const WARM_UP_TICKS = 12
const SAMPLED_TICKS = 2

export const sum = (amounts: readonly number[]): number => amounts.reduce((total, each) => total + each, 0)

const secondLowest = (amounts: readonly number[]): number => amounts.toSorted((a, b) => a - b)[1]!

/** The replicas can swap the role of the faster one between two ticks. */
function busierReplicaFirst([primary, replica, otherReplica, edge]: readonly number[]): number[] {
  return [primary!, Math.max(replica!, otherReplica!), Math.min(replica!, otherReplica!), edge!]
}

function growthPerRequest(before: readonly number[], after: readonly number[], requests: number): number[] {
  return after.map((amount, at) => (amount - before[at]!) / requests)
}

function perRequest(tally: Tally, requests: number): Tally {
  return Object.fromEntries(Object.entries(tally).map(([name, amount]) => [name, amount / requests]))
}

export class Counter {
  readonly #mesh: ProbedMesh
  readonly #client: WorkloadClient
  #isCountingCalls = false

  constructor(mesh: ProbedMesh) {
    this.#mesh = mesh
    this.#client = new WorkloadClient(mesh)
  }

  async count(workload: Workload): Promise<Costs> {
    const mesh = this.#mesh
    if (!this.#isCountingCalls) await mesh.askAll('startCountingCalls')
    this.#isCountingCalls = true
    await this.#client.prepare(workload)
    const framesBefore = await this.#readFrames()
    await mesh.askAll('takeCalls')
    const ticks: TickCosts[] = []
    while (ticks.length < countedTicksOf(workload)) ticks.push(await this.#countTick(workload))
    const cheapest = ticks.toSorted((a, b) => sum(a.calls) - sum(b.calls))[0]!
    // A full collection can make a tick's bytes too low, because V8 frees some of the garbage after it has reported the collection.
    const bytes = NODES.map((_, at) => secondLowest(ticks.map((tick) => busierReplicaFirst(tick.bytes)[at]!)))
    const requests = ticks.length * requestsPerTick(workload)
    const frames = growthPerRequest(framesBefore, await this.#readFrames(), requests)
    return {
      ...cheapest,
      calls: busierReplicaFirst(cheapest.calls),
      writes: busierReplicaFirst(cheapest.writes),
      frames: busierReplicaFirst(frames),
      bytes,
    }
  }

  /** Returns the bytes per request of each node, by the function that allocates them or into which V8 has inlined that. */
  async sampleAllocations(workload: Workload): Promise<Tally[]> {
    await this.#client.prepare(workload)
    for (let tick = 0; tick < WARM_UP_TICKS; tick++) await this.#client.runForOneTick(workload)
    await this.#mesh.askAll('startSamplingAllocations')
    const requests = SAMPLED_TICKS * requestsPerTick(workload)
    for (let tick = 0; tick < SAMPLED_TICKS; tick++) await this.#client.runForOneTick(workload)
    return (await this.#mesh.askAll<Tally>('takeAllocations')).map((tally) => perRequest(tally, requests))
  }

  /** The order keeps each reading from counting the work of the others. */
  async #countTick(workload: Workload): Promise<TickCosts> {
    const mesh = this.#mesh
    const requests = requestsPerTick(workload)
    await mesh.advance(0)
    const writesBefore = mesh.socketWrites
    await mesh.askAll('takeAllocatedBytes')
    await this.#client.runForOneTick(workload)
    const bytes = await mesh.askAll<number>('takeAllocatedBytes')
    const callsByFunction = (await mesh.askAll<Tally>('takeCalls')).map((tally) =>
      perRequest(tally, requests),
    )
    return {
      callsByFunction,
      calls: callsByFunction.map((tally) => sum(Object.values(tally))),
      bytes: bytes.map((amount) => amount / requests),
      writes: growthPerRequest(writesBefore, mesh.socketWrites, requests),
    }
  }

  #readFrames(): Promise<number[]> {
    return this.#mesh.readField('cluster_stats_messages_frames_sent', 'CLUSTER', 'INFO')
  }
}
