/**
 * Starts the systems of the failover benchmark on three machines, which are network namespaces.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MALLOC_ENVIRONMENT } from '../../../../src/runtime/tuning/malloc.ts'
import type { ChildServer } from '../../../support/child-server.ts'
import { MeshProcesses, until } from '../../../support/mesh-processes.ts'
import type { Namespaces } from '../../../system/namespaces/namespaces.ts'
import { OPEN_FLAGS, startAt } from '../latency/regions.ts'
import { SECRET } from '../sides.ts'

/** In a mesh, one process has both roles. */
export interface Machine {
  readonly server: ChildServer
  readonly sentinel: ChildServer
}

export const MASTER_NAME = 'mymaster'
export const MACHINES = [0, 1, 2]
/** Sentinel repeats an election with a split vote after twice this time, so its default of three minutes would be unfair. */
const SENTINEL_FAILOVER_TIMEOUT_MS = 2000

const directories: string[] = []
process.once('exit', () => {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true })
})

export async function deployMesh(network: Namespaces): Promise<Machine[]> {
  const mesh = await MeshProcesses.start(
    MACHINES.length,
    [...OPEN_FLAGS, ...SECRET],
    [],
    MALLOC_ENVIRONMENT,
    (at) => network.place(at),
  )
  return mesh.members.map(({ server }) => ({ server, sentinel: server }))
}

export async function deploySentinel(
  network: Namespaces,
  program: string,
  downAfterMs: number,
): Promise<Machine[]> {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-sentinel-'))
  directories.push(directory)
  const flags = [
    '--dir',
    directory,
    '--save',
    '',
    '--repl-diskless-sync-delay',
    '0',
    '--repl-diskless-load',
    'swapdb',
  ]
  const primary = await startAt(network.place(0), program, flags)
  const replicaFlags = [...flags, '--replicaof', primary.host, String(primary.port)]
  const replicas = await Promise.all(
    MACHINES.slice(1).map((at) => startAt(network.place(at), program, replicaFlags)),
  )
  for (const replica of replicas) await untilInfoHas(replica, 'master_link_status:up')
  const config = [
    `sentinel monitor ${MASTER_NAME} ${primary.host} ${primary.port} 2`,
    `sentinel down-after-milliseconds ${MASTER_NAME} ${downAfterMs}`,
    `sentinel failover-timeout ${MASTER_NAME} ${SENTINEL_FAILOVER_TIMEOUT_MS}`,
  ]
  const machines: Machine[] = []
  for (const [at, server] of [primary, ...replicas].entries()) {
    const file = join(directory, `sentinel-${at}.conf`)
    writeFileSync(file, `${config.join('\n')}\n`)
    machines.push({ server, sentinel: await startAt(network.place(at), program, [file, '--sentinel']) })
  }
  for (const { sentinel } of machines) await untilInfoHas(sentinel, 'slaves=2,sentinels=3')
  return machines
}

function untilInfoHas(server: ChildServer, text: string): Promise<void> {
  return until(server, ['INFO'], ({ value }) => String(value).includes(text))
}
