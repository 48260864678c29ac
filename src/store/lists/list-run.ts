/**
 * A run: contiguous list elements in a buffer, traversable in both directions.
 *
 *   element = length u8 | bytes | length u8                          length 0..253
 *           = 254 | length u32 LE | bytes | length u32 LE | 254      longer ones
 *
 * This is the packed element format (packed.ts) with the length repeated at the end. A small list is a single run in
 * its entry's cell; a large list is a chain of runs (list-nodes.ts). All positions are absolute buffer offsets. The
 * caller allocates space and tracks element counts.
 */
import { LONG, longLength, packedEquals, packedPut, putLongLength } from '../collections/packed.ts'

/** Bytes that an element of `length` bytes takes, both lengths included. */
export function runSize(length: number): number {
  return length < LONG ? length + 2 : length + 10
}

/** Where the element after the one at `at` begins. */
export function runNext(buffer: Uint8Array, at: number): number {
  const first = buffer[at]!
  return first < LONG ? at + 2 + first : at + 10 + longLength(buffer, at + 1)
}

/** Where the element that ends at `end` begins. */
export function runPrevious(buffer: Uint8Array, end: number): number {
  const last = buffer[end - 1]!
  return last < LONG ? end - 2 - last : end - 10 - longLength(buffer, end - 5)
}

/** Writes one element at `at` and returns the offset after it. The caller must have reserved the space. */
export function runPut(
  buffer: Uint8Array,
  at: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  const length = end - start
  at = packedPut(buffer, at, bytes, start, end)
  if (length < LONG) {
    buffer[at] = length
    return at + 1
  }
  putLongLength(buffer, at, length)
  buffer[at + 4] = LONG
  return at + 5
}

/** Offset of element number `index` of the `count` in [start, end), walking from the nearer side. */
export function runSeek(
  buffer: Uint8Array,
  start: number,
  end: number,
  count: number,
  index: number,
): number {
  if (index <= count >> 1) {
    let at = start
    for (; index > 0; index--) at = runNext(buffer, at)
    return at
  }
  let at = end
  for (; index < count; index++) at = runPrevious(buffer, at)
  return at
}

/**
 * Removes up to `countMax` elements equal to the given bytes, the first or the last ones; returns the new end. All removed
 * elements have the same size, so the caller can compute their number.
 */
export function runErase(
  buffer: Uint8Array,
  start: number,
  end: number,
  fromTail: boolean,
  countMax: number,
  bytes: Uint8Array,
  wantedStart: number,
  wantedEnd: number,
): number {
  let at = start
  if (fromTail) {
    at = end
    for (let found = 0; at > start && found < countMax;) {
      at = runPrevious(buffer, at)
      if (packedEquals(buffer, at, bytes, wantedStart, wantedEnd)) found++
    }
  }
  let erased = 0
  let to = at
  let kept = at
  while (at < end && erased < countMax) {
    const next = runNext(buffer, at)
    if (packedEquals(buffer, at, bytes, wantedStart, wantedEnd)) {
      if (to !== kept) buffer.copyWithin(to, kept, at)
      to += at - kept
      kept = next
      erased++
    }
    at = next
  }
  if (to !== kept) buffer.copyWithin(to, kept, end)
  return to + end - kept
}
