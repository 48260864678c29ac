/**
 * Slot summary [Rule]: what owners compare of their slots before they compare keys. Equal summaries mean the same
 * entries with the same last writes, and the same tombstones. digest-query-codec.ts sends them.
 *
 *   i32 low | i32 high | u32 removals | u32 expiries; before the first summary of a frame 16 f64 flush marks
 *
 * Tombstones below a flush mark do not count: the mark covers them. Those of expired keys count only for an incomplete copy:
 * each complete one makes its own. Owners purge tombstones at different times, so summaries may differ although no owner
 * missed anything; that costs a list of versions. A flush leaves a mark instead of tombstones, so marks are sent along.
 */
import type { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import type { Keyspace } from '../../store/keyspace.ts'

/** The replying node is an owner of the slot. */
export const OWNED = 1
/** The replying node has a complete copy of the slot. */
export const COMPLETE = 2
/** Former owners must still reply to the replying node, or had to when it lost the slot. */
export const NEEDS_PAST = 32
/** The claim is granted: from now on the replying node takes effects under no lower term than the requester's. */
export const GRANTED = 4
/** The slot is empty, without even tombstones of expired keys: the summary is left out. */
export const EMPTY = 8
/** The replying node owned the slot before and still has it; with COMPLETE: as it was then, nothing missing. */
export const HELD = 16

const NO_MARKS = new Float64Array(DATABASE_COUNT)

export class SlotSummary {
  low = 0
  high = 0
  removals = 0
  /** The tombstones of expired keys: a new copy needs them too, or an older value could come back. */
  expiries = 0

  /** Summarises this node's own slot. */
  measure(space: Keyspace, slot: number): void {
    this.low = space.digest.sums[slot << 1]!
    this.high = space.digest.sums[(slot << 1) + 1]!
    this.removals = space.tombstones?.sums[slot] ?? 0
    this.expiries = space.tombstones?.expirySums[slot] ?? 0
  }

  /** No entry, and no removal that an owner might have missed. */
  get isNothing(): boolean {
    return this.low === 0 && this.high === 0 && this.removals === 0
  }

  /** No entry, and no tombstone of any kind. */
  get isEmpty(): boolean {
    return this.isNothing && this.expiries === 0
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

export function writeMarks(space: Keyspace, out: ByteWriter): void {
  const marks = space.tombstones?.flushVersion ?? NO_MARKS
  for (const mark of marks) out.f64(mark)
}

/** Applies flushes that another owner knows of; false: a flush mark is impossible. */
export function takeMarks(
  input: ByteReader,
  space: Keyspace,
  flush: (database: number, version: number) => boolean,
): boolean {
  let isSound = true
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const mark = input.f64()
    const own = space.tombstones?.flushVersion[database] ?? Number.POSITIVE_INFINITY
    if (!Number.isSafeInteger(mark) || (mark > own && !flush(database, mark))) isSound = false
  }
  return isSound && !input.isBroken
}
