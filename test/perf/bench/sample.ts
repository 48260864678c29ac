/**
 * Takes one sample (a short run of a load against one system): throughput, p99 latency and server CPU time.
 *
 * CPU time is read after all replicas have caught up, so asynchronous replication is included in the cost.
 */
import type { Side } from './sides.ts'

export interface LoadResult {
  readonly operations: number
  readonly seconds: number
  readonly p99Ms: number
}

/** The clients of a load, ready to start. */
export interface Clients {
  /** Rejects after the first error reply. */
  run(iterations: number): Promise<LoadResult>
  close(): unknown
}

export interface Sample {
  readonly seconds: number
  readonly perSecond: number
  readonly p99Ms: number
  /** CPU microseconds per operation, summed over all servers and for the busiest server. */
  readonly allUs: number
  readonly busiestUs: number
}

/** Clients either all connect to the primary or are split evenly across the three nodes. */
export const CLIENT_PLACEMENTS = ['primary', 'all'] as const
export type ClientPlacement = (typeof CLIENT_PLACEMENTS)[number]

export interface SeriesName {
  readonly load: string
  readonly side: string
  readonly clients: ClientPlacement
}

/** Samples with the same index in two series were taken within seconds of each other. */
export interface Series extends SeriesName {
  readonly cold?: Sample
  readonly rounds: Sample[]
}

const DEADLINE_MS = 60_000

export async function sampleOf(side: Side, run: () => Promise<LoadResult>): Promise<Sample> {
  await side.quiesce()
  const before = side.cpuSecondsByProcess
  const { operations, p99Ms, seconds } = await new Promise<LoadResult>((resolve, reject) => {
    setTimeout(reject, DEADLINE_MS, new Error(`the load has not ended after ${DEADLINE_MS / 1000} s`)).unref()
    run().then(resolve, reject)
  })
  await side.quiesce()
  const costs = side.cpuSecondsByProcess.map((after, i) => ((after - before[i]!) / operations) * 1e6)
  const allUs = costs.reduce((sum, cost) => sum + cost, 0)
  return { seconds, perSecond: operations / seconds, p99Ms, allUs, busiestUs: Math.max(...costs) }
}
