/**
 * Wire format of tails. A mark gives a tail's version range and commit point. A snapshot adds its entries.
 *
 *   mark       u16 slot | u32 term | f64 committed | f64 previous | f64 last
 *   snapshot   u8 SNAPSHOT | mark | u32 length | full entries (entry-transfer.ts)
 *
 * The top bit of the slot is set if all slots share one tail. A mark whose bit does not match the local mode predates a
 * placement switch and is treated as malformed. No encoded entry starts with the SNAPSHOT byte, so snapshots can
 * precede the other entries in a frame.
 */
import { ByteReader, type ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export const SNAPSHOT = 0x80
const SHARED_TAIL_FLAG = 0x8000

interface Scopes {
  readonly isSinglePrimary: boolean
}

export interface Mark {
  /** The tail's slot, or any slot if all share one tail. */
  readonly slot: number
  readonly term: number
  committed: number
  /** The mark covers the writes with versions in (`previous`, `last`]. */
  readonly previous: number
  readonly last: number
}

export interface Snapshot extends Mark {
  readonly entries: Buffer
}

export function writeMark(
  { committed, last, previous, slot, term }: Mark,
  scopes: Scopes,
  out: ByteWriter,
): void {
  out.u16(scopes.isSinglePrimary ? slot | SHARED_TAIL_FLAG : slot)
  out.u32(term)
  out.f64(committed)
  out.f64(previous)
  out.f64(last)
}

function readMark(input: ByteReader, scopes: Scopes): Mark {
  const mark = {
    slot: input.u16() ^ (scopes.isSinglePrimary ? SHARED_TAIL_FLAG : 0),
    term: input.u32(),
    committed: input.f64(),
    previous: input.f64(),
    last: input.f64(),
  }
  const hasValidVersions =
    Number.isSafeInteger(mark.committed) &&
    Number.isSafeInteger(mark.previous) &&
    Number.isSafeInteger(mark.last)
  if (mark.slot >= SLOT_COUNT || !hasValidVersions) input.isBroken = true
  return mark
}

/** Returns undefined if the input is malformed. */
export function readMarks(bytes: Buffer, scopes: Scopes, start = 0, end = bytes.length): Mark[] | undefined {
  const input = new ByteReader(bytes, start, end)
  const marks: Mark[] = []
  while (!input.isAtEnd && marks.length <= SLOT_COUNT) marks.push(readMark(input, scopes))
  return input.isBroken || marks.length > SLOT_COUNT ? undefined : marks
}

/** Writes the snapshot header. The caller appends the entries, then passes the result to `out.endSized`. */
export function beginSnapshot(mark: Mark, scopes: Scopes, out: ByteWriter): number {
  out.u8(SNAPSHOT)
  writeMark(mark, scopes, out)
  return out.beginSized()
}

/** Returns the snapshots at the start of a frame and the remaining bytes, or undefined if a snapshot is malformed. */
export function readSnapshots(
  bytes: Buffer,
  scopes: Scopes,
): { snapshots: Snapshot[]; rest: Buffer } | undefined {
  const input = new ByteReader(bytes, 0, bytes.length)
  const snapshots: Snapshot[] = []
  while (bytes[input.position] === SNAPSHOT) {
    input.skip(1)
    const mark = readMark(input, scopes)
    input.sized()
    if (input.isBroken || snapshots.length === 2 * SLOT_COUNT) return undefined
    snapshots.push({ ...mark, entries: bytes.subarray(input.start, input.stop) })
  }
  return { snapshots, rest: bytes.subarray(input.position) }
}
