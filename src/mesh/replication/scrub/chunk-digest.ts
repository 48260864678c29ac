/**
 * Digests of logical values, one bounded chunk at a time.
 *
 * Two copies with equal contents have equal digests, whatever their encodings. The digest covers the type, the expiry, all
 * elements with their scores and field expiries, and the groups of a stream. It leaves out what may differ between healthy
 * copies: encodings, LRU data, and when a consumer was last seen.
 *
 * A value of any size is divided into chunks of about CHUNK_BYTES, so that no step blocks the event loop:
 *
 *   list, sorted set   consecutive elements from an index
 *   stream             consecutive nodes, then the pending entries of its groups
 *   hash, set          each node orders a large table by its own secret hash, so the primary names the elements
 *   long byte strings  a chunk is repeated with the next offset until its longest string is covered
 */
import { ByteWriter } from '../../../store/byte-writer.ts'
import { eachElement, visitElement } from '../../../store/collections/elements.ts'
import { tableOf } from '../../../store/collections/large-table.ts'
import { TYPE_HASH, TYPE_LIST, TYPE_SET, TYPE_SORTED_SET, TYPE_STREAM } from '../../../store/entry.ts'
import { valueTypeOf } from '../../../store/entry-codec.ts'
import { hashGet } from '../../../store/hashes/hash.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { ListCursor } from '../../../store/lists/list.ts'
import { setHas } from '../../../store/sets/set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import { Span } from '../../../store/span.ts'
import {
  byName,
  type ConsumerGroup,
  DELIVERED_MS,
  DELIVERY_COUNT,
} from '../../../store/streams/consumer-group.ts'
import { type Stream, streamOf } from '../../../store/streams/stream.ts'
import { LOWEST_ID, StreamId } from '../../../store/streams/stream-id.ts'
import { fingerprintOf } from '../../../store/xxhash.ts'

const CHUNK_BYTES = 64 * 1024
/** Fixed overhead per element, as the number of bytes that could be hashed in the same time. */
const ELEMENT_COST_BYTES = 64
const TABLE_STEP = 4
/** The sum of two digests must be exact in a double. */
const DIGEST_MODULUS = 2 ** 52

/** Identifies a part of a value in a way that every owner resolves identically. */
export interface Chunk {
  /** The index of the first element or stream node; in a large hash or set, the primary's scan cursor. */
  readonly position: number
  /** Where the hashed range of each byte string begins. */
  readonly offset: number
  /** Set once a stream's nodes are done: the consumer group and pending entry at which the chunk starts. */
  readonly pending?: { readonly group: string; readonly id: StreamId } | undefined
}

export const FIRST_CHUNK: Chunk = { position: 0, offset: 0 }

export interface ChunkResult {
  readonly digest: number
  /** The work that was done, for rate limits. */
  readonly costBytes: number
  /** The elements of a large hash or set that were hashed, valid until the next write. Otherwise empty. */
  readonly names: readonly Buffer[]
  /** Undefined after the last chunk. */
  readonly next: Chunk | undefined
}

/** Commutative, so elements and chunks can be hashed in any order. */
export function addDigests(a: number, b: number): number {
  return (a + b) % DIGEST_MODULUS
}

export class ChunkDigester {
  readonly #space: Keyspace
  /** The element that is being serialized for hashing. */
  readonly #element = new ByteWriter()
  #offset = 0
  #digest = 0
  #costBytes = 0
  /** Counts whole strings, not only their hashed ranges, so that a chunk has the same elements at every offset. */
  #coveredBytes = 0
  #longestBytes = 0
  #names: Buffer[] = []

  constructor(space: Keyspace) {
    this.#space = space
  }

  /** A replica passes the `names` from the primary's result. The primary omits them. */
  digest(ref: number, chunk: Chunk, names?: readonly Buffer[]): ChunkResult {
    this.#offset = chunk.offset
    this.#digest = this.#costBytes = this.#coveredBytes = this.#longestBytes = 0
    this.#names = []
    let next: Chunk | undefined
    try {
      next = this.#addValue(ref, chunk, names)
    } catch {
      // Corrupt bytes can make a reader throw. The digest then differs from that of a healthy copy, and the node survives.
      this.#element.sizedText('unreadable')
      this.#endElement()
    }
    const offset = chunk.offset + CHUNK_BYTES
    if (offset < this.#longestBytes) next = { ...chunk, offset }
    return { digest: this.#digest, costBytes: this.#costBytes, names: this.#names, next }
  }

  #addValue(ref: number, chunk: Chunk, names: readonly Buffer[] | undefined): Chunk | undefined {
    const { entries } = this.#space
    const type = entries.typeOf(ref)
    const length = valueTypeOf(this.#space, ref).length(this.#space, ref)
    this.#element.u8(type)
    this.#element.f64(length)
    this.#element.f64(entries.expiryOf(ref))
    if (type === TYPE_LIST) return this.#addList(ref, chunk.position, length)
    if (type === TYPE_SORTED_SET) return this.#addSortedSet(ref, chunk.position, length)
    if (type === TYPE_STREAM) return this.#addStream(streamOf(this.#space, ref), chunk)
    if (type === TYPE_HASH || type === TYPE_SET) return this.#addHashOrSet(ref, chunk.position, names)
    const start = entries.valueStart(ref)
    this.#addBytes(entries.valueBuffer(ref), start, start + length)
    this.#endElement()
    return undefined
  }

  #addList(ref: number, first: number, length: number): Chunk | undefined {
    this.#endElement()
    if (first >= length) return undefined
    const cursor = new ListCursor()
    cursor.seek(this.#space, ref, first)
    for (let index = first; index < length; index++) {
      if (this.#isFull()) return { position: index, offset: 0 }
      this.#element.u32(index)
      this.#addBytes(cursor.buffer, cursor.start, cursor.end)
      this.#endElement()
      cursor.next()
    }
    return undefined
  }

  #addSortedSet(ref: number, first: number, length: number): Chunk | undefined {
    this.#endElement()
    if (first >= length) return undefined
    const { entries } = this.#space
    // A large sorted set stores each score twice: in its tree for ranges, and in its table for ZSCORE.
    const table = entries.isLarge(ref) ? entries.objectOf(ref).elements : null
    const walk = new SortedSetWalk()
    walk.open(this.#space, ref, first, length - first, false)
    for (let rank = first; walk.next(); rank++) {
      if (this.#isFull()) return { position: rank, offset: 0 }
      this.#element.u32(rank)
      // Adding 0 turns -0 into 0, as the packed encoding does.
      this.#element.f64(walk.score + 0)
      this.#element.f64((table?.scoreOf(walk.element) ?? walk.score) + 0)
      this.#addBytes(walk.buffer, walk.start, walk.end)
      this.#endElement()
    }
    return undefined
  }

  #addHashOrSet(ref: number, cursor: number, names: readonly Buffer[] | undefined): Chunk | undefined {
    this.#endElement()
    const isLarge = this.#space.entries.isLarge(ref)
    if (isLarge && names === undefined) return this.#addTableChunk(ref, cursor)
    for (const name of names ?? []) this.#addNamed(ref, name)
    if (cursor !== 0 || names?.[0] !== undefined) return undefined
    // The primary's copy is packed, and so is one chunk. A replica may have the same elements in a table.
    if (isLarge) tableOf(this.#space, ref).each((element) => this.#addTableElement(ref, element))
    else
      eachElement(this.#space, ref, (bytes, start, end, valueStart, valueEnd) => {
        this.#addBytes(bytes, start, end)
        this.#endField(bytes, valueStart, valueEnd, 0)
      })
    return undefined
  }

  #addTableChunk(ref: number, firstCursor: number): Chunk | undefined {
    const table = tableOf(this.#space, ref)
    let cursor = firstCursor
    do {
      const elements: number[] = []
      cursor = table.walk(cursor, TABLE_STEP, elements)
      for (const element of elements) {
        this.#names.push(
          table.nameBuffer(element).subarray(table.nameStart(element), table.valueStart(element)),
        )
        this.#addTableElement(ref, element)
      }
    } while (cursor !== 0 && !this.#isFull())
    return cursor === 0 ? undefined : { position: cursor, offset: 0 }
  }

  #addTableElement(ref: number, element: number): void {
    visitElement(this.#space, ref, element, (bytes, start, end, valueStart, valueEnd) => {
      this.#addBytes(bytes, start, end)
      this.#endField(bytes, valueStart, valueEnd, tableOf(this.#space, ref).scoreOf(element))
    })
  }

  /** A missing element contributes nothing. An extra element is detected through the length. */
  #addNamed(ref: number, name: Buffer): void {
    const space = this.#space
    const value = new Span()
    const isPresent =
      space.entries.typeOf(ref) === TYPE_HASH
        ? hashGet(space, ref, name, 0, name.length, value)
        : setHas(space, ref, name, 0, name.length)
    if (!isPresent) return
    const table = space.entries.isLarge(ref) ? tableOf(space, ref) : undefined
    const expiryMs = table?.scoreOf(table.find(name, 0, name.length)) ?? 0
    this.#addBytes(name, 0, name.length)
    this.#endField(value.bytes, value.start, value.end, expiryMs)
  }

  #endField(value: Buffer, start: number, end: number, expiryMs: number): void {
    this.#addBytes(value, start, end)
    this.#element.f64(expiryMs)
    this.#endElement()
  }

  /**
   * Stream nodes are hashed as raw bytes. All owners must split a stream identically, because a replicated trim counts
   * nodes.
   */
  #addStream(stream: Stream, chunk: Chunk): Chunk | undefined {
    this.#addId(stream.lastId)
    this.#addId(stream.maxDeletedId)
    this.#element.f64(stream.entriesAdded)
    this.#element.u32(stream.groups.size)
    this.#endElement()
    for (let index = chunk.position; chunk.pending === undefined && index < stream.nodes.count; index++) {
      if (this.#isFull()) return { position: index, offset: 0 }
      const { base, buffer, first, length } = stream.nodes.at(index)
      this.#addId(first)
      this.#addBytes(buffer, base, base + length)
      this.#endElement()
    }
    const from = chunk.pending ?? { group: '', id: LOWEST_ID }
    for (const group of byName(stream.groups)) {
      if (group.name < from.group) continue
      const id = this.#addGroup(group, group.name === from.group ? from.id : LOWEST_ID)
      if (id !== undefined) return { position: 0, offset: 0, pending: { group: group.name, id } }
    }
    return undefined
  }

  /** Returns the pending entry at which the next chunk starts, or undefined if the group is done. */
  #addGroup(group: ConsumerGroup, from: StreamId): StreamId | undefined {
    if (this.#isFull()) return from
    const { consumers, pending } = group
    // The chunk that hashes the consumers always includes a pending entry too, which guarantees progress.
    if (from.isZero) {
      this.#element.sizedText(group.name)
      this.#addId(group.lastId)
      this.#element.f64(group.entriesRead)
      this.#endElement()
      for (const consumer of consumers.values()) {
        this.#element.sizedText(group.name)
        this.#element.sizedText(consumer.name)
        this.#element.f64(consumer.pending.size)
        this.#endElement()
      }
    }
    const id = new StreamId()
    let hasEntry = pending.seek(from)
    while (hasEntry) {
      this.#element.sizedText(group.name)
      this.#element.sizedText(group.owner.name)
      this.#addId(pending.readId(id))
      this.#element.f64(pending.get(DELIVERED_MS))
      this.#element.f64(pending.get(DELIVERY_COUNT))
      this.#endElement()
      hasEntry = pending.next()
      if (hasEntry && this.#isFull()) return pending.readId(id)
    }
    return undefined
  }

  #isFull(): boolean {
    return this.#coveredBytes >= CHUNK_BYTES
  }

  #addId({ msHigh, msLow, sequenceHigh, sequenceLow }: StreamId): void {
    for (const part of [msHigh, msLow, sequenceHigh, sequenceLow]) this.#element.f64(part)
  }

  #addBytes(bytes: Buffer, start: number, end: number): void {
    if (!(start <= end && end <= bytes.length)) throw new RangeError('an element is outside its buffer')
    const from = Math.min(end, start + this.#offset)
    const to = Math.min(end, from + CHUNK_BYTES)
    this.#element.u32(end - start)
    this.#element.raw(bytes, from, to)
    this.#coveredBytes += end - start - (to - from)
    this.#longestBytes = Math.max(this.#longestBytes, end - start)
  }

  #endElement(): void {
    const element = this.#element
    const hash = fingerprintOf(element.bytes.subarray(0, element.length))
    this.#digest = addDigests(this.#digest, hash % DIGEST_MODULUS)
    this.#costBytes += element.length + ELEMENT_COST_BYTES
    this.#coveredBytes += element.length + ELEMENT_COST_BYTES
    element.length = 0
  }
}
