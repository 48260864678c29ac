/**
 * Starts the systems ("sides") that the benchmarks compare: a standalone node, a three-node mesh, redis-server with two
 * replicas, and three nodes in one process.
 *
 * A side exposes its client ports, the CPU time of its processes, and a way to wait for replication to catch up, so
 * that one run's work is not charged to the next.
 */
import { spawn } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import { ChildServer, freePort, freePorts } from '../../support/child-server.ts'
import { MeshProcesses, type NodeLocation, parseStats } from '../../support/mesh-processes.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { startRealRedis } from '../../support/real-redis.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { slotMapOf } from './lanes.ts'
import { loadKeys } from './load.ts'

export interface Side {
  readonly name: string
  /** The client ports. For redis-server, only the port of the primary. */
  readonly ports: readonly number[]
  readonly cpuSeconds: number
  readonly cpuSecondsByProcess: readonly number[]
  /** The RSS of the largest process. */
  readonly residentBytes: number
  /** Total bytes written to sockets and files by all processes. */
  readonly writtenBytes: number
  /** Resolves when all acknowledged writes have reached all replicas. */
  quiesce(): Promise<void>
  kill(): Promise<void>
}

interface ProcessSide extends Side {
  readonly servers: readonly ChildServer[]
}

/** Path of this checkout's compiled entry point. */
export const OUR_PROGRAM = nodeCommand(true)[0]!

export const SECRET = ['--mesh-secret', 'the secret of this benchmark']

export const COPIES = 3
const SLOT_COUNT = 16_384
const DEADLINE_MS = 30_000
const READY_MS = 60_000
const POLL_INTERVAL_MS = 50
/** Enough keys that every node is the primary of some, and so replicates to every other node. */
const PROBES = 64

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Returns the path of another checkout's compiled entry point. */
export function programIn(directory: string): string {
  const program = path.resolve(directory, 'dist/src/main.js')
  if (!existsSync(program))
    throw new Error(`${program} is missing: run "npm run build" in ${directory} first`)
  return program
}

/** Starts a standalone node from the compiled build. */
export function startNode(
  program = OUR_PROGRAM,
  flags: readonly string[] = [],
  node = process.execPath,
): Promise<ChildServer> {
  return ChildServer.start(
    'hypercache',
    node,
    (port) => [program, 'start', '--port', String(port), '--bind', '127.0.0.1', ...flags],
    { ...MALLOC_ENVIRONMENT, ...process.env },
  )
}

/** Wraps a standalone server, which has no replication to wait for. */
export function standaloneSide(server: ChildServer): Side {
  return sideOf('node', [server], [server.port], async () => {})
}

/** Starts a mesh with `placement sharded` (three processes by default). */
export function startShardedMesh(
  flags: readonly string[] = [],
  firstFlags: readonly string[] = [],
  program = OUR_PROGRAM,
  count = COPIES,
): Promise<Side> {
  // `spread` is an alias of `sharded`, and the only name that the program knows if it is 0.2.0 (`--against`).
  return startProcesses(['--placement', 'spread', ...flags], firstFlags, program, count)
}

async function startProcesses(
  flags: readonly string[],
  firstFlags: readonly string[],
  program: string,
  count: number,
  perServerFlags: () => readonly string[] = () => [],
): Promise<ProcessSide> {
  process.env.HYPERCACHE_NODE = 'dist'
  const host: NodeLocation = {
    host: '127.0.0.1',
    launch: (command, [, ...args]) => [command, [program, ...args]],
  }
  const each = Array.from({ length: count }, (_, i) => [...(i === 0 ? firstFlags : []), ...perServerFlags()])
  const mesh = await MeshProcesses.start(count, flags, each, MALLOC_ENVIRONMENT, () => host)
  const servers = mesh.members.map(({ server }) => server)
  const ports = servers.map(({ port }) => port)
  return sideOf('mesh', servers, ports, () => quiesceMesh(ports))
}

/** Three processes, as `npm start` runs them. One node is the primary of all keys, so one probe is enough. */
export async function startDefaultMesh(
  flags: readonly string[] = [],
  program = OUR_PROGRAM,
  perServerFlags?: () => readonly string[],
): Promise<ProcessSide> {
  const side = await startProcesses(flags, [], program, COPIES, perServerFlags)
  return Object.assign(side, { quiesce: () => quiesceMesh(side.ports.slice(0, 1), 1) })
}

/** The port of the server that is the primary of all keys at this moment. */
export async function primaryOf({ ports }: Pick<Side, 'ports'>): Promise<number> {
  if (ports.length === 1) return ports[0]!
  for (const port of ports) {
    const client = await RespSocket.connect(port)
    const stats = parseStats(await client.call('MESH', 'INFO'))
    client.destroy()
    if (Number(stats.get('mesh_slots_serving') ?? stats.get('mesh_slots_acting')) === SLOT_COUNT) return port
  }
  throw new Error('no node is the primary of all slots')
}

/** Starts `hypercache mesh` and calls `run` as soon as the program reports that the mesh is ready. */
export async function withFreshMesh<T>(
  run: (ports: readonly number[]) => Promise<T>,
  program = OUR_PROGRAM,
): Promise<T> {
  const port = await freePorts(COPIES)
  const args = [program, 'mesh', '--nodes', String(COPIES), '--port', String(port)]
  const mesh = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = new Promise<void>((resolve) => mesh.once('exit', () => resolve()))
  const kill = (): boolean => mesh.kill('SIGKILL')
  process.once('exit', kill)
  try {
    await new Promise<void>((resolve, reject) => {
      let text = ''
      mesh.stdout.on('data', (chunk: Buffer) => {
        text = (text + chunk.toString('latin1')).slice(-10_000)
        if (text.includes('the mesh is ready')) resolve()
      })
      void ended.then(() => reject(new Error('the mesh has ended before it was ready')))
      setTimeout(reject, READY_MS, new Error(`the mesh was not ready after ${READY_MS / 1000} s`)).unref()
    })
    return await run(Array.from({ length: COPIES }, (_, i) => port + i))
  } finally {
    // The nodes exit on their own once their supervisor is gone.
    kill()
    await ended
    process.off('exit', kill)
  }
}

/** redis-server, or Valkey as `program`, with two replicas. Replication is diskless on the primary and on the replicas. */
export async function startRedis(
  flags: readonly string[] = [],
  program?: string,
  perServerFlags: () => readonly string[] = () => [],
): Promise<ProcessSide> {
  const diskless = ['--repl-diskless-sync', 'yes', '--repl-diskless-sync-delay', '0']
  const primary = await startRealRedis([...diskless, ...flags, ...perServerFlags()], program)
  const follow = ['--replicaof', '127.0.0.1', String(primary.port), '--repl-diskless-load', 'swapdb']
  const replicas = await Promise.all(
    Array.from({ length: COPIES - 1 }, () => startRealRedis([...follow, ...perServerFlags()], program)),
  )
  const servers = [primary, ...replicas]
  await until(async () => {
    const client = await primary.connect()
    const info = String((await client.call('INFO', 'replication')).value)
    client.destroy()
    return info.match(/^slave\d+:.*state=online/gm)?.length === replicas.length
  }, 'the replicas of redis-server never came')
  return sideOf('redis', servers, [primary.port], async () => {
    const client = await primary.connect()
    await client.call('SET', 'quiet', 'x')
    await client.call('WAIT', String(replicas.length), '0')
    client.destroy()
  })
}

/**
 * Starts three sharded nodes in one process, connected by test/support/in-process-wires.ts and bundled like the production
 * build.
 */
export async function startShardedInProcess(): Promise<Side> {
  const script = buildInProcess()
  const others = [await freePort(), await freePort()]
  const server = await ChildServer.start(
    'in-process mesh',
    process.execPath,
    (port) => [script, 'sharded', ...[port, ...others].map(String)],
    { ...process.env, ...MALLOC_ENVIRONMENT },
  )
  const ports = [server.port, ...others]
  await until(async () => {
    const maps = await Promise.all(ports.map(slotMapOf))
    return maps.every((map) => new Set(map).size === ports.length)
  }, 'the nodes in one process never became one mesh')
  await quiesceMesh(ports)
  return sideOf('in-process mesh', [server], ports, () => quiesceMesh(ports))
}

function buildInProcess(): string {
  const root = fileURLToPath(new URL('../../../', import.meta.url))
  const outfile = `${root}node_modules/.cache/bench/in-process-mesh.js`
  const require = "import{createRequire as bundled}from'node:module';const require=bundled(import.meta.url);"
  buildSync({
    entryPoints: [`${root}test/perf/bench/in-process-mesh.ts`],
    outfile,
    bundle: true,
    minifyWhitespace: true,
    minifySyntax: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    external: ['msgpackr-extract'],
    banner: { js: require },
    logLevel: 'warning',
  })
  return outfile
}

export function sideOf(
  name: string,
  servers: readonly ChildServer[],
  ports: readonly number[],
  quiesce: () => Promise<void>,
): ProcessSide {
  return {
    name,
    servers,
    ports,
    get cpuSeconds() {
      return servers.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0)
    },
    get cpuSecondsByProcess() {
      return servers.map(({ pid }) => cpuSecondsOf(pid))
    },
    get residentBytes() {
      return Math.max(...servers.map(({ residentBytes }) => residentBytes))
    },
    get writtenBytes() {
      const writtenBy = (pid: unknown) =>
        Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1])
      return servers.reduce((sum, { pid }) => sum + writtenBy(pid), 0)
    },
    quiesce,
    async kill() {
      await Promise.all(servers.map((server) => server.kill()))
    },
  }
}

/** Sums the per-thread nanosecond counters. Linux reports per-process time in 10 ms units, too coarse for short rounds. */
function cpuSecondsOf(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`)
  const nanoseconds = threads.map((thread) =>
    Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1').split(' ', 1)[0]),
  )
  return nanoseconds.reduce((sum, one) => sum + one, 0) / 1e9
}

/** Replication preserves write order, so once writes at ALL are acknowledged, every owner also has all earlier writes. */
async function quiesceMesh(ports: readonly number[], probes = PROBES): Promise<void> {
  for (const port of ports) {
    const client = await RespSocket.connect(port)
    await client.call('MESH', 'CONSISTENCY', 'WRITE', 'ALL')
    await until(async () => {
      for (let i = 0; i < probes; i++) client.command('SET', `quiet:${i}`, 'x')
      const refusal = (await client.take(probes)).find(({ type }) => type !== 'status')
      if (refusal !== undefined) throw new Error(String(refusal.value))
      return true
    }, `the mesh never confirms all writes at port ${port}:`)
    client.destroy()
  }
}

/** Polls until the condition is true; an exception counts as false. Throws after the deadline. */
async function until(condition: () => Promise<boolean>, message: string): Promise<void> {
  const deadlineMs = performance.now() + DEADLINE_MS
  for (let reason = ''; ; await pause(POLL_INTERVAL_MS)) {
    try {
      if (await condition()) return
    } catch (error) {
      reason = String(error)
    }
    if (performance.now() > deadlineMs) throw new Error(`${message} ${reason}`)
  }
}

/** Writes the keys that the runs use. */
export async function fill({ ports }: Side, count: number, prefixes: readonly string[]): Promise<void> {
  for (const prefix of prefixes) await loadKeys(ports[0]!, count, 3, prefix)
}
