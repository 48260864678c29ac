/**
 * Speed comparisons for ordinary workloads that were once many times slower than on redis-server: one connection per
 * request, and a few clients without pipelining.
 *
 * Both systems stay up and take the load alternately, so machine noise affects them equally. For redis-server, a WAIT 1
 * is pipelined after each SET to match our quorum writes.
 */
import { runLanes } from '../bench/closed-loop.ts'
import { contest } from '../bench/contest.ts'
import { lanesOf } from '../bench/lanes.ts'
import { redisBenchmark } from '../bench/load.ts'
import { type Side, startRedis, startShardedMesh } from '../bench/sides.ts'

export interface SpeedComparison {
  readonly name: string
  /** Flags for our first node, to which the clients connect. */
  readonly firstFlags?: readonly string[]
  /** The mesh may take at most this many times as long as redis-server. Without a limit, the times are only printed. */
  readonly maxSlowdown?: number
  readonly requests: number
  /** Returns the seconds taken. */
  run(side: Side, requests: number): Promise<number>
}

const CONNECTIONS = 5000
const REQUESTS = 30_000
const CLIENTS = 10
const ROUNDS = 10
/** The results of these rounds are dropped. */
const WARM_UP_ROUNDS = 6

/** Each client connects, sends one request and disconnects. */
function connectionPerRequest(command: string): SpeedComparison['run'] {
  return async ({ ports }, requests) =>
    requests / (await redisBenchmark(ports[0]!, requests, { k: 0, c: 20, r: 100_000 }, ['-t', command]))
}

async function setOneByOne({ name, ports }: Side, requests: number): Promise<number> {
  const shape = { command: 'SET', connections: CLIENTS, pipeline: 1, routing: 'any' } as const
  const lanes = lanesOf([ports[0]!], [], name === 'redis' ? { ...shape, waitEvery: 1 } : shape)
  return (await runLanes(lanes, requests)).seconds
}

const writing = { requests: REQUESTS, run: setOneByOne }

export const SPEED_COMPARISONS: readonly SpeedComparison[] = [
  { name: 'new-connections', maxSlowdown: 2, requests: CONNECTIONS, run: connectionPerRequest('ping_mbulk') },
  { name: 'new-connections-for-keys', requests: CONNECTIONS, run: connectionPerRequest('get') },
  // Matches redis-server, whose clients all connect to the primary.
  { name: 'single-requests', firstFlags: ['--replica-priority', '1'], maxSlowdown: 1 / 0.9, ...writing },
  { name: 'single-requests-by-way-of-any-node', ...writing },
]

export interface Times {
  readonly oursMs: number
  readonly theirsMs: number
}

/** Returns the median time of each side. */
export async function compareSpeed(
  { firstFlags, requests, run }: SpeedComparison,
  scale: number,
): Promise<Times> {
  const sides: Side[] = []
  try {
    sides.push(await startShardedMesh([], firstFlags))
    sides.push(await startRedis())
    const contestants = sides.map((side) => ({
      side,
      run: async (count: number) => ({ ms: (await run(side, count)) * 1000 }),
    }))
    await contest(contestants, requests * scale, WARM_UP_ROUNDS)
    const [ours, theirs] = await contest(contestants, requests * scale, ROUNDS)
    return { oursMs: ours!.ms!, theirsMs: theirs!.ms! }
  } finally {
    for (const side of sides) await side.kill()
  }
}
