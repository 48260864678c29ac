/**
 * The interface for operator-facing log messages, and formatters for node lists, durations and counts. Each message is
 * self-contained; `event` is its machine-readable type.
 */
import type { LogFields } from './log.ts'

export type MessageLevel = 'verbose' | 'notice' | 'warning'

export interface OperatorLog {
  report(level: MessageLevel, event: string, message: string, fields?: LogFields): void
}

/** Longer lists are abbreviated, so messages stay short in a mesh of hundreds of nodes. */
const NAMES_MAX = 4

/** `a`, `a and b`, `a, b and c`. A long list shows the first three names and a count of the rest. */
export function formatList(names: readonly string[]): string {
  if (names.length === 0) return 'nobody'
  if (names.length === 1) return names[0]!
  const isLong = names.length > NAMES_MAX
  const shown = isLong ? names.slice(0, NAMES_MAX - 1) : names.slice(0, -1)
  const last = isLong ? `${names.length - shown.length} more nodes` : names.at(-1)!
  return `${shown.join(', ')} and ${last}`
}

/** `0.8 s`, `12 s`, `3 min`, `2 h`. */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, ms) / 1000
  if (seconds < 10) return `${seconds.toFixed(1)} s`
  if (seconds < 120) return `${Math.round(seconds)} s`
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`
  return `${Math.round(seconds / 3600)} h`
}

/** `1 key`, `212 keys`. */
export function pluralize(count: number, noun: string, plural = `${noun}s`): string {
  return `${count} ${count === 1 ? noun : plural}`
}
