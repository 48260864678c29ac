/**
 * Bytes [Rule]: copies between buffers, and numbers in them, without an allocation.
 *
 * `set` and `copy` need a new view of the source, and a loop over 100 bytes takes several times as long as one over words. Words
 * need a DataView, which costs more than the copy. So the buffers that live long get theirs once, when they are made.
 */
export const IS_BIG_ENDIAN = new Uint8Array(Uint16Array.of(1).buffer)[0] === 0

const views = new WeakMap<Uint8Array, DataView>()

/** Up to this length a loop over bytes is faster than looking for the views. */
const BYTE_LOOP_MAX = 6
/** The same for buffers without a view, against a native copy. */
const VIEWLESS_LOOP_MAX = 32
const WORD_LOOP_MAX = 512

/** For a buffer that is read or written many times. */
export function withView<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  views.set(bytes, new DataView(bytes.buffer, bytes.byteOffset, bytes.length))
  return bytes
}

/** A new view, unless the buffer has one. */
export function viewOf(bytes: Uint8Array): DataView {
  return views.get(bytes) ?? new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Four bytes as a signed number, lowest first. For a buffer whose view is not at hand. */
export function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}

/** The two ranges must not overlap. */
export function copyBytes(from: Uint8Array, start: number, end: number, to: Uint8Array, at: number): void {
  const count = end - start
  if (count > BYTE_LOOP_MAX && count <= WORD_LOOP_MAX) {
    const source = views.get(from)
    const target = views.get(to)
    if (source !== undefined && target !== undefined) return copyWords(source, start, end, target, at)
  }
  if (count <= VIEWLESS_LOOP_MAX) for (let k = 0; k < count; k++) to[at + k] = from[start + k]!
  else if (from === to) to.copyWithin(at, start, end)
  else to.set(new Uint8Array(from.buffer, from.byteOffset + start, count), at)
}

/** The same inside one buffer, where the ranges may overlap. `copyWithin` is a call of the runtime, even for no bytes. */
export function moveBytes(bytes: Uint8Array, start: number, end: number, at: number): void {
  const count = end - start
  if (count > VIEWLESS_LOOP_MAX) bytes.copyWithin(at, start, end)
  else if (at < start) for (let k = 0; k < count; k++) bytes[at + k] = bytes[start + k]!
  else for (let k = count - 1; k >= 0; k--) bytes[at + k] = bytes[start + k]!
}

/** At least four bytes. The last word may overlap the one before it. */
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
