/**
 * Container memory [Rule]: finds the memory limit of this process's cgroup, and derives the default of maxmemory from it.
 * Without that default a node grows until the kernel kills it, and the other owners of its keys at the same moment. The limits
 * of replies, scripts and forwarded requests are shares of the same memory.
 */
import type { ReadFile } from './read-file.ts'

const MEBIBYTE = 1_048_576
/** What a node under full load takes besides its data: heap, buffers, free parts of segments. See test/bench/container-limit.ts. */
const PROCESS_BYTES = 256 * MEBIBYTE
/** When long values replace short ones, both take memory: long values lie outside the arena, which shrinks only later. */
const RESIDENT_PER_DATA_BYTE = 2
/** A container that is too small for full load can still hold some data. */
const DATA_SHARE_MIN = 1 / 16
/** Shares of less memory would refuse ordinary requests. */
const MEMORY_BYTES_MIN = 128 * MEBIBYTE

/** cgroup v2 and v1: the line in /proc/self/cgroup that has the path of the group, and where its limit is. */
const HIERARCHIES = [
  { line: /^0::(.*)$/m, mount: '/sys/fs/cgroup', file: 'memory.max' },
  { line: /^\d+:[^:]*\bmemory\b[^:]*:(.*)$/m, mount: '/sys/fs/cgroup/memory', file: 'memory.limit_in_bytes' },
] as const

/**
 * The lowest limit of the group and its ancestors; undefined if none is below the memory of the machine.
 * process.constrainedMemory() ignores ancestors, where a systemd slice, a pod or an ECS task has its limit.
 */
export function containerLimit(readFile: ReadFile, machineBytes: number): number | undefined {
  const read = (path: string): string => {
    try {
      return readFile(path)
    } catch {
      // Other systems have no cgroups, and a container sees only a part of the path.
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

/** maxmemory, as the directive is written, for each of the nodes that share the limit. */
export function maxmemoryWithin(limitBytes: number, nodeCount: number): string {
  const share = limitBytes / nodeCount
  const bytes = Math.max((share - PROCESS_BYTES) / RESIDENT_PER_DATA_BYTE, share * DATA_SHARE_MIN)
  return `${Math.ceil(bytes / MEBIBYTE)}mb`
}

/** The memory that a node may take: what `maxmemoryWithin` needs for this maxmemory, unless the container has less. */
export function nodeMemory(maxmemoryBytes: number, containerBytes = Number.POSITIVE_INFINITY): number {
  if (maxmemoryBytes === 0) return containerBytes
  return Math.min(containerBytes, PROCESS_BYTES + maxmemoryBytes * RESIDENT_PER_DATA_BYTE)
}

/** A limit that follows the memory of the node. `bytesMax`: the limit of a node with much memory, or with no limit. */
export function shareOf(memoryBytes: number, share: number, bytesMax: number): number {
  return Math.min(
    bytesMax,
    Math.floor((Math.max(memoryBytes, MEMORY_BYTES_MIN) * share) / MEBIBYTE) * MEBIBYTE,
  )
}

export function containerNotice(limitBytes: number, nodeCount: number): string {
  const each = nodeCount > 1 ? ` for each of ${nodeCount} nodes` : ''
  const limit = `the memory limit of the container is ${Math.round(limitBytes / MEBIBYTE)} MB`
  return `maxmemory is ${maxmemoryWithin(limitBytes, nodeCount)}${each}, because ${limit}`
}
