/**
 * The list type, which has two encodings:
 *
 *   small   u16 count | run of elements (list-run.ts) in the entry's cell, up to 128 elements and 1 KiB
 *   large   a handle to a chain of nodes (list-nodes.ts)
 *
 * Mutating functions return the entry's ref, which may have changed. The caller calls
 * `changed` and removes empty lists.
 */
import { moveBytes } from '../../../resp/index.ts'
import type { ByteWriter } from '../byte-writer.ts'
import { createFromDraft, draft } from '../collections/draft.ts'
import { packedBody, packedEquals, packedLength } from '../collections/packed.ts'
import type { ValueType } from '../collections/value-type.ts'
import { TYPE_LIST } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { reusable } from '../reusable.ts'
import { listpackElementBytes } from '../streams/listpack-size.ts'
import { type ListNode, nodeSeek } from './list-node.ts'
import { ListNodes, listpackBytesMax, listpackCountMax } from './list-nodes.ts'
import { runErase, runNext, runPrevious, runPut, runSeek, runSize } from './list-run.ts'

export const SMALL_COUNT_MAX = 128
const SMALL_BYTES_MAX = 1024
/** Thresholds for converting back to the small encoding. Well below its limits, to avoid frequent conversions. */
const SHRINK_COUNT_MAX = 48
const SHRINK_BYTES_MAX = 320
const HEAD_BYTES = 2
const SLACK_BYTES_MAX = 256
const EMPTY_LISTPACK_BYTES = 7

const NO_BYTES: Buffer = Buffer.alloc(0)
const scratch: Buffer = Buffer.alloc(SHRINK_BYTES_MAX)

/** Creates a one-element list under a key that does not exist yet. */
export function listCreate(
  space: Keyspace,
  database: number,
  key: Uint8Array,
  keyStart: number,
  keyEnd: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  const size = runSize(end - start)
  const isSmall = HEAD_BYTES + size <= SMALL_BYTES_MAX
  const length = isSmall ? HEAD_BYTES + size : HEAD_BYTES
  const ref = space.create(database, TYPE_LIST, key, keyStart, keyEnd, length)
  setSmallCount(space, ref, isSmall ? 1 : 0)
  if (!isSmall) return listPush(space, ref, false, bytes, start, end)
  runPut(space.entries.valueBuffer(ref), space.entries.valueStart(ref) + HEAD_BYTES, bytes, start, end)
  return ref
}

export function listLength(space: Keyspace, ref: number): number {
  return space.entries.isLarge(ref) ? nodesOf(space, ref).count : smallCount(space, ref)
}

export function listPush(
  space: Keyspace,
  ref: number,
  atHead: boolean,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  if (!space.entries.isLarge(ref)) {
    const size = runSize(end - start)
    if (fitsSmall(space, ref, size)) {
      const offset = atHead ? HEAD_BYTES : space.entries.valueLength(ref)
      return insertSmall(space, ref, offset, size, bytes, start, end)
    }
    ref = convertToLarge(space, ref)
  }
  nodesOf(space, ref).push(atHead, bytes, start, end)
  return ref
}

/** Removes `count` elements from one end. `count` must not exceed the list length. */
export function listDrop(space: Keyspace, ref: number, atHead: boolean, count: number): number {
  if (space.entries.isLarge(ref)) {
    const nodes = nodesOf(space, ref)
    nodes.drop(atHead, count)
    return shrinkIfSmall(space, ref, nodes)
  }
  const buffer = space.entries.valueBuffer(ref)
  const start = space.entries.valueStart(ref) + HEAD_BYTES
  const end = start + space.entries.valueLength(ref) - HEAD_BYTES
  const total = smallCount(space, ref)
  const cut = runSeek(buffer, start, end, total, atHead ? count : total - count)
  if (atHead) moveBytes(buffer, cut, end, start)
  setSmallCount(space, ref, total - count)
  return space.resizeValue(ref, HEAD_BYTES + (atHead ? end - cut : cut - start), 0)
}

/** Inserts an element before the one at `index` (0..length). */
export function listInsert(
  space: Keyspace,
  ref: number,
  index: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  if (!space.entries.isLarge(ref)) {
    const size = runSize(end - start)
    if (fitsSmall(space, ref, size))
      return insertSmall(space, ref, smallSeek(space, ref, index), size, bytes, start, end)
    ref = convertToLarge(space, ref)
  }
  nodesOf(space, ref).insert(index, bytes, start, end)
  return ref
}

/** Replaces the element at `index`. */
export function listSet(
  space: Keyspace,
  ref: number,
  index: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  if (!space.entries.isLarge(ref)) {
    const buffer = space.entries.valueBuffer(ref)
    const base = space.entries.valueStart(ref)
    const length = space.entries.valueLength(ref)
    const offset = smallSeek(space, ref, index)
    const next = runNext(buffer, base + offset)
    const sizeDelta = runSize(end - start) - (next - base - offset)
    if (length + sizeDelta <= SMALL_BYTES_MAX) {
      // Resize before shifting the trailing bytes when growing, and after when shrinking.
      const from = next - base
      if (sizeDelta > 0) ref = space.resizeValue(ref, length + sizeDelta, 0)
      const resizedBuffer = space.entries.valueBuffer(ref)
      const at = space.entries.valueStart(ref)
      if (sizeDelta !== 0) resizedBuffer.copyWithin(at + from + sizeDelta, at + from, at + length)
      runPut(resizedBuffer, at + offset, bytes, start, end)
      return sizeDelta < 0 ? space.resizeValue(ref, length + sizeDelta, 0) : ref
    }
    ref = convertToLarge(space, ref)
  }
  nodesOf(space, ref).set(index, bytes, start, end)
  return ref
}

/**
 * Removes up to `countMax` elements equal to `bytes`, starting from one end. Compare list lengths to get the number
 * removed.
 */
export function listErase(
  space: Keyspace,
  ref: number,
  fromTail: boolean,
  countMax: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  if (space.entries.isLarge(ref)) {
    const nodes = nodesOf(space, ref)
    nodes.erase(fromTail, countMax, bytes, start, end)
    return shrinkIfSmall(space, ref, nodes)
  }
  const buffer = space.entries.valueBuffer(ref)
  const first = space.entries.valueStart(ref) + HEAD_BYTES
  const length = space.entries.valueLength(ref) - HEAD_BYTES
  const left = runErase(buffer, first, first + length, fromTail, countMax, bytes, start, end) - first
  if (left === length) return ref
  setSmallCount(space, ref, smallCount(space, ref) - (length - left) / runSize(end - start))
  return space.resizeValue(ref, HEAD_BYTES + left, 0)
}

/** A position in a list: its element is `buffer` from `start` to `end`. Any change of the list invalidates it. */
export class ListCursor {
  buffer: Buffer = NO_BYTES
  start = 0
  end = 0
  #at = 0
  #runStart = 0
  #runEnd = 0
  #node: ListNode | null = null

  /** Seeks to the element at `index`, which must exist. */
  seek(space: Keyspace, ref: number, index: number): void {
    if (space.entries.isLarge(ref)) {
      const nodes = nodesOf(space, ref)
      const node = nodes.nodeAt(index)
      this.#enter(node)
      this.#moveTo(nodeSeek(node, index - nodes.nodeIndex))
      return
    }
    const entries = space.entries
    const base = entries.valueStart(ref)
    this.#node = null
    this.buffer = entries.valueBuffer(ref)
    this.#runStart = base + HEAD_BYTES
    this.#runEnd = base + entries.valueLength(ref)
    this.#moveTo(base + smallSeek(space, ref, index))
  }

  /** Advances the cursor. Returns false, without moving, at the end of the list. */
  next(): boolean {
    // Both length fields of an element have the same size.
    const at = this.end + this.start - this.#at
    if (at < this.#runEnd) return this.#moveTo(at)
    const node = this.#node === null ? null : this.#node.next
    if (node === null) return false
    this.#enter(node)
    return this.#moveTo(node.start)
  }

  previous(): boolean {
    if (this.#at > this.#runStart) return this.#moveTo(runPrevious(this.buffer, this.#at))
    const node = this.#node === null ? null : this.#node.previous
    if (node === null) return false
    this.#enter(node)
    return this.#moveTo(runPrevious(node.buffer, node.end))
  }

  isEqual(bytes: Uint8Array, start: number, end: number): boolean {
    return packedEquals(this.buffer, this.#at, bytes, start, end)
  }

  /** Drops references to the list, so a long-lived cursor does not keep a deleted list in memory. */
  release(): void {
    this.#node = null
    this.buffer = NO_BYTES
  }

  #enter(node: ListNode): void {
    this.#node = node
    this.buffer = node.buffer
    this.#runStart = node.start
    this.#runEnd = node.end
  }

  #moveTo(at: number): true {
    this.#at = at
    this.start = packedBody(this.buffer, at)
    this.end = this.start + packedLength(this.buffer, at)
    return true
  }
}

function nodesOf(space: Keyspace, ref: number): ListNodes {
  return space.entries.objectOf(ref) as ListNodes
}

function smallCount(space: Keyspace, ref: number): number {
  const buffer = space.entries.valueBuffer(ref)
  const at = space.entries.valueStart(ref)
  return buffer[at]! | (buffer[at + 1]! << 8)
}

function setSmallCount(space: Keyspace, ref: number, count: number): void {
  const buffer = space.entries.valueBuffer(ref)
  const at = space.entries.valueStart(ref)
  buffer[at] = count
  buffer[at + 1] = count >>> 8
}

/** Offset in the value of element number `index` (0..count). */
function smallSeek(space: Keyspace, ref: number, index: number): number {
  const base = space.entries.valueStart(ref)
  const end = base + space.entries.valueLength(ref)
  return runSeek(space.entries.valueBuffer(ref), base + HEAD_BYTES, end, smallCount(space, ref), index) - base
}

function fitsSmall(space: Keyspace, ref: number, size: number): boolean {
  return space.entries.valueLength(ref) + size <= SMALL_BYTES_MAX && smallCount(space, ref) < SMALL_COUNT_MAX
}

/** Inserts an element, which takes `size` bytes, at an offset of the value. */
function insertSmall(
  space: Keyspace,
  ref: number,
  offset: number,
  size: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  const length = space.entries.valueLength(ref)
  const grown = space.resizeValue(ref, length + size, Math.min(length, SLACK_BYTES_MAX))
  const buffer = space.entries.valueBuffer(grown)
  const at = space.entries.valueStart(grown)
  moveBytes(buffer, at + offset, at + length, at + offset + size)
  runPut(buffer, at + offset, bytes, start, end)
  setSmallCount(space, grown, smallCount(space, grown) + 1)
  return grown
}

function convertToLarge(space: Keyspace, ref: number): number {
  const nodes = new ListNodes(space.arena, space.limits.listListpackSize)
  const count = smallCount(space, ref)
  const start = space.entries.valueStart(ref)
  const end = start + space.entries.valueLength(ref)
  if (count > 0) nodes.adopt(space.entries.valueBuffer(ref), start + HEAD_BYTES, end, count)
  return space.convertToObject(ref, nodes)
}

/** Converts a large list to a small one if few elements are left after a removal. */
function shrinkIfSmall(space: Keyspace, ref: number, nodes: ListNodes): number {
  const node = nodes.head
  if (node === null || node !== nodes.tail || node.count > SHRINK_COUNT_MAX) return ref
  const length = node.end - node.start
  if (length > SHRINK_BYTES_MAX) return ref
  const count = node.count
  node.buffer.copy(scratch, 0, node.start, node.end)
  const small = space.convertToInline(ref, HEAD_BYTES + length)
  setSmallCount(space, small, count)
  scratch.copy(space.entries.valueBuffer(small), space.entries.valueStart(small) + HEAD_BYTES, 0, length)
  return small
}

const writeCursor = reusable(new ListCursor())

/** Whether Redis would store these elements in a single listpack. Our own encodings have other limits. */
function fitsListpack(space: Keyspace, ref: number): boolean {
  const nodeSize = space.limits.listListpackSize
  if (listLength(space, ref) > listpackCountMax(nodeSize)) return false
  let freeBytes = listpackBytesMax(nodeSize) - EMPTY_LISTPACK_BYTES
  const cursor = new ListCursor()
  cursor.seek(space, ref, 0)
  do {
    freeBytes -= listpackElementBytes(cursor.buffer, cursor.start, cursor.end)
  } while (freeBytes >= 0 && cursor.next())
  return freeBytes >= 0
}

export const listValueType: ValueType = {
  type: TYPE_LIST,
  /** u32 count | { u32 length | bytes }* */
  write(space: Keyspace, ref: number, out: ByteWriter): void {
    const count = listLength(space, ref)
    out.u32(count)
    writeCursor.seek(space, ref, 0)
    for (let i = 0; i < count; i++) {
      out.sized(writeCursor.buffer, writeCursor.start, writeCursor.end)
      writeCursor.next()
    }
    writeCursor.release()
  },
  read(space, database, key, start, end, input): number {
    const count = input.u32()
    if (!input.hasSized(count) || count === 0) return 0
    let length = HEAD_BYTES
    let i = 0
    for (; i < Math.min(count, SMALL_COUNT_MAX); i++) {
      if (length + runSize(input.view.getUint32(input.position, true)) > SMALL_BYTES_MAX) break
      input.sized()
      length = runPut(draft, length, input.bytes, input.start, input.stop)
    }
    let ref = createFromDraft(space, database, TYPE_LIST, key, start, end, length)
    setSmallCount(space, ref, i)
    for (; i < count; i++) {
      input.sized()
      ref = listPush(space, ref, false, input.bytes, input.start, input.stop)
    }
    return ref
  },
  length: listLength,
  encoding: (space, ref) => (fitsListpack(space, ref) ? 'listpack' : 'quicklist'),
}
