/**
 * Serializes stream changes for replication; stream-codec.ts applies them.
 *
 * Stream commands cannot be re-executed on a replica, because they depend on the clock and the configuration. An edit
 * records the result instead, such as the ID, the delivery time or the number of trimmed nodes. A whole stream is
 * serialized as the edits that build it from scratch.
 *
 *   edit   u8 kind | operands
 *   id     u16 high | f64 low, for the milliseconds and then the sequence
 */
import type { Args } from '../../../resp/index.ts'
import type { ByteWriter } from '../byte-writer.ts'
import type { Consumer, ConsumerGroup } from './consumer-group.ts'
import type { Stream } from './stream.ts'
import type { StreamId } from './stream-id.ts'
import type { StreamNode } from './stream-node.ts'

export const EDIT = {
  append: 1,
  node: 2,
  delete: 3,
  trim: 4,
  counters: 5,
  group: 6,
  removeGroup: 7,
  consumer: 8,
  removeConsumer: 9,
  assign: 10,
  acknowledge: 11,
  activeTime: 12,
} as const

export class EditWriter {
  readonly out: ByteWriter

  constructor(out: ByteWriter) {
    this.out = out
  }

  append(id: StreamId, args: Args, from: number, opensNode: boolean): void {
    this.#begin(EDIT.append, id)
    this.out.u32(opensNode ? 1 : 0)
    this.out.u32(args.count - from)
    for (let i = from; i < args.count; i++) this.out.sized(args.bytes, args.starts[i]!, args.ends[i]!)
  }

  node({ base, buffer, first, length, listpackBytes }: StreamNode): void {
    this.#begin(EDIT.node, first)
    this.out.u32(listpackBytes)
    this.out.sized(buffer, base, base + length)
  }

  delete(id: StreamId): void {
    this.#begin(EDIT.delete, id)
  }

  trim(nodeCount: number, entryCount: number): void {
    this.out.u8(EDIT.trim)
    this.out.u32(nodeCount)
    this.out.u32(entryCount)
  }

  counters({
    entriesAdded,
    lastId,
    maxDeletedId,
  }: Pick<Stream, 'entriesAdded' | 'lastId' | 'maxDeletedId'>): void {
    this.#begin(EDIT.counters, lastId)
    this.#id(maxDeletedId)
    this.out.f64(entriesAdded)
  }

  /** Creates or updates a group with this read position, and selects it for subsequent edits. */
  group({ entriesRead, lastId, name }: Pick<ConsumerGroup, 'entriesRead' | 'lastId' | 'name'>): void {
    this.#begin(EDIT.group, lastId)
    this.out.f64(entriesRead)
    this.out.sizedText(name)
  }

  removeGroup(group: ConsumerGroup): void {
    this.group(group)
    this.out.u8(EDIT.removeGroup)
  }

  /** Creates or updates a consumer with this last-seen time, and selects it for subsequent edits. */
  consumer({ name, seenMs }: Pick<Consumer, 'name' | 'seenMs'>): void {
    this.out.u8(EDIT.consumer)
    this.out.f64(seenMs)
    this.out.sizedText(name)
  }

  /** Sets the active time of the selected consumer. */
  activeTime(activeMs: number): void {
    this.out.u8(EDIT.activeTime)
    this.out.f64(activeMs)
  }

  removeConsumer(consumer: Consumer): void {
    this.consumer(consumer)
    this.out.u8(EDIT.removeConsumer)
  }

  assign(id: StreamId, deliveredMs: number, deliveryCount: number): void {
    this.#begin(EDIT.assign, id)
    this.out.f64(deliveredMs)
    this.out.f64(deliveryCount)
  }

  acknowledge(id: StreamId): void {
    this.#begin(EDIT.acknowledge, id)
  }

  #begin(kind: number, id: StreamId): void {
    this.out.u8(kind)
    this.#id(id)
  }

  #id(id: StreamId): void {
    this.out.u16(id.msHigh)
    this.out.f64(id.msLow)
    this.out.u16(id.sequenceHigh)
    this.out.f64(id.sequenceLow)
  }
}
