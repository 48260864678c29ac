/**
 * Creates, reads, resizes and frees entry cells (see entry.ts for the layout). A cell is a block of arena memory, and a
 * `ref` is its address. Short strings and small collections are stored inline in the cell. Longer strings are stored
 * out of line, in buffers that are reused while the value fits. Large collections are objects referenced by a handle.
 * Indexing, key counts and expiry are handled by the keyspace.
 */
import { compareBytes, copyBytes } from '../../resp/index.ts'
import type { LargeValue } from './collections/large-value.ts'
import * as E from './entry.ts'
import { type Arena, CELL_BYTES_MAX, SEGMENT_MASK, SEGMENT_SHIFT } from './memory/arena.ts'
import { LargeValues } from './memory/large-values.ts'
import { OUT_OF_LINE_OVERHEAD_BYTES, OutOfLineValues } from './memory/out-of-line-values.ts'
import type { Span } from './span.ts'

export const INLINE_VALUE_MAX = CELL_BYTES_MAX - E.HEADER_BYTES - E.KEY_INLINE_MAX
const OUTSIDE_BITS = 3 << E.META_STORAGE_SHIFT

export class Entries {
  readonly arena: Arena
  readonly outOfLine = new OutOfLineValues()
  readonly large = new LargeValues()
  /** Bytes outside the arena: long values, long keys, and large collections as last accounted. */
  outsideBytes = 0

  readonly #longKeys = new Map<number, Buffer>()

  constructor(arena: Arena) {
    this.arena = arena
  }

  /**
   * Allocates a cell for the key and `valueLength` value bytes. The header and key are initialized, but the value is
   * not.
   */
  create(
    database: number,
    type: number,
    key: Uint8Array,
    keyStart: number,
    keyEnd: number,
    valueLength: number,
  ): number {
    const keyLength = keyEnd - keyStart
    const isLongKey = keyLength > E.KEY_INLINE_MAX
    const inlineKeyBytes = isLongKey ? 0 : keyLength
    const isOutOfLine = valueLength > INLINE_VALUE_MAX
    const ref = this.arena.allocate(E.HEADER_BYTES + inlineKeyBytes + (isOutOfLine ? 0 : valueLength))
    const segment = ref >>> SEGMENT_SHIFT
    const units = ref & SEGMENT_MASK
    const u32 = this.arena.u32[segment]!
    const word = units << 2
    const f64 = this.arena.f64[segment]!
    f64[units << 1] = 0
    f64[(units << 1) + 1] = 0
    u32[word + 4] = 0
    u32[word + 5] = 0
    u32[word + 6] = isOutOfLine ? this.#allocateOutOfLine(valueLength) : valueLength
    u32[word + 7] =
      (isLongKey ? E.KEY_OUT_OF_LINE : keyLength) |
      (type << E.META_TYPE_SHIFT) |
      (database << E.META_DATABASE_SHIFT) |
      ((isOutOfLine ? E.STORAGE_OUT_OF_LINE : E.STORAGE_INLINE) << E.META_STORAGE_SHIFT)
    if (isLongKey) {
      const keyCopy = Buffer.from(key.subarray(keyStart, keyEnd))
      this.#longKeys.set(ref, keyCopy)
      this.outsideBytes += keyCopy.length + OUT_OF_LINE_OVERHEAD_BYTES
    } else copyBytes(key, keyStart, keyEnd, this.arena.bytes[segment]!, (units << 4) + E.HEADER_BYTES)
    return ref
  }

  free(ref: number): void {
    const meta = this.metaOf(ref)
    const storage = (meta >>> E.META_STORAGE_SHIFT) & 3
    if (storage === E.STORAGE_OUT_OF_LINE) this.#freeOutOfLine(this.#lengthWord(ref))
    else if (storage === E.STORAGE_OBJECT) this.outsideBytes -= this.large.remove(this.#lengthWord(ref))
    if ((meta & 0xffff) === E.KEY_OUT_OF_LINE) this.#dropLongKey(ref)
    this.arena.free(ref)
  }

  /** Frees all entries in bulk. Large collections need no separate release, because all their cells are in this arena. */
  reset(): void {
    this.arena.reset()
    this.outsideBytes = 0
    this.outOfLine.reset()
    this.large.forget()
    this.#longKeys.clear()
  }

  metaOf(ref: number): number {
    return this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 7]!
  }
  typeOf(ref: number): number {
    return (this.metaOf(ref) >>> E.META_TYPE_SHIFT) & 15
  }
  databaseOf(ref: number): number {
    return (this.metaOf(ref) >>> E.META_DATABASE_SHIFT) & 15
  }
  storageOf(ref: number): number {
    return (this.metaOf(ref) >>> E.META_STORAGE_SHIFT) & 3
  }
  /** True if the value is a collection too large for a cell. */
  isLarge(ref: number): boolean {
    return this.storageOf(ref) === E.STORAGE_OBJECT
  }
  flagsOf(ref: number): number {
    return this.metaOf(ref) >>> E.META_FLAGS_SHIFT
  }
  setFlags(ref: number, flags: number): void {
    const u32 = this.arena.u32[ref >>> SEGMENT_SHIFT]!
    const word = ((ref & SEGMENT_MASK) << 2) + 7
    u32[word] = (u32[word]! & ((1 << E.META_FLAGS_SHIFT) - 1)) | (flags << E.META_FLAGS_SHIFT)
  }
  setTypeAndFlags(ref: number, type: number, flags: number): void {
    const u32 = this.arena.u32[ref >>> SEGMENT_SHIFT]!
    const word = ((ref & SEGMENT_MASK) << 2) + 7
    const kept = u32[word]! & ~((15 << E.META_TYPE_SHIFT) | (63 << E.META_FLAGS_SHIFT))
    u32[word] = kept | (type << E.META_TYPE_SHIFT) | (flags << E.META_FLAGS_SHIFT)
  }
  versionOf(ref: number): number {
    return this.arena.f64[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 1]!
  }
  expiryOf(ref: number): number {
    return this.arena.f64[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 1) + 1]!
  }
  termOf(ref: number): number {
    return this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 4]!
  }
  accessOf(ref: number): number {
    return this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 5]!
  }
  setAccess(ref: number, access: number): void {
    this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 5] = access
  }

  keyBuffer(ref: number): Buffer {
    if ((this.metaOf(ref) & 0xffff) === E.KEY_OUT_OF_LINE) return this.#longKeys.get(ref)!
    return this.arena.bytes[ref >>> SEGMENT_SHIFT]!
  }
  keyStart(ref: number): number {
    if ((this.metaOf(ref) & 0xffff) === E.KEY_OUT_OF_LINE) return 0
    return ((ref & SEGMENT_MASK) << 4) + E.HEADER_BYTES
  }
  keyLength(ref: number): number {
    const length = this.metaOf(ref) & 0xffff
    return length === E.KEY_OUT_OF_LINE ? this.#longKeys.get(ref)!.length : length
  }

  /** Whether the entry has an out-of-line key (according to `meta`) that equals the given one. */
  holdsLongKey(ref: number, meta: number, key: Uint8Array, start: number, end: number): boolean {
    if ((meta & 0xffff) !== E.KEY_OUT_OF_LINE || this.keyLength(ref) !== end - start) return false
    return compareBytes(this.keyBuffer(ref), 0, end - start, key, start, end) === 0
  }

  /** Buffer, start and length of a value's bytes (strings and packed collections). Valid until the next change. */
  valueBuffer(ref: number): Buffer {
    if (this.storageOf(ref) === E.STORAGE_OUT_OF_LINE) return this.outOfLine.bufferOf(this.#lengthWord(ref))
    return this.arena.bytes[ref >>> SEGMENT_SHIFT]!
  }
  valueStart(ref: number): number {
    const meta = this.metaOf(ref)
    if (((meta >>> E.META_STORAGE_SHIFT) & 3) === E.STORAGE_OUT_OF_LINE) return 0
    const keyLength = meta & 0xffff
    return ((ref & SEGMENT_MASK) << 4) + E.HEADER_BYTES + (keyLength === E.KEY_OUT_OF_LINE ? 0 : keyLength)
  }
  valueLength(ref: number): number {
    const word = this.#lengthWord(ref)
    return this.storageOf(ref) === E.STORAGE_OUT_OF_LINE ? this.outOfLine.lengthOf(word) : word
  }

  /** Sets `value` to the value's buffer and bounds in one call. */
  valueInto(ref: number, value: Span): void {
    const meta = this.metaOf(ref)
    if ((meta & OUTSIDE_BITS) !== 0 || (meta & 0xffff) === E.KEY_OUT_OF_LINE) {
      const start = this.valueStart(ref)
      return value.set(this.valueBuffer(ref), start, start + this.valueLength(ref))
    }
    const start = ((ref & SEGMENT_MASK) << 4) + E.HEADER_BYTES + (meta & 0xffff)
    value.set(this.arena.bytes[ref >>> SEGMENT_SHIFT]!, start, start + this.#lengthWord(ref))
  }

  /** The large collection of an entry whose storage is OBJECT. */
  objectOf(ref: number): LargeValue {
    return this.large.get(this.#lengthWord(ref))
  }

  /**
   * Resizes the value to `length` bytes, preserving the first min(old, new). Returns the ref, which changes if the
   * entry had to move; the caller must then update the index. `slack` requests extra capacity for growing values.
   */
  resizeValue(ref: number, length: number, slack: number): number {
    if (this.storageOf(ref) === E.STORAGE_OUT_OF_LINE) return this.#resizeOutOfLine(ref, length, slack)
    const meta = this.metaOf(ref)
    const inlineKeyBytes = (meta & 0xffff) === E.KEY_OUT_OF_LINE ? 0 : meta & 0xffff
    const needed = E.HEADER_BYTES + inlineKeyBytes + length
    if (this.resizeInPlace(ref, inlineKeyBytes, length, slack)) return ref
    if (length > INLINE_VALUE_MAX) return this.#moveOutOfLine(ref, length, slack, inlineKeyBytes)
    const cellBytes = Math.min(needed + slack, CELL_BYTES_MAX)
    const moved = this.arena.allocate(cellBytes)
    const copied = Math.min(needed, E.HEADER_BYTES + inlineKeyBytes + this.#lengthWord(ref))
    this.#copyCell(ref, moved, copied)
    this.#setLengthWord(moved, length)
    this.#moveLongKey(ref, moved)
    this.arena.free(ref)
    return moved
  }

  /** Resizes an inline value without moving it. Returns false if the cell is too small or too large for this length. */
  resizeInPlace(ref: number, inlineKeyBytes: number, length: number, slack: number): boolean {
    const needed = E.HEADER_BYTES + inlineKeyBytes + length
    const capacity = this.arena.capacityOf(ref)
    if (needed > capacity || ((needed + slack) * 2 < capacity && capacity > 64)) return false
    this.#setLengthWord(ref, length)
    return true
  }

  /** Lengthens an out-of-line value into its spare capacity, however much of that stays unused. False if there is too little. */
  tryExtend(ref: number, length: number): boolean {
    const fits = this.storageOf(ref) === E.STORAGE_OUT_OF_LINE && length <= this.valueBuffer(ref).length
    if (fits) this.outOfLine.setLength(this.#lengthWord(ref), length)
    return fits
  }

  /** True if the cell may be an entry. Cells inside large collections may look like one: only the index can tell. */
  mayBeEntry(ref: number): boolean {
    const capacity = this.arena.capacityOf(ref)
    if (capacity < E.HEADER_BYTES) return false
    const keyLength = this.metaOf(ref) & 0xffff
    if (keyLength === E.KEY_OUT_OF_LINE) return this.#longKeys.has(ref)
    return keyLength <= E.KEY_INLINE_MAX && E.HEADER_BYTES + keyLength <= capacity
  }

  /** Moves an entry unchanged to another cell of its size; the caller updates the index. */
  relocate(ref: number): number {
    const moved = this.arena.move(ref)
    if ((this.metaOf(moved) & 0xffff) === E.KEY_OUT_OF_LINE) this.#moveLongKey(ref, moved)
    return moved
  }

  /** Replaces the value by a large collection; the cell shrinks to header and key. Returns the (new) ref. */
  becomeObject(ref: number, object: LargeValue): number {
    const small = this.resizeValue(ref, 0, 0)
    this.outsideBytes += object.bytes
    this.#setLengthWord(small, this.large.add(object))
    this.#setStorage(small, E.STORAGE_OBJECT)
    return small
  }

  /** Replaces the large collection with `length` uninitialized bytes. Returns the (new) ref. */
  becomeInline(ref: number, length: number): number {
    this.outsideBytes -= this.large.remove(this.#lengthWord(ref))
    this.#setStorage(ref, E.STORAGE_INLINE)
    this.#setLengthWord(ref, 0)
    return this.resizeValue(ref, length, 0)
  }

  /**
   * Creates a cell for another key, with the type, flags and value of `ref`; `ref` keeps an empty value. Values outside
   * the cell are handed over without copying.
   */
  transfer(ref: number, database: number, key: Uint8Array, start: number, end: number): number {
    const storage = this.storageOf(ref)
    const length = storage === E.STORAGE_INLINE ? this.#lengthWord(ref) : 0
    const from = this.valueStart(ref)
    const created = this.create(database, this.typeOf(ref), key, start, end, length)
    this.setFlags(created, this.flagsOf(ref))
    if (storage === E.STORAGE_INLINE) {
      const source = this.arena.bytes[ref >>> SEGMENT_SHIFT]!
      copyBytes(source, from, from + length, this.valueBuffer(created), this.valueStart(created))
    } else {
      this.#setLengthWord(created, this.#lengthWord(ref))
      this.#setStorage(created, storage)
      this.#setStorage(ref, E.STORAGE_INLINE)
    }
    this.#setLengthWord(ref, 0)
    return created
  }

  /** Updates the byte count of a large collection; call after each change of it. */
  account(ref: number): void {
    this.outsideBytes += this.large.account(this.#lengthWord(ref))
  }

  /** All bytes of this entry, inside and outside the arena (MEMORY USAGE). */
  bytesOf(ref: number): number {
    let bytes = this.arena.capacityOf(ref)
    const storage = this.storageOf(ref)
    if (storage === E.STORAGE_OUT_OF_LINE) bytes += this.outOfLine.bytesOf(this.#lengthWord(ref))
    else if (storage === E.STORAGE_OBJECT) {
      const object = this.objectOf(ref)
      bytes += object.bytes + object.arenaBytes
    }
    const longKey = this.#longKeys.get(ref)
    return longKey ? bytes + longKey.length + OUT_OF_LINE_OVERHEAD_BYTES : bytes
  }

  #lengthWord(ref: number): number {
    return this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 6]!
  }
  #setLengthWord(ref: number, word: number): void {
    this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 6] = word
  }
  #setStorage(ref: number, storage: number): void {
    const u32 = this.arena.u32[ref >>> SEGMENT_SHIFT]!
    const word = ((ref & SEGMENT_MASK) << 2) + 7
    u32[word] = (u32[word]! & ~(3 << E.META_STORAGE_SHIFT)) | (storage << E.META_STORAGE_SHIFT)
  }

  #copyCell(from: number, to: number, byteCount: number): void {
    const source = this.arena.bytes[from >>> SEGMENT_SHIFT]!
    const target = this.arena.bytes[to >>> SEGMENT_SHIFT]!
    const sourceStart = (from & SEGMENT_MASK) << 4
    copyBytes(source, sourceStart, sourceStart + byteCount, target, (to & SEGMENT_MASK) << 4)
  }

  #moveOutOfLine(ref: number, length: number, slack: number, inlineKeyBytes: number): number {
    const oldLength = this.#lengthWord(ref)
    const oldStart = this.valueStart(ref)
    const handle = this.#allocateOutOfLine(length + slack)
    this.outOfLine.setLength(handle, length)
    const source = this.arena.bytes[ref >>> SEGMENT_SHIFT]!
    source.copy(this.outOfLine.bufferOf(handle), 0, oldStart, oldStart + Math.min(oldLength, length))
    const moved = this.arena.allocate(E.HEADER_BYTES + inlineKeyBytes)
    this.#copyCell(ref, moved, E.HEADER_BYTES + inlineKeyBytes)
    this.#setLengthWord(moved, handle)
    this.#setStorage(moved, E.STORAGE_OUT_OF_LINE)
    this.#moveLongKey(ref, moved)
    this.arena.free(ref)
    return moved
  }

  #resizeOutOfLine(ref: number, length: number, slack: number): number {
    const handle = this.#lengthWord(ref)
    const buffer = this.outOfLine.bufferOf(handle)
    if (length <= INLINE_VALUE_MAX / 2) {
      const kept = Math.min(this.outOfLine.lengthOf(handle), length)
      this.#setStorage(ref, E.STORAGE_INLINE)
      this.#setLengthWord(ref, 0)
      const moved = this.resizeValue(ref, length, 0)
      buffer.copy(this.arena.bytes[moved >>> SEGMENT_SHIFT]!, this.valueStart(moved), 0, kept)
      this.#freeOutOfLine(handle)
      return moved
    }
    if (length > buffer.length || length * 2 < buffer.length) {
      this.outOfLine.reallocate(handle, length + slack)
      this.outsideBytes += this.outOfLine.bufferOf(handle).length - buffer.length
    }
    this.outOfLine.setLength(handle, length)
    return ref
  }

  #allocateOutOfLine(length: number): number {
    const handle = this.outOfLine.allocate(length)
    this.outsideBytes += this.outOfLine.bytesOf(handle)
    return handle
  }

  #freeOutOfLine(handle: number): void {
    this.outsideBytes -= this.outOfLine.bytesOf(handle)
    this.outOfLine.free(handle)
  }

  #moveLongKey(from: number, to: number): void {
    const key = this.#longKeys.get(from)
    if (key === undefined) return
    this.#longKeys.delete(from)
    this.#longKeys.set(to, key)
  }

  #dropLongKey(ref: number): void {
    this.outsideBytes -= this.#longKeys.get(ref)!.length + OUT_OF_LINE_OVERHEAD_BYTES
    this.#longKeys.delete(ref)
  }
}
