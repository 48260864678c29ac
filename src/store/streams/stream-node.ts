/**
 * Stream node [Data + machine]: about a hundred consecutive entries in one run of bytes, and the reader of one entry.
 *
 *   entry   u8 flags | id | number: bytes of the body | body                  (numbers and words: stream-words.ts)
 *   id      milliseconds since the first id of the node | sequence            with WIDE_ID: all four parts
 *   body    number of pairs | field, value ...                                with SHARES_FIELDS: only the values
 *
 * Shared field names are those of the first entry. A deleted entry keeps its bytes until the whole node is removed. The ids
 * of live entries ascend. Those of deleted entries need not, because XSETID can lower the last id of a stream.
 */
import type { Args } from '../../../resp/index.ts'
import { StreamId } from './stream-id.ts'
import { NO_BYTES, numberSize, putNumber, putWord, WordReader, wordSize } from './stream-words.ts'

const DELETED = 1
const SHARES_FIELDS = 2
const WIDE_ID = 4
/** Flags, a wide id and the length of the body. */
export const ENTRY_HEAD_BYTES_MAX = 28

export class StreamNode {
  /** No entry of the node has a lower id. */
  readonly first = new StreamId()
  /** The cell in the arena; 0: the node is too large for a cell, and has a buffer of its own. */
  ref = 0
  buffer = NO_BYTES
  base = 0
  capacity = 0
  length = 0
  liveCount = 0
  deletedCount = 0
  // Offsets from `base`: all entries before `liveAt` are deleted; the last entry; the body of the first entry.
  liveAt = 0
  lastAt = 0
  fieldsAt = 0
  /** See listpack-size.ts. */
  listpackBytes = 0
}

export const NO_NODE = new StreamNode()

/** Bytes of the body for the fields and values from argument `from` on. */
export function bodySize(args: Args, from: number, sharesFields: boolean): number {
  const step = sharesFields ? 2 : 1
  let size = sharesFields ? 0 : numberSize((args.count - from) >> 1)
  for (let i = from + step - 1; i < args.count; i += step)
    size += wordSize(args.bytes, args.starts[i]!, args.ends[i]!)
  return size
}

/** Appends an entry to a node that has room for it. `size` is the result of `bodySize`. */
export function putEntry(
  node: StreamNode,
  id: StreamId,
  args: Args,
  from: number,
  sharesFields: boolean,
  size: number,
): void {
  const { base, buffer, first } = node
  const isWide = id.msHigh !== first.msHigh || id.sequenceHigh !== 0
  let at = base + node.length
  buffer[at++] = (sharesFields ? SHARES_FIELDS : 0) | (isWide ? WIDE_ID : 0)
  if (isWide) at = putNumber(buffer, putNumber(buffer, at, id.msHigh), id.sequenceHigh)
  at = putNumber(buffer, at, isWide ? id.msLow : id.msLow - first.msLow)
  at = putNumber(buffer, putNumber(buffer, at, id.sequenceLow), size)
  if (node.length === 0) node.fieldsAt = at - base
  if (!sharesFields) at = putNumber(buffer, at, (args.count - from) >> 1)
  const step = sharesFields ? 2 : 1
  for (let i = from + step - 1; i < args.count; i += step)
    at = putWord(buffer, at, args.bytes, args.starts[i]!, args.ends[i]!)
  node.lastAt = node.length
  node.length = at - base
  node.liveCount++
}

export class EntryReader {
  readonly id = new StreamId()
  node = NO_NODE
  /** Offsets of this entry and of the next one in the node. */
  at = 0
  nextAt = 0
  #flags = 0
  readonly #words = new WordReader()
  readonly #sharedFields = new WordReader()

  get isDeleted(): boolean {
    return (this.#flags & DELETED) !== 0
  }

  /** Reads the id of the entry at this offset. */
  read(node: StreamNode, at: number): void {
    const { id } = this
    const words = this.#words
    if (this.node !== node) this.node = node
    this.at = at
    this.#flags = node.buffer[node.base + at]!
    words.moveTo(node.buffer, node.base + at + 1)
    const isWide = (this.#flags & WIDE_ID) !== 0
    id.msHigh = isWide ? words.number() & 0xffff : node.first.msHigh
    id.sequenceHigh = isWide ? words.number() & 0xffff : 0
    id.msLow = words.number() + (isWide ? 0 : node.first.msLow)
    id.sequenceLow = words.number()
    const size = words.number() & 0x7fffffff
    this.nextAt = words.position - node.base + size
  }

  /** Returns the number of pairs. Call it once after `read`, then `wordAt` for each field and value. */
  openPairs(): number {
    return (this.#flags & SHARES_FIELDS) === 0 ? this.#words.number() : this.#openShared(this.node)
  }

  /** The reader whose next word is this one: 0 is the first field, 1 its value. Words must be read in order. */
  wordAt(index: number): WordReader {
    if ((index & 1) !== 0 || (this.#flags & SHARES_FIELDS) === 0) return this.#words
    if (index > 0) this.#sharedFields.skipWord()
    return this.#sharedFields
  }

  markDeleted(): void {
    const { node } = this
    node.buffer[node.base + this.at]! |= DELETED
    node.liveCount--
    node.deletedCount++
    if (node.liveAt === this.at) node.liveAt = this.nextAt
  }

  /** Are the field names from argument `from` on those of the node's first entry? */
  hasFields(node: StreamNode, args: Args, from: number): boolean {
    if (this.#openShared(node) * 2 !== args.count - from) return false
    for (let i = from; i < args.count; i += 2) {
      if (i > from) this.#sharedFields.skipWord()
      if (!this.#sharedFields.matches(args, i)) return false
    }
    return true
  }

  /**
   * Checks the bytes of a node from a peer, and sets its counts and offsets. `top` is the highest live id before the node,
   * and afterwards the highest one with it.
   */
  verify(node: StreamNode, top: StreamId): boolean {
    const words = this.#words
    for (let at = 0; at < node.length; at = this.nextAt) {
      this.read(node, at)
      const shares = (this.#flags & SHARES_FIELDS) !== 0
      if (this.nextAt > node.length || !this.id.isValid || this.id.compare(node.first) < 0) return false
      if (at === 0 && shares) return false
      if (at === 0) node.fieldsAt = words.position - node.base
      const end = node.base + this.nextAt
      let left = this.openPairs() * (shares ? 1 : 2)
      if (left === 0) return false
      while (left > 0 && words.position < end && words.skipWord()) left--
      if (left !== 0 || words.position !== end) return false
      node.lastAt = at
      if (this.isDeleted) node.deletedCount++
      else if (this.id.compare(top) <= 0) return false
      else {
        top.copy(this.id)
        node.liveCount++
      }
    }
    return node.length > 0
  }

  release(): void {
    this.node = NO_NODE
    this.#words.release()
    this.#sharedFields.release()
  }

  #openShared(node: StreamNode): number {
    this.#sharedFields.moveTo(node.buffer, node.base + node.fieldsAt)
    return this.#sharedFields.number()
  }
}
