/**
 * Entry point of the `hypercache-mesh` package. The server code is loaded lazily, so an application that uses only the
 * client does not pay for it.
 */
/// <reference types="node" preserve="true" />
/// <reference lib="esnext.disposable" preserve="true" />

import type { MembershipMessage } from './mesh/membership/membership-message.ts'
import type { EmbeddedMesh, EmbeddedNode } from './process/embedding/handles.ts'
import type { Authenticator, MeshOptions, NodeOptions } from './process/embedding/options.ts'

export type * from './client/api.ts'
export { CacheError, createClient } from './client/index.ts'
export type * from './transport/custom-transport.ts'
export type { Authenticator, EmbeddedMesh, EmbeddedNode, MembershipMessage, MeshOptions, NodeOptions }

/** Starts a node in this process, by default on free ports of 127.0.0.1. Resolves when the node serves all keys. */
export async function startNode(options: NodeOptions = {}): Promise<EmbeddedNode> {
  return (await loadServer()).startNode(options)
}

/** Starts a mesh in this process, by default of three nodes. Resolves when each node serves all keys. */
export async function startMesh<Count extends number = 3>(
  options: MeshOptions<Count> = {},
): Promise<EmbeddedMesh<Count>> {
  return (await loadServer()).startMesh(options) as Promise<never>
}

async function loadServer() {
  try {
    return await import('./server.ts')
  } catch (cause) {
    if (!/MODULE_NOT_FOUND$/.test(String((cause as NodeJS.ErrnoException).code))) throw cause
    throw new Error(
      'cannot start a node, because the file dist/src/process/server.cjs of hypercache-mesh is missing. ' +
        'Deploy the whole package, or let your bundler include it. With Next.js, add the package to outputFileTracingIncludes.',
      { cause },
    )
  }
}
