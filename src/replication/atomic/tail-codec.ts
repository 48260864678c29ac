/**
 * Tail codec [Rule]: what nodes tell each other about uncommitted tails (tails.ts), as bytes.
 *
 *   mark       u16 slot | u32 term | f64 committed | f64 previous | f64 last
 *   snapshot   u8 SNAPSHOT | mark | u32 length | whole entries (entry-transfer.ts)
 *
 * No effect begins with the byte SNAPSHOT, so snapshots can stand before the other entries of a frame.
 */
import { ByteReader, type ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export const SNAPSHOT = 0x80

export interface Mark {
  /** A slot in the scope of the tail. */
  readonly slot: number
  readonly term: number
  committed: number
  /** The writes that come with the mark are those after the version `previous`, up to `last`. */
  readonly previous: number
  readonly last: number
}

export interface Snapshot extends Mark {
  readonly entries: Buffer
}

export function writeMark({ committed, last, previous, slot, term }: Mark, out: ByteWriter): void {
  out.u16(slot)
  out.u32(term)
  out.f64(committed)
  out.f64(previous)
  out.f64(last)
}

function readMark(input: ByteReader): Mark {
  const mark = {
    slot: input.u16(),
    term: input.u32(),
    committed: input.f64(),
    previous: input.f64(),
    last: input.f64(),
  }
  const areVersions =
    Number.isSafeInteger(mark.committed) &&
    Number.isSafeInteger(mark.previous) &&
    Number.isSafeInteger(mark.last)
  if (mark.slot >= SLOT_COUNT || !areVersions) input.isBroken = true
  return mark
}

/** Undefined: the bytes are malformed. */
export function readMarks(bytes: Buffer): Mark[] | undefined {
  const input = new ByteReader(bytes, 0, bytes.length)
  const marks: Mark[] = []
  while (!input.isAtEnd && marks.length <= SLOT_COUNT) marks.push(readMark(input))
  return input.isBroken || marks.length > SLOT_COUNT ? undefined : marks
}

/** The entries follow; then pass the result to `out.endSized`. */
export function beginSnapshot(mark: Mark, out: ByteWriter): number {
  out.u8(SNAPSHOT)
  writeMark(mark, out)
  return out.beginSized()
}

/** The snapshots at the start of a frame, and the bytes after them. Undefined: they are malformed. */
export function readSnapshots(bytes: Buffer): { snapshots: Snapshot[]; rest: Buffer } | undefined {
  const input = new ByteReader(bytes, 0, bytes.length)
  const snapshots: Snapshot[] = []
  while (bytes[input.position] === SNAPSHOT) {
    input.skip(1)
    const mark = readMark(input)
    input.sized()
    if (input.isBroken || snapshots.length === 2 * SLOT_COUNT) return undefined
    snapshots.push({ ...mark, entries: bytes.subarray(input.start, input.stop) })
  }
  return { snapshots, rest: bytes.subarray(input.position) }
}
