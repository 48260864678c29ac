/**
 * Helpers for copying and reading bytes without allocating.
 *
 * A native copy costs about 70 ns however short it is, so short ranges are copied in 32-bit words. Word access needs a
 * DataView, which costs more to create than the copy itself, so long-lived buffers get one when they are allocated.
 */
export const IS_BIG_ENDIAN = new Uint8Array(Uint16Array.of(1).buffer)[0] === 0

/** The view is a property of its buffer, because a lookup in a WeakMap would cost as much as a short copy. */
const VIEW = Symbol('view')
type BytesWithView = Uint8Array & { readonly [VIEW]?: DataView }

const nativeCopy: Buffer['copy'] = Buffer.prototype.copy
const nativeCompare: Buffer['compare'] = Buffer.prototype.compare

/** Up to this length, a byte loop is faster than looking up the views. */
const BYTE_LOOP_MAX = 6
/** Up to this length, a byte loop is faster than a native copy for buffers without a cached view. */
const VIEWLESS_LOOP_MAX = 32
const WORD_LOOP_MAX = 160
/** Up to this length, a byte loop is faster than a native comparison. */
const COMPARE_LOOP_MAX = 48

/** Caches a DataView for a buffer that will be read or written many times. */
export function withView<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  return Object.defineProperty(bytes, VIEW, { value: viewOf(bytes) })
}

/** Returns the buffer's cached DataView, or a new one. */
export function viewOf(bytes: BytesWithView): DataView {
  return bytes[VIEW] ?? new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Reads a little-endian int32 without a DataView. */
export function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}

/**
 * Compares two ranges like `Buffer.compare`. Deno 2.8 checks the end of the target against the length of the source, so
 * the range that ends later is always passed as the source.
 */
export function compareBytes(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  if (aEnd >= bEnd) return nativeCompare.call(a, b, bStart, bEnd, aStart, aEnd)
  // Negation would return -0 for equal ranges.
  return 0 - nativeCompare.call(b, a, aStart, aEnd, bStart, bEnd)
}

/** True if the `count` bytes at `aStart` equal those at `bStart`. */
export function equalBytes(
  a: Uint8Array,
  aStart: number,
  b: Uint8Array,
  bStart: number,
  count: number,
): boolean {
  if (count > COMPARE_LOOP_MAX)
    return compareBytes(a, aStart, aStart + count, b, bStart, bStart + count) === 0
  for (let k = 0; k < count; k++) if (a[aStart + k] !== b[bStart + k]) return false
  return true
}

/** The two ranges must not overlap. */
export function copyBytes(
  from: BytesWithView,
  start: number,
  end: number,
  to: BytesWithView,
  at: number,
): void {
  const count = end - start
  if (count > BYTE_LOOP_MAX && count <= WORD_LOOP_MAX) {
    const source = from[VIEW]
    const target = to[VIEW]
    if (source !== undefined && target !== undefined) return copyWords(source, start, end, target, at)
  }
  if (count <= VIEWLESS_LOOP_MAX) for (let k = 0; k < count; k++) to[at + k] = from[start + k]!
  else nativeCopy.call(from, to, at, start, end)
}

/**
 * Copies within one buffer. The ranges may overlap. Short moves avoid `copyWithin`, which always calls into the
 * runtime.
 */
export function moveBytes(bytes: Uint8Array, start: number, end: number, at: number): void {
  const count = end - start
  if (count > VIEWLESS_LOOP_MAX) bytes.copyWithin(at, start, end)
  else if (at < start) for (let k = 0; k < count; k++) bytes[at + k] = bytes[start + k]!
  else for (let k = count - 1; k >= 0; k--) bytes[at + k] = bytes[start + k]!
}

/** Requires at least four bytes. The last word may overlap the previous one. */
function copyWords(from: DataView, start: number, end: number, to: DataView, at: number): void {
  const shift = at - start
  let read = start
  for (; read + 16 <= end; read += 16) {
    const first = from.getInt32(read, true)
    const second = from.getInt32(read + 4, true)
    const third = from.getInt32(read + 8, true)
    const fourth = from.getInt32(read + 12, true)
    to.setInt32(read + shift, first, true)
    to.setInt32(read + shift + 4, second, true)
    to.setInt32(read + shift + 8, third, true)
    to.setInt32(read + shift + 12, fourth, true)
  }
  for (; read < end; read += 4) {
    const word = Math.min(read, end - 4)
    to.setInt32(word + shift, from.getInt32(word, true), true)
  }
}
