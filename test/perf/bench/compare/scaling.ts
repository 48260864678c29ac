/**
 * Projects how the capacity of a sharded mesh, and of Valkey Cluster, grows from three nodes to more.
 *
 * Many processes on a few cores need more CPU time per request than three, whatever they do, because they compete for caches and
 * get smaller batches. One cluster is therefore compared with a *control*: independent clusters of three, with as many processes
 * and keys in total. They suffer the same effects, and scale linearly by construction.
 */
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { eventually } from '../../../support/eventually.ts'
import { parseStats } from '../../../support/mesh-processes.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { RespSocket } from '../../../support/resp-socket.ts'
import { keyOf, type LoadShape, lanesOf, randomKey, type SlotMap, slotMapOf } from '../lanes.ts'
import { formatRatio, formatTable } from '../latency/results.ts'
import { median } from '../measures.ts'
import { format } from '../report.ts'
import { COPIES, OUR_PROGRAM, type Side, startShardedMesh } from '../sides.ts'
import { type Schedule, sampleFor, VALUE_BYTES } from './timed-load.ts'
import { startValkeyCluster } from './valkey-cluster.ts'

export const SCALING_SIZES = [9, 24]
const CONNECTIONS_PER_NODE = 16
const KEYS_PER_NODE = 10_000
const MERGE_DEADLINE_MS = 180_000

type Workload = Pick<LoadShape, 'command' | 'pipeline'>

const WORKLOADS = (['SET', 'GET'] as const).flatMap((command) =>
  [1, 16].map((pipeline): Workload => ({ command, pipeline })),
)
const HEADER = [
  'Nodes',
  'Workload',
  'CPU time per request, control',
  'CPU time per request, one cluster',
  'Ratio',
  'Capacity relative to 3 nodes (projection)',
]

interface System {
  start(nodeCount: number): Promise<Side>
  /** Resolves when the primaries of the slots no longer change. */
  settle(cluster: Side): Promise<void>
  /** How much longer than scheduled a sample must be. */
  durationFactor(nodeCount: number): number
}

/** The clusters that together have all nodes of one side of the comparison. */
interface Deployment {
  readonly side: Side
  /** For each port, the slot map of its cluster. */
  readonly maps: ReadonlyMap<number, SlotMap>
  /** The number of keys in each cluster. */
  readonly keyCount: number
}

export async function measureMeshScaling(nodeCount: number, schedule: Schedule): Promise<string> {
  const mesh: System = {
    // Seeds that are starved of CPU time could otherwise bootstrap two meshes.
    start: (count) => startShardedMesh(['--bootstrap-expect', String(count)], [], OUR_PROGRAM, count),
    settle: awaitSteadyShards,
    // Each node needs the same amount of work to warm up its JIT compiler.
    durationFactor: (count) => count / COPIES,
  }
  return formatTable(HEADER, await compare(mesh, nodeCount, schedule))
}

export async function measureValkeyScaling(program: string, schedule: Schedule): Promise<string> {
  const valkey: System = {
    start: (count) => startValkeyCluster(program, count),
    settle: async () => {},
    durationFactor: () => 1,
  }
  const rows: string[][] = []
  for (const nodeCount of SCALING_SIZES) rows.push(...(await compare(valkey, nodeCount, schedule)))
  return formatTable(HEADER, rows)
}

async function compare(system: System, nodeCount: number, schedule: Schedule): Promise<string[][]> {
  const clusters: Side[] = []
  try {
    // The large cluster comes first, so that it settles while the others start.
    clusters.push(await system.start(nodeCount))
    for (let count = 0; count < nodeCount; count += COPIES) clusters.push(await system.start(COPIES))
    const deployments = [
      await deploy(system, clusters.slice(1), COPIES * KEYS_PER_NODE),
      await deploy(system, clusters.slice(0, 1), nodeCount * KEYS_PER_NODE),
    ]
    const seconds = schedule.seconds * system.durationFactor(nodeCount)
    const rows: string[][] = []
    for (const workload of WORKLOADS) {
      const costs = await measureCosts(deployments, nodeCount, workload, { ...schedule, seconds })
      const [controlUs, clusterUs] = costs as [number[], number[]]
      const ratio = median(clusterUs.map((cost, round) => cost / controlUs[round]!))
      rows.push([
        String(nodeCount),
        `${workload.command}, pipeline ${workload.pipeline}`,
        `${format(median(controlUs))} µs`,
        `${format(median(clusterUs))} µs`,
        formatRatio(ratio),
        formatRatio(nodeCount / COPIES / ratio),
      ])
      console.error(`after ${Math.round(process.uptime())} s: ${rows.at(-1)!.join(', ')}`)
    }
    return rows
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.kill()))
  }
}

/** Returns the CPU microseconds per request, by deployment and round. The deployments take turns. */
async function measureCosts(
  deployments: readonly Deployment[],
  nodeCount: number,
  workload: Workload,
  { rounds, seconds, warmUps }: Schedule,
): Promise<number[][]> {
  const costs = deployments.map((): number[] => [])
  const lanes = deployments.map(({ keyCount, maps }) => {
    // In Valkey Cluster, only a third of the nodes are primaries, and they get all connections.
    const connections = (CONNECTIONS_PER_NODE * nodeCount) / maps.size
    const shape = { ...workload, connections, keyCount, routing: 'direct', valueBytes: VALUE_BYTES } as const
    return Array.from(maps, ([port, map]) => lanesOf([port], map, shape))
  })
  for (let round = -warmUps; round < rounds; round++) {
    for (const [at, { side }] of deployments.entries()) {
      const { allUs } = await sampleFor(seconds, side, lanes[at]!, workload.pipeline)
      if (round >= 0) costs[at]!.push(allUs)
    }
  }
  return costs
}

async function deploy(system: System, clusters: readonly Side[], keyCount: number): Promise<Deployment> {
  const maps = new Map<number, SlotMap>()
  for (const cluster of clusters) {
    await system.settle(cluster)
    const map = await slotMapOf(cluster.ports[0]!)
    await writeKeys(map, keyCount)
    for (const port of cluster.ports) maps.set(port, map)
  }
  return { side: combine(clusters, maps), maps, keyCount }
}

/** Writes each key at its primary, because Valkey does not forward requests. */
async function writeKeys(map: SlotMap, keyCount: number): Promise<void> {
  const keysByPort = new Map(map.map((port): [number, Buffer[]] => [port, []]))
  for (let number = 0; number < keyCount; number++) {
    const key = keyOf(number)
    keysByPort.get(map[slotOf(key, 0, key.length)]!)!.push(key)
  }
  const value = 'x'.repeat(VALUE_BYTES)
  for (const [port, keys] of keysByPort) {
    const client = await RespSocket.connect(port)
    client.send(Buffer.concat(keys.map((key) => encodeRequest(['SET', key, value]))))
    const refusal = (await client.take(keys.length)).find(({ type }) => type !== 'status')
    client.destroy()
    if (refusal !== undefined) throw new Error(`port ${port} has refused a write: ${refusal.value}`)
  }
}

/** The joins leave more shards than nodes, which are moved to their primaries, and merged after a quiet minute. */
async function awaitSteadyShards({ ports }: Side): Promise<void> {
  const client = await RespSocket.connect(ports[0]!)
  const isSteady = async (): Promise<boolean> => {
    const shardCount = Number(parseStats(await client.call('MESH', 'INFO')).get('mesh_shards'))
    return shardCount <= ports.length && new Set(await slotMapOf(ports[0]!)).size === ports.length
  }
  await eventually('each node leads one shard', isSteady, MERGE_DEADLINE_MS).finally(() => client.destroy())
}

/**
 * Waits until the replicas have all writes of this primary. That counts toward a sample, so it costs each primary one request.
 * The `quiesce` of a mesh would forward writes between all pairs of nodes.
 */
async function awaitReplicas(port: number, map: SlotMap): Promise<void> {
  const client = await RespSocket.connect(port)
  await client.call('SET', randomKey(port, map, 'direct', KEYS_PER_NODE), 'x'.repeat(VALUE_BYTES))
  const { value } = await client.call('WAIT', String(COPIES - 1), '0')
  client.destroy()
  if (!(Number(value) >= COPIES - 1)) throw new Error(`WAIT at port ${port}: ${value}`)
}

function combine(sides: readonly Side[], maps: Deployment['maps']): Side {
  return {
    name: 'clusters',
    ports: sides.flatMap(({ ports }) => ports),
    get cpuSeconds() {
      return sides.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0)
    },
    get cpuSecondsByProcess() {
      return sides.flatMap(({ cpuSecondsByProcess }) => cpuSecondsByProcess)
    },
    get residentBytes() {
      return Math.max(...sides.map(({ residentBytes }) => residentBytes))
    },
    get writtenBytes() {
      return sides.reduce((sum, { writtenBytes }) => sum + writtenBytes, 0)
    },
    async quiesce() {
      await Promise.all(Array.from(maps, ([port, map]) => awaitReplicas(port, map)))
    },
    async kill() {
      await Promise.all(sides.map((side) => side.kill()))
    },
  }
}
