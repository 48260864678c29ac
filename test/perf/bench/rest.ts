/**
 * Compares the CPU cost of commands over REST and RESP, on a standalone node and on a three-node mesh (`npm run bench
 * -- --only rest`). Requests carry the headers that @upstash/redis sends from Node.js.
 */
import { once } from 'node:events'
import net from 'node:net'
import { Args } from '../../../resp/index.ts'
import { type Lane, runLanes } from './closed-loop.ts'
import { type Contestant, pairedContest } from './contest.ts'
import type { Report } from './report.ts'
import { type Side, standaloneSide, startNode, startShardedMesh } from './sides.ts'

export const TOKEN = '0123456789abcdef0123456789abcdef'
const HEADERS = [
  ...[
    'host: 127.0.0.1:8379',
    'connection: keep-alive',
    'Content-Type: application/json',
    `authorization: Bearer ${TOKEN}`,
  ],
  ...[
    'Upstash-Encoding: base64',
    'Upstash-Telemetry-Runtime: node@v20.20.2',
    'Upstash-Telemetry-Platform: unknown',
  ],
  ...[
    'Upstash-Telemetry-Sdk: @upstash/redis@1.41.1',
    'upstash-sync-token: quorum',
    'accept: */*',
    'accept-language: *',
  ],
  ...[
    'sec-fetch-mode: cors',
    'user-agent: node',
    'pragma: no-cache',
    'cache-control: no-cache',
    'accept-encoding: gzip, deflate',
  ],
].join('\r\n')
const KEY_COUNT = 1024
const VALUE = 'x'.repeat(100)
const SECONDS_PER_MILLION_MAX = 10
const UNPIPELINED_GET_RATIO_MAX = 3

/** SET comes first, so that GET finds its keys. */
const LOADS = [
  { command: 'set', pipeline: 16, clients: 48, requests: 96_000 },
  { command: 'get', pipeline: 16, clients: 48, requests: 96_000 },
  { command: 'get', pipeline: 1, clients: 48, requests: 24_000 },
  { command: 'get', pipeline: 1, clients: 1, requests: 6000 },
] as const
type Load = (typeof LOADS)[number]

export function encodeRest(commands: string[][]): Buffer {
  const body = JSON.stringify(commands)
  return Buffer.from(`POST /pipeline HTTP/1.1\r\n${HEADERS}\r\ncontent-length: ${body.length}\r\n\r\n${body}`)
}

export function encodeResp(commands: string[][]): Buffer {
  return Buffer.concat(commands.map((args) => Args.fromList(args).bytes))
}

export async function responseLength(port: number, request: Buffer): Promise<number> {
  const socket = net.connect(port, '127.0.0.1')
  socket.write(request)
  const response = String(await once(socket, 'data'))
  socket.destroy()
  if (/error|null/.test(response)) throw new Error(response)
  return response.length
}

/** Returns a REST and a RESP contestant with the same read consistency level. */
async function contestants(side: Side, { clients, command, pipeline }: Load): Promise<Contestant[]> {
  const batches = Array.from({ length: KEY_COUNT / pipeline }, (_, batch) =>
    Array.from({ length: pipeline }, (_, i) => [
      command,
      `key:${batch * pipeline + i}`,
      ...(command === 'set' ? [VALUE] : []),
    ]),
  )
  const contestant = (portOffset: number, lane: Omit<Lane, 'port'>): Contestant => {
    const lanes = Array.from({ length: clients }, (_, i) => ({
      ...lane,
      port: side.ports[i % side.ports.length]! + portOffset,
    }))
    return {
      side,
      run: async (requests) => ({ seconds: (await runLanes(lanes, requests / pipeline)).seconds }),
    }
  }
  const requests = batches.map(encodeRest)
  const reply = command === 'set' ? '+OK\r\n' : `$${VALUE.length}\r\n${VALUE}\r\n`
  const greeting = encodeResp([['MESH', 'CONSISTENCY', 'READ', 'QUORUM']])
  return [
    contestant(2000, {
      batches: requests,
      replyBytes: await responseLength(side.ports[0]! + 2000, requests[0]!),
      errorMark: '"error"',
    }),
    contestant(0, { batches: batches.map(encodeResp), replyBytes: pipeline * reply.length, greeting }),
  ]
}

export async function measureRest(report: Report, rounds: number): Promise<void> {
  process.env.HYPERCACHE_HTTP_TOKEN = TOKEN
  for (const start of [async () => standaloneSide(await startNode()), startShardedMesh]) {
    const side = await start()
    try {
      for (const load of LOADS) {
        const stats = await pairedContest(await contestants(side, load), load.requests, rounds)
        const [ours, theirs] = stats.map(({ cpuPerMillion }) => cpuPerMillion!) as [number, number]
        const what = `${side.name}: REST ${load.command}, pipeline ${load.pipeline}, ${load.clients} clients: CPU`
        const row = { what, unit: 's per million', ours, isRate: false }
        report.add({
          ...row,
          theirs,
          against: 'RESP',
          target: load.pipeline === 1 ? UNPIPELINED_GET_RATIO_MAX : undefined,
        })
        if (load.pipeline === 1 || side.ports.length > 1) continue
        report.add({ ...row, theirs: SECONDS_PER_MILLION_MAX, against: 'the limit', target: 1 })
      }
    } finally {
      await side.kill()
    }
  }
}
