/*
 * Ages a server as fast as it accepts writes: fills it, makes it evict, and builds the large list.
 */
import assert from 'node:assert/strict'
import type { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { show } from '../../support/reply.ts'
import { loadKeys } from '../bench/load.ts'
import { BLOCK_KEYS, LIST_KEY, type Profile, prefixOf, setOptionsOf } from './profile.ts'

const PUSH_BYTES = 100_000

/** Returns the number of keys written. */
export async function fill(server: ChildServer, profile: Profile): Promise<number> {
  const { evictions, keys, listElements, maxmemoryBytes, valueBytes } = profile
  const setMaxmemory = (bytes: number) => call(server, 'CONFIG', 'SET', 'maxmemory', String(bytes))
  if (maxmemoryBytes > 0) await setMaxmemory(maxmemoryBytes)
  let blockCount = 0
  while (blockCount * BLOCK_KEYS < keys) await loadBlock(server, blockCount++, profile)
  const isLimitDerived = maxmemoryBytes === 0 && evictions > 0
  const usedBytes = fieldOf(await call(server, 'INFO', 'memory'), 'used_memory')
  if (isLimitDerived) await setMaxmemory(usedBytes)
  while (fieldOf(await call(server, 'INFO', 'stats'), 'evicted_keys') < evictions)
    await loadBlock(server, blockCount++, profile)
  // The list comes last, because it would be evicted while nothing writes to it.
  if (isLimitDerived) await setMaxmemory(usedBytes + listElements * valueBytes)
  const values = new Array<string>(Math.ceil(PUSH_BYTES / valueBytes)).fill('v'.repeat(valueBytes))
  for (let left = listElements; left > 0; left -= values.length)
    await call(server, 'RPUSH', LIST_KEY, ...values.slice(0, left))
  return blockCount * BLOCK_KEYS
}

function loadBlock(server: ChildServer, block: number, profile: Profile): Promise<number> {
  const options = setOptionsOf(block, profile)
  return retry(server, () => loadKeys(server.port, BLOCK_KEYS, profile.valueBytes, prefixOf(block), options))
}

export function call(server: ChildServer, ...argv: string[]): Promise<string> {
  return retry(server, async () => {
    const client = await server.connect()
    const reply = await client.call(...argv)
    client.destroy()
    assert.ok(!['error', 'closed', 'silence'].includes(reply.type), `${argv[0]}: ${show(reply)}`)
    return String(reply.value)
  })
}

/** Filling saturates a small machine, which can cause a failover. */
async function retry<T>(server: ChildServer, attempt: () => Promise<T>): Promise<T> {
  let result: T | undefined
  let failure: unknown
  const succeeds = async (): Promise<boolean> => {
    assert.ok(!server.hasExited, `${server.name} has crashed or exceeded its memory limit:\n${server.output}`)
    try {
      result = await attempt()
      return true
    } catch (error) {
      failure = error
      return false
    }
  }
  await eventually(() => `a reply from ${server.name}: ${failure}`, succeeds)
  return result!
}

/** A numeric field of INFO, or 0 if it is absent. */
export function fieldOf(info: string, name: string): number {
  return Number(new RegExp(`^${name}[:=](\\d+)`, 'm').exec(info)?.[1] ?? 0)
}
