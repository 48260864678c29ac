/**
 * Splits the value of each type into slices, and rebuilds it from them. slice-effect.ts puts a slice into an effect.
 *
 *   string, JSON   u8 flags | u32 total length | bytes
 *   list           { u32 length | element }*
 *   set            { u32 length | member }*
 *   hash           u8 1 if fields may expire | { f64 expiry, if so | u32 length | field | u32 length | value }*
 *   sorted set     { f64 score | u32 length | member }*
 *   stream         edits (streams/stream-edits.ts)
 *
 * An element is never split. After any number of slices the entry is a valid value, because a snapshot may store it at any time.
 *
 * A cursor is an offset, a rank, a hash or an ID, but never a ref. It thus survives rehashing and defragmentation, which move
 * data without giving it a new version.
 */
import type { ByteReader, ByteWriter } from '../byte-writer.ts'
import { convertToTable, type ElementVisitor, visitElement } from '../collections/elements.ts'
import { largeTableOf, tableOf } from '../collections/large-table.ts'
import {
  TYPE_HASH,
  TYPE_JSON,
  TYPE_LIST,
  TYPE_SET,
  TYPE_SORTED_SET,
  TYPE_STREAM,
  TYPE_STRING,
} from '../entry.ts'
import { allowFieldExpiry, hasFieldExpiry, isFieldExpiry } from '../hashes/field-expiry.ts'
import { hashPut, type PutOutcome } from '../hashes/hash.ts'
import { documentOf } from '../json/document.ts'
import { compact } from '../json/json-text.ts'
import type { Keyspace } from '../keyspace.ts'
import { ListCursor, listLength, listPush } from '../lists/list.ts'
import { ListNodes } from '../lists/list-nodes.ts'
import { setAdd } from '../sets/set.ts'
import { LargeSortedSet } from '../sorted-sets/large-sorted-set.ts'
import { countMembers, largeOf } from '../sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../sorted-sets/sorted-set-walk.ts'
import { Stream, streamOf } from '../streams/stream.ts'
import { runEdits, writeInSteps } from '../streams/stream-codec.ts'
import { STRING_BYTES_MAX, STRING_FLAGS, writeString } from '../strings/string.ts'

/** Bounds the time for which a slice of short elements keeps its receiver busy, to about a millisecond. */
export const SLICE_ELEMENTS_MAX = 1024

/** Appends the next slice, which ends about when `out` has the length `until`. Returns true if it is the last. */
export type WriteSlice = (ref: number, until: number) => boolean

interface SliceCodec {
  /** The type with which the receiver creates the entry. It is checked before each further slice, and the last one may change it. */
  readonly partialType: number
  createWriter(space: Keyspace, out: ByteWriter): WriteSlice
  /** Makes an entry without a value ready for its first slice. Returns the new ref. */
  prepare(space: Keyspace, ref: number): number
  /** Returns the entry's ref, which may have changed. Marks `input` as broken if the slice does not fit the value. */
  append(space: Keyspace, ref: number, input: ByteReader, isLast: boolean): number
}

function reject(input: ByteReader, ref: number): number {
  input.isBroken = true
  return ref
}

const stringCodec: SliceCodec = {
  partialType: TYPE_STRING,
  createWriter({ entries }, out) {
    let offset = 0
    return (ref, until) => {
      const length = entries.valueLength(ref)
      out.u8(entries.flagsOf(ref) & STRING_FLAGS)
      out.u32(length)
      const count = Math.min(length - offset, Math.max(until - out.length, 1))
      const start = entries.valueStart(ref) + offset
      out.raw(entries.valueBuffer(ref), start, start + count)
      offset += count
      return offset === length
    }
  },
  prepare: (_space, ref) => ref,
  append(space, ref, input, isLast) {
    const { entries } = space
    const [flags, totalLength] = [input.u8(), input.u32()]
    const offset = entries.valueLength(ref)
    const length = offset + input.end - input.position
    const isValid = (flags & ~STRING_FLAGS) === 0 && totalLength <= STRING_BYTES_MAX
    if (!isValid || (isLast ? length !== totalLength : length >= totalLength)) return reject(input, ref)
    // Reserving the total spares the copies of a growing buffer.
    if (!entries.tryExtend(ref, length)) ref = space.resizeValue(ref, length, totalLength - length)
    writeString(space, ref, offset, input.bytes, input.position, input.end)
    entries.setFlags(ref, flags)
    return ref
  },
}

/**
 * A part of a document is not valid JSON, so it is stored as a string until it is complete. It is then validated in one step,
 * which takes as long as the JSON.SET that wrote it, and is bounded by JSON_BYTES_MAX.
 */
const jsonCodec: SliceCodec = {
  ...stringCodec,
  append(space, ref, input, isLast) {
    ref = stringCodec.append(space, ref, input, isLast)
    if (!isLast || input.isBroken) return ref
    const text = documentOf(space, ref)
    const json = compact(text)
    if (typeof json === 'string' || !json.bytes.equals(text)) return reject(input, ref)
    space.entries.setTypeAndFlags(ref, TYPE_JSON, 0)
    return ref
  },
}

const listCodec: SliceCodec = {
  partialType: TYPE_LIST,
  createWriter(space, out) {
    let index = 0
    return (ref, until) => {
      const length = listLength(space, ref)
      const end = Math.min(length, index + SLICE_ELEMENTS_MAX)
      const cursor = new ListCursor()
      cursor.seek(space, ref, index)
      do out.sized(cursor.buffer, cursor.start, cursor.end)
      while (++index < end && out.length < until && cursor.next())
      return index === length
    }
  },
  prepare: (space, ref) =>
    space.convertToObject(ref, new ListNodes(space.arena, space.limits.listListpackSize)),
  append(space, ref, input) {
    do {
      input.sized()
      ref = listPush(space, ref, false, input.bytes, input.start, input.stop)
    } while (!input.isAtEnd)
    return ref
  },
}

/** Takes the elements of a hash or set in hash order, as many at a time as fit into `bytesMax`. */
class ElementCursor {
  isDone = false
  #fromHash = 0
  #count = SLICE_ELEMENTS_MAX

  take(space: Keyspace, ref: number, bytesMax: number): number[] {
    const table = tableOf(space, ref)
    const elements: number[] = []
    let nextHash = table.walk(this.#fromHash, this.#count, elements)
    let count = 0
    for (let bytes = 0; count < elements.length && (count === 0 || bytes < bytesMax); count++)
      bytes += table.nameLength(elements[count]!) + table.valueLength(elements[count]!)
    if (count < elements.length) {
      elements.length = 0
      nextHash = table.walk(this.#fromHash, count, elements)
    }
    // Long elements would otherwise be looked at many times before their turn.
    this.#count = Math.min(2 * count, SLICE_ELEMENTS_MAX)
    this.#fromHash = nextHash
    this.isDone = nextHash === 0
    return elements
  }
}

/** A walk may find nothing after its last element, so the last slice of a table may be empty. A table may not. */
function rejectIfEmpty(space: Keyspace, ref: number, input: ByteReader): number {
  return tableOf(space, ref).count === 0 ? reject(input, ref) : ref
}

const setCodec: SliceCodec = {
  partialType: TYPE_SET,
  createWriter(space, out) {
    const cursor = new ElementCursor()
    const writeMember: ElementVisitor = (bytes, start, end) => out.sized(bytes, start, end)
    return (ref, until) => {
      for (const element of cursor.take(space, ref, until - out.length))
        visitElement(space, ref, element, writeMember)
      return cursor.isDone
    }
  },
  prepare: convertToTable,
  append(space, ref, input) {
    if (!space.entries.isLarge(ref)) return reject(input, ref)
    while (!input.isAtEnd) {
      input.sized()
      if (setAdd(space, ref, input.bytes, input.start, input.stop) === 0) return reject(input, ref)
    }
    return rejectIfEmpty(space, ref, input)
  },
}

const hashCodec: SliceCodec = {
  partialType: TYPE_HASH,
  createWriter(space, out) {
    const cursor = new ElementCursor()
    const writePair: ElementVisitor = (bytes, fieldStart, fieldEnd, valueStart, valueEnd) => {
      out.sized(bytes, fieldStart, fieldEnd)
      out.sized(bytes, valueStart, valueEnd)
    }
    return (ref, until) => {
      const isExpiring = hasFieldExpiry(space, ref)
      out.u8(isExpiring ? 1 : 0)
      for (const element of cursor.take(space, ref, until - out.length)) {
        if (isExpiring) out.f64(tableOf(space, ref).scoreOf(element))
        visitElement(space, ref, element, writePair)
      }
      return cursor.isDone
    }
  },
  prepare: convertToTable,
  append(space, ref, input) {
    if (!space.entries.isLarge(ref)) return reject(input, ref)
    const isExpiring = input.u8() === 1
    if (isExpiring) ref = allowFieldExpiry(space, ref)
    const outcome: PutOutcome = { isNew: false, element: 0 }
    while (!input.isAtEnd) {
      const expiryMs = isExpiring ? input.f64() : 0
      input.sized()
      const { bytes, start: fieldStart, stop: fieldEnd } = input
      input.sized()
      ref = hashPut(space, ref, bytes, fieldStart, fieldEnd, bytes, input.start, input.stop, outcome)
      if (!outcome.isNew || !isFieldExpiry(expiryMs)) return reject(input, ref)
      largeTableOf(space, ref).setExpiry(outcome.element, expiryMs)
    }
    return rejectIfEmpty(space, ref, input)
  },
}

const sortedSetCodec: SliceCodec = {
  partialType: TYPE_SORTED_SET,
  createWriter(space, out) {
    const walk = new SortedSetWalk()
    let rank = 0
    return (ref, until) => {
      const count = countMembers(space, ref)
      walk.open(space, ref, rank, Math.min(count - rank, SLICE_ELEMENTS_MAX), false)
      while (walk.next()) {
        out.f64(walk.score)
        out.sized(walk.buffer, walk.start, walk.end)
        rank++
        if (out.length >= until) break
      }
      walk.release()
      return rank === count
    }
  },
  prepare: (space, ref) => space.convertToObject(ref, new LargeSortedSet(space)),
  append(space, ref, input) {
    if (!space.entries.isLarge(ref)) return reject(input, ref)
    const members = largeOf(space, ref)
    do {
      const score = input.f64()
      input.sized()
      if (Number.isNaN(score) || !members.add(score, input.bytes, input.start, input.stop))
        return reject(input, ref)
    } while (!input.isAtEnd)
    return ref
  },
}

const streamCodec: SliceCodec = {
  partialType: TYPE_STREAM,
  createWriter(space, out) {
    let steps: Iterator<number> | undefined
    return (ref, until) => {
      steps ??= writeInSteps(streamOf(space, ref), out)
      let count = 0
      do {
        const step = steps.next()
        if (step.done) return true
        count += step.value
      } while (count < SLICE_ELEMENTS_MAX && out.length < until)
      return false
    }
  },
  prepare: (space, ref) => space.convertToObject(ref, new Stream(space.arena)),
  append(space, ref, input) {
    const stream = streamOf(space, ref)
    if (!runEdits(stream, input.bytes, input.position, input.end)) return reject(input, ref)
    // The counters follow the entries, but a stream that has added fewer than it holds could not be loaded.
    stream.entriesAdded = Math.max(stream.entriesAdded, stream.length)
    return ref
  },
}

export const SLICE_CODECS: Readonly<Partial<Record<number, SliceCodec>>> = {
  [TYPE_STRING]: stringCodec,
  [TYPE_JSON]: jsonCodec,
  [TYPE_LIST]: listCodec,
  [TYPE_SET]: setCodec,
  [TYPE_HASH]: hashCodec,
  [TYPE_SORTED_SET]: sortedSetCodec,
  [TYPE_STREAM]: streamCodec,
}

/** Packed collections are short by their own limits, and are never sliced. */
export function canSlice({ entries }: Keyspace, ref: number): boolean {
  const type = entries.typeOf(ref)
  return entries.isLarge(ref) || type === TYPE_STRING || type === TYPE_JSON
}
