/**
 * Projects how the capacity of a sharded mesh grows from three nodes to nine.
 *
 * Nine processes on a few cores need more CPU time per request than three, whatever they do, because they compete for caches and
 * get smaller batches. The mesh of nine is therefore compared with three independent meshes of three, which suffer the same effects
 * and have three times the capacity of one by construction.
 */
import { eventually } from '../../../support/eventually.ts'
import { parseStats } from '../../../support/mesh-processes.ts'
import { RespSocket } from '../../../support/resp-socket.ts'
import { type LoadShape, lanesOf, type SlotMap, slotMapOf } from '../lanes.ts'
import { formatRatio, formatTable } from '../latency/results.ts'
import { KEY_SPACE, loadKeys } from '../load.ts'
import { median } from '../measures.ts'
import { format } from '../report.ts'
import { OUR_PROGRAM, type Side, startShardedMesh } from '../sides.ts'
import { type Schedule, sampleFor, VALUE_BYTES } from './timed-load.ts'

const [SMALL, LARGE] = [3, 9]
const CONNECTIONS_PER_NODE = 16
const MERGE_DEADLINE_MS = 180_000
const SHAPES = (['GET', 'SET'] as const).flatMap((command) =>
  [1, 16].map(
    (pipeline): LoadShape => ({
      command,
      pipeline,
      connections: CONNECTIONS_PER_NODE,
      routing: 'direct',
      valueBytes: VALUE_BYTES,
    }),
  ),
)
const HEADER = [
  'Workload',
  'CPU time per request, three meshes of 3',
  'CPU time per request, one mesh of 9',
  'Capacity of 9 nodes relative to 3 (projection)',
]

/** Nine nodes, in one mesh or several. */
interface Deployment {
  readonly side: Side
  /** For each port, the slot map of its mesh. */
  readonly maps: ReadonlyMap<number, SlotMap>
}

export async function measureScaling(schedule: Schedule): Promise<string> {
  const deployments = [await deploy(LARGE / SMALL, SMALL), await deploy(1, LARGE)]
  try {
    const rows: string[][] = []
    for (const shape of SHAPES) {
      const [controlUs, meshUs] = (await measureCosts(deployments, shape, schedule)) as [number[], number[]]
      const growth = median(controlUs.map((cost, round) => ((LARGE / SMALL) * cost) / meshUs[round]!))
      rows.push([
        `${shape.command}, pipeline ${shape.pipeline}`,
        `${format(median(controlUs))} µs`,
        `${format(median(meshUs))} µs`,
        formatRatio(growth),
      ])
    }
    return formatTable(HEADER, rows)
  } finally {
    await Promise.all(deployments.map(({ side }) => side.kill()))
  }
}

/** Returns the CPU microseconds per request, by deployment and round. The deployments take turns. */
async function measureCosts(
  deployments: readonly Deployment[],
  shape: LoadShape,
  { rounds, seconds, warmUps }: Schedule,
): Promise<number[][]> {
  const costs = deployments.map((): number[] => [])
  const lanes = deployments.map(({ maps }) => Array.from(maps, ([port, map]) => lanesOf([port], map, shape)))
  for (let round = -warmUps; round < rounds; round++) {
    for (const [at, { side }] of deployments.entries()) {
      // Nine nodes need three times as long for the same work and JIT warm-up each.
      const { allUs } = await sampleFor((seconds * LARGE) / SMALL, side, lanes[at]!, shape.pipeline)
      if (round >= 0) costs[at]!.push(allUs)
    }
  }
  return costs
}

async function deploy(meshCount: number, nodeCount: number): Promise<Deployment> {
  const meshes: Side[] = []
  const maps = new Map<number, SlotMap>()
  while (meshes.length < meshCount) {
    const mesh = await startShardedMesh([], [], OUR_PROGRAM, nodeCount)
    meshes.push(mesh)
    await loadKeys(mesh.ports[0]!, KEY_SPACE, VALUE_BYTES)
    await awaitSteadyShards(mesh)
    const map = await slotMapOf(mesh.ports[0]!)
    for (const port of mesh.ports) maps.set(port, map)
  }
  return { side: combine(meshes), maps }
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

function combine(sides: readonly Side[]): Side {
  return {
    name: 'meshes',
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
      await Promise.all(sides.map((side) => side.quiesce()))
    },
    async kill() {
      await Promise.all(sides.map((side) => side.kill()))
    },
  }
}
