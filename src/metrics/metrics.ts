/**
 * Serves Prometheus scrapes. prom-client renders the exposition format and is loaded on the first scrape, so nodes that
 * are never scraped do not pay for it.
 */
import type { Metric as Registered } from 'prom-client'
import type { CommandTable } from '../commands/command-table.ts'
import { memoryFigures } from '../commands/server/memory-figures.ts'
import type { NodeState } from '../session/node-state.ts'
import { meshMetrics } from './mesh-metrics.ts'
import { METRIC_PREFIX, type Metric, type Scene } from './metric.ts'
import { diskMetrics, nodeMetrics } from './node-metrics.ts'

export interface Exposition {
  readonly contentType: string
  readonly text: string
}

export async function scrape(node: NodeState, table: CommandTable): Promise<Exposition> {
  const { Registry } = await import('prom-client')
  const collection = new Registry()
  const scene: Scene = { node, table, memory: memoryFigures(node), mesh: node.mesh.figures() }
  const rows = [...nodeMetrics, ...(node.disk ? diskMetrics : []), ...(node.mesh.isOn ? meshMetrics : [])]
  for (const row of rows) collection.registerMetric(registered(row, scene))
  return { contentType: collection.contentType, text: await collection.metrics() }
}

/**
 * Builds a registry metric from the node's own counters. Using prom-client's counters would add overhead to every
 * command.
 */
function registered(row: Metric, scene: Scene): Registered {
  const name = `${METRIC_PREFIX}${row.name}`
  const values = row.read(scene).map(({ labels, suffix, value }) => {
    return { value, labels: labels ?? {}, metricName: `${name}${suffix ?? ''}` }
  })
  const metric = { name, help: row.help, type: row.kind, aggregator: 'sum', values }
  return { ...metric, get: () => Promise.resolve(metric) } as unknown as Registered
}
