/**
 * Reads the process's cgroup memory limit and derives the default maxmemory from it. Without that default, a node would
 * grow until it is OOM-killed, at about the same time as the other owners of its keys. The limits for replies, scripts
 * and forwarded requests are fractions of the same memory.
 */
import type { ReadFile } from './read-file.ts'

const MEBIBYTE = 1_048_576
/**
 * Non-data memory of a fully loaded node: heap, buffers and unused parts of segments. See
 * test/perf/bench/container-limit.ts.
 */
const PROCESS_BYTES = 256 * MEBIBYTE
/**
 * When long values replace short ones, both temporarily occupy memory: long values are stored outside the arena, which
 * only shrinks later.
 */
const RESIDENT_PER_DATA_BYTE = 2
/** Minimum fraction for data, so that a container too small for full load is still usable. */
const DATA_SHARE_MIN = 1 / 16
/** Limits derived from less memory than this would reject ordinary requests. */
const MEMORY_BYTES_MIN = 128 * MEBIBYTE
/** Node.js itself, the V8 heap and garbage that has not been collected yet. */
const RUNTIME_BYTES = 128 * MEBIBYTE
const BUDGET_BYTES_MIN = 64 * MEBIBYTE
/** Above this share of its memory limit, a process reclaims memory even if that slows it down. */
export const NEAR_LIMIT_SHARE = 3 / 4

/** For cgroup v2 and v1: the /proc/self/cgroup line that holds the group's path, and the location of its limit file. */
const HIERARCHIES = [
  { line: /^0::(.*)$/m, mount: '/sys/fs/cgroup', file: 'memory.max' },
  { line: /^\d+:[^:]*\bmemory\b[^:]*:(.*)$/m, mount: '/sys/fs/cgroup/memory', file: 'memory.limit_in_bytes' },
] as const

/**
 * Returns the lowest limit of the cgroup and its ancestors, or undefined if none is below the machine's memory.
 * process.constrainedMemory() ignores ancestors, which is where a systemd slice, pod or ECS task sets its limit.
 */
export function containerLimit(readFile: ReadFile, machineBytes: number): number | undefined {
  const read = (path: string): string => {
    try {
      return readFile(path)
    } catch {
      // Non-Linux systems have no cgroups, and a container sees only part of the hierarchy.
      return ''
    }
  }
  const groups = read('/proc/self/cgroup')
  let lowest = machineBytes
  for (const { line, mount, file } of HIERARCHIES) {
    const names = line.exec(groups)?.[1]?.split('/').filter(Boolean)
    if (names === undefined) continue
    for (let depth = 0; depth <= names.length; depth++) {
      const bytes = Number(read([mount, ...names.slice(0, depth), file].join('/')))
      if (bytes > 0 && bytes < lowest) lowest = bytes
    }
  }
  return lowest < machineBytes ? lowest : undefined
}

/** Returns the per-node maxmemory, in directive syntax, when `nodeCount` nodes share the limit. */
export function maxmemoryWithin(limitBytes: number, nodeCount: number): string {
  const share = limitBytes / nodeCount
  const bytes = Math.max((share - PROCESS_BYTES) / RESIDENT_PER_DATA_BYTE, share * DATA_SHARE_MIN)
  return `${Math.ceil(bytes / MEBIBYTE)}mb`
}

/** Returns a node's memory limit: the inverse of `maxmemoryWithin`, capped at the container limit. */
export function nodeMemory(maxmemoryBytes: number, containerBytes = Number.POSITIVE_INFINITY): number {
  if (maxmemoryBytes === 0) return containerBytes
  return Math.min(containerBytes, PROCESS_BYTES + maxmemoryBytes * RESIDENT_PER_DATA_BYTE)
}

/** Returns the part of a node's memory that is left for buffers, queues and tables (session/memory-budget.ts). */
export function budgetWithin(memoryBytes: number, dataBytes: number): number {
  return Math.max(memoryBytes - dataBytes - RUNTIME_BYTES, BUDGET_BYTES_MIN)
}

/** Returns how much more memory a node needs to stay within its limit under load, or 0. */
export function memoryShortfall(memoryBytes: number, dataBytes: number): number {
  return Math.max(0, dataBytes + PROCESS_BYTES - memoryBytes)
}

/** Returns a fraction of the node's memory, rounded down to whole MiB and capped at `bytesMax`. */
export function shareOf(memoryBytes: number, share: number, bytesMax: number): number {
  return Math.min(
    bytesMax,
    Math.floor((Math.max(memoryBytes, MEMORY_BYTES_MIN) * share) / MEBIBYTE) * MEBIBYTE,
  )
}

export function containerNotice(
  limitBytes: number,
  nodeCount: number,
  limitName = 'the memory limit of the container',
): string {
  const each = nodeCount > 1 ? ` for each of ${nodeCount} nodes` : ''
  const limit = `${limitName} is ${Math.round(limitBytes / MEBIBYTE)} MB`
  // Each node sees only the whole container, so it cannot warn about this itself.
  const isCrowded =
    nodeCount > 1 && memoryShortfall(limitBytes / nodeCount, (limitBytes / nodeCount) * DATA_SHARE_MIN) > 0
  const warning = isCrowded ? '. Under load, the nodes can exceed it: raise it, or start fewer nodes' : ''
  return `maxmemory is ${maxmemoryWithin(limitBytes, nodeCount)}${each}, because ${limit}${warning}`
}
