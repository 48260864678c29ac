/**
 * Starts the servers of the latency benchmark in two regions, with real packets delayed between them.
 *
 *   home region     three data nodes, a Valkey primary
 *   client region   this process, a caching edge node, a Valkey replica
 */
import { once } from 'node:events'
import { Redis } from 'ioredis'
import { MALLOC_ENVIRONMENT } from '../../../../src/runtime/tuning/malloc.ts'
import { ChildServer } from '../../../support/child-server.ts'
import {
  BROKER_FLAGS,
  MeshProcesses,
  type NodeLocation,
  parseStats,
  until,
} from '../../../support/mesh-processes.ts'
import { Namespaces } from '../../../system/namespaces/namespaces.ts'
import { OUR_PROGRAM, SECRET } from '../sides.ts'

export const HTTP_TOKEN = '0123456789abcdef0123456789abcdef'
const MAX_STALENESS_MS = 1000
export const DATA_NODES = 3
export const OPEN_FLAGS = ['--protected-mode', 'no']

export interface Regions {
  readonly roundTripMs: number
  readonly primary: ChildServer
  readonly edge: ChildServer
  readonly valkey: ChildServer
  /** These start a server in the client region, which the caller must kill. */
  startValkeyReplica(): Promise<ChildServer>
  startStandalone(): Promise<ChildServer>
}

/** Provides a machine for each data node, and one more for the edge node. */
export async function withNetwork<T>(run: (network: Namespaces) => Promise<T>): Promise<T> {
  const network = new Namespaces(DATA_NODES + 1)
  const remove = (): void => network.remove()
  process.once('exit', remove)
  try {
    return await run(network)
  } finally {
    process.off('exit', remove)
    remove()
  }
}

/** The last member is the edge node. */
export async function startMesh(
  network: Namespaces,
  flags: readonly string[],
  edgeFlags: readonly string[],
): Promise<MeshProcesses> {
  const allFlags = [...OPEN_FLAGS, ...SECRET, '--http-token', HTTP_TOKEN, ...flags]
  const mesh = await MeshProcesses.start(DATA_NODES, allFlags, [], MALLOC_ENVIRONMENT, (at) =>
    network.place(at),
  )
  const edge = await mesh.add([...BROKER_FLAGS, ...edgeFlags])
  await until(edge, ['SET', 'ready', '1'], ({ value }) => value === 'OK')
  return mesh
}

export function withRegions(
  roundTripMs: number,
  valkeyProgram: string,
  run: (regions: Regions) => Promise<void>,
): Promise<void> {
  return withNetwork(async (network) => {
    await network.delayPackets([0, 0, 0, roundTripMs], roundTripMs)
    const clientRegion = network.place(DATA_NODES)
    const mesh = await startMesh(network, [], ['--max-staleness', String(MAX_STALENESS_MS)])
    const valkeyFlags = ['--save', '', '--repl-diskless-sync-delay', '0', '--repl-diskless-load', 'swapdb']
    const valkey = await startAt(network.place(0), valkeyProgram, valkeyFlags)
    const [primary] = await mesh.primaryAndReplicas()
    await run({
      roundTripMs,
      primary: primary.server,
      edge: mesh.at(DATA_NODES).server,
      valkey,
      startStandalone: () => startAt(clientRegion, process.execPath, [OUR_PROGRAM, 'start', '--mesh', 'no']),
      startValkeyReplica: async () => {
        const flags = [...valkeyFlags, '--replicaof', valkey.host, String(valkey.port)]
        const replica = await startAt(clientRegion, valkeyProgram, flags)
        await until(valkey, ['WAIT', '1', '100'], ({ value }) => value === '1')
        await until(replica, ['INFO', 'replication'], ({ value }) =>
          String(value).includes('master_link_status:up'),
        )
        return replica
      },
    }).finally(() => Promise.all([mesh.kill(), valkey.kill()]))
  })
}

export function startAt(
  { host, launch }: NodeLocation,
  program: string,
  args: readonly string[],
): Promise<ChildServer> {
  const [command, argv] = launch(program, [...args, ...OPEN_FLAGS, '--bind', host])
  const environment = { ...MALLOC_ENVIRONMENT, ...process.env }
  return ChildServer.start(
    program,
    command,
    (port) => [...argv, '--port', String(port)],
    environment,
    0,
    host,
  )
}

/** The client does not reconnect, so that a lost connection ends the benchmark instead of distorting it. */
export async function connectTo({ host, port }: ChildServer): Promise<Redis> {
  const client = new Redis({ host, port, retryStrategy: null, enableReadyCheck: false })
  await once(client, 'ready')
  return client
}

export async function hitCountOf(edge: ChildServer): Promise<number> {
  const socket = await edge.connect()
  const stats = parseStats(await socket.call('MESH', 'INFO'))
  socket.destroy()
  return Number(stats.get('mesh_reply_cache_hits'))
}
