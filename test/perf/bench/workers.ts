/**
 * Measures how much of the primary's CPU time an edge node with four workers saves (`npm run bench -- --only workers`). The same
 * unpipelined requests go to the primary of three nodes, and to the edge node. Links are encrypted.
 *
 * The primary has one core to itself, as it would in production. All other processes share the remaining ones. Needs Linux and
 * `taskset`.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { ChildServer, freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { killTree } from '../../support/procfs.ts'
import { type Lane, openLanes } from './closed-loop.ts'
import { pairedContest } from './contest.ts'
import type { Report } from './report.ts'
import { encodeResp, encodeRest, responseLength, TOKEN } from './rest.ts'
import { OUR_PROGRAM, primaryOf, SECRET, type Side, standaloneSide, startDefaultMesh } from './sides.ts'

const WORKERS = 4
const CONNECTIONS = 128
const REQUESTS = 60_000
const KEY_COUNT = 1024
const VALUE = 'x'.repeat(100)
const [BUS_OFFSET, HTTP_OFFSET] = [10_000, 2000]
/** By how much the workers should cut the primary's CPU time. */
const TARGETS = { RESP: 2, TLS: 3, REST: 3 } as const
type Protocol = keyof typeof TARGETS

interface Entrance {
  readonly port: number
  readonly tlsPort: number
}

function pin(pid: number, cores: string): void {
  execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', cores, `${pid}`])
}

async function laneOf(
  { port, tlsPort }: Entrance,
  protocol: Protocol,
  command: string,
  ca: Buffer,
): Promise<Lane> {
  const requests = Array.from({ length: KEY_COUNT }, (_, at) => [
    [command, `key:${at}`, ...(command === 'SET' ? [VALUE] : [])],
  ])
  if (protocol === 'REST') {
    const batches = requests.map(encodeRest)
    const replyBytes = await responseLength(port + HTTP_OFFSET, batches[0]!)
    return { port: port + HTTP_OFFSET, batches, replyBytes, errorMark: '"error"' }
  }
  const reply = command === 'SET' ? '+OK\r\n' : `$${VALUE.length}\r\n${VALUE}\r\n`
  const lane = { port, batches: requests.map(encodeResp), replyBytes: reply.length }
  return protocol === 'TLS' ? { ...lane, port: tlsPort, ca } : lane
}

async function compare(primary: Side, lanes: readonly Lane[], rounds: number): Promise<number[]> {
  const loads = await Promise.all(lanes.map((lane) => openLanes(Array(CONNECTIONS).fill(lane))))
  const contestants = loads.map(({ run }) => ({
    side: primary,
    run: async (requests: number) => ({ seconds: (await run(requests)).seconds }),
  }))
  const stats = await pairedContest(contestants, REQUESTS, rounds)
  for (const { close } of loads) close()
  return stats.map(({ cpuPerMillion }) => cpuPerMillion!)
}

export async function measureWorkers(report: Report, rounds: number): Promise<void> {
  process.env.HYPERCACHE_HTTP_TOKEN = TOKEN
  const files = new CertificateFiles(new Authority())
  const ca = readFileSync(files.ca)
  const flags = [...SECRET, ...files.flags, '--tls-auth-clients', 'no']
  const firstTlsPort = await freePorts(4)
  let tlsPort = firstTlsPort
  const coreCount = availableParallelism()
  pin(process.pid, `1-${coreCount - 1}`)
  const mesh = await startDefaultMesh(flags, OUR_PROGRAM, () => ['--tls-port', `${tlsPort++}`])
  const primaryPort = await primaryOf(mesh)
  const edge = await ChildServer.start('edge', process.execPath, (port) => [
    ...[OUR_PROGRAM, 'edge', '--workers', `${WORKERS}`, '--bind', '127.0.0.1', '--port', `${port}`],
    ...['--tls-port', `${tlsPort}`, '--seeds', `127.0.0.1:${primaryPort + BUS_OFFSET}`, ...flags],
  ])
  try {
    await eventually('all workers are ready', () => edge.output.split('ready to accept').length > WORKERS)
    const index = mesh.ports.indexOf(primaryPort)
    const primary = mesh.servers[index]!
    pin(primary.pid, '0')
    const entrances = [
      { port: edge.port, tlsPort },
      { port: primaryPort, tlsPort: firstTlsPort + index },
    ]
    for (const protocol of Object.keys(TARGETS) as Protocol[]) {
      // SET comes first, so that GET finds its keys.
      for (const command of ['SET', 'GET']) {
        const lanes = await Promise.all(entrances.map((entrance) => laneOf(entrance, protocol, command, ca)))
        const [ours, theirs] = await compare(standaloneSide(primary), lanes, rounds)
        report.add({
          what: `${command} over ${protocol} through ${WORKERS} workers: CPU of the primary`,
          ...{ unit: 's per million', ours: ours!, theirs: theirs!, against: 'direct', isRate: false },
          target: Number((1 / TARGETS[protocol]).toFixed(3)),
        })
      }
    }
    if ((await primaryOf(mesh)) !== primaryPort)
      throw new Error('the primary has moved: repeat the benchmark')
  } finally {
    killTree(edge.pid, 'SIGKILL')
    await mesh.kill()
    pin(process.pid, `0-${coreCount - 1}`)
  }
}
