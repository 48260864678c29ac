/**
 * The sorted set type: one interface over both encodings, packed in the entry's cell or a LargeSortedSet behind a
 * handle. A set is converted when it exceeds Redis's listpack limits and is not converted back when it shrinks.
 *
 * Elements are identified by a number that is valid until the set next changes: the position if packed, the element's
 * ref if large, 0 if not found. Mutating functions return the entry's ref, which may have changed. The caller calls
 * `space.changed` and removes empty sets.
 */
import { copyBytes } from '../../../resp/index.ts'
import type { ByteReader, ByteWriter } from '../byte-writer.ts'
import { createFromDraft, draft } from '../collections/draft.ts'
import { packedShift } from '../collections/packed.ts'
import type { ValueType } from '../collections/value-type.ts'
import { TYPE_SORTED_SET } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { reusable } from '../reusable.ts'
import { Cut } from './cut.ts'
import { LargeSortedSet } from './large-sorted-set.ts'
import * as packed from './packed-sorted-set.ts'
import { SortedSetWalk } from './sorted-set-walk.ts'

const SLACK_BYTES_MAX = 512
/** Minimum size of a serialized element: score and length. */
const SERIALIZED_ELEMENT_BYTES_MIN = 12

const scratchCut = reusable(new Cut())
const scratchWalk = reusable(new SortedSetWalk())
let scratchElement: Buffer = Buffer.allocUnsafeSlow(256)

export function largeOf(space: Keyspace, ref: number): LargeSortedSet {
  return space.entries.objectOf(ref) as LargeSortedSet
}

/** Value length of an entry to be passed to `makeEmpty`. */
export const EMPTY_BYTES: number = packed.HEAD_BYTES

/** Initializes a new entry of EMPTY_BYTES as an empty set, in the encoding that its first member requires. */
export function makeEmpty(space: Keyspace, ref: number, memberBytes: number): number {
  const limits = space.limits
  if (limits.sortedSetListpackEntries === 0 || memberBytes > limits.sortedSetListpackValueBytes) {
    return space.convertToObject(ref, new LargeSortedSet(space))
  }
  packed.setElementCount(space.entries.valueBuffer(ref), space.entries.valueStart(ref), 0)
  return ref
}

export function countMembers(space: Keyspace, ref: number): number {
  if (space.entries.isLarge(ref)) return largeOf(space, ref).count
  return packed.elementCount(space.entries.valueBuffer(ref), space.entries.valueStart(ref))
}

/** The member's element, or 0. */
export function findMember(
  space: Keyspace,
  ref: number,
  member: Uint8Array,
  start: number,
  end: number,
): number {
  if (space.entries.isLarge(ref)) return largeOf(space, ref).find(member, start, end)
  const entries = space.entries
  return packed.findElement(
    entries.valueBuffer(ref),
    entries.valueStart(ref),
    entries.valueLength(ref),
    member,
    start,
    end,
  )
}

export function scoreOf(space: Keyspace, ref: number, element: number): number {
  if (space.entries.isLarge(ref)) return largeOf(space, ref).elements.scoreOf(element)
  return packed.scoreAt(space.entries.valueBuffer(ref), space.entries.valueStart(ref) + element)
}

export function rankOf(space: Keyspace, ref: number, element: number): number {
  if (space.entries.isLarge(ref)) return largeOf(space, ref).tree.rankOf(element)
  return packed.rankOfElement(space.entries.valueBuffer(ref), space.entries.valueStart(ref), element)
}

/** Number of members below `cut`, a range boundary. */
export function countBelow(space: Keyspace, ref: number, cut: Cut): number {
  if (space.entries.isLarge(ref)) return largeOf(space, ref).tree.countBelow(cut)
  const entries = space.entries
  const buffer = entries.valueBuffer(ref)
  const start = entries.valueStart(ref)
  return packed.rankOfElement(buffer, start, packed.seekCut(buffer, start, entries.valueLength(ref), cut))
}

/** Adds a member that is not in the set. */
export function addMember(
  space: Keyspace,
  ref: number,
  score: number,
  member: Uint8Array,
  start: number,
  end: number,
): number {
  if (!space.entries.isLarge(ref)) {
    const limits = space.limits
    const hasCapacity = countMembers(space, ref) < limits.sortedSetListpackEntries
    if (hasCapacity && end - start <= limits.sortedSetListpackValueBytes) {
      return addPacked(space, ref, score, member, start, end)
    }
    ref = convertToLarge(space, ref)
  }
  largeOf(space, ref).add(score, member, start, end)
  return ref
}

/** Changes the score of a member. */
export function rescore(space: Keyspace, ref: number, element: number, score: number): number {
  if (space.entries.isLarge(ref)) largeOf(space, ref).tree.rescore(element, score)
  else rescorePacked(space, ref, element, score)
  return ref
}

export function removeMember(space: Keyspace, ref: number, element: number): number {
  if (!space.entries.isLarge(ref)) return removePacked(space, ref, element, 1)
  largeOf(space, ref).remove(element)
  return ref
}

/** Removes `count` members starting at rank `from`. */
export function removeRange(space: Keyspace, ref: number, from: number, count: number): number {
  if (space.entries.isLarge(ref)) {
    largeOf(space, ref).removeRange(from, count)
    return ref
  }
  const entries = space.entries
  const buffer = entries.valueBuffer(ref)
  const position = packed.seekElement(buffer, entries.valueStart(ref), entries.valueLength(ref), from)
  return removePacked(space, ref, position, count)
}

/**
 * Turns an entry of any type into a sorted set of these elements, which it takes over; the expiry is removed. `content`
 * must have at least one element.
 */
export function makeSortedSet(space: Keyspace, ref: number, content: LargeSortedSet): number {
  ref = space.makeString(ref, 0, false)
  space.entries.setTypeAndFlags(ref, TYPE_SORTED_SET, 0)
  return fitsPacked(space, content) ? fillPacked(space, ref, content) : space.convertToObject(ref, content)
}

function addPacked(
  space: Keyspace,
  ref: number,
  score: number,
  member: Uint8Array,
  start: number,
  end: number,
): number {
  const entries = space.entries
  const length = entries.valueLength(ref)
  scratchCut.atElement(score, member, start, end, false)
  const position = packed.seekCut(entries.valueBuffer(ref), entries.valueStart(ref), length, scratchCut)
  const size = packed.elementSize(end - start)
  const moved = space.resizeValue(ref, length + size, Math.min(length >>> 2, SLACK_BYTES_MAX))
  const buffer = entries.valueBuffer(moved)
  const from = entries.valueStart(moved)
  packedShift(buffer, from + position, from + length, size)
  packed.putElement(buffer, from + position, score, member, start, end)
  packed.setElementCount(buffer, from, packed.elementCount(buffer, from) + 1)
  return moved
}

function removePacked(space: Keyspace, ref: number, position: number, count: number): number {
  const entries = space.entries
  const buffer = entries.valueBuffer(ref)
  const start = entries.valueStart(ref)
  const length = entries.valueLength(ref)
  let at = start + position
  for (let i = 0; i < count; i++) at = packed.nextElement(buffer, at)
  const size = at - start - position
  packedShift(buffer, start + position, start + length, -size)
  packed.setElementCount(buffer, start, packed.elementCount(buffer, start) - count)
  return space.resizeValue(ref, length - size, 0)
}

/** Moves the element to its new position; the encoded length does not change. */
function rescorePacked(space: Keyspace, ref: number, position: number, score: number): void {
  const entries = space.entries
  const buffer = entries.valueBuffer(ref)
  const start = entries.valueStart(ref)
  const length = entries.valueLength(ref)
  const at = start + position
  const next = packed.nextElement(buffer, at)
  const size = next - at
  if (scratchElement.length < size) scratchElement = Buffer.allocUnsafeSlow(size * 2)
  copyBytes(buffer, at, next, scratchElement, 0)
  packed.setScoreAt(scratchElement, 0, score)
  packedShift(buffer, at, start + length, -size)
  const member = packed.memberStart(scratchElement, 0)
  scratchCut.atElement(score, scratchElement, member, size, false)
  const target = start + packed.seekCut(buffer, start, length - size, scratchCut)
  packedShift(buffer, target, start + length - size, size)
  copyBytes(scratchElement, 0, size, buffer, target)
}

/** Converts to the large encoding regardless of the limits, as SORT does in Redis. */
export function makeLarge(space: Keyspace, ref: number): number {
  return space.entries.isLarge(ref) ? ref : convertToLarge(space, ref)
}

function convertToLarge(space: Keyspace, ref: number): number {
  const large = new LargeSortedSet(space)
  const walk = scratchWalk
  walk.open(space, ref, 0, countMembers(space, ref), false)
  while (walk.next()) large.add(walk.score, walk.buffer, walk.start, walk.end)
  return space.convertToObject(ref, large)
}

function fitsPacked(space: Keyspace, content: LargeSortedSet): boolean {
  const limits = space.limits
  if (content.count > limits.sortedSetListpackEntries) return false
  const tree = content.tree
  for (let rank = 0; rank < content.count; rank++) {
    if (content.elements.nameLength(tree.refAt(rank)) > limits.sortedSetListpackValueBytes) return false
  }
  return true
}

/** Packs `content` into an entry with an empty value, and frees it. */
function fillPacked(space: Keyspace, ref: number, content: LargeSortedSet): number {
  const { elements, tree, count } = content
  let length = packed.HEAD_BYTES
  for (let rank = 0; rank < count; rank++) length += packed.elementSize(elements.nameLength(tree.refAt(rank)))
  const moved = space.resizeValue(ref, length, 0)
  const buffer = space.entries.valueBuffer(moved)
  const from = space.entries.valueStart(moved)
  packed.setElementCount(buffer, from, count)
  let at = from + packed.HEAD_BYTES
  for (let rank = 0; rank < count; rank++) {
    const element = tree.refAt(rank)
    const start = elements.nameStart(element)
    const end = start + elements.nameLength(element)
    at = packed.putElement(buffer, at, elements.scoreOf(element), elements.nameBuffer(element), start, end)
  }
  content.release()
  return moved
}

function write(space: Keyspace, ref: number, out: ByteWriter): void {
  const count = countMembers(space, ref)
  out.u8(space.entries.isLarge(ref) ? 1 : 0)
  out.u32(count)
  scratchWalk.open(space, ref, 0, count, false)
  while (scratchWalk.next()) {
    out.f64(scratchWalk.score)
    out.sized(scratchWalk.buffer, scratchWalk.start, scratchWalk.end)
  }
}

/**
 * Packs the members into the scratch buffer and returns the length, or 0 if they do not fit, are invalid or are out of
 * order.
 */
function packMembers(input: ByteReader, count: number, bytesMax: number): number {
  let length = packed.HEAD_BYTES
  let last = 0
  for (let i = 0; i < count; i++) {
    const score = input.f64()
    input.sized()
    const { bytes, start, stop } = input
    if (stop - start > bytesMax || length + packed.elementSize(stop - start) > draft.length) return 0
    if (input.isBroken || score !== score || packed.findElement(draft, 0, length, bytes, start, stop) !== 0)
      return 0
    scratchCut.atElement(score, bytes, start, stop, false)
    if (i > 0 && !packed.isBelow(draft, last, scratchCut)) return 0
    last = length
    length = packed.putElement(draft, length, score, bytes, start, stop)
  }
  packed.setElementCount(draft, 0, count)
  return length
}

const read: ValueType['read'] = (space, database, key, start, end, input) => {
  const wasLarge = input.u8()
  const count = input.u32()
  if (wasLarge > 1 || count === 0 || count * SERIALIZED_ELEMENT_BYTES_MIN > input.end - input.position)
    return 0
  const { position } = input
  const isSmall = wasLarge === 0 && count <= space.limits.sortedSetListpackEntries
  const length = isSmall ? packMembers(input, count, space.limits.sortedSetListpackValueBytes) : 0
  if (length > 0) return createFromDraft(space, database, TYPE_SORTED_SET, key, start, end, length)
  input.position = position
  const content = new LargeSortedSet(space)
  content.elements.reserve(count)
  for (let i = 0; i < count; i++) {
    const score = input.f64()
    input.sized()
    if (input.isBroken || score !== score || !content.add(score, input.bytes, input.start, input.stop)) {
      content.release()
      return 0
    }
  }
  const ref = space.create(database, TYPE_SORTED_SET, key, start, end, 0)
  return wasLarge === 0 && fitsPacked(space, content)
    ? fillPacked(space, ref, content)
    : space.convertToObject(ref, content)
}

export const sortedSetValueType: ValueType = {
  type: TYPE_SORTED_SET,
  write,
  read,
  length: countMembers,
  encoding: (space, ref) => (space.entries.isLarge(ref) ? 'skiplist' : 'listpack'),
}
