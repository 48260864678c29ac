/**
 * Serves Prometheus scrapes. prom-client is loaded on the first scrape, so nodes that are never scraped do not pay for it.
 */
import type { CommandTable } from '../../redis/commands/command-table.ts'
import { memoryStats } from '../../redis/commands/server/memory-stats.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { meshMetrics } from './mesh-metrics.ts'
import type { Metric, MetricDescription, Sample, ScrapeContext, WorkerSamples } from './metric.ts'
import { diskMetrics, nodeMetrics } from './node-metrics.ts'

export interface Exposition {
  readonly contentType: string
  readonly text: string
}

export const WORKER_UP: MetricDescription = {
  name: 'worker_up',
  kind: 'gauge',
  help: '1 if this worker of an edge node has reported its metrics for this scrape, and 0 if it is down or frozen. Only with several `workers`.',
}

export async function scrape(node: NodeState, table: CommandTable): Promise<Exposition> {
  const samples = collectSamples(node, table)
  return expose(metricsOf(node), (name) => samples[name]!)
}

export function collectSamples(node: NodeState, table: CommandTable): WorkerSamples {
  const context: ScrapeContext = { node, table, memory: memoryStats(node), mesh: node.mesh.stats() }
  return Object.fromEntries(metricsOf(node).map(({ name, read }) => [name, read(context)]))
}

/**
 * Labels each sample with its worker. Sums would be wrong for many gauges, and `rate()` would misread the drop of a summed
 * counter when one worker restarts.
 */
export function scrapeWorkers(workers: readonly (WorkerSamples | null)[]): Promise<Exposition> {
  const descriptions = [WORKER_UP, ...nodeMetrics, ...meshMetrics].map((description) => ({
    ...description,
    labelNames: [...(description.labelNames ?? []), 'worker'],
  }))
  const samplesOf = (name: string, samples: WorkerSamples | null): readonly Sample[] =>
    name === WORKER_UP.name ? [{ value: Number(samples !== null) }] : (samples?.[name] ?? [])
  return expose(descriptions, (name) =>
    workers.flatMap((samples, index) =>
      samplesOf(name, samples).map((sample) => ({
        ...sample,
        labels: { ...sample.labels, worker: `${index + 1}` },
      })),
    ),
  )
}

function metricsOf(node: NodeState): Metric[] {
  return [...nodeMetrics, ...(node.disk ? diskMetrics : []), ...(node.mesh.isOn ? meshMetrics : [])]
}

async function expose(
  descriptions: readonly MetricDescription[],
  samplesOf: (name: string) => readonly Sample[],
): Promise<Exposition> {
  const { createRegistry } = await import('./collectors.ts')
  const registry = createRegistry(descriptions, samplesOf)
  return { contentType: registry.contentType, text: await registry.metrics() }
}
