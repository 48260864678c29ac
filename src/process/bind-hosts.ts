/**
 * Determines the listen addresses on this machine. As in Redis, an optional address that the machine lacks is skipped.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { bindHosts, requiredHosts } from '../config/bind.ts'

export async function availableBindHosts(args: readonly string[]): Promise<string[]> {
  const required = requiredHosts(args)
  const hosts = bindHosts(args)
  const available: string[] = []
  for (const host of hosts) {
    if (required.includes(host) || (await canListenOn(host))) available.push(host)
  }
  // A node needs at least one address. Without any, the attempt to listen reports the cause.
  return available.length > 0 ? available : hosts
}

async function canListenOn(host: string): Promise<boolean> {
  const probe = createServer()
  try {
    await once(probe.listen({ host, port: 0, exclusive: true }), 'listening')
    return true
  } catch {
    return false
  } finally {
    probe.close()
  }
}
