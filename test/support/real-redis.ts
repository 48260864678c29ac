/*
 * Starts the reference servers without persistence: Redis 7.4, and Valkey 9 or Redis 8 for newer commands. For replies
 * specific to Redis Cluster, it can also start a single-node cluster that owns all slots.
 *
 * If a server is missing or has another version, tests that need it are skipped with a message. They fail instead if
 * its environment variable is set or, for Redis 7.4, if HYPERCACHE_REQUIRE_REDIS is set (as it is in CI).
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ChildServer } from './child-server.ts'

const CLUSTER_DEADLINE_MS = 20_000

export type ServerKind = 'redis-7' | 'valkey-9' | 'redis-8'

interface Oracle {
  /** The environment variable with the path of the executable. Set by the test runner. */
  readonly variable: string
  /** The name of both the executable and its conda-forge package. */
  readonly program: string
  /** Replies differ between minor versions, so no other version will do. */
  readonly version: string
}

export const ORACLES: Readonly<Record<ServerKind, Oracle>> = {
  'redis-7': { variable: 'HYPERCACHE_REDIS_7', program: 'redis-server', version: '7.4' },
  'valkey-9': { variable: 'HYPERCACHE_VALKEY_9', program: 'valkey-server', version: '9.1' },
  'redis-8': { variable: 'HYPERCACHE_REDIS_8', program: 'redis-server', version: '8.8' },
}

const availability = new Map<ServerKind, boolean>()

/** The executable named by the environment, or else the one on the PATH. */
export function programOf(kind: ServerKind): string {
  return process.env[ORACLES[kind].variable] || ORACLES[kind].program
}

function checkVersion(kind: ServerKind): boolean {
  const { variable, program, version } = ORACLES[kind]
  const output = spawnSync(programOf(kind), ['--version'], { encoding: 'utf8' }).stdout ?? ''
  const found = / v=(\S+)/.exec(output)?.[1]
  if (found?.startsWith(`${version}.`)) return true
  const message =
    `these tests need ${program} ${version}, but ${programOf(kind)} ${found ? `is version ${found}` : 'was not found'}. ` +
    `Run "micromamba create --channel conda-forge --prefix DIR ${program}=${version}" and set ${variable}=DIR/bin/${program}.`
  const isRequired = kind === 'redis-7' && process.env.HYPERCACHE_REQUIRE_REDIS
  if (isRequired || process.env[variable]) throw new Error(message)
  console.error(`SKIPPED: ${message}`)
  return false
}

/** Whether the server is installed in the right version. Prints a message if not; throws if it is required. */
export function hasServer(kind: ServerKind): boolean {
  return availability.getOrInsertComputed(kind, () => checkVersion(kind))
}

export function hasRealRedis(): boolean {
  return hasServer('redis-7')
}

/** `program` may be any server that takes the flags of redis-server. */
export function startRealRedis(
  flags: readonly string[] = [],
  program = programOf('redis-7'),
): Promise<ChildServer> {
  return ChildServer.start(program, program, (port) => [
    '--port',
    String(port),
    '--bind',
    '127.0.0.1',
    '--save',
    '',
    '--appendonly',
    'no',
    '--daemonize',
    'no',
    ...flags,
  ])
}

export function startServer(kind: ServerKind, flags: readonly string[] = []): Promise<ChildServer> {
  return startRealRedis(flags, programOf(kind))
}

/** Starts a single-node Redis Cluster, with a temporary directory for its config file, and waits until its state is ok. */
export async function startRealCluster(flags: readonly string[] = []): Promise<ChildServer> {
  const directory = mkdtempSync(path.join(tmpdir(), 'cluster-oracle-'))
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
  const clusterFlags = ['--cluster-enabled', 'yes', '--cluster-announce-ip', '127.0.0.1', '--dir', directory]
  const server = await startRealRedis([...clusterFlags, ...flags])
  const client = await server.connect()
  await client.call('CLUSTER', 'ADDSLOTSRANGE', '0', '16383')
  const deadline = Date.now() + CLUSTER_DEADLINE_MS
  while (!/cluster_state:ok/.test(String((await client.call('CLUSTER', 'INFO')).value))) {
    if (Date.now() > deadline) throw new Error('the cluster of one never became ok')
  }
  client.destroy()
  return server
}
