/*
 * Starts the three nodes of the soak test, configured as they would be in containers of 512 MB.
 */
import path from 'node:path'
import { maxmemoryWithin } from '../../../src/config/container-memory.ts'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { freePorts } from '../../support/child-server.ts'
import { MeshProcesses, PLACEMENT_FLAGS } from '../../support/mesh-processes.ts'
import type { ClientEndpoint } from './clients.ts'
import type { SoakOptions } from './options.ts'

export const LIMIT_BYTES = 512 * 2 ** 20
const NODE_COUNT = 3

export interface StartedMesh {
  readonly mesh: MeshProcesses
  /** For the load. Filling and sampling always use the plain ports. */
  readonly endpoints: readonly ClientEndpoint[]
}

export async function startMesh(
  { hasDisks, hasTls, placement }: SoakOptions,
  dataDirectory: string,
): Promise<StartedMesh> {
  const authority = new Authority()
  const tlsFlags = [...new CertificateFiles(authority).flags, '--mesh-secret', 'the secret of this soak test']
  const firstTlsPort = await freePorts(NODE_COUNT)
  const nodeFlags = Array.from({ length: NODE_COUNT }, (_, i) => [
    ...(hasTls ? [...tlsFlags, '--tls-port', `${firstTlsPort + i}`] : []),
    ...(hasDisks ? ['--appendonly', 'yes', '--dir', path.join(dataDirectory, `${i}`)] : []),
  ])
  // A node derives its memory limit from `maxmemory`, so this has the same effect as a container's limit.
  const memoryFlags = ['--maxmemory', maxmemoryWithin(LIMIT_BYTES, 1), '--maxmemory-policy', 'volatile-lru']
  const flags = [...PLACEMENT_FLAGS[placement], ...memoryFlags]
  const mesh = await MeshProcesses.start(NODE_COUNT, flags, nodeFlags, MALLOC_ENVIRONMENT)
  const tls = { ca: authority.cert, ...authority.issue() }
  const endpoints = mesh.members.map(({ host, port }, i) =>
    hasTls ? { host, port: firstTlsPort + i, tls } : { host, port },
  )
  return { mesh, endpoints }
}
