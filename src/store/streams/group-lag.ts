/**
 * Computes a consumer group's entries-read and lag by the rules of Redis 7.0. Both are derived from counters rather
 * than a scan, so they are unknown while there may be deleted entries ahead of the group.
 */
import { type ConsumerGroup, UNKNOWN_COUNT } from './consumer-group.ts'
import type { Stream } from './stream.ts'
import { StreamId } from './stream-id.ts'

const first = new StreamId()

/** Advances the group to `id`, which must be its next unread entry. */
export function advance(stream: Stream, group: ConsumerGroup, id: StreamId): void {
  if (canCountFrom(stream, group, id))
    group.entriesRead = Math.min(group.entriesRead + 1, Number.MAX_SAFE_INTEGER)
  else if (stream.entriesAdded > 0) group.entriesRead = addedUpTo(stream, id)
  group.lastId.copy(id)
}

/** Returns null if the lag is unknown. */
export function lagOf(stream: Stream, group: ConsumerGroup): number | null {
  if (stream.entriesAdded === 0) return 0
  const read = canCountFrom(stream, group, group.lastId) ? group.entriesRead : addedUpTo(stream, group.lastId)
  return read === UNKNOWN_COUNT ? null : stream.entriesAdded - read
}

function canCountFrom(stream: Stream, group: ConsumerGroup, id: StreamId): boolean {
  return group.entriesRead !== UNKNOWN_COUNT && (stream.maxDeletedId.compare(id) < 0 || !hasGaps(stream))
}

function hasGaps(stream: Stream): boolean {
  return stream.length > 0 && stream.maxDeletedId.compare(stream.readFirstId(first)) >= 0
}

/** The number of entries ever added up to this id. It is known only at both ends of the stream. */
function addedUpTo(stream: Stream, id: StreamId): number {
  const toLast = id.compare(stream.lastId)
  if (toLast > 0) return UNKNOWN_COUNT
  if (toLast === 0 || stream.length === 0) return stream.entriesAdded
  const toFirst = id.compare(stream.readFirstId(first))
  if (toFirst > 0 || hasGaps(stream)) return UNKNOWN_COUNT
  return stream.entriesAdded - stream.length + (toFirst === 0 ? 1 : 0)
}
