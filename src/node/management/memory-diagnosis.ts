/**
 * What `hypercache doctor` reports about the memory budget of each node.
 */

import type { NodeState } from '../../redis/session/node-state.ts'
import { containerTooSmall, formatMegabytes } from '../../runtime/log/memory-messages.ts'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { count, listOf, object, text, type ValueOf } from './schema.ts'

export const MEMORY_REPORT = object({
  budgetBytes: count('0: no limit.'),
  shortfallBytes: count('By how much the container is too small for maxmemory.'),
  consumers: listOf(object({ name: text(), bytes: count() }), 'The largest first.'),
  waitingClients: count(),
  evictedClients: count(),
})

type MemoryReport = ValueOf<typeof MEMORY_REPORT>

interface ExaminedNode {
  readonly name: string
  readonly facts: { readonly memory: MemoryReport }
}

const LISTED_BYTES_MIN = 2 ** 20
const CLIENTS_ADVICE = 'Find the largest clients with CLIENT LIST (tot-mem), or add memory.'

export function memoryReportOf({ config, connectionStats, memory }: NodeState): MemoryReport {
  return {
    budgetBytes: memory.isLimited ? Math.floor(memory.totalBytes) : 0,
    shortfallBytes: Math.ceil(config.memoryShortfallBytes),
    consumers: memory
      .usage()
      .map(([name, bytes]) => ({ name, bytes }))
      .sort((a, b) => b.bytes - a.bytes),
    waitingClients: memory.clients.waitingCount,
    evictedClients: connectionStats.evictedClients,
  }
}

export function* memoryProblems(
  nodes: readonly ExaminedNode[],
): Iterable<readonly ['warning', string, string]> {
  for (const node of nodes) {
    const { budgetBytes, evictedClients, shortfallBytes, waitingClients } = node.facts.memory
    if (shortfallBytes > 0) {
      const warning = containerTooSmall(node.name, shortfallBytes)
      yield ['warning', warning.text, warning.advice]
    }
    if (waitingClients > 0)
      yield [
        'warning',
        `${usageText(node)} It is delaying ${pluralize(waitingClients, 'client')}.`,
        CLIENTS_ADVICE,
      ]
    else if (budgetBytes > 0 && usedBytesOf(node) > budgetBytes)
      yield ['warning', usageText(node), 'Add memory, or lower maxmemory.']
    if (evictedClients > 0)
      yield [
        'warning',
        `${node.name} has disconnected ${pluralize(evictedClients, 'client')} to free memory.`,
        CLIENTS_ADVICE,
      ]
  }
}

/** Describes the node that uses the largest part of its budget. */
export function memorySummary(nodes: readonly ExaminedNode[]): string {
  const summary = "No node is full, and the limits match each node's share of the keys."
  const fractionOf = (node: ExaminedNode): number => usedBytesOf(node) / node.facts.memory.budgetBytes
  const limited = nodes.filter(({ facts }) => facts.memory.budgetBytes > 0)
  const [fullest] = limited.sort((a, b) => fractionOf(b) - fractionOf(a))
  return fullest === undefined ? summary : `${summary} ${usageText(fullest)}`
}

function usedBytesOf({ facts }: ExaminedNode): number {
  return facts.memory.consumers.reduce((sum, { bytes }) => sum + bytes, 0)
}

function usageText(node: ExaminedNode): string {
  const { budgetBytes, consumers } = node.facts.memory
  const largest = consumers
    .filter(({ bytes }) => bytes >= LISTED_BYTES_MIN)
    .map(({ bytes, name }) => `${name} ${formatMegabytes(bytes)}`)
  const details = largest.length === 0 ? '' : ` (${largest.join(', ')})`
  return `${node.name} uses ${formatMegabytes(usedBytesOf(node))} of its memory budget of ${formatMegabytes(budgetBytes)}${details}.`
}
