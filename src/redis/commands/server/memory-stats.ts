/**
 * Computes memory usage in one place so that INFO, MEMORY STATS and MEMORY DOCTOR agree. `usedBytes` is the value
 * compared with maxmemory; it covers the whole store and no other process memory.
 */

import { HEADER_BYTES } from '../../../store/entry.ts'
import { type HeldMemory, heldMemory } from '../../../store/memory/held-memory.ts'
import type { NodeState } from '../../session/node-state.ts'

/** Reading the memory of the process would take a third of INFO's time. Redis samples it too, every 100 ms. */
const PROCESS_AGE_MS_MAX = 10

export interface MemoryStats {
  readonly usedBytes: number
  readonly peakBytes: number
  /** Index and entry headers, excluding key and value bytes. */
  readonly overheadBytes: number
  readonly indexBytes: number
  readonly datasetBytes: number
  readonly clientBytes: number
  readonly keyCount: number
  readonly held: HeldMemory
  /** Resident memory of the whole process. */
  readonly residentBytes: number
  /** V8 heap and external memory. External memory counts the arenas at their maximum size. */
  readonly heapUsedBytes: number
  readonly heapTotalBytes: number
  readonly externalBytes: number
  readonly systemBytes: number
}

export function memoryStats(node: NodeState): MemoryStats {
  const { space, statistics } = node
  const usedBytes = space.usedBytes()
  statistics.notePeak(usedBytes)
  const host = node.ports.readProcess(PROCESS_AGE_MS_MAX)
  let keyCount = 0
  for (const count of space.keyCount) keyCount += count
  const indexBytes = space.index.arena.usedBytes
  const overheadBytes = Math.min(usedBytes, indexBytes + keyCount * HEADER_BYTES)
  return {
    usedBytes,
    peakBytes: statistics.peakUsedBytes,
    overheadBytes,
    indexBytes,
    datasetBytes: usedBytes - overheadBytes,
    clientBytes: node.memory.clients.usedBytes,
    keyCount,
    held: heldMemory(space),
    residentBytes: host.residentBytes,
    heapUsedBytes: host.heapUsedBytes,
    heapTotalBytes: host.heapTotalBytes,
    externalBytes: host.externalBytes,
    systemBytes: node.ports.host.totalSystemBytes,
  }
}

/** a / b, or 0 if b is 0. */
export function ratio(a: number, b: number): number {
  return b === 0 ? 0 : a / b
}

/** Formats a human-readable size as Redis does, e.g. `895.16K`. */
export function humanBytes(bytes: number): string {
  const units = ['K', 'M', 'G', 'T', 'P']
  if (bytes < 1024) return `${bytes}B`
  let size = bytes / 1024
  let unit = 0
  while (size >= 1024 && unit < units.length - 1) {
    size /= 1024
    unit++
  }
  return `${size.toFixed(2)}${units[unit]}`
}
