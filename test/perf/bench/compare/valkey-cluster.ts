/**
 * Starts a Valkey Cluster in which each primary has two replicas and an equal share of the slots.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import type { ChildServer } from '../../../support/child-server.ts'
import { until } from '../../../support/mesh-processes.ts'
import { startRealRedis } from '../../../support/real-redis.ts'
import { COPIES, type Side, sideOf } from '../sides.ts'

interface Group {
  readonly primary: ChildServer
  readonly replicas: readonly ChildServer[]
}

const FLAGS = '--cluster-enabled yes --repl-diskless-sync-delay 0 --repl-diskless-load swapdb'.split(' ')

const directories: string[] = []
process.once('exit', () => {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true })
})

/** The ports of the side are those of the primaries. Its `quiesce` does nothing: scaling.ts waits for the replicas. */
export async function startValkeyCluster(program: string, nodeCount: number): Promise<Side> {
  const directory = mkdtempSync(join(tmpdir(), 'valkey-cluster-'))
  directories.push(directory)
  const servers: ChildServer[] = []
  for (let at = 0; at < nodeCount; at++)
    servers.push(
      await startRealRedis([...FLAGS, '--dir', directory, '--cluster-config-file', `${at}.conf`], program),
    )
  const groups: Group[] = []
  for (let at = 0; at < nodeCount; at += COPIES) {
    const start = Math.floor((at * SLOT_COUNT) / nodeCount)
    const end = Math.floor(((at + COPIES) * SLOT_COUNT) / nodeCount)
    const [primary, ...replicas] = servers.slice(at, at + COPIES)
    await call(primary!, 'CLUSTER', 'ADDSLOTSRANGE', String(start), String(end - 1))
    await call(primary!, 'CLUSTER', 'SET-CONFIG-EPOCH', String(at + 1))
    groups.push({ primary: primary!, replicas })
  }
  for (const [at, server] of servers.entries())
    for (const { host, port } of servers.slice(0, at))
      await call(server, 'CLUSTER', 'MEET', host, String(port))
  await Promise.all(groups.map(startReplication))
  await Promise.all(servers.map((server) => untilReplyHas(server, ['CLUSTER', 'INFO'], 'cluster_state:ok')))
  const ports = groups.map(({ primary }) => primary.port)
  return sideOf('valkey cluster', servers, ports, async () => {})
}

async function startReplication({ primary, replicas }: Group): Promise<void> {
  const id = await call(primary, 'CLUSTER', 'MYID')
  // The command is refused until the replica has met the primary.
  for (const replica of replicas) await untilReplyHas(replica, ['CLUSTER', 'REPLICATE', id], 'OK')
  for (const replica of replicas) await untilReplyHas(replica, ['INFO', 'replication'], 'link_status:up')
}

async function call(server: ChildServer, ...command: string[]): Promise<string> {
  const client = await server.connect()
  const { type, value } = await client.call(...command).finally(() => client.destroy())
  if (type === 'error') throw new Error(`${command.join(' ')}: ${value}`)
  return String(value)
}

function untilReplyHas(server: ChildServer, command: string[], text: string): Promise<void> {
  return until(server, command, ({ value }) => String(value).includes(text))
}
