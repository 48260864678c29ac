/**
 * Measures read latency, hit ratio and staleness under a Zipf workload. Requests arrive at random times at a fixed mean
 * rate, whether or not earlier ones have completed. In a closed loop, a slow system would be offered less load, and no
 * read on a shared connection would ever wait behind a miss.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChildServer } from '../../../support/child-server.ts'
import { Prng } from '../../../support/prng.ts'
import { CLIENTS, type ClientKind, type CounterClient } from './clients.ts'
import { hitCountOf, type Regions } from './regions.ts'
import { formatMs, formatPercent, formatTable, percentileOf, timeEach } from './results.ts'

export const SYSTEMS = ['Edge node', 'Distant Valkey', 'Local Valkey replica'] as const
export const WRITE_PERCENTS = [1, 10]

const KEYS = Array.from({ length: 2000 }, (_, rank) => `counter:${rank}`)
const ZIPF_EXPONENT = 0.99
const INSTANCES = 4
const INSTANCE_REQUESTS_PER_SECOND = 200
/** These writes bypass the edge node. Without them, it could never return a stale value. */
const OUTSIDE_WRITES_PER_SECOND = 8
const WARM_UP_READS = 3000

interface Scenario {
  readonly roundTripMs: number
  readonly writePercent: number
  readonly client: ClientKind
  readonly system: (typeof SYSTEMS)[number]
}

export interface ZipfResult extends Scenario {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly hitRatio: number | undefined
  readonly staleRatio: number
  readonly stalenessMsMax: number
}

interface Endpoints {
  readonly reads: ChildServer
  readonly writes: ChildServer
  readonly primary: ChildServer
}

/** Records reads and writes, to determine afterward which reads were stale. */
class History {
  readonly reads: { key: string; value: number; startMs: number; latencyMs: number }[] = []
  /** When each value of a key was replaced at the primary. */
  readonly #replacedMs = new Map<string, number>()
  readonly #oneWayMs: number

  constructor(roundTripMs: number) {
    this.#oneWayMs = roundTripMs / 2
  }

  async read(client: CounterClient, key: string): Promise<void> {
    const startMs = performance.now()
    const value = await client.call('GET', key)
    this.reads.push({ key, value, startMs, latencyMs: performance.now() - startMs })
  }

  async write(client: CounterClient, key: string): Promise<void> {
    const value = await client.call('INCR', key)
    this.#replacedMs.set(`${key} ${value - 1}`, performance.now() - this.#oneWayMs)
  }

  /** For each stale read, how long before its start the value had been replaced. */
  get stalenessMs(): number[] {
    return this.reads
      .map(({ key, startMs, value }) => startMs - (this.#replacedMs.get(`${key} ${value}`) ?? startMs))
      .filter((ms) => ms > 0)
  }
}

export async function measureZipf(regions: Regions, seconds: number): Promise<ZipfResult[]> {
  const { edge, primary, roundTripMs, valkey } = regions
  const replica = await regions.startValkeyReplica()
  const endpoints: Record<Scenario['system'], Endpoints> = {
    'Edge node': { reads: edge, writes: edge, primary },
    'Distant Valkey': { reads: valkey, writes: valkey, primary: valkey },
    'Local Valkey replica': { reads: replica, writes: valkey, primary: valkey },
  }
  for (const server of [edge, valkey]) await callForAll(server, 'INCR', KEYS)
  for (const open of [CLIENTS['Shared connection'], CLIENTS.REST]) {
    const client = await open(edge)
    await timeEach(WARM_UP_READS, () => client.call('GET', KEYS[0]!))
    client.close()
  }
  const results: ZipfResult[] = []
  for (const writePercent of WRITE_PERCENTS) {
    for (const client of Object.keys(CLIENTS) as ClientKind[]) {
      for (const system of client === 'REST' ? SYSTEMS.slice(0, 1) : SYSTEMS)
        results.push(await measure({ roundTripMs, writePercent, client, system }, endpoints[system], seconds))
    }
  }
  await replica.kill()
  return results
}

async function callForAll(
  server: ChildServer,
  command: 'GET' | 'INCR',
  keys: readonly string[],
): Promise<void> {
  const client = await CLIENTS['Shared connection'](server)
  await Promise.all(keys.map((key) => client.call(command, key)))
  client.close()
}

/** In the long run, a key is cached unless its last request was a write. A full cache would overstate the hit ratio. */
async function enterSteadyState(edge: ChildServer, { client: kind, writePercent }: Scenario): Promise<void> {
  // REST may cache its replies in another format, so the keys are read by the kind of client that is measured.
  const client = await CLIENTS[kind](edge)
  const batchSize = kind === 'REST' ? 200 : KEYS.length
  for (let at = 0; at < KEYS.length; at += batchSize)
    await Promise.all(KEYS.slice(at, at + batchSize).map((key) => client.call('GET', key)))
  client.close()
  const random = new Prng(1)
  const writeRatio =
    writePercent / 100 + OUTSIDE_WRITES_PER_SECOND / (INSTANCES * INSTANCE_REQUESTS_PER_SECOND)
  await callForAll(
    edge,
    'INCR',
    KEYS.filter(() => random.chance(writeRatio)),
  )
}

async function measure(
  scenario: Scenario,
  { primary, reads, writes }: Endpoints,
  seconds: number,
): Promise<ZipfResult> {
  const isCached = scenario.system === 'Edge node'
  if (isCached) await enterSteadyState(reads, scenario)
  const openInstances = (server: ChildServer) =>
    Promise.all(Array.from({ length: INSTANCES }, () => CLIENTS[scenario.client](server)))
  const readers = await openInstances(reads)
  const writers = writes === reads ? readers : await openInstances(writes)
  const outsider = await CLIENTS['Shared connection'](primary)
  const hitsBefore = isCached ? await hitCountOf(reads) : 0
  const history = new History(scenario.roundTripMs)
  await Promise.all([
    offerLoad(new Prng(2), OUTSIDE_WRITES_PER_SECOND, seconds, (key) => history.write(outsider, key)),
    offerLoad(new Prng(3), INSTANCES * INSTANCE_REQUESTS_PER_SECOND, seconds, (key, random) => {
      const at = random.below(INSTANCES)
      return random.chance(scenario.writePercent / 100)
        ? history.write(writers[at]!, key)
        : history.read(readers[at]!, key)
    }),
  ])
  for (const client of new Set([outsider, ...readers, ...writers])) client.close()
  const latenciesMs = history.reads.map(({ latencyMs }) => latencyMs)
  const { stalenessMs } = history
  return {
    ...scenario,
    p50Ms: percentileOf(latenciesMs, 0.5),
    p99Ms: percentileOf(latenciesMs, 0.99),
    hitRatio: isCached ? ((await hitCountOf(reads)) - hitsBefore) / latenciesMs.length : undefined,
    staleRatio: stalenessMs.length / latenciesMs.length,
    stalenessMsMax: Math.max(0, ...stalenessMs),
  }
}

/** With the same seed, every system gets the same requests at the same times. */
async function offerLoad(
  random: Prng,
  perSecond: number,
  seconds: number,
  send: (key: string, random: Prng) => Promise<void>,
): Promise<void> {
  let totalWeight = 0
  const cumulativeWeights = KEYS.map((_, rank) => (totalWeight += (rank + 1) ** -ZIPF_EXPONENT))
  const nextGapMs = (): number => (-Math.log(1 - random.fraction()) * 1000) / perSecond
  const requests: Promise<void>[] = []
  const startMs = performance.now()
  for (let dueMs = 0; dueMs < seconds * 1000; dueMs += nextGapMs()) {
    const waitMs = startMs + dueMs - performance.now()
    if (waitMs > 0) await sleep(waitMs)
    const weight = random.fraction() * totalWeight
    requests.push(send(KEYS[cumulativeWeights.findIndex((sum) => sum >= weight)]!, random))
  }
  await Promise.all(requests)
}

export function formatZipf(results: readonly ZipfResult[]): string {
  return formatTable(
    ['Writes', 'Client', 'Reads from', 'p50', 'p99', 'Hit ratio', 'Stale reads', 'Maximum staleness'],
    results.map((result) => [
      `${result.writePercent} %`,
      result.client,
      result.system,
      formatMs(result.p50Ms),
      formatMs(result.p99Ms),
      result.hitRatio === undefined ? '-' : formatPercent(result.hitRatio),
      formatPercent(result.staleRatio),
      result.staleRatio === 0 ? '-' : formatMs(result.stalenessMsMax),
    ]),
  )
}
