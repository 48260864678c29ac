/**
 * Measurements other than throughput: memory per key, the longest stall while loading keys, startup time and idle
 * memory. Each measurement starts and stops its own server.
 */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { ChildServer } from '../../support/child-server.ts'
import { loadKeys } from './load.ts'

export type Starter = () => Promise<ChildServer>

const VALUE_BYTES = 100
const SETTLE_MS = 1500

export const median = (numbers: readonly number[]): number => {
  const sorted = numbers.toSorted((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

const settle = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Measures both sides `times` times, alternating which goes first. */
export async function measureAlternating<Side, Result>(
  times: number,
  ours: Side,
  theirs: Side,
  measure: (side: Side) => Promise<Result>,
): Promise<{ ours: Result[]; theirs: Result[] }> {
  const results = { ours: [] as Result[], theirs: [] as Result[] }
  for (let round = 0; round < times; round++) {
    if (round % 2 === 1) results.theirs.push(await measure(theirs))
    results.ours.push(await measure(ours))
    if (round % 2 === 0) results.theirs.push(await measure(theirs))
  }
  return results
}

async function usedMemory(server: ChildServer): Promise<number> {
  const socket = await server.connect()
  const reply = await socket.call('INFO', 'memory')
  socket.destroy()
  return Number(/used_memory:(\d+)/.exec(String(reply.value))?.[1])
}

/** Measures memory per key by loading `count` 16-byte keys with 100-byte values into an empty server. */
export async function bytesPerKey(
  start: Starter,
  count: number,
): Promise<{ resident: number; used: number; idleBytes: number; fullBytes: number }> {
  const server = await start()
  try {
    await settle(SETTLE_MS)
    const [idleBytes, usedBefore] = [server.residentBytes, await usedMemory(server)]
    await loadKeys(server.port, count, VALUE_BYTES)
    await settle(SETTLE_MS)
    const used = (await usedMemory(server)) - usedBefore
    const fullBytes = server.residentBytes
    return { resident: (fullBytes - idleBytes) / count, used: used / count, idleBytes, fullBytes }
  } finally {
    await server.kill()
  }
}

export interface Stall {
  readonly pings: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly longestMs: number
  readonly ownLatenessMs: number
}

/** The PING latencies that prober.ts measures while `count` keys are loaded. */
export async function stallWhileLoading(
  start: Starter,
  count: number,
): Promise<Stall & { loadSeconds: number }> {
  const server = await start()
  let loadSeconds = 0
  const load = async () => void (loadSeconds = await loadKeys(server.port, count, VALUE_BYTES))
  return { ...(await stallDuring(server, load).finally(() => server.kill())), loadSeconds }
}

export async function stallDuring(server: ChildServer, work: () => Promise<void>): Promise<Stall> {
  const prober = spawn(
    process.execPath,
    ['--import', 'tsx', fileURLToPath(new URL('./prober.ts', import.meta.url)), String(server.port)],
    { stdio: ['pipe', 'pipe', 'inherit'] },
  )
  let text = ''
  prober.stdout.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')))
  const ended = new Promise((resolve) => prober.once('exit', resolve))
  try {
    await settle(SETTLE_MS)
    await work()
    prober.stdin.end()
    await ended
    return JSON.parse(text) as Stall
  } finally {
    prober.kill('SIGKILL')
  }
}

/** Time from spawn to the first PONG. */
export async function startMs(start: Starter): Promise<number> {
  ChildServer.pingEveryMs = 2
  const server = await start()
  const took = server.startMs
  await server.kill()
  return took
}

export async function idleResidentBytes(start: Starter): Promise<number> {
  const server = await start()
  await settle(SETTLE_MS)
  const bytes = server.residentBytes
  await server.kill()
  return bytes
}

export function geometricMean(ratios: readonly number[]): number {
  return Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length)
}

/** The item with the median rank. With an even count, the higher of the two in the middle. */
export function medianBy<Item>(items: readonly Item[], rankOf: (item: Item) => number): Item {
  return items.toSorted((a, b) => rankOf(a) - rankOf(b))[items.length >> 1]!
}
