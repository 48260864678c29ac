/**
 * Contest [Adapter]: runs the same load on several contestants for some rounds, and returns the medians.
 *
 * All servers are running, but only one contestant is under load at a time, and the order changes every round. CPU time is read
 * before and after each run, when replication has finished.
 */
import type { ChildServer } from '../support/child-server.ts'
import { percentile, runLanes } from './closed-loop.ts'
import { type LoadShape, lanesOf, type SlotMap } from './lanes.ts'
import { benchmark, prepare } from './load.ts'
import { median, medianBy } from './measures.ts'
import { type Side, sideOfOne } from './sides.ts'
import type { Run } from './workloads.ts'

export interface Contestant {
  readonly side: Side
  /** Returns the measured figures by name. */
  run(requests: number): Promise<Record<string, number>>
}

export type Figures = Readonly<Record<string, number>>

/** This share of the requests runs before the first round, so that warm-up is not measured. */
const WARM_UP_SHARE = 0.5

/** Returns figures in the order of the contestants. `cpuPerMillion` counts all processes of a side. */
export async function contest(
  contestants: readonly Contestant[],
  requests: number,
  rounds: number,
): Promise<Figures[]> {
  return (await runRounds(contestants, requests, rounds)).map(medians)
}

/**
 * For two contestants: each figure comes from the round with its median ratio. The speed of a shared machine changes within
 * seconds, so of two separate medians one may come from a fast phase and the other from a slow one.
 */
export async function pairedContest(
  contestants: readonly Contestant[],
  requests: number,
  rounds: number,
): Promise<Figures[]> {
  const [first, second] = await runRounds(contestants, requests, rounds)
  const pairs = Object.keys(first![0]!).map((name) => {
    const round = medianBy([...first!.keys()], (at) => first![at]![name]! / second![at]![name]!)
    return { name, round }
  })
  return [first!, second!].map((found) =>
    Object.fromEntries(pairs.map(({ name, round }) => [name, found[round]![name]!])),
  )
}

async function runRounds(
  contestants: readonly Contestant[],
  requests: number,
  rounds: number,
): Promise<Figures[][]> {
  for (const { run } of contestants) await run(Math.ceil(requests * WARM_UP_SHARE))
  const found = contestants.map((): Figures[] => [])
  for (let round = 0; round < rounds; round++) {
    for (let turn = 0; turn < contestants.length; turn++) {
      const index = (round + turn) % contestants.length
      const { run, side } = contestants[index]!
      await side.quiet()
      const before = side.cpuSeconds
      const figures = await run(requests)
      await side.quiet()
      const cpuPerMillion = ((side.cpuSeconds - before) / requests) * 1e6
      found[index]!.push({ ...figures, cpuPerMillion })
    }
  }
  return found
}

/** The same run of redis-benchmark for two nodes, each alone and with nothing else in its store. */
export async function contestOfNodes(
  servers: readonly ChildServer[],
  run: Run,
  requests: number,
  rounds: number,
): Promise<Figures[]> {
  for (const server of servers) {
    const socket = await server.connect()
    await socket.call('FLUSHALL')
    socket.destroy()
    await prepare(server, run)
  }
  const contestants = servers.map((server) => ({
    side: sideOfOne(server),
    run: async (count: number) => ({ perSecond: await benchmark(server, run, count) }),
  }))
  return pairedContest(contestants, requests, rounds)
}

/** The bench's own client, for what redis-benchmark cannot send. */
export function contestantOfLanes(side: Side, map: SlotMap, shape: LoadShape): Contestant {
  const lanes = lanesOf(side.ports, map, shape)
  return {
    side,
    async run(requests) {
      const { seconds, waitsMs } = await runLanes(lanes, Math.ceil(requests / shape.pipeline))
      return {
        perSecond: requests / seconds,
        p50: percentile(waitsMs, 0.5),
        p95: percentile(waitsMs, 0.95),
      }
    },
  }
}

function medians(rounds: readonly Figures[]): Figures {
  const names = Object.keys(rounds[0]!)
  return Object.fromEntries(names.map((name) => [name, median(rounds.map((figures) => figures[name]!))]))
}
