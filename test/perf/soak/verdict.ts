/*
 * The conditions that a soak test must meet, each with the figures that it is based on.
 */
import type { CounterReport } from './counter-bounds.ts'
import type { StreamCounts } from './load.ts'
import { growthOf, type Thirds } from './thirds.ts'

const RESIDENT_GROWTH_MAX = 0.1
/** Wider, because the heap is small, and also depends on whether the node is a primary. */
const HEAP_GROWTH_MAX = 0.25
/** In a shorter run, the middle third is still part of the warm-up, and the thirds have different faults. */
const GROWTH_MINUTES_MIN = 30
/** Faults keep some requests from being acknowledged. Below this share, the mesh was not tested under the intended load. */
const ACKNOWLEDGED_SHARE_MIN = 0.8

export interface Recovery {
  /** From the return of the victim until all nodes were ready, and until repair traffic had ended. */
  readonly readyMs: number
  readonly repairMs: number
}

export interface SoakResult {
  readonly minutes: number
  readonly limitBytes: number
  /** The kernel's high-water mark of each node, across its restarts. */
  readonly peakBytes: Readonly<Record<string, number>>
  /** The highest resident memory of any node. */
  readonly resident: Thirds
  /** The smallest heap of the node that is never restarted, which approximates what garbage collection cannot free. */
  readonly heap: Thirds
  readonly streams: readonly StreamCounts[]
  readonly errorCounts: Readonly<Record<string, number>>
  readonly evictedKeys: number
  readonly expiredKeys: number
  readonly smallKeys: CounterReport
  readonly hashFields: CounterReport
  /** By kind and role, such as `kill primary`. */
  readonly faultCounts: Readonly<Record<string, number>>
  readonly recoveries: readonly Recovery[]
  /** Repair traffic ended after every fault, and did not resume after the last one. */
  readonly hasRepairEnded: boolean
  readonly cleanComparisons: number
  readonly dirtyComparisons: number
  readonly leftovers: readonly string[]
  /** Crashes, internal errors, and steps of the test that failed or timed out. */
  readonly problems: readonly string[]
}

export interface Check {
  readonly condition: string
  readonly status: 'pass' | 'FAIL' | 'skip'
  readonly figures: string
}

export function checksOf(result: SoakResult): Check[] {
  const { errorCounts, heap, leftovers, minutes, problems, resident } = result
  const oomCount = errorCounts.OOM ?? 0
  return [
    limitCheck(result),
    check('No write gets -OOM', oomCount === 0, `${oomCount} did; all errors: ${formatCounts(errorCounts)}`),
    counterCheck('No acknowledged write to a counter is lost or duplicated', result.smallKeys),
    counterCheck('No acknowledged write to the large hash is lost or duplicated', result.hashFields),
    repairCheck(result),
    growthCheck('Peak memory', resident, RESIDENT_GROWTH_MAX, minutes),
    growthCheck('The retained heap', heap, HEAP_GROWTH_MAX, minutes),
    check(
      'Queues drain and handles are closed',
      leftovers.length === 0,
      leftovers.join('; ') || 'all of them',
    ),
    loadCheck(result),
    check(
      'No node crashes, and every step completes',
      problems.length === 0,
      problems.join('\n') || 'no problems',
    ),
  ]
}

export function hasPassed(checks: readonly Check[]): boolean {
  return checks.every(({ status }) => status !== 'FAIL')
}

export function formatVerdict(checks: readonly Check[]): string {
  const lines = checks.map(({ condition, figures, status }) => `${status}  ${condition}: ${figures}`)
  return [...lines, hasPassed(checks) ? 'The soak test passed.' : 'The soak test FAILED.'].join('\n')
}

export function formatCounts(counts: Readonly<Record<string, number>>): string {
  const entries = Object.entries(counts).map(([name, count]) => `${count} ${name}`)
  return entries.join(', ') || 'none'
}

export function formatMegabytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MB`
}

export function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(0)} s`
}

function formatPercent(share: number): string {
  return `${(share * 100).toFixed(1)} %`
}

function check(condition: string, holds: boolean, figures: string): Check {
  return { condition, status: holds ? 'pass' : 'FAIL', figures }
}

function limitCheck({ limitBytes, peakBytes }: SoakResult): Check {
  const peaks = Object.entries(peakBytes)
  // A peak of 0 means that the memory could not be read, as on a system without /proc.
  const holds = peaks.length > 0 && peaks.every(([, bytes]) => bytes > 0 && bytes <= limitBytes)
  const figures = peaks.map(([name, bytes]) => `${name} ${formatMegabytes(bytes)}`).join(', ')
  return check(`No node exceeds ${formatMegabytes(limitBytes)}`, holds, figures)
}

function counterCheck(condition: string, report: CounterReport): Check {
  const { acknowledgedCount, count, examples, excessCount, lostCount, unreadCount } = report
  const figures = [
    `${acknowledgedCount} acknowledged, ${lostCount} lost, ${excessCount} in excess`,
    `${count - unreadCount} of ${count} read at the end`,
    ...examples,
  ]
  return check(condition, lostCount === 0 && excessCount === 0 && unreadCount === 0, figures.join('; '))
}

function repairCheck({ cleanComparisons, dirtyComparisons, hasRepairEnded, recoveries }: SoakResult): Check {
  const longest = (name: keyof Recovery): string =>
    formatSeconds(Math.max(0, ...recoveries.map((recovery) => recovery[name])))
  const figures = [
    ...(hasRepairEnded ? [] : ['its end was not seen']),
    `in ${recoveries.length} recoveries, ready within ${longest('readyMs')} and repaired within ${longest('repairMs')}`,
    `anti-entropy found equal copies ${cleanComparisons} times and different ones ${dirtyComparisons} times`,
  ]
  // Only a bug makes copies differ outside of a sync, and anti-entropy would repair that unnoticed.
  const holds = hasRepairEnded && cleanComparisons > 0 && dirtyComparisons === 0
  return check('Repair traffic ends, and the copies are equal', holds, figures.join('; '))
}

function growthCheck(subject: string, thirds: Thirds, growthMax: number, minutes: number): Check {
  const condition = `${subject} grows by at most ${growthMax * 100} % from the middle third to the last`
  const growth = growthOf(thirds)
  const figures = `${formatMegabytes(thirds.middleBytes)} to ${formatMegabytes(thirds.lastBytes)} (${formatPercent(growth)})`
  if (minutes >= GROWTH_MINUTES_MIN) return check(condition, growth <= growthMax, figures)
  return { condition, status: 'skip', figures: `${figures}; requires ${GROWTH_MINUTES_MIN} minutes` }
}

/** Without load, evictions and faults, the other conditions would hold trivially. */
function loadCheck({ evictedKeys, expiredKeys, faultCounts, streams }: SoakResult): Check {
  const shares = streams.map(({ acknowledgedCount, dueCount }) => acknowledgedCount / dueCount)
  const isLoaded = shares.every((share) => share >= ACKNOWLEDGED_SHARE_MIN)
  const holds = isLoaded && evictedKeys > 0 && expiredKeys > 0 && Object.keys(faultCounts).length > 0
  const acknowledged = streams.map(
    ({ dueCount, name }, i) => `${formatPercent(shares[i]!)} of ${dueCount} ${name}`,
  )
  const figures = [
    `acknowledged ${acknowledged.join(', ')}`,
    `${evictedKeys} keys evicted, ${expiredKeys} expired`,
    `faults: ${formatCounts(faultCounts)}`,
  ]
  return check('The mesh serves the load, evicts and expires under faults', holds, figures.join('; '))
}
