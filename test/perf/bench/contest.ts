/**
 * Runs the same load against several contestants for a number of rounds and returns the medians.
 *
 * All servers stay up, but only one contestant is under load at a time, and the order rotates every round. CPU time is
 * sampled before and after each run, once replication has caught up.
 */
import type { ChildServer } from '../../support/child-server.ts'
import { percentile, runLanes } from './closed-loop.ts'
import { type LoadShape, lanesOf, type SlotMap } from './lanes.ts'
import { benchmark, prepare } from './load.ts'
import { median, medianBy } from './measures.ts'
import { type Side, standaloneSide } from './sides.ts'
import type { Run } from './workloads.ts'

export interface Contestant {
  readonly side: Side
  /** Returns the measurements by name. */
  run(requests: number): Promise<Record<string, number>>
}

export type Stats = Readonly<Record<string, number>>

/** Fraction of the request count that is run as an unmeasured warm-up. */
const WARM_UP_FRACTION = 0.5

/** Returns stats in contestant order. `cpuPerMillion` covers all processes of a side. */
export async function contest(
  contestants: readonly Contestant[],
  requests: number,
  rounds: number,
): Promise<Stats[]> {
  return (await runRounds(contestants, requests, rounds)).map(medians)
}

/**
 * Compares two contestants, taking each metric from the round with the median ratio. A shared machine's speed varies
 * from second to second, so two independent medians could come from a fast and a slow period.
 */
export async function pairedContest(
  contestants: readonly Contestant[],
  requests: number,
  rounds: number,
): Promise<Stats[]> {
  const [first, second] = await runRounds(contestants, requests, rounds)
  const pairs = Object.keys(first![0]!).map((name) => {
    const round = medianBy([...first!.keys()], (at) => first![at]![name]! / second![at]![name]!)
    return { name, round }
  })
  return [first!, second!].map((results) =>
    Object.fromEntries(pairs.map(({ name, round }) => [name, results[round]![name]!])),
  )
}

async function runRounds(
  contestants: readonly Contestant[],
  requests: number,
  rounds: number,
): Promise<Stats[][]> {
  for (const { run } of contestants) await run(Math.ceil(requests * WARM_UP_FRACTION))
  const results = contestants.map((): Stats[] => [])
  for (let round = 0; round < rounds; round++) {
    for (let turn = 0; turn < contestants.length; turn++) {
      const index = (round + turn) % contestants.length
      const { run, side } = contestants[index]!
      await side.quiesce()
      const before = side.cpuSeconds
      const stats = await run(requests)
      await side.quiesce()
      const cpuPerMillion = ((side.cpuSeconds - before) / requests) * 1e6
      results[index]!.push({ ...stats, cpuPerMillion })
    }
  }
  return results
}

/** Runs the same redis-benchmark workload against two standalone servers, flushing both first. */
export async function compareNodes(
  servers: readonly ChildServer[],
  run: Run,
  requests: number,
  rounds: number,
): Promise<Stats[]> {
  for (const server of servers) {
    const socket = await server.connect()
    await socket.call('FLUSHALL')
    socket.destroy()
    await prepare(server, run)
  }
  const contestants = servers.map((server) => ({
    side: standaloneSide(server),
    run: async (count: number) => ({ perSecond: await benchmark(server, run, count) }),
  }))
  return pairedContest(contestants, requests, rounds)
}

/** A contestant driven by the closed-loop client, for workloads that redis-benchmark cannot produce. */
export function closedLoopContestant(
  side: Side,
  map: SlotMap,
  shape: LoadShape,
  ports = side.ports,
): Contestant {
  const lanes = lanesOf(ports, map, shape)
  return {
    side,
    async run(requests) {
      const { seconds, latenciesMs } = await runLanes(lanes, Math.ceil(requests / shape.pipeline))
      return {
        perSecond: requests / seconds,
        p50: percentile(latenciesMs, 0.5),
        p95: percentile(latenciesMs, 0.95),
      }
    },
  }
}

function medians(rounds: readonly Stats[]): Stats {
  const names = Object.keys(rounds[0]!)
  return Object.fromEntries(names.map((name) => [name, median(rounds.map((stats) => stats[name]!))]))
}
