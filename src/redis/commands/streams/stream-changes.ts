/**
 * Helpers shared by stream write commands. A command modifies the stream, records each change as an edit for
 * replication, and then commits, which combines all its edits to one key into a single effect.
 */
import { ByteWriter } from '../../../store/byte-writer.ts'
import type { Consumer, ConsumerGroup } from '../../../store/streams/consumer-group.ts'
import { Stream, storeStream, streamOf } from '../../../store/streams/stream.ts'
import { EditWriter } from '../../../store/streams/stream-edits.ts'
import type { StreamId } from '../../../store/streams/stream-id.ts'
import { type Call, NOTIFY_STREAM, refuse } from '../call.ts'
import { outOfSpaceError } from '../write-refusals.ts'
import { nameAt } from './stream-arguments.ts'

const edits = new EditWriter(new ByteWriter())

/** Returns null if effects are not being recorded. A command that records an edit must commit. */
export function editsOf(call: Call): EditWriter | null {
  return call.effects.isOn ? edits : null
}

/** Assigns a new version, records the effect, and notifies clients that watch or are blocked on the key. */
export function commit(call: Call, ref: number): void {
  call.space.changed(ref)
  recordEffect(call, ref)
}

/** Like `commit`, for metadata-only changes. As in Redis, it neither triggers WATCH nor wakes blocked clients. */
export function commitMetadata(call: Call, ref: number): void {
  const { space } = call
  const stream = streamOf(space, ref)
  space.entries.account(ref)
  space.restamp(ref)
  if (stream.groupChangeVersion !== space.baseVersion) {
    stream.watchedVersion = space.baseVersion
    stream.watchedTerm = space.baseTerm
  }
  stream.groupChangeVersion = space.newVersion
  space.changes++
  recordEffect(call, ref)
}

function recordEffect({ effects }: Call, ref: number): void {
  if (!effects.isOn) return
  effects.edit(ref, edits.out)
  edits.out.clear()
}

/** Creates an empty stream under the key at argument i. Replicas do so at the first edit. */
export function createStream({ args, database, space }: Call, i: number): number {
  return storeStream(space, database, args.bytes, args.starts[i]!, args.ends[i]!, new Stream(space.arena))
}

/** The time of the command in whole milliseconds. */
export function wholeMs(call: Call): number {
  return Math.floor(call.nowMs)
}

/**
 * Writes an error reply and returns false if memory is full and the consumer is new. Existing consumers are exempt so
 * that a full stream can be drained, and scripts are exempt so that they do not fail halfway.
 */
export function checkMemoryForConsumer(
  call: Call,
  ref: number,
  group: ConsumerGroup,
  consumerAt: number,
): boolean {
  const { args, node, session, space } = call
  const isFull = node.scripting.isMemoryFull || node.router?.isFullAt(space.slotOfRef(ref)) === true
  if (!isFull || session.caller !== null || group.consumers.has(nameAt(args, consumerAt))) return true
  return refuse(call, outOfSpaceError(node))
}

/**
 * Updates the last-seen time of the consumer at argument `consumerAt`, creating it if needed. The group edit must be
 * recorded first.
 */
export function touchConsumer(call: Call, group: ConsumerGroup, keyAt: number, consumerAt: number): Consumer {
  const countBefore = group.consumers.size
  const consumer = group.touchConsumer(nameAt(call.args, consumerAt), wholeMs(call))
  editsOf(call)?.consumer(consumer)
  if (group.consumers.size > countBefore) call.notify(NOTIFY_STREAM, 'xgroup-createconsumer', keyAt)
  return consumer
}

/** Updates the active time of `consumer`, which must come from the latest `touchConsumer` call. */
export function markActive(call: Call, consumer: Consumer): void {
  if (consumer.activeMs === consumer.seenMs) return
  consumer.activeMs = consumer.seenMs
  editsOf(call)?.activeTime(consumer.activeMs)
}

/** Makes the entry pending for `consumer`, which must come from the latest `touchConsumer` call. */
export function assign(
  call: Call,
  group: ConsumerGroup,
  consumer: Consumer,
  id: StreamId,
  deliveredMs: number,
  deliveryCount: number,
): void {
  const count = Math.min(deliveryCount, Number.MAX_SAFE_INTEGER)
  group.assign(id, consumer, deliveredMs, count)
  editsOf(call)?.assign(id, deliveredMs, count)
}
