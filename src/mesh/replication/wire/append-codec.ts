/**
 * The bodies of appends and acks. Every write takes both, so they have a fixed layout, and neither direction allocates.
 *
 *   append   u8 0 | f64 sequence | u8 claim    | f64 replicated index | f64 last index | u32 previous term | f64 previous index | entries
 *   ack      u8 1 | f64 sequence | u8 accepted | f64 index            | u8 whole       | u32 term
 *
 * What differs between two consecutive appends comes first, so that the later one can be merged into the earlier (open-frame.ts).
 */

import type { Entry } from '../../../raft/log/entry.ts'
import type { Position } from '../../../raft/log/position.ts'
import type { Ack, Append, Reused } from '../../../raft/messages.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import type { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { countAt, reject } from './codec.ts'
import * as layouts from './layouts.ts'

export const [APPEND, ACK] = [0, 1]

/** Where an append's previous position begins, and where its entries do. */
export const PREVIOUS_OFFSET = 26
export const APPEND_BYTES = 38
const ACK_BYTES = 23

/** More than a primary puts into one append. */
const REUSED_ENTRIES_MAX = 4096

export function writeAppend(out: ByteWriter, append: Append): void {
  const { entries, previous } = append
  const at = out.extend(APPEND_BYTES)
  const { view } = out
  view.setUint8(at, APPEND)
  view.setFloat64(at + 1, append.sequence, true)
  view.setUint8(at + 9, append.isClaim ? 1 : 0)
  view.setFloat64(at + 10, append.replicatedIndex, true)
  view.setFloat64(at + 18, previous.index + entries.length, true)
  view.setUint32(at + PREVIOUS_OFFSET, previous.term, true)
  view.setFloat64(at + PREVIOUS_OFFSET + 4, previous.index, true)
  for (const entry of entries) layouts.entry.write(out, entry)
}

export function writeAck(out: ByteWriter, ack: Ack): void {
  const at = out.extend(ACK_BYTES)
  const { view } = out
  view.setUint8(at, ACK)
  view.setFloat64(at + 1, ack.sequence, true)
  view.setUint8(at + 9, ack.isAccepted ? 1 : 0)
  view.setFloat64(at + 10, ack.position.index, true)
  view.setUint8(at + 18, ack.isWhole ? 1 : 0)
  view.setUint32(at + 19, ack.position.term, true)
}

/** Reads into the same objects each time. A result is valid until `release`, and must not be used if the input is broken. */
export class AppendReader {
  readonly #position: Reused<Position> = { term: 0, index: 0 }
  readonly #entries: Entry[] = []
  readonly #batchEntries: layouts.BatchEntry[] = []
  readonly #append: Reused<Append> = {
    type: 'append',
    sequence: 0,
    previous: this.#position,
    entries: this.#entries,
    replicatedIndex: 0,
    isClaim: false,
  }
  readonly #ack: Reused<Ack> = {
    type: 'ack',
    sequence: 0,
    isAccepted: false,
    position: this.#position,
    isWhole: false,
  }

  readAppend(input: ByteReader): Append {
    const append = this.#append
    const previous = this.#position
    const { position: at, view } = input
    if (!input.skip(APPEND_BYTES)) return append
    append.sequence = countAt(input, at + 1)
    append.isClaim = view.getUint8(at + 9) === 1
    append.replicatedIndex = countAt(input, at + 10)
    previous.term = view.getUint32(at + PREVIOUS_OFFSET, true)
    previous.index = countAt(input, at + PREVIOUS_OFFSET + 4)
    const entryCount = countAt(input, at + 18) - previous.index
    if (entryCount < 0) reject(input)
    for (let number = 0; number < entryCount && !input.isBroken; number++) {
      const entry = layouts.readEntry(input, this.#batchEntries[number] ?? this.#addBatchEntry())
      // No primary has term 0.
      if (entry.term === 0) reject(input)
      this.#entries.push(entry)
    }
    return append
  }

  readAck(input: ByteReader): Ack {
    const ack = this.#ack
    const { position: at, view } = input
    if (!input.skip(ACK_BYTES)) return ack
    ack.sequence = countAt(input, at + 1)
    ack.isAccepted = view.getUint8(at + 9) === 1
    this.#position.index = countAt(input, at + 10)
    ack.isWhole = view.getUint8(at + 18) === 1
    this.#position.term = view.getUint32(at + 19, true)
    return ack
  }

  /** Drops the references to the input, which may be large. */
  release(): void {
    const usedCount = Math.min(this.#entries.length, this.#batchEntries.length)
    for (let number = 0; number < usedCount; number++) this.#batchEntries[number]!.bytes.clear()
    empty(this.#entries)
  }

  #addBatchEntry(): layouts.BatchEntry {
    const entry = layouts.createBatchEntry()
    if (this.#batchEntries.length < REUSED_ENTRIES_MAX) this.#batchEntries.push(entry)
    return entry
  }
}
