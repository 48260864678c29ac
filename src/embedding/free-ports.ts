/**
 * Free ports [Adapter]: asks the system for TCP ports that are free. A node must know all its ports before it opens the first,
 * because it announces them to its peers. Another program may take a port in between: then the caller tries again.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'

export async function freePorts(count: number): Promise<number[]> {
  // All listen at the same time, so no port comes twice.
  const servers = Array.from({ length: count }, () =>
    createServer().listen({ host: '127.0.0.1', port: 0, exclusive: true }),
  )
  try {
    await Promise.all(servers.map((server) => once(server, 'listening')))
    return servers.map((server) => (server.address() as AddressInfo).port)
  } finally {
    for (const server of servers) server.close()
  }
}
