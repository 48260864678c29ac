/*
 * Shared helpers for the SDK tests: clients that close when their test ends, and node stats.
 */
import type { TestContext } from 'node:test'
import { type CacheClient, type ClientOptions, createClient } from '../../../src/client/index.ts'
import type { MeshMember } from '../../support/mesh-processes.ts'

/** The timeouts are generous enough for a busy machine. */
export async function clientOf(
  context: TestContext,
  { port }: { port: number },
  options: Partial<ClientOptions> = {},
): Promise<CacheClient> {
  const client = await createClient({
    seeds: [`127.0.0.1:${port}`],
    timeoutMs: 30_000,
    connectTimeoutMs: 20_000,
    ...options,
  })
  context.after(() => client.close())
  return client
}

/** Sums an INFO value across nodes. `label` is the text that precedes the number. */
export async function total(members: readonly MeshMember[], label: string): Promise<number> {
  let sum = 0
  for (const member of members) {
    const socket = await member.connect()
    const { value } = await socket.call('INFO', 'everything')
    socket.destroy()
    sum += Number(new RegExp(`^${label}(\\d+)`, 'm').exec(String(value))?.[1] ?? 0)
  }
  return sum
}

export function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}:${i}`)
}

/** Blocks the event loop, like a serverless function frozen between invocations. */
export function blockEventLoop(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}
