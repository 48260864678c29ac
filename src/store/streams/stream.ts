/**
 * The stream type: entries (stored in nodes), counters and consumer groups. Unlike other collections, a stream may be
 * empty and is never packed inline. This code reads neither the clock nor the configuration: the primary decides
 * (stream-layout.ts), and all owners apply the same changes (stream-edits.ts).
 */
import type { Args } from '../../../resp/index.ts'
import type { LargeValue } from '../collections/large-value.ts'
import { TYPE_STREAM } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import type { Arena } from '../memory/arena.ts'
import { reusable } from '../reusable.ts'
import { ConsumerGroup } from './consumer-group.ts'
import type { IdTable } from './id-table.ts'
import { listpackEntryBytes, listpackHeadBytes, listpackIdBytes } from './listpack-size.ts'
import { HIGHEST_ID, LOWEST_ID, StreamId } from './stream-id.ts'
import { bodySize, ENTRY_HEAD_BYTES_MAX, EntryReader, putEntry, StreamNode } from './stream-node.ts'
import { type StreamMemory, StreamNodes } from './stream-nodes.ts'

/** Heap cost of a stream without nodes and groups. */
const STREAM_OVERHEAD_BYTES = 760
/** A new node is preallocated to the size of the previous one, up to this limit. */
const EXPECTED_BYTES_MAX = 4096
const VACATE_BATCH_SIZE = 256

/**
 * Iterates over a stream's live entries in either direction. Each move returns false if there is no such entry. Any
 * change to the entries invalidates the cursor.
 */
export class StreamCursor extends EntryReader {
  nodeIndex = 0
  /** Entries can only be decoded forward, so reverse iteration keeps a stack of the node's unvisited entry offsets. */
  #below: number[] = []
  #belowCount = 0

  /** Moves to the first entry with an ID >= `id`. Continue with `next`. */
  seekUp(nodes: StreamNodes, id: StreamId): boolean {
    if (nodes.count === 0) return false
    this.nodeIndex = nodes.indexOf(id)
    this.nextAt = 0
    while (this.next(nodes)) if (this.id.compare(id) >= 0) return true
    return false
  }

  find(nodes: StreamNodes, id: StreamId): boolean {
    return this.seekUp(nodes, id) && this.id.compare(id) === 0
  }

  next(nodes: StreamNodes): boolean {
    for (; this.nodeIndex < nodes.count; this.nodeIndex++) {
      const node = nodes.at(this.nodeIndex)
      for (let at = Math.max(this.nextAt, node.liveAt); at < node.length; at = this.nextAt) {
        this.read(node, at)
        if (!this.isDeleted) return true
      }
      this.nextAt = 0
    }
    return false
  }

  /** Moves to the last entry with an ID <= `id`. Continue with `previous`. */
  seekDown(nodes: StreamNodes, id: StreamId): boolean {
    if (nodes.count === 0) return false
    this.nodeIndex = nodes.indexOf(id) + 1
    this.#belowCount = 0
    while (this.previous(nodes)) if (this.id.compare(id) <= 0) return true
    return false
  }

  previous(nodes: StreamNodes): boolean {
    while (this.#belowCount === 0) {
      if (this.nodeIndex === 0) return false
      const node = nodes.at(--this.nodeIndex)
      for (let at = node.liveAt; at < node.length; at = this.nextAt) {
        this.read(node, at)
        if (!this.isDeleted) this.#below[this.#belowCount++] = at
      }
    }
    this.read(this.node, this.#below[--this.#belowCount]!)
    return true
  }

  override release(): void {
    super.release()
    this.#below = []
  }
}

const cursor = reusable(new StreamCursor())

export class Stream implements LargeValue, StreamMemory {
  readonly elements = null
  readonly arena: Arena
  bytes = STREAM_OVERHEAD_BYTES
  arenaBytes = 0
  readonly nodes = new StreamNodes(this)
  readonly groups = new Map<string, ConsumerGroup>()
  length = 0
  entriesAdded = 0
  /** New entries need a higher id than this. */
  readonly lastId = new StreamId()
  /** The id of the last live entry; 0-0 if there is none. */
  readonly topId = new StreamId()
  /** The highest id that XDEL has deleted. */
  readonly maxDeletedId = new StreamId()
  /** Between `watchedVersion` and `groupChangeVersion`, only consumer groups changed. WATCH ignores such changes. */
  watchedVersion = 0
  watchedTerm = 0
  groupChangeVersion = 0
  #vacating: Iterator<void> | null = null
  #releasing: Iterator<void> | null = null

  constructor(arena: Arena) {
    this.arena = arena
  }

  /** The id of the first live entry; 0-0 if there is none. */
  readFirstId(into: StreamId): StreamId {
    return into.copy(cursor.seekUp(this.nodes, LOWEST_ID) ? cursor.id : LOWEST_ID)
  }

  /** Appends the fields and values starting at argument `from`. `id` must be greater than `lastId`. */
  append(id: StreamId, args: Args, from: number, opensNode: boolean): void {
    const { nodes } = this
    // After XSETID, a node that has only deleted entries may begin above the new id.
    let node = nodes.last
    for (; node.liveCount === 0 && node.first.compare(id) >= 0; node = nodes.last)
      nodes.remove(nodes.count - 1)
    const isFirst = opensNode || nodes.count === 0
    const sharesFields = !isFirst && cursor.hasFields(node, args, from)
    const size = bodySize(args, from, sharesFields)
    const needed = ENTRY_HEAD_BYTES_MAX + size
    if (isFirst) {
      node = nodes.push(
        id,
        Math.max(needed, Math.min(node.length + ENTRY_HEAD_BYTES_MAX, EXPECTED_BYTES_MAX)),
      )
      node.listpackBytes = listpackHeadBytes(args, from)
    } else if (node.length + needed > node.capacity)
      nodes.resize(node, node.length + needed + (node.length >> 1))
    putEntry(node, id, args, from, sharesFields, size)
    node.listpackBytes +=
      listpackIdBytes(id, node.first) + listpackEntryBytes(args, from, isFirst || sharesFields)
    this.length++
    if (this.entriesAdded < Number.MAX_SAFE_INTEGER) this.entriesAdded++
    this.lastId.copy(id)
    this.topId.copy(id)
  }

  /** Appends a copy of a node received from a peer. Returns false if it is malformed or out of order. */
  appendNode(first: StreamId, listpackBytes: number, bytes: Buffer): boolean {
    if (first.compare(this.topId) <= 0 || first.compare(this.nodes.last.first) <= 0) return false
    const received = new StreamNode()
    received.first.copy(first)
    received.buffer = bytes
    received.length = bytes.length
    const top = new StreamId().copy(this.topId)
    if (!cursor.verify(received, top)) return false
    const { deletedCount, fieldsAt, lastAt, length, liveCount } = received
    const node = this.nodes.push(first, length)
    Object.assign(node, { deletedCount, fieldsAt, lastAt, length, listpackBytes, liveCount })
    node.buffer.set(bytes, node.base)
    this.length += liveCount
    this.topId.copy(top)
    if (top.compare(this.lastId) > 0) this.lastId.copy(top)
    return true
  }

  /** Returns false if there is no such entry. */
  delete(id: StreamId): boolean {
    const { nodes } = this
    if (!cursor.find(nodes, id)) return false
    cursor.markDeleted()
    if (cursor.node.liveCount === 0) nodes.remove(cursor.nodeIndex)
    this.length--
    if (id.compare(this.maxDeletedId) > 0) this.maxDeletedId.copy(id)
    if (id.compare(this.topId) === 0)
      this.topId.copy(cursor.seekDown(nodes, HIGHEST_ID) ? cursor.id : LOWEST_ID)
    return true
  }

  /**
   * Removes the first `nodeCount` nodes, then `entryCount` entries from the next node. Returns false if there are not
   * that many.
   */
  trim(nodeCount: number, entryCount: number): boolean {
    const { nodes } = this
    if (nodeCount > nodes.count) return false
    if (entryCount > (nodeCount < nodes.count ? nodes.at(nodeCount).liveCount : 0)) return false
    for (let i = 0; i < nodeCount; i++) {
      this.length -= nodes.at(0).liveCount
      nodes.remove(0)
    }
    for (let i = 0; i < entryCount; i++) {
      const node = nodes.at(0)
      do {
        cursor.read(node, node.liveAt)
        node.liveAt = cursor.nextAt
      } while (cursor.isDeleted)
      cursor.markDeleted()
    }
    this.length -= entryCount
    if (this.length === 0) this.topId.copy(LOWEST_ID)
    return true
  }

  /** `lastId` must not be below `topId`. */
  setCounters(lastId: StreamId, maxDeletedId: StreamId, entriesAdded: number): void {
    this.lastId.copy(lastId)
    this.maxDeletedId.copy(maxDeletedId)
    this.entriesAdded = entriesAdded
  }

  /** Sets a group's read position, creating the group if necessary. */
  setGroup(name: string, lastId: StreamId, entriesRead: number): ConsumerGroup {
    const group = this.groups.get(name) ?? new ConsumerGroup(this, name)
    this.groups.set(name, group)
    group.lastId.copy(lastId)
    group.entriesRead = entriesRead
    return group
  }

  removeGroup(group: ConsumerGroup): void {
    group.release()
    this.groups.delete(group.name)
  }

  release(countMax = Number.POSITIVE_INFINITY): boolean {
    this.#releasing ??= this.#releaseSteps()
    return runSteps(this.#releasing, countMax)
  }

  /**
   * One defragmentation step. A number cannot identify a position among changing groups and consumers, so the stream
   * keeps its own iterator.
   */
  vacate(position: number): number {
    if (position === 0 || this.#vacating === null) this.#vacating = this.#vacateSteps()
    if (!runSteps(this.#vacating, VACATE_BATCH_SIZE)) return position + 1
    this.#vacating = null
    return 0
  }

  *#releaseSteps(): Generator<void> {
    while (this.nodes.count > 0) yield this.nodes.remove(0)
    for (const table of this.#tables()) {
      while (table.size > 0) yield table.dropBlock()
      yield
    }
  }

  *#vacateSteps(): Generator<void> {
    for (let index = 0; index < this.nodes.count; index++) yield this.nodes.vacate(index)
    for (const table of this.#tables()) {
      for (let block = 0; block < table.blockCount; block++) yield table.vacate(block)
      yield
    }
  }

  *#tables(): Generator<IdTable> {
    for (const group of this.groups.values()) {
      yield group.pending
      for (const consumer of group.consumers.values()) yield consumer.pending
    }
  }
}

function runSteps(steps: Iterator<void>, countMax: number): boolean {
  for (let i = 0; i < countMax; i++) if (steps.next().done) return true
  return false
}

export function streamOf(space: Keyspace, ref: number): Stream {
  return space.entries.objectOf(ref) as Stream
}

/** Stores the stream under a key that has no entry. The caller calls `changed`. */
export function storeStream(
  space: Keyspace,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  stream: Stream,
): number {
  return space.convertToObject(space.create(database, TYPE_STREAM, key, start, end, 0), stream)
}
