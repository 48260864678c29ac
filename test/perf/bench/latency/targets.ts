/**
 * Measures hits, misses, writes and invalidations at a warm edge node, each in isolation, and compares them with their
 * targets.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChildServer } from '../../../support/child-server.ts'
import { redisBenchmark } from '../load.ts'
import { measureAlternating, median } from '../measures.ts'
import { format } from '../report.ts'
import { CLIENTS } from './clients.ts'
import { connectTo, type Regions } from './regions.ts'
import {
  boldUnless,
  formatMs,
  formatRatio,
  formatTable,
  percentileOf,
  type TableRow,
  timeEach,
} from './results.ts'

const VISIBLE_MS_MAX = 100
const THROUGHPUT_RATIO_MIN = 0.7
/** Allows for the hop through the edge node, but not for any further wait. */
const FORWARDED_RATIO_MAX = 1.05
const THROUGHPUT_KEYS = 1000

/** `scale` multiplies the number of requests. */
export async function measureTargets(regions: Regions, scale: number): Promise<string> {
  // Runs first, because it also warms up the edge node.
  const throughput = await measureThroughput(regions, scale)
  return formatTable(
    ['At the edge node', 'Result', 'Target', 'Details'],
    [
      ...(await measureHits(regions, 5000 * scale)),
      ...(await measureForwarded(regions, 20 * scale)),
      await measureVisibility(regions, 30 * scale),
      ...throughput,
    ],
  )
}

async function measureHits({ edge }: Regions, count: number): Promise<TableRow[]> {
  const rows: TableRow[] = []
  for (const [name, open, targetMs] of [
    ['Hit, p99', CLIENTS['Shared connection'], 1],
    ['Hit over REST, p99', CLIENTS.REST, 2],
  ] as const) {
    const client = await open(edge)
    await client.call('INCR', 'hit')
    const warmMs = (await timeEach(2 * count, () => client.call('GET', 'hit'))).slice(count)
    client.close()
    const p99Ms = percentileOf(warmMs, 0.99)
    rows.push([
      name,
      boldUnless(p99Ms < targetMs, formatMs(p99Ms)),
      `< ${targetMs} ms`,
      `p50: ${formatMs(median(warmMs))}`,
    ])
  }
  return rows
}

/** A write sent directly to the primary takes one round trip plus that of the quorum, so it is the baseline. */
async function measureForwarded({ edge, primary }: Regions, count: number): Promise<TableRow[]> {
  const [client, direct] = await Promise.all([connectTo(edge), connectTo(primary)])
  const directMs = median(await timeEach(count, (index) => direct.incr(`miss:${index}`)))
  const missMs = median(await timeEach(count, (index) => client.get(`miss:${index}`)))
  const writeMs = median(await timeEach(count, (index) => client.incr(`miss:${index}`)))
  for (const connection of [client, direct]) connection.disconnect()
  return Object.entries({ 'Miss, p50': missMs, 'Write, p50': writeMs }).map(([name, ms]) => [
    name,
    boldUnless(ms <= directMs * FORWARDED_RATIO_MAX, formatMs(ms)),
    "One round trip plus the quorum's, within 5 %",
    `Direct write to the primary: ${formatMs(directMs)}`,
  ])
}

/** Measures from the primary's acknowledgment to the start of the first read that returns the new value. */
async function measureVisibility({ edge, primary, roundTripMs }: Regions, count: number): Promise<TableRow> {
  const [reader, writer] = await Promise.all([connectTo(edge), connectTo(primary)])
  const delaysMs: number[] = []
  while (delaysMs.length < count) {
    const cached = await reader.get('visible')
    const acknowledgedMs = writer.incr('visible').then(() => performance.now() - roundTripMs / 2)
    let readMs: number
    do {
      await sleep(1)
      readMs = performance.now()
    } while ((await reader.get('visible')) === cached)
    delaysMs.push(Math.max(0, readMs - (await acknowledgedMs)))
  }
  for (const connection of [reader, writer]) connection.disconnect()
  const longestMs = Math.max(...delaysMs)
  return [
    "Time until reads see another node's write, maximum",
    boldUnless(longestMs <= VISIBLE_MS_MAX, formatMs(longestMs)),
    `<= ${VISIBLE_MS_MAX} ms`,
    `p50: ${formatMs(median(delaysMs))}`,
  ]
}

async function measureThroughput({ edge, startStandalone }: Regions, scale: number): Promise<TableRow[]> {
  const standalone = await startStandalone()
  // These are the names that redis-benchmark uses.
  const keys = Array.from({ length: THROUGHPUT_KEYS }, (_, index) => `key:${String(index).padStart(12, '0')}`)
  for (const server of [edge, standalone]) {
    const client = await connectTo(server)
    await Promise.all(keys.map((key) => client.set(key, 'x'.repeat(100))))
    await Promise.all(keys.map((key) => client.get(key)))
    client.disconnect()
  }
  const rows: TableRow[] = []
  for (const [pipeline, requests] of [
    [1, 30_000],
    [16, 200_000],
  ] as const) {
    const run = ({ host, port }: ChildServer): Promise<number> =>
      redisBenchmark(port, requests * scale, { P: pipeline, r: THROUGHPUT_KEYS }, ['-h', host, '-t', 'get'])
    await measureAlternating(1, edge, standalone, run)
    const { ours, theirs } = await measureAlternating(3, edge, standalone, run)
    const ratio = median(ours) / median(theirs)
    rows.push([
      `Hit throughput relative to a single node, pipeline ${pipeline}`,
      boldUnless(ratio >= THROUGHPUT_RATIO_MIN, formatRatio(ratio)),
      `>= ${THROUGHPUT_RATIO_MIN}x`,
      `${format(median(ours))} and ${format(median(theirs))} requests/s`,
    ])
  }
  await standalone.kill()
  return rows
}
