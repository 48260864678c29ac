/**
 * Suggests sharding when it would help: standbys idle while the primary is short of memory or CPU time. It is never
 * suggested otherwise, because it can break applications.
 */
import { SHARDING_ADVICE } from '../../runtime/log/placement-messages.ts'
import type { Overview } from './reports.ts'

const FULL_PERCENT = 90
const BUSY_PERCENT = 80

export function shardingSuggestion({
  nodes,
  placement,
}: Pick<Overview, 'nodes' | 'placement'>): string | undefined {
  const stats = nodes.find(({ name }) => name === placement.primary)?.stats
  if (!stats || placement.mode !== 'single-primary' || placement.standbys.length === 0) return undefined
  const memoryPercent = stats.maxBytes === 0 ? 0 : Math.round((100 * stats.usedBytes) / stats.maxBytes)
  if (memoryPercent >= FULL_PERCENT)
    return `The primary uses ${memoryPercent} % of its maxmemory. ${SHARDING_ADVICE}`
  if (stats.cpuPercent >= BUSY_PERCENT)
    return `The primary uses ${stats.cpuPercent} % of a core. ${SHARDING_ADVICE}`
  return undefined
}
