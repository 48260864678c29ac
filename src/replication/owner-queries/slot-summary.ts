/**
 * The per-slot summary that owners compare before comparing keys. Equal summaries imply the same entries at the same
 * versions, and the same tombstones. They are sent by digest-query-codec.ts.
 *
 *   i32 low | i32 high | u32 removals | u32 expiries      (16 f64 flush marks precede a frame's first summary)
 *
 * FLUSHDB records its version (the flush mark) instead of leaving tombstones, so the marks are sent too, and tombstones
 * below a mark are excluded. Tombstones of expired keys matter only for copies that are still recovering, because the
 * others create their own. Owners purge tombstones at different times, so summaries can differ even when nothing was
 * missed, at the cost of exchanging a version list.
 */
import type { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import type { Keyspace } from '../../store/keyspace.ts'

/** The replying node is an owner of the slot. */
export const OWNED = 1
/** The replying node has a complete copy: it has recovered the slot and lost nothing since. */
export const COMPLETE = 2
/** The replying node still needs replies from past owners, or did when it lost the slot. */
export const AWAITS_PAST_OWNERS = 32
/** The replying node has voted for the requester as primary, and now refuses writes with a lower term. */
export const GRANTED = 4
/** The slot has no entries or tombstones, even for expired keys, so its summary is omitted. */
export const EMPTY = 8
/** The replying node is a former owner. With COMPLETE, it still has the full copy from when it lost the slot. */
export const HELD = 16

const NO_MARKS = new Float64Array(DATABASE_COUNT)

export class SlotSummary {
  low = 0
  high = 0
  removals = 0
  /** Checksum of the tombstones of expired keys. A new copy needs them too, or an older value could be resurrected. */
  expiries = 0

  /** Loads the summary of a local slot. */
  measure(space: Keyspace, slot: number): void {
    this.low = space.digest.sums[slot << 1]!
    this.high = space.digest.sums[(slot << 1) + 1]!
    this.removals = space.tombstones?.sums[slot] ?? 0
    this.expiries = space.tombstones?.expirySums[slot] ?? 0
  }

  /** No entry, and no removal that an owner might have missed. */
  get hasNoEntriesOrRemovals(): boolean {
    return this.low === 0 && this.high === 0 && this.removals === 0
  }

  /** No entry, and no tombstone of any kind. */
  get isEmpty(): boolean {
    return this.hasNoEntriesOrRemovals && this.expiries === 0
  }

  isEqual(other: SlotSummary): boolean {
    return this.low === other.low && this.high === other.high && this.removals === other.removals
  }

  write(out: ByteWriter): void {
    out.u32(this.low)
    out.u32(this.high)
    out.u32(this.removals)
    out.u32(this.expiries)
  }

  read(input: ByteReader): void {
    this.low = input.u32() | 0
    this.high = input.u32() | 0
    this.removals = input.u32()
    this.expiries = input.u32()
  }
}

export function writeFlushMarks(space: Keyspace, out: ByteWriter): void {
  const marks = space.tombstones?.flushVersion ?? NO_MARKS
  for (const mark of marks) out.f64(mark)
}

/** Reads another owner's flush marks and applies any missed flushes. Returns false if a mark is invalid. */
export function applyFlushMarks(
  input: ByteReader,
  space: Keyspace,
  flush: (database: number, version: number) => boolean,
): boolean {
  let isValid = true
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const mark = input.f64()
    const own = space.tombstones?.flushVersion[database] ?? Number.POSITIVE_INFINITY
    if (!Number.isSafeInteger(mark) || (mark > own && !flush(database, mark))) isValid = false
  }
  return isValid && !input.isBroken
}
