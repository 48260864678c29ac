/**
 * Gets free TCP ports from the OS. A node must know all its ports before it opens the first, because it announces them
 * to its peers. If another process takes a port in the meantime, the caller retries.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'

export async function freePorts(count: number): Promise<number[]> {
  // Listen on all ports simultaneously so that they are distinct.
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
