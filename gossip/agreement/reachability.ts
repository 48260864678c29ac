/**
 * Operations on the reachability table, which records the members each observer cannot reach.
 *
 * Each observer owns one row and increments its version on every change, so the newer row replaces the older one
 * entirely. Reachable members are not stored. An empty row is stored as a single self-referencing record, which keeps
 * the version so that an older row cannot come back. Rows are sorted by observer and records by subject, so equal
 * tables are equal arrays.
 */
import type { ReachabilityRecord, ReachabilityStatus } from './mesh-state.ts'

export type Records = readonly ReachabilityRecord[]

const NO_RECORDS: Records = []

/** Terminated is final, so it wins over unreachable; unreachable wins over reachable. */
const WEIGHTS: Readonly<Record<ReachabilityStatus, number>> = { reachable: 0, unreachable: 1, terminated: 2 }

function worseStatus(a: ReachabilityStatus, b: ReachabilityStatus): ReachabilityStatus {
  return WEIGHTS[a] >= WEIGHTS[b] ? a : b
}

/** The start index of the observer's row, or its insertion point. */
function rowStart(records: Records, observerId: string): number {
  let low = 0
  let high = records.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (records[middle]!.observerId < observerId) low = middle + 1
    else high = middle
  }
  return low
}

/** The first index after the row that starts at `start`. */
export function rowEnd(records: Records, start: number): number {
  const observerId = records[start]?.observerId
  let end = start
  while (end < records.length && records[end]!.observerId === observerId) end++
  return end
}

/** The observer's records; empty if it has none. */
export function rowOf(records: Records, observerId: string): Records {
  const start = rowStart(records, observerId)
  if (records[start]?.observerId !== observerId) return NO_RECORDS
  return records.slice(start, rowEnd(records, start))
}

/** The version of the observer's row; 0 if it has none. */
export function rowVersion(records: Records, observerId: string): number {
  const first = records[rowStart(records, observerId)]
  return first?.observerId === observerId ? first.version : 0
}

/**
 * Builds a row in canonical form: sorted, without reachable subjects, and with a version-only record if otherwise
 * empty.
 */
export function makeRow(
  observerId: string,
  version: number,
  statuses: ReadonlyMap<string, ReachabilityStatus>,
): Records {
  const row: ReachabilityRecord[] = []
  for (const subjectId of [...statuses.keys()].sort()) {
    const status = statuses.get(subjectId)!
    if (status !== 'reachable') row.push({ observerId, subjectId, status, version })
  }
  if (row.length === 0) row.push({ observerId, subjectId: observerId, status: 'reachable', version })
  return row
}

/** The table with the row of one observer replaced. */
export function withRow(records: Records, observerId: string, row: Records): Records {
  const start = rowStart(records, observerId)
  const end = records[start]?.observerId === observerId ? rowEnd(records, start) : start
  return [...records.slice(0, start), ...row, ...records.slice(end)]
}

/** All members that are not reachable according to the accepted observers. */
export function unreachableSubjects(
  records: Records,
  isAccepted: (record: ReachabilityRecord) => boolean = () => true,
): ReadonlyMap<string, ReachabilityStatus> {
  const subjects = new Map<string, ReachabilityStatus>()
  for (const entry of records) {
    if (entry.status === 'reachable' || !isAccepted(entry)) continue
    subjects.set(entry.subjectId, worseStatus(subjects.get(entry.subjectId) ?? 'reachable', entry.status))
  }
  return subjects
}

export function observersOf(records: Records, subjectId: string): readonly string[] {
  return records
    .filter((entry) => entry.subjectId === subjectId && entry.status !== 'reachable')
    .map((entry) => entry.observerId)
}

export function isAllReachable(records: Records): boolean {
  return records.every((entry) => entry.status === 'reachable')
}

/** Filters a row by subject. Returns the same row if nothing is dropped. */
export function keepSubjects(row: Records, isKept: (subjectId: string) => boolean): Records {
  if (row.every((entry) => isKept(entry.subjectId))) return row
  const first = row[0]!
  const kept = new Map(
    row.filter((entry) => isKept(entry.subjectId)).map((entry) => [entry.subjectId, entry.status]),
  )
  return makeRow(first.observerId, first.version, kept)
}

/** Returns the newer of an observer's two rows. Differing rows with the same version are merged. */
export function newerRow(a: Records, b: Records): Records {
  const difference = a[0]!.version - b[0]!.version
  if (difference !== 0) return difference > 0 ? a : b
  if (isSameRow(a, b)) return a
  const statuses = new Map(a.map((entry) => [entry.subjectId, entry.status]))
  for (const { subjectId, status } of b) {
    statuses.set(subjectId, worseStatus(statuses.get(subjectId) ?? 'reachable', status))
  }
  return makeRow(a[0]!.observerId, a[0]!.version, statuses)
}

export function isSameRow(a: Records, b: Records): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  return a.every((entry, at) => {
    const other = b[at]!
    return (
      entry.subjectId === other.subjectId && entry.status === other.status && entry.version === other.version
    )
  })
}
