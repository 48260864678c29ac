/**
 * Stream edits [Machine]: writes the changes of a stream as bytes for other owners; stream-codec.ts applies them.
 *
 * Stream requests cannot be repeated at a replica: they depend on the clock and on directives. An edit states a result
 * instead: this id, this delivery time, so many nodes. A whole stream is written as the edits that build it from nothing.
 *
 *   edit   u8 kind | operands            id   u16 high | f64 low, for the milliseconds and for the sequence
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

  /** The group exists and has read so far. The edits that follow concern this group. */
  group({ entriesRead, lastId, name }: Pick<ConsumerGroup, 'entriesRead' | 'lastId' | 'name'>): void {
    this.#begin(EDIT.group, lastId)
    this.out.f64(entriesRead)
    this.out.sizedText(name)
  }

  removeGroup(group: ConsumerGroup): void {
    this.group(group)
    this.out.u8(EDIT.removeGroup)
  }

  /** The consumer exists and was seen then. The edits that follow concern this consumer. */
  consumer({ name, seenMs }: Pick<Consumer, 'name' | 'seenMs'>): void {
    this.out.u8(EDIT.consumer)
    this.out.f64(seenMs)
    this.out.sizedText(name)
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
