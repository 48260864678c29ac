/**
 * Measures the CPU time of the busiest node of a sharded mesh, and projects the capacity with one core per node.
 */
import { STABLE_FLAGS } from '../../../support/mesh-processes.ts'
import { type LoadShape, lanesOf, slotMapOf } from '../lanes.ts'
import { formatRatio, formatTable } from '../latency/results.ts'
import { KEY_SPACE, loadKeys } from '../load.ts'
import { median } from '../measures.ts'
import { format } from '../report.ts'
import { OUR_PROGRAM, startShardedMesh } from '../sides.ts'
import { type Schedule, sampleFor, VALUE_BYTES } from './timed-load.ts'

const NODE_COUNTS = [3, 5, 9] as const
const CONNECTIONS_PER_NODE = 16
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
  'Nodes',
  'CPU time of the busiest node per request (measured)',
  'Requests per second (projection)',
  'Relative to 3 nodes',
]

export async function measureScaling(schedule: Schedule): Promise<string> {
  const meshes: { count: number; costsUs: number[] }[] = []
  for (const count of NODE_COUNTS) meshes.push({ count, costsUs: await measureMesh(count, schedule) })
  const rows = SHAPES.flatMap(({ command, pipeline }, at) =>
    meshes.map(({ costsUs, count }) => [
      `${command}, pipeline ${pipeline}`,
      String(count),
      `${format(costsUs[at]!)} µs`,
      format(Number((1e6 / costsUs[at]!).toPrecision(2))),
      formatRatio(meshes[0]!.costsUs[at]! / costsUs[at]!),
    ]),
  )
  return formatTable(HEADER, rows)
}

/** Returns the median cost of each shape, in microseconds. */
async function measureMesh(count: number, { rounds, seconds, warmUps }: Schedule): Promise<number[]> {
  const side = await startShardedMesh(STABLE_FLAGS, [], OUR_PROGRAM, count)
  await loadKeys(side.ports[0]!, KEY_SPACE, VALUE_BYTES)
  const map = await slotMapOf(side.ports[0]!)
  const loads = SHAPES.map((shape) => ({
    pipeline: shape.pipeline,
    groups: side.ports.map((port) => lanesOf([port], map, shape)),
    costsUs: [] as number[],
  }))
  // The nodes share this machine, so a larger mesh needs longer to give each node the same work and JIT warm-up.
  const sampleSeconds = (seconds * count) / NODE_COUNTS[0]
  for (let round = -warmUps; round < rounds; round++) {
    for (const { costsUs, groups, pipeline } of loads) {
      const { busiestUs } = await sampleFor(sampleSeconds, side, groups, pipeline)
      if (round >= 0) costsUs.push(busiestUs)
    }
  }
  await side.kill()
  return loads.map(({ costsUs }) => median(costsUs))
}
