/**
 * Measures what read leases gain over forwarding, and what they cost writes. One mesh runs with `replica-leases` on and
 * off in turn. The client is next to every node, so only the links between the nodes are delayed.
 */
import assert from 'node:assert/strict'
import { MALLOC_ENVIRONMENT } from '../../../../src/runtime/tuning/malloc.ts'
import { type MeshMember, MeshProcesses, parseStats } from '../../../support/mesh-processes.ts'
import { type Lane, openLanes } from '../closed-loop.ts'
import { keyOf, type LoadShape, lanesOf } from '../lanes.ts'
import { measureAlternating, median } from '../measures.ts'
import { format } from '../report.ts'
import { SECRET } from '../sides.ts'
import { DATA_NODES, OPEN_FLAGS, withNetwork } from './regions.ts'
import { formatMs, formatPercent, formatRatio, formatTable, type TableRow } from './results.ts'

const [WARM_UP_ROUNDS, ROUNDS] = [2, 5]
/** A load first runs untimed, until the replicas have obtained their leases. */
const [LEAD_IN_MS, TIMED_MS] = [120, 350]
const KEY_COUNT = 10_000
const VALUE_BYTES = 100
/** Enough for the primary to grant leases (`readsPerWriteMin`). */
const READS_PER_WRITE = 16

/** Some connections to one node, and how many batches they send in one step. */
interface Load {
  readonly node: MeshMember
  readonly shape: Pick<LoadShape, 'command' | 'connections' | 'pipeline'>
  readonly batchCount: number
}

/** The loads take turns, so they never compete for the CPU. The last one is timed. */
interface Scenario {
  readonly name: string
  readonly loads: readonly Load[]
  readonly isRate?: true
}

interface Sample {
  /** Requests per second, or the median latency in milliseconds. */
  readonly value: number
  readonly localShare: number
}

/** With a round trip of 0, the nodes use the loopback interface. `scale` multiplies the duration. */
export function measureLeases(roundTripMs: number, scale: number): Promise<string> {
  if (roundTripMs === 0)
    return compare(MeshProcesses.start(DATA_NODES, SECRET, [], MALLOC_ENVIRONMENT), scale)
  return withNetwork(async (network) => {
    await network.delayPackets(new Array(DATA_NODES).fill(0), undefined, roundTripMs)
    const flags = [...OPEN_FLAGS, ...SECRET]
    return compare(
      MeshProcesses.start(DATA_NODES, flags, [], MALLOC_ENVIRONMENT, (at) => network.place(at)),
      scale,
    )
  })
}

async function compare(starting: Promise<MeshProcesses>, scale: number): Promise<string> {
  const mesh = await starting
  try {
    const nodes = await mesh.primaryAndReplicas()
    const scenarios = scenariosOf(nodes)
    const admin = await nodes[0].connect()
    for (let number = 0; number < KEY_COUNT; number++)
      admin.command('SET', keyOf(number), 'x'.repeat(VALUE_BYTES))
    await admin.take(KEY_COUNT)
    const runAll = async (setting: string): Promise<Sample[]> => {
      assert.equal((await admin.call('CONFIG', 'SET', 'replica-leases', setting)).value, 'OK')
      const samples: Sample[] = []
      for (const scenario of scenarios) samples.push(await measure(scenario, nodes.slice(1), scale))
      return samples
    }
    await measureAlternating(WARM_UP_ROUNDS, 'yes', 'no', runAll)
    const { ours, theirs } = await measureAlternating(ROUNDS, 'yes', 'no', runAll)
    admin.destroy()
    const rows = scenarios.map((scenario, at) =>
      rowOf(
        scenario,
        ours.map((round) => round[at]!),
        theirs.map((round) => round[at]!),
      ),
    )
    return formatTable(['Load', 'With leases', 'Without', 'Ratio', 'Reads served under a lease'], rows)
  } finally {
    await mesh.kill()
  }
}

function scenariosOf([primary, replica, other]: [MeshMember, MeshMember, MeshMember]): Scenario[] {
  const oneEach = (node: MeshMember, command: 'GET' | 'SET', connections: number): Load => ({
    node,
    shape: { command, connections, pipeline: 1 },
    batchCount: connections,
  })
  const readers = [replica, other].map((node) => oneEach(node, 'GET', READS_PER_WRITE))
  const pipelines: Load = {
    node: replica,
    shape: { command: 'GET', connections: 50, pipeline: 16 },
    batchCount: 500,
  }
  return [
    { name: '`GET` at a replica, one client, p50', loads: [oneEach(replica, 'GET', 1)] },
    { name: '`GET` at a replica, 50 clients, pipeline 16', loads: [pipelines], isRate: true },
    { name: '`SET` at the primary, p50', loads: [...readers, oneEach(primary, 'SET', 1)] },
    { name: '`SET` at a replica, p50', loads: [...readers, oneEach(replica, 'SET', 1)] },
  ]
}

async function measure(
  { isRate, loads }: Scenario,
  replicas: readonly MeshMember[],
  scale: number,
): Promise<Sample> {
  const opened = await Promise.all(loads.map((load) => openLanes(lanesTo(load))))
  const repeatFor = async (durationMs: number): Promise<number[]> => {
    const stepsMs: number[] = []
    for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
      let seconds = 0
      for (const [at, { run }] of opened.entries()) seconds = (await run(loads[at]!.batchCount)).seconds
      stepsMs.push(1000 * seconds)
    }
    return stepsMs
  }
  await repeatFor(LEAD_IN_MS)
  const localBefore = await leaseReadsOf(replicas)
  const stepsMs = await repeatFor(TIMED_MS * scale)
  const localCount = (await leaseReadsOf(replicas)) - localBefore
  for (const { close } of opened) close()
  const readsPerStep = loads
    .filter(({ shape }) => shape.command === 'GET')
    .reduce((sum, { batchCount, shape }) => sum + batchCount * shape.pipeline, 0)
  return {
    value: isRate ? (1000 * readsPerStep) / median(stepsMs) : median(stepsMs),
    localShare: localCount / (readsPerStep * stepsMs.length),
  }
}

function lanesTo({ node: { host, port }, shape }: Load): Lane[] {
  const lanes = lanesOf([port], [], {
    ...shape,
    routing: 'any',
    keyCount: KEY_COUNT,
    valueBytes: VALUE_BYTES,
  })
  return lanes.map((lane) => ({ ...lane, host }))
}

async function leaseReadsOf(replicas: readonly MeshMember[]): Promise<number> {
  let count = 0
  for (const replica of replicas) {
    const socket = await replica.connect()
    count += Number(parseStats(await socket.call('MESH', 'INFO')).get('mesh_lease_reads'))
    socket.destroy()
  }
  return count
}

function rowOf(
  { isRate, name }: Scenario,
  leased: readonly Sample[],
  forwarded: readonly Sample[],
): TableRow {
  assert.equal(median(forwarded.map(({ localShare }) => localShare)), 0, 'the leases were not turned off')
  const [withLeases, without] = [leased, forwarded].map((samples) =>
    median(samples.map(({ value }) => value)),
  )
  const show = isRate ? (rate: number) => `${format(rate)}/s` : formatMs
  return [
    name,
    show(withLeases!),
    show(without!),
    formatRatio(withLeases! / without!),
    formatPercent(median(leased.map(({ localShare }) => localShare))),
  ]
}
