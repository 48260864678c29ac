/**
 * Serves Prometheus scrapes. prom-client is loaded on the first scrape, so nodes that are never scraped do not pay for it.
 */
import type { CommandTable } from '../commands/command-table.ts'
import { memoryStats } from '../commands/server/memory-stats.ts'
import type { NodeState } from '../session/node-state.ts'
import { meshMetrics } from './mesh-metrics.ts'
import type { ScrapeContext } from './metric.ts'
import { diskMetrics, nodeMetrics } from './node-metrics.ts'

export interface Exposition {
  readonly contentType: string
  readonly text: string
}

export async function scrape(node: NodeState, table: CommandTable): Promise<Exposition> {
  const { createRegistry } = await import('./collectors.ts')
  const context: ScrapeContext = { node, table, memory: memoryStats(node), mesh: node.mesh.stats() }
  const definitions = [
    ...nodeMetrics,
    ...(node.disk ? diskMetrics : []),
    ...(node.mesh.isOn ? meshMetrics : []),
  ]
  const registry = createRegistry(definitions, context)
  return { contentType: registry.contentType, text: await registry.metrics() }
}
