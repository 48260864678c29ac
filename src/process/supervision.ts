/**
 * The pure logic that `hypercache mesh` and `hypercache edge --workers` share: the arguments of a child process, its share of
 * the memory, and what to do when it exits. supervisor.ts runs the processes.
 */
import { containerNotice, maxmemoryWithin, memoryShortfall } from '../config/container-memory.ts'
import { findSpelling } from '../config/directives.ts'
import type { Config } from '../config/index.ts'
import { formatMemory, parseMemory } from '../config/memory-units.ts'

/** The message that a node sends to its parent process, over their IPC channel, when it is ready. */
export const READY = 'ready'
/** The message that asks a node to shut down together with its siblings. On Windows, any signal would kill it at once. */
export const STOP = 'stop'

/** Exponential backoff for restarting a child that keeps exiting. */
const RESTART_MS = 500
const RESTART_MS_MAX = 30_000
/** A run of at least this length resets the backoff. */
const STABLE_UPTIME_MS = 60_000

/** `previousMs` is the delay before the run that has just ended, or 0 if that was the first. */
export function restartDelayMs(previousMs: number, uptimeMs: number): number {
  if (uptimeMs >= STABLE_UPTIME_MS) return RESTART_MS
  return Math.min(Math.max(2 * previousMs, RESTART_MS), RESTART_MS_MAX)
}

/** The exit codes of a node that could not open its ports or files, or has an invalid configuration. */
export function isStartupFailure(code: number | null): code is 1 | 2 {
  return code === 1 || code === 2
}

/** Values by flag name. Undefined removes the flag. */
export type Flags = Readonly<Record<string, string | undefined>>

/** Replaces or adds these flags, keeping all other arguments including a leading file name. */
export function withFlags(argv: readonly string[], flags: Flags): string[] {
  const result: string[] = []
  let isKept = true
  for (const arg of argv) {
    if (arg.startsWith('--')) {
      const name = arg.slice(2).split('=')[0]!.toLowerCase()
      isKept = !Object.hasOwn(flags, findSpelling(name)?.name ?? name)
    }
    if (isKept) result.push(arg)
  }
  for (const [name, value] of Object.entries(flags)) if (value !== undefined) result.push(`--${name}`, value)
  return result
}

/** What the supervisor knows about its surroundings. */
export interface Machine {
  /** True if the children's output ends up on a terminal, even though each writes to a pipe. */
  readonly isTerminal: boolean
  readonly memoryBytes: number
}

export function logFlags(config: Config, { isTerminal }: Machine): Flags {
  return isTerminal && config.text('log-format') === 'auto' ? { 'log-format': 'pretty' } : {}
}

export interface MemoryShare {
  readonly flags: Flags
  /** For the operator. */
  readonly notice: string | undefined
}

/**
 * Divides `totalBytes`, or else the memory of the container or machine, among `count` children. Each of them sees all of that
 * memory, and would take it for its own. An explicit `maxmemory` is per node, as it is for CONFIG SET.
 */
export function shareMemory(
  config: Config,
  machine: Machine,
  count: number,
  totalBytes?: number,
): MemoryShare {
  const limitBytes = totalBytes ?? config.containerBytes ?? machine.memoryBytes
  const share = maxmemoryWithin(limitBytes, count)
  const capAt = (cap: string): Flags =>
    config.source('memory-cap') === 'default' ? { 'memory-cap': cap } : {}
  if (['default', 'container'].includes(config.source('maxmemory'))) {
    const limitName = totalBytes
      ? '--total-memory'
      : config.containerBytes
        ? undefined
        : 'the memory of the machine'
    return {
      flags: { maxmemory: share, ...capAt(share) },
      notice: containerNotice(limitBytes, count, limitName),
    }
  }
  const givenBytes = config.number('maxmemory')
  if (givenBytes === 0) return { flags: {}, notice: undefined }
  const given = formatMemory(BigInt(givenBytes))
  return {
    flags: capAt(givenBytes > parseMemory(share)! ? given : share),
    notice:
      memoryShortfall(limitBytes / count, givenBytes) > 0
        ? `maxmemory ${given} applies to each of ${count} processes, which can exceed the available memory: use at most ${share}`
        : undefined,
  }
}
