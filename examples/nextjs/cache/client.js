import { createClient, startNode } from 'hypercache-mesh'

/** Next.js loads this module several times in one process: for the cache handlers, and bundled with the routes. */
const CLIENT = Symbol.for('example.cache-client')

export function connect() {
  globalThis[CLIENT] ??= start().catch((error) => {
    globalThis[CLIENT] = undefined
    throw error
  })
  return globalThis[CLIENT]
}

/** An edge node in this process answers repeated reads, however far away the mesh is. */
async function start() {
  const edge = await startNode({
    edge: true,
    seeds: process.env.MESH_SEEDS ?? '127.0.0.1:16379',
    meshName: process.env.MESH_NAME,
    meshSecret: process.env.MESH_SECRET,
    port: Number(process.env.EDGE_PORT ?? 0),
    maxStaleness: 1000,
  })
  return createClient({ seeds: [edge.url] }).catch(async (error) => {
    // The next attempt starts another node.
    await edge.close()
    throw error
  })
}
