/**
 * Computes a consumer group's entries-read and lag by the rules of Redis 7.4. Both are derived from counters rather
 * than a scan, so they are unknown while there may be deleted entries ahead of the group.
 */
import { type ConsumerGroup, UNKNOWN_COUNT } from './consumer-group.ts'
import type { Stream } from './stream.ts'
import { StreamId } from './stream-id.ts'

const first = new StreamId()

/** Advances the group to `id`, which must be its next unread entry. */
export function advance(stream: Stream, group: ConsumerGroup, id: StreamId): void {
  if (isCounterValid(stream, group) && !isBeforeFirst(stream, group.lastId))
    group.entriesRead = Math.min(group.entriesRead + 1, Number.MAX_SAFE_INTEGER)
  else if (stream.entriesAdded > 0) group.entriesRead = addedUpTo(stream, id)
  group.lastId.copy(id)
}

/** Returns null if the lag is unknown. */
export function lagOf(stream: Stream, group: ConsumerGroup): number | null {
  if (stream.length === 0) return 0
  if (isBeforeFirst(stream, group.lastId) && !hasGaps(stream)) return stream.length
  const read = isCounterValid(stream, group) ? group.entriesRead : addedUpTo(stream, group.lastId)
  return read === UNKNOWN_COUNT ? null : stream.entriesAdded - read
}

function isCounterValid({ maxDeletedId }: Stream, { entriesRead, lastId }: ConsumerGroup): boolean {
  return entriesRead !== UNKNOWN_COUNT && (maxDeletedId.isZero || maxDeletedId.compare(lastId) < 0)
}

function isBeforeFirst(stream: Stream, id: StreamId): boolean {
  return id.compare(stream.readFirstId(first)) < 0
}

function hasGaps(stream: Stream): boolean {
  return !isBeforeFirst(stream, stream.maxDeletedId)
}

/** The number of entries ever added up to this id. It is known only at both ends of a non-empty stream. */
function addedUpTo(stream: Stream, id: StreamId): number {
  const toLast = id.compare(stream.lastId)
  if (toLast > 0 || id.compare(stream.maxDeletedId) < 0) return UNKNOWN_COUNT
  if (toLast === 0) return stream.entriesAdded
  const toFirst = id.compare(stream.readFirstId(first))
  if (toFirst > 0 || hasGaps(stream)) return UNKNOWN_COUNT
  return stream.entriesAdded - stream.length + (toFirst === 0 ? 1 : 0)
}
