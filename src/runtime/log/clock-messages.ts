/**
 * The threshold and wording of clock skew warnings, shared by the log and the health checks.
 */
import { formatDuration } from './operator-log.ts'

/** Keys and locks expire by their primary's clock, so after a failover they expire early or late by the skew. */
export const SKEW_MS_MAX = 1000
export const CLOCK_ADVICE = 'Run NTP on all machines: keys expire by the clock of their primary.'

export function skewText(skewMs: number): string {
  return `is ${formatDuration(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} the other nodes`
}
