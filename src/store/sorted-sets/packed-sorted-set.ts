/**
 * The packed encoding of a small sorted set, stored in its entry's cell and ordered by (score, member):
 *
 *   count u32 LE | { score f64 LE | member as a packed element }*
 *
 * Functions operate on (buffer, start, length); the caller allocates the space. An element's position is its offset
 * from the start and is never 0, so 0 means "not found". Negative zero is stored as zero, as in a Redis listpack.
 */
import {
  packedBody,
  packedEquals,
  packedLength,
  packedNext,
  packedPut,
  packedSize,
} from '../collections/packed.ts'
import type { Cut } from './cut.ts'

export const HEAD_BYTES = 4
const SCORE_BYTES = 8

/** Bytes that an element takes. */
export function elementSize(memberLength: number): number {
  return SCORE_BYTES + packedSize(memberLength)
}

export function elementCount(buffer: Buffer, start: number): number {
  return buffer.readUInt32LE(start)
}

export function setElementCount(buffer: Buffer, start: number, count: number): void {
  buffer.writeUInt32LE(count, start)
}

export function scoreAt(buffer: Buffer, at: number): number {
  return buffer.readDoubleLE(at)
}

export function setScoreAt(buffer: Buffer, at: number, score: number): void {
  buffer.writeDoubleLE(score + 0, at)
}

export function memberStart(buffer: Buffer, at: number): number {
  return packedBody(buffer, at + SCORE_BYTES)
}

export function memberLength(buffer: Buffer, at: number): number {
  return packedLength(buffer, at + SCORE_BYTES)
}

/** Absolute offset of the element after the one at absolute offset `at`. */
export function nextElement(buffer: Buffer, at: number): number {
  return packedNext(buffer, at + SCORE_BYTES)
}

/** Position of the element with this member, or 0. */
export function findElement(
  buffer: Buffer,
  start: number,
  length: number,
  wanted: Uint8Array,
  wantedStart: number,
  wantedEnd: number,
): number {
  const end = start + length
  for (let at = start + HEAD_BYTES; at < end; at = nextElement(buffer, at)) {
    if (packedEquals(buffer, at + SCORE_BYTES, wanted, wantedStart, wantedEnd)) return at - start
  }
  return 0
}

/** Returns the position of the element with this rank, or `length` if there are fewer elements. */
export function seekElement(buffer: Buffer, start: number, length: number, rank: number): number {
  const end = start + length
  let at = start + HEAD_BYTES
  while (rank-- > 0 && at < end) at = nextElement(buffer, at)
  return at - start
}

/** Rank of the element at this position. */
export function rankOfElement(buffer: Buffer, start: number, position: number): number {
  let rank = 0
  for (let at = start + HEAD_BYTES; at < start + position; at = nextElement(buffer, at)) rank++
  return rank
}

export function isBelow(buffer: Buffer, at: number, cut: Cut): boolean {
  return cut.isAbove(scoreAt(buffer, at), buffer, memberStart(buffer, at), memberLength(buffer, at))
}

/** Returns the position of the first element that is not below `cut` (a range boundary), or `length` if there is none. */
export function seekCut(buffer: Buffer, start: number, length: number, cut: Cut): number {
  const end = start + length
  let at = start + HEAD_BYTES
  while (at < end && isBelow(buffer, at, cut)) at = nextElement(buffer, at)
  return at - start
}

/** Writes an element at absolute offset `at` and returns the offset after it. The caller must have reserved the space. */
export function putElement(
  buffer: Buffer,
  at: number,
  score: number,
  member: Uint8Array,
  start: number,
  end: number,
): number {
  setScoreAt(buffer, at, score)
  return packedPut(buffer, at + SCORE_BYTES, member, start, end)
}
