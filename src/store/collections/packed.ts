/**
 * The packed encoding, which stores a small collection as contiguous bytes inside its entry's cell.
 *
 *   element = length u8 | bytes            length 0..253
 *           = 254 | length u32 LE | bytes  longer elements
 *
 * Functions take (buffer, start, length) and write in place; the caller allocates the space (`space.resizeValue`). A
 * position is an offset from the start of the packed bytes, and -1 means not found. Elements have no trailing length:
 * packed values are a few kilobytes at most, so scanning from the front costs less than the extra bytes.
 */
import { copyBytes, moveBytes } from '../../../resp/index.ts'

/** Marker byte for an element whose length follows as a u32. */
export const LONG = 254

/** Bytes that an element of `length` bytes takes, header included. */
export function packedSize(length: number): number {
  return length < LONG ? length + 1 : length + 5
}

/** Length of the element at `at` (absolute offset in buffer). */
export function packedLength(buffer: Uint8Array, at: number): number {
  const first = buffer[at]!
  return first < LONG ? first : longLength(buffer, at + 1)
}

export function longLength(buffer: Uint8Array, at: number): number {
  return (buffer[at]! | (buffer[at + 1]! << 8) | (buffer[at + 2]! << 16) | (buffer[at + 3]! << 24)) >>> 0
}

export function putLongLength(buffer: Uint8Array, at: number, length: number): void {
  buffer[at] = length
  buffer[at + 1] = length >>> 8
  buffer[at + 2] = length >>> 16
  buffer[at + 3] = length >>> 24
}

/** Absolute offset of the bytes of the element at `at`. */
export function packedBody(buffer: Uint8Array, at: number): number {
  return buffer[at]! < LONG ? at + 1 : at + 5
}

/** Absolute offset of the element after the one at `at`. */
export function packedNext(buffer: Uint8Array, at: number): number {
  const first = buffer[at]!
  return first < LONG ? at + 1 + first : at + 5 + packedLength(buffer, at)
}

export function packedCount(buffer: Uint8Array, start: number, length: number): number {
  let count = 0
  const end = start + length
  for (let at = start; at < end; at = packedNext(buffer, at)) count++
  return count
}

/** True if the element at `at` equals these bytes. */
export function packedEquals(
  buffer: Uint8Array,
  at: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): boolean {
  const length = end - start
  if (packedLength(buffer, at) !== length) return false
  const body = packedBody(buffer, at)
  // From the end, because names often share a prefix.
  for (let i = length - 1; i >= 0; i--) if (buffer[body + i] !== bytes[start + i]) return false
  return true
}

/**
 * Position of the first element equal to the given bytes, or -1. Checks every `stride`-th element (1: all, 2: only the
 * fields of field-value pairs).
 */
export function packedFind(
  buffer: Uint8Array,
  start: number,
  length: number,
  stride: number,
  wanted: Uint8Array,
  wantedStart: number,
  wantedEnd: number,
): number {
  const end = start + length
  let at = start
  while (at < end) {
    if (packedEquals(buffer, at, wanted, wantedStart, wantedEnd)) return at - start
    at = packedNext(buffer, at)
    if (stride === 2) at = packedNext(buffer, at)
  }
  return -1
}

/** Writes one element at absolute offset `at` and returns the offset after it. The caller must have allocated the space. */
export function packedPut(
  buffer: Uint8Array,
  at: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  const length = end - start
  if (length < LONG) buffer[at++] = length
  else {
    buffer[at] = LONG
    putLongLength(buffer, at + 1, length)
    at += 5
  }
  copyBytes(bytes, start, end, buffer, at)
  return at + length
}

/** Opens (`by` > 0) or closes (`by` < 0) a gap at absolute offset `at`; `end` is the end of the used bytes before. */
export function packedShift(buffer: Uint8Array, at: number, end: number, by: number): void {
  if (by > 0) moveBytes(buffer, at, end, at + by)
  else moveBytes(buffer, at - by, end, at)
}
