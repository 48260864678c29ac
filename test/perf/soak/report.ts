/*
 * The soak test's report, its pass criteria and a one-line summary. The report contains all the data that the result is
 * based on.
 */
import type { Placement } from '../../support/mesh-processes.ts'
import type { Phase } from './phases.ts'
import { type LimitUsage, MEMORY_KINDS, type MemoryKind } from './samples.ts'
import type { SendCounts } from './workload.ts'

const RESIDENT_GROWTH_MAX = 0.1
/** A shorter run is all warm-up and says nothing about memory growth. */
const GROWTH_MINUTES_MIN = 15
/**
 * Faults keep some requests from being sent. Below this fraction of the planned requests, the target load was not
 * reached.
 */
const SENT_SHARE_MIN = 0.8

export interface SoakReport {
  readonly minutes: number
  readonly placement: Placement
  readonly seed: number
  readonly faults: Readonly<Record<string, number>>
  /** Number of planned requests. `sending` breaks it down into sent and unsent. */
  readonly wanted: number
  readonly sending: SendCounts
  /** Sent requests by result: completed, refused, or unknown outcome (`open`). */
  readonly done: number
  readonly refused: number
  readonly open: number
  readonly wantedPerSecond: number
  readonly donePerSecond: number
  /** Fraction of requests that were refused or had an unknown outcome. */
  readonly failedShare: number
  /** Request counts per phase. */
  readonly phases: Readonly<Record<string, Phase>>
  /** The errors that clients got, with their counts. */
  readonly failures: Readonly<Record<string, number>>
  /** Errors during the final read of all keys, when the mesh should be healthy. */
  readonly failuresAtTheEnd: Readonly<Record<string, number>>
  /** CPU time of the clients, as a fraction of one core. */
  readonly clientCpuShare: number
  readonly lost: number
  readonly resurrected: number
  readonly unread: number
  /** Relative growth of each kind of memory from minute 10 to the end, measured after garbage collection. */
  readonly growth: Readonly<Record<MemoryKind, number>>
  readonly residentMegabytesMax: number
  /** Post-GC memory of each process, minute by minute. */
  readonly megabytes: Readonly<Record<MemoryKind, Readonly<Record<string, readonly number[]>>>>
  /** Peak usage of each limited resource. */
  readonly limits: Readonly<Record<string, LimitUsage>>
  readonly largest: Readonly<Record<string, number>>
  /** Queues that had not drained to their initial length by the end, as `node name before after`. */
  readonly leftOver: readonly string[]
  readonly violations: readonly string[]
}

export function hasPassed(report: SoakReport): boolean {
  const isLoaded = report.sending.sent >= report.wanted * SENT_SHARE_MIN
  const isBounded = Object.values(report.limits).every(({ max, used }) => used < max)
  const isSteady = report.minutes < GROWTH_MINUTES_MIN || report.growth.resident <= RESIDENT_GROWTH_MAX
  const isCorrect = report.violations.length === 0 && report.unread === 0
  return isCorrect && report.leftOver.length === 0 && isLoaded && isBounded && isSteady
}

export function formatReport(report: SoakReport): string {
  const { sending } = report
  const phases = Object.entries(report.phases).map(([name, { stats, seconds }]) => {
    return `${name} ${(stats.done! / seconds).toFixed(0)} (${seconds.toFixed(0)} s)`
  })
  const queues = Object.entries(report.largest).map(([name, value]) => `${name} ${value}`)
  const growths = MEMORY_KINDS.map(
    (memoryKind) => `${memoryKind} ${(report.growth[memoryKind] * 100).toFixed(1)} %`,
  )
  const limits = Object.entries(report.limits)
    .filter(({ 1: { used, exceeded } }) => used > 0 || exceeded > 0)
    .map(
      ([name, { max, used, exceeded }]) =>
        `${name} ${used} of ${max}${exceeded > 0 ? `, ${exceeded} turned away` : ''}`,
    )
  const faults = Object.entries(report.faults).map(([kind, count]) => `${count} ${kind}`)
  return [
    hasPassed(report) ? 'holds' : 'FAILS',
    `${report.minutes} min, placement ${report.placement}, seed ${report.seed}: ${report.wanted} operations wanted (${report.wantedPerSecond.toFixed(0)}/s)`,
    `${report.done} done (${report.donePerSecond.toFixed(0)}/s), ${report.refused} refused, ${report.open} unknown: ${(report.failedShare * 100).toFixed(3)} % failed`,
    `unsent ${sending.unsentNoLine} without a connection, ${sending.unsentNoKey} without a key, ${sending.unsentLate} too late (clients took ${(report.clientCpuShare * 100).toFixed(0)} % of a core)`,
    `done/s ${phases.join(', ')}`,
    `errors: ${countsOf(report.failures)}; at the end: ${countsOf(report.failuresAtTheEnd)}`,
    `lost ${report.lost}, resurrected ${report.resurrected}, unread ${report.unread}`,
    `RSS at most ${report.residentMegabytesMax.toFixed(0)} MB`,
    `faults: ${faults.join(', ')}`,
    `growth: ${growths.join(', ')}`,
    `largest: ${queues.join(', ')}`,
    `limits: ${limits.join(', ')}`,
    `left over: ${report.leftOver.join(', ') || 'nothing'}`,
  ].join('; ')
}

function countsOf(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([text, count]) => `${count} x ${text}`)
    .join(', ')
}
