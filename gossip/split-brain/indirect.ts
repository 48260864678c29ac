/**
 * Detects indirectly connected members, which some members cannot reach but others can.
 *
 * Each record says that one member (the observer) cannot reach another (the subject). In a clean partition or a crash,
 * the observers are on one side and the unreachable members on the other. A member is indirectly connected if it is
 * both an observer and a subject, or if it is reported unreachable but has seen the current version. Such members make
 * counting two sides unreliable, so they are downed first and the decision for the others ignores their records. See
 * Pekko's DowningStrategy.indirectlyConnected.
 */
import { isDownable, type Partition } from './partition.ts'

/** Observers that are themselves reported as unreachable: members that cannot reach each other. */
function inCycles(partition: Partition): ReadonlySet<string> {
  const observers = new Set<string>()
  for (const record of partition.records) observers.add(record.observerId)
  const both = new Set<string>()
  for (const record of partition.records) {
    if (observers.has(record.subjectId)) both.add(record.subjectId)
  }
  return both
}

/**
 * Returns the observer and subject of each record whose subject has seen this version, and so is reachable by some
 * member.
 */
function withSeenSubject(partition: Partition): ReadonlySet<string> {
  const seenIds = new Set<string>()
  for (const record of partition.records) {
    if (!partition.seen.has(record.subjectId)) continue
    seenIds.add(record.observerId)
    seenIds.add(record.subjectId)
  }
  return seenIds
}

export function indirectlyConnected(partition: Partition): ReadonlySet<string> {
  if (partition.records.length === 0) return EMPTY_SET
  const all = new Set(inCycles(partition))
  for (const id of withSeenSubject(partition)) all.add(id)
  return all
}

export function hasIndirectlyConnected(partition: Partition): boolean {
  return indirectlyConnected(partition).size > 0
}

/** True if some unreachable member is not indirectly connected. */
export function hasCleanPartition(partition: Partition): boolean {
  const indirect = indirectlyConnected(partition)
  for (const id of partition.unreachable) if (!indirect.has(id)) return true
  return false
}

/** Returns the partition without the records between indirectly connected members. */
export function withoutIndirectRecords(partition: Partition): Partition {
  const cycles = inCycles(partition)
  const seenIds = withSeenSubject(partition)
  const downable = new Set<string>()
  for (const member of partition.members) if (isDownable(member)) downable.add(member.id)
  const records = partition.records.filter(
    ({ observerId, subjectId }) =>
      downable.has(observerId) &&
      downable.has(subjectId) &&
      !(cycles.has(observerId) && cycles.has(subjectId)) &&
      !(seenIds.has(observerId) && seenIds.has(subjectId)),
  )
  const unreachable = new Set(records.map((record) => record.subjectId))
  return { ...partition, records, unreachable }
}

const EMPTY_SET: ReadonlySet<string> = new Set()
