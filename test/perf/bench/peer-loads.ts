/**
 * Workloads for `npm run bench -- --peers`. Workloads in a group share their servers.
 *
 * Each workload gets three ports and opens a third of its connections to each. When clients connect only to the
 * primary, all three are the same port. Every configuration therefore has the same number of client processes and
 * connections.
 */
import { encodeRequest } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { type Lane, openLanes, percentile } from './closed-loop.ts'
import { KEY_SPACE, loadKeys, runRedisBenchmark } from './load.ts'
import { openBullmq, openPattern } from './pattern-load.ts'
import { PATTERNS, type Pattern, TRANSACTIONS } from './patterns.ts'
import type { Clients, LoadResult } from './sample.ts'

export interface Load {
  readonly name: string
  /** Iteration count of the cold sample. Each later sample is sized from the duration of the previous one. */
  readonly iterations: number
  /** Writes the keys of the load. Loads with the same function share their keys. */
  readonly fill?: (port: number) => Promise<unknown>
  open(ports: readonly number[], isMesh: boolean): Promise<Clients>
}

export interface Group {
  readonly name: string
  /** Each side is one server without replicas. */
  readonly isStandalone?: true
  /** Mean sample duration. */
  readonly seconds: number
  readonly loads: readonly Load[]
}

const CONNECTIONS_PER_PORT = 17
/** Enough that the connections awaiting replies outnumber a node's full-size buffers. */
const MANY_CONNECTIONS_PER_PORT = 200
const VALUE = 'v'.repeat(100)
const EXPIRY = ['EX', '3600']
const EXPIRING = 'page:'
const WRITE_FRACTION = 0.1
/** Total across all lanes of one port. With three ports, these commands cover most of the keys. */
const PORT_COMMANDS = 2048 * CONNECTIONS_PER_PORT
const REPLY_BYTES = { SET: '+OK\r\n'.length, GET: `$${VALUE.length}\r\n${VALUE}\r\n`.length }

const fillPlain = (port: number) => loadKeys(port, KEY_SPACE, VALUE.length)
const fillExpiring = (port: number) => loadKeys(port, KEY_SPACE, VALUE.length, EXPIRING, EXPIRY)

export const GROUPS: readonly Group[] = [
  {
    name: 'strings',
    seconds: 0.7,
    loads: [
      { name: 'get-1', iterations: 12_000, fill: fillPlain, open: benchmark('get', 1) },
      { name: 'get-16', iterations: 100_000, fill: fillPlain, open: benchmark('get', 16) },
      { name: 'get-64', iterations: 150_000, fill: fillPlain, open: benchmark('get', 64) },
      { name: 'set-1', iterations: 10_000, fill: fillPlain, open: benchmark('set', 1) },
      { name: 'set-16', iterations: 60_000, fill: fillPlain, open: benchmark('set', 16) },
      { name: 'set-64', iterations: 80_000, fill: fillPlain, open: benchmark('set', 64) },
      { name: 'mixed-1', iterations: 10_000, fill: fillExpiring, open: mixed(1) },
      { name: 'mixed-16', iterations: 60_000, fill: fillExpiring, open: mixed(16) },
      {
        name: 'mixed-crowd',
        iterations: 10_000,
        fill: fillExpiring,
        open: mixed(1, MANY_CONNECTIONS_PER_PORT),
      },
      { name: 'mset', iterations: 4000, fill: fillPlain, open: benchmark('mset', 1) },
    ],
  },
  {
    name: 'patterns',
    seconds: 0.35,
    loads: PATTERNS.map((pattern) => loadOf(pattern, pattern.name === 'large-values' ? 200 : 1500)),
  },
  {
    name: 'libraries',
    seconds: 0.6,
    loads: [
      loadOf(TRANSACTIONS[0]!, 3000),
      loadOf(TRANSACTIONS[1]!, 200),
      { name: 'bullmq', iterations: 300, open: openBullmq },
    ],
  },
  {
    name: 'one-node',
    isStandalone: true,
    seconds: 0.5,
    loads: [
      { name: 'one-get', iterations: 150_000, fill: fillPlain, open: benchmark('get', 16) },
      { name: 'one-incr', iterations: 150_000, open: benchmark('incr', 16) },
      { name: 'one-lpush', iterations: 150_000, open: benchmark('lpush', 16, 'mylist') },
      { name: 'one-sadd', iterations: 150_000, open: benchmark('sadd', 16, 'myset') },
      { name: 'one-zadd', iterations: 80_000, open: benchmark('zadd', 16, 'myzset') },
    ],
  },
]

function loadOf(pattern: Pattern, iterations: number): Load {
  return { name: pattern.name, iterations, open: (ports, isMesh) => openPattern(pattern, ports, isMesh) }
}

/**
 * Runs a built-in redis-benchmark test, one process per port. The test fills `key`, which is deleted before each
 * sample. The sample includes connection setup, which costs our nodes tens of milliseconds, so longer samples
 * (--seconds) are more accurate.
 */
function benchmark(test: string, pipeline: number, key?: string): Load['open'] {
  const flags = { c: CONNECTIONS_PER_PORT, P: pipeline, d: VALUE.length, r: KEY_SPACE }
  return async (ports) => {
    if (key !== undefined) {
      const client = await RespSocket.connect(ports[0]!)
      await client.call('DEL', key)
      client.destroy()
    }
    const run = splitEvenly(ports, pipeline, async (part, requests) => {
      const { p99Ms, perSecond } = await runRedisBenchmark(ports[part]!, requests, flags, ['-t', test])
      return { seconds: requests / perSecond, p99Ms }
    })
    return { run, close() {} }
  }
}

/** Nine GETs to one SET, on keys with an expiry. */
function mixed(pipeline: number, connections = CONNECTIONS_PER_PORT): Load['open'] {
  let parts: Omit<Lane, 'port'>[][] | undefined
  return async (ports) => {
    parts ??= ports.map(() => Array.from({ length: connections }, () => mixedLane(pipeline, connections)))
    const opened = await Promise.all(
      parts.map((lanes, part) => openLanes(lanes.map((lane) => ({ ...lane, port: ports[part]! })))),
    )
    const run = splitEvenly(ports, pipeline, async (part, requests) => {
      const { seconds, latenciesMs } = await opened[part]!.run(requests / pipeline)
      return { seconds, p99Ms: percentile(latenciesMs, 0.99) }
    })
    return { run, close: () => opened.map(({ close }) => close()) }
  }
}

function mixedLane(pipeline: number, connections: number): Omit<Lane, 'port'> {
  const randomRequest = (): { request: Buffer; replyBytes: number } => {
    const key = EXPIRING + String(Math.floor(Math.random() * KEY_SPACE)).padStart(12, '0')
    return Math.random() < WRITE_FRACTION
      ? { request: encodeRequest(['SET', key, VALUE, ...EXPIRY]), replyBytes: REPLY_BYTES.SET }
      : { request: encodeRequest(['GET', key]), replyBytes: REPLY_BYTES.GET }
  }
  const batches = Array.from({ length: Math.floor(PORT_COMMANDS / connections / pipeline) }, () =>
    Array.from({ length: pipeline }, randomRequest),
  )
  return {
    // The reply shows that the server has accepted the connection.
    greeting: encodeRequest(['SELECT', '0']),
    batches: batches.map((batch) => Buffer.concat(batch.map(({ request }) => request))),
    replyBytes: batches.map((batch) => batch.reduce((sum, { replyBytes }) => sum + replyBytes, 0)),
  }
}

/**
 * Sends each port the same number of requests, so the fastest node cannot take over the others' work. The duration runs
 * from the first request to the last reply across all ports, and the p99 is that of the slowest port.
 */
function splitEvenly(
  ports: readonly number[],
  pipeline: number,
  runPart: (part: number, requests: number) => Promise<Omit<LoadResult, 'operations'>>,
): Clients['run'] {
  return async (iterations) => {
    const requests = Math.ceil(iterations / ports.length / pipeline) * pipeline
    const parts = await Promise.all(
      ports.map(async (_, part) => ({ ...(await runPart(part, requests)), end: performance.now() / 1000 })),
    )
    const start = Math.min(...parts.map(({ end, seconds }) => end - seconds))
    return {
      operations: requests * ports.length,
      seconds: Math.max(...parts.map(({ end }) => end)) - start,
      p99Ms: Math.max(...parts.map(({ p99Ms }) => p99Ms)),
    }
  }
}
