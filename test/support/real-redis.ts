/*
 * Starts the installed redis-server without persistence. For replies specific to Redis Cluster, it can also start a
 * single-node cluster that owns all slots.
 *
 * If redis-server is not installed, tests that need it are skipped with a message, or fail if HYPERCACHE_REQUIRE_REDIS
 * is set (as it is in CI).
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ChildServer } from './child-server.ts'

const CLUSTER_DEADLINE_MS = 20_000

let isFound: boolean | undefined

/** Whether redis-server is installed. Prints a message if not; throws if it is required. */
export function hasRealRedis(): boolean {
  if (isFound !== undefined) return isFound
  isFound = spawnSync('redis-server', ['--version']).status === 0
  if (isFound) return true
  if (process.env.HYPERCACHE_REQUIRE_REDIS) {
    throw new Error('redis-server not found, and HYPERCACHE_REQUIRE_REDIS is set')
  }
  console.error('SKIPPED: redis-server not found, conformance not run')
  return false
}

/** `program` may be any server that takes the flags of redis-server. */
export function startRealRedis(
  flags: readonly string[] = [],
  program = 'redis-server',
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

export type ServerKind = 'redis-7' | 'valkey-9' | 'redis-8'

/** Environment variables with the paths of the newer servers' executables. Set by .ci/run. */
const VARIABLES = { 'valkey-9': 'HYPERCACHE_VALKEY_9', 'redis-8': 'HYPERCACHE_REDIS_8' }

export function hasServer(kind: ServerKind): boolean {
  if (kind === 'redis-7') return hasRealRedis()
  if (!process.env[VARIABLES[kind]]) console.error(`SKIPPED: ${VARIABLES[kind]} names no program of ${kind}`)
  return Boolean(process.env[VARIABLES[kind]])
}

export function startServer(kind: ServerKind, flags: readonly string[] = []): Promise<ChildServer> {
  return startRealRedis(flags, kind === 'redis-7' ? undefined : process.env[VARIABLES[kind]])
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
