/**
 * Serves Prometheus scrapes. prom-client renders the exposition format and is loaded on the first scrape, so nodes that
 * are never scraped do not pay for it.
 */
import type { Metric as Registered } from 'prom-client'
import type { CommandTable } from '../commands/command-table.ts'
import { memoryStats } from '../commands/server/memory-stats.ts'
import type { NodeState } from '../session/node-state.ts'
import { meshMetrics } from './mesh-metrics.ts'
import { METRIC_PREFIX, type Metric, type ScrapeContext } from './metric.ts'
import { diskMetrics, nodeMetrics } from './node-metrics.ts'

export interface Exposition {
  readonly contentType: string
  readonly text: string
}

export async function scrape(node: NodeState, table: CommandTable): Promise<Exposition> {
  const { Registry } = await import('prom-client')
  const registry = new Registry()
  const context: ScrapeContext = { node, table, memory: memoryStats(node), mesh: node.mesh.stats() }
  const definitions = [
    ...nodeMetrics,
    ...(node.disk ? diskMetrics : []),
    ...(node.mesh.isOn ? meshMetrics : []),
  ]
  for (const definition of definitions) registry.registerMetric(toRegistryMetric(definition, context))
  return { contentType: registry.contentType, text: await registry.metrics() }
}

/**
 * Builds a registry metric from the node's own counters. Using prom-client's counters would add overhead to every
 * command.
 */
function toRegistryMetric(definition: Metric, context: ScrapeContext): Registered {
  const name = `${METRIC_PREFIX}${definition.name}`
  const values = definition.read(context).map(({ labels, suffix, value }) => {
    return { value, labels: labels ?? {}, metricName: `${name}${suffix ?? ''}` }
  })
  const metric = { name, help: definition.help, type: definition.kind, aggregator: 'sum', values }
  return { ...metric, get: () => Promise.resolve(metric) } as unknown as Registered
}
